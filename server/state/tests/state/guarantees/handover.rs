//! With handovers and imports in any order, no ADD gets an address that another pod has or that the
//! other plugin may give, and no import takes one away.

use std::net::IpAddr;

use ipnet::IpNet;
use proptest::prelude::*;
use quorate_state::command::{
    Allocate, Command, Confirm, Confirmation, Foreign, HandoverSpec, InlineRange, NodeReport,
    PoolChoice, Release, ReportedAddress, ReportedAttachment, Slot,
};
use quorate_state::outcome::EventKind;
use quorate_state::record::Allocation;
use quorate_state::types::{AttachmentKey, ClusterTime, Kept, NodeKey, Pod, Revision, Stamp};
use quorate_state::{At, Done, State, VERSION};

use super::{CASES, Scene, allocations, has_only_inherited, owned};
use crate::model::search::names_and_orders;
use crate::properties::config;
use crate::recordings::{OnTape as _, Tape};
use crate::scenario::state_of;

const SPACE: &str = "default";
const LAUNCHER: &str = "virt-launcher-web-aaaaa";

fn address(dice: u8, length: u8) -> IpNet {
    IpNet::new_assert(IpAddr::from([10, 0, 0, dice % 8]), length)
}

/// Few names and addresses, so that they collide often.
fn foreign([who, pod, one, other]: [u8; 4]) -> Foreign {
    let node = NodeKey { cluster: "c".into(), name: (who % 2).to_string() };
    let name = ["db-0", "web", LAUNCHER, LAUNCHER][usize::from(pod % 4)].to_owned();
    let addresses = [one, other].into_iter().take(if other < 64 { 2 } else { 1 });
    Foreign {
        attachment: AttachmentKey {
            node,
            container_id: (who % 10).to_string(),
            ..Default::default()
        },
        pod: Pod { namespace: "shop".into(), name, uid: (pod % 4).to_string(), identity: None },
        addresses: addresses
            .map(|dice| ReportedAddress { space: SPACE.into(), address: address(dice, 29) })
            .collect(),
        ..Foreign::default()
    }
}

fn command(state: &State, stamp: Stamp, (kind, dice, more): (u8, [u8; 4], [u8; 4])) -> Command {
    let Foreign { attachment, pod, addresses, .. } = foreign(dice);
    let (node, cidr, space) = (attachment.node.clone(), address(0, 29), SPACE.to_owned());
    match kind {
        0..10 => {
            let part = dice.map(|dice| address(dice, 32)).into();
            let spec =
                HandoverSpec { space, cidr, part, importing: kind == 0, ..Default::default() };
            let if_revision = state.handovers().next().map(|one| one.revision);
            Command::SetHandover { spec, if_revision, end: kind > 7, checked_by: None }
        }
        10..20 => Command::Import(vec![foreign(dice), foreign(more)]),
        20..30 => {
            let old = [attachment, foreign(more).attachment].map(|key| state.allocation(&key));
            let old = old.into_iter().skip(usize::from(kind % 3)).flatten();
            let replaces = old.map(|old| (old.attachment.clone(), old.revision)).collect();
            let confirmations = vec![Confirmation { replaces, foreign: foreign(dice) }];
            Command::ConfirmImports(Confirm { node, stamp, confirmations, ..Default::default() })
        }
        30..45 => Command::Release(Release { attachment, stamp, ..Default::default() }),
        45 => Command::BeginRecovery { of: String::new(), incarnation: "new".into() },
        46..56 => {
            let imported = kind > 50;
            let records = vec![ReportedAttachment {
                attachment,
                pod,
                addresses,
                stamp,
                imported,
                ..Default::default()
            }];
            Command::Report(NodeReport { node, records, last: true, ..Default::default() })
        }
        _ => Command::Allocate(Box::new(Allocate {
            attachment,
            pod,
            stamp,
            space,
            slots: vec![Slot {
                space: None,
                choices: vec![PoolChoice::Inline(InlineRange::of(cidr))],
            }],
            requested: (kind < 60).then(|| addresses[0].address.addr()).into_iter().collect(),
            live_migration: true,
            ..Default::default()
        })),
    }
}

fn judge(scene: &Scene<'_>) {
    scene.after.check_invariants().expect("the records are a valid state");
    let mut by_events = owned(scene.before);
    for event in scene.changes.events.iter().filter(|event| event.kind != EventKind::Lost) {
        let line = (event.space.clone(), event.address, event.attachment.clone());
        let is_new = event.kind == EventKind::Allocated;
        assert!(if is_new { by_events.insert(line) } else { by_events.remove(&line) }, "{event:?}");
    }
    assert_eq!(by_events, owned(scene.after));
    match (scene.command, scene.outcome) {
        (_, Ok(Done::Allocated { allocation, fresh: true, .. })) => {
            let given = allocation.addresses[0].address.addr();
            for spec in scene.before.handovers().map(|one| &one.spec) {
                assert!(!spec.importing && spec.part.contains(&given.into()), "{given} is closed");
            }
            let pods: Vec<_> = scene
                .after
                .owners_of(SPACE, given)
                .map(|one| one.unpack().pod.name.clone())
                .collect();
            assert!(
                pods.len() == 1 || pods.iter().all(|pod| pod == LAUNCHER),
                "{pods:?} have {given}"
            );
        }
        (Command::Import(all), Ok(Done::Imported(results))) => {
            assert!(owned(scene.before).is_subset(&by_events));
            let added = results.iter().filter(|result| result.is_added).count();
            // A launcher pod also gets the addresses that wait for its machine.
            let own =
                |state| allocations(state).iter().map(|(_, one)| one.own().count()).sum::<usize>();
            assert_eq!(own(scene.before) + added, own(scene.after));
            assert!(scene.after.plan_import(all).iter().all(|again| !again.is_added));
        }
        _ => {}
    }
    if matches!(scene.command, Command::Import(_) | Command::ConfirmImports(_)) {
        let given = |state| allocations(state).into_iter().filter(|(_, one)| !one.is_foreign());
        assert_eq!(given(scene.before).count(), given(scene.after).count());
        for ((_, was), (_, is)) in given(scene.before).zip(given(scene.after)) {
            // Another machine can take a spare address.
            let mut was = Allocation::clone(&was);
            was.addresses
                .retain(|held| held.kept != Some(Kept::Spare) || is.addresses.contains(held));
            assert!(has_only_inherited(&was, &is), "{was:?} became {is:?}");
        }
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn addresses_of_another_plugin_are_safe(
        steps in prop::collection::vec((0..80_u8, any::<[u8; 4]>(), any::<[u8; 4]>()), 1..100),
    ) {
        let _tape = Tape::start();
        let mut state = state_of(VERSION);
        for (index, step) in (1..).zip(steps) {
            let command = &command(&state, Stamp { epoch: 1, boot_ns: index }, step);
            let revision = Revision { index, position: 0 };
            let at = At { revision, clock: ClusterTime(0).plus_ms(index * 3_000), wall_ms: 0 };
            let before = &state.clone();
            let (outcome, changes) = &state.apply_on_tape(command, at);
            judge(&Scene { before, command, at, outcome, changes, after: &state });
            // Only imports give an address to pods of different names.
            names_and_orders(&state, SPACE, usize::from(step.2[0]));
        }
    }
}
