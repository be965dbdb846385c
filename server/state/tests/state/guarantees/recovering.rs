//! 5.6: a restored cluster never assigns an address that a running container uses, however old the
//! backup is, and every running container keeps its addresses. The same is true for a cluster that
//! was initialized after its disks were lost.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use proptest::collection::vec;
use proptest::prelude::*;
use quorate_state::command::{
    Allocate, Command, InlineRange, NodeReport, PoolChoice, ReportedAddress, ReportedAttachment,
    Slot,
};
use quorate_state::record::{Allocation, Assigned, Basis};
use quorate_state::types::{AttachmentKey, ClusterTime, NodeKey, Revision, Stamp};
use quorate_state::{At, Done, OtherSources, Outcome, Refusal, State};

use super::{CASES, allocations, judge_each, watch};
use crate::properties::config;
use crate::recordings::{OnTape as _, Tape};
use crate::sequence::names::{self, NETWORKS, SPACES};
use crate::sequence::{Step, judged, placed, sequences};

/// A recovering cluster that receives one command after the other.
struct Restored {
    state: State,
    index: u64,
    clock: ClusterTime,
}

impl Restored {
    fn of(stored: &State) -> Restored {
        let mut state = State::from_records(stored.records()).expect("its own records");
        state.start_recovery("another-cluster", "another-incarnation");
        let clock = state.clock();
        Restored { state, index: 1_000_000, clock }
    }

    fn say(&mut self, command: &Command) -> Outcome {
        self.index += 1;
        let revision = Revision { index: self.index, position: 0 };
        let (outcome, _changes) =
            self.state.apply_on_tape(command, At { revision, clock: self.clock, wall_ms: 0 });
        outcome
    }

    /// A new container requests any address of a network.
    fn ask(&mut self, space: &str, network: &str) -> Result<IpAddr, Refusal> {
        let range = InlineRange {
            whole_prefix: true,
            ..InlineRange::of(network.parse().expect("a constant"))
        };
        let node = NodeKey { cluster: "c".into(), name: "new".into() };
        let container_id = format!("new{}", self.index);
        let outcome = self.say(&Command::Allocate(Box::new(Allocate {
            attachment: AttachmentKey { node, container_id, ..AttachmentKey::default() },
            stamp: Stamp { epoch: 1, boot_ns: self.index },
            space: space.to_owned(),
            slots: vec![Slot { choices: vec![PoolChoice::Inline(range)], ..Slot::default() }],
            ..Allocate::default()
        })));
        outcome.map(|done| match done {
            Done::Allocated { allocation, .. } => allocation.addresses[0].address.addr(),
            other => panic!("{other:?}"),
        })
    }
}

/// The ledger record of an allocation.
pub(crate) fn record(held: &Allocation) -> ReportedAttachment {
    let reported =
        |one: &Assigned| ReportedAddress { space: one.pool.space.clone(), address: one.address };
    ReportedAttachment {
        imported: held.is_foreign(),
        attachment: held.attachment.clone(),
        stamp: held.latest,
        boot_id: held.boot_id.clone(),
        pod: held.pod.clone(),
        netns: held.netns.clone(),
        gone: false,
        addresses: held.own().map(reported).collect(),
        pools: held.own().map(|one| one.pool.name.clone()).collect(),
        gateways: held.own().map(|one| one.gateway).collect(),
        kept: held.addresses.iter().filter_map(|one| Some((reported(one), one.kept?))).collect(),
        ..Default::default()
    }
}

/// Reports a node's ledger as its agent does, one record in each part. Tries to end the recovery
/// after every command; returns whether it is over.
fn report(
    restored: &mut Restored,
    node: &NodeKey,
    nodes: &[NodeKey],
    living: &[ReportedAttachment],
) -> bool {
    let own: Vec<&ReportedAttachment> =
        living.iter().filter(|record| record.attachment.node == *node).collect();
    let parts = own.len().max(1);
    let mut waited = false;
    (0..parts).any(|part| {
        assert_eq!(restored.ask("default", NETWORKS[0]), Err(Refusal::Recovering));
        let outcome = restored.say(&Command::Report(NodeReport {
            node: node.clone(),
            machine_id: String::new(),
            records: own.get(part).map(|record| (*record).clone()).into_iter().collect(),
            last: part + 1 == parts,
            waits: waited,
            unclear: false,
            begun: String::new(),
            ..Default::default()
        }));
        restored.state.check_invariants().expect("what is kept is what the records say");
        let Ok(Done::Reported { waits }) = outcome else { panic!("{outcome:?}") };
        waited |= waits;
        restored.say(&Command::FinishRecovery { nodes: nodes.to_vec() }) == Ok(Done::Recovered)
    })
}

/// Makes a backup after `stored_after` commands, and applies the others. Returns the backup and the last state.
fn backup_and_end(steps: &[Step], stored_after: usize, settings_only: bool) -> (State, State) {
    let (mut stored, mut count) = (State::new(), 0);
    let reality = watch(steps, |scene| {
        count += 1;
        if count <= stored_after {
            stored = scene.after.clone();
        }
    });
    if settings_only {
        stored = crate::settings_of(&stored);
    }
    (stored, reality)
}

/// Restores the backup, and lets the nodes report what lives in reality.
fn judge((stored, reality): (State, State), order: &[u8]) {
    let living: Vec<ReportedAttachment> =
        allocations(&reality).iter().map(|(_, held)| record(held)).collect();
    let places: BTreeSet<(String, IpAddr)> = living
        .iter()
        .flat_map(|record| record.addresses.iter().chain(record.kept.iter().map(|(one, _)| one)))
        .map(|reported| (reported.space.clone(), reported.address.addr()))
        .collect();

    let mut restored = Restored::of(&stored);
    let nodes: Vec<NodeKey> = (0..3).map(names::node).collect();
    // The requesting node has nothing to report.
    let new = NodeKey { cluster: "c".into(), name: "new".into() };
    assert_eq!(restored.say(&Command::SkipNode(new)), Ok(Done::Skipped));
    // The nodes report in random order. Then all report, twice: one may have had to wait for
    // another.
    let drawn = order.iter().map(|index| &nodes[usize::from(index % 3)]);
    let mut turns = drawn.chain(&nodes).chain(&nodes);
    assert!(turns.any(|node| report(&mut restored, node, &nodes, &living)), "it does not end");

    for record in &living {
        for ReportedAddress { space, address } in &record.addresses {
            let mut owners = restored.state.owners_of(space, address.addr());
            assert!(
                owners.any(|owner| owner.unpack().attachment == record.attachment),
                "{address} of {space} is not recorded for {record:?}"
            );
        }
    }
    restored.clock = restored.clock.plus_ms(3_600_000);
    let spaces = places.iter().map(|(space, _)| space.as_str()).chain(SPACES);
    for space in spaces.map(str::to_owned).collect::<BTreeSet<_>>() {
        for network in NETWORKS {
            while let Ok(address) = restored.ask(&space, network) {
                assert!(!places.contains(&(space.clone(), address)), "{address} of {space} lives");
            }
        }
    }
}

proptest! {
    #![proptest_config(config(CASES / 4))]

    #[test]
    fn g1_recovering_what_lives_is_never_given_again(
        steps in sequences(60..120_usize),
        stored_after in 5..60_usize,
        order in vec(any::<u8>(), 0..4),
    ) {
        judged(|| judge(backup_and_end(&steps, stored_after, false), &order))?;
    }

    #[test]
    fn g1_what_lives_is_never_given_again_after_a_restore_of_the_settings(
        steps in prop_oneof![sequences(60..120_usize).boxed(), placed(60..120_usize).boxed()],
        stored_after in 5..60_usize,
        order in vec(any::<u8>(), 0..4),
    ) {
        judged(|| judge(backup_and_end(&steps, stored_after, true), &order))?;
    }

    /// With newer settings. What the older backup has and still lives must be there, in case its node is silent.
    #[test]
    fn an_older_backup_adds_the_addresses_that_still_live(
        steps in prop_oneof![sequences(60..120_usize).boxed(), placed(60..120_usize).boxed()],
        (older_after, later) in (5..50_usize, 0..40_usize),
        order in vec(any::<u8>(), 0..4),
    ) {
        judged(|| {
            let (older, _) = backup_and_end(&steps, older_after, false);
            let (whole, reality) = backup_and_end(&steps, older_after + later, false);
            let mut merged = crate::settings_of(&whole);
            let others = OtherSources { addresses: Some(&older), unfinished: Vec::new() };
            merged.restore("merged", "merged", Basis::default(), &others);
            assert_eq!(merged.check_invariants(), Ok(()));
            for (key, held) in allocations(&older).iter().filter(|(key, held)| whole.allocation(key).as_ref() == Some(held)) {
                let addresses = |it: &Allocation| Vec::from_iter(it.addresses.iter().map(|one| one.address));
                // An allocation without addresses protects nothing, and may be left out.
                assert_eq!(merged.allocation(key).as_deref().map(addresses).unwrap_or_default(), addresses(held), "{held:?}");
            }
            Tape::cut();
            judge((merged, reality), &order);
        })?;
    }

    /// Even if the operator leaves it out of the list.
    #[test]
    fn restored_settings_wait_for_each_node_that_had_addresses(steps in placed(20..80_usize)) {
        judged(|| {
            let state = watch(&steps, |_| ());
            let all = Vec::from_iter(state.nodes(None).map(|node| node.key));
            for left_out in all.iter().filter(|node| state.holds_any(node)) {
                let mut restored = Restored::of(&crate::settings_of(&state));
                let mut nodes = Vec::from_iter(all.iter().filter(|node| *node != left_out).cloned());
                nodes.push(NodeKey { name: "new".into(), ..left_out.clone() });
                for node in &nodes {
                    assert_eq!(restored.say(&Command::SkipNode(node.clone())), Ok(Done::Skipped));
                }
                let finished = restored.say(&Command::FinishRecovery { nodes });
                assert_matches!(finished, Err(Refusal::NodesSilent { count: 1, .. }));
            }
        })?;
    }

    /// A node's ledger may be older than the cluster's state.
    #[test]
    fn what_ended_was_not_forgotten(steps in sequences(20..120_usize)) {
        let mut records: BTreeMap<AttachmentKey, ReportedAttachment> = BTreeMap::new();
        judge_each(&steps, |scene| {
            for (_, held) in allocations(scene.after) {
                records.insert(held.attachment.clone(), record(&held));
            }
            for record in records.values() {
                assert!(!scene.after.has_forgotten(record), "{record:?}");
            }
        })?;
    }
}
