//! G4: a request for several addresses gets all of them or none, and a refused request changes
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quorate_state::command::{Command, PoolChoice, PoolSpec, Slot};
use quorate_state::record::Key;
use quorate_state::{Record, State};

use super::{CASES, Scene, judge_each, pass_time};
use crate::properties::config;
use crate::sequence::sequences;

/// All records without the parts that every command changes: clock, revision, and epochs and boots
/// of nodes.
fn records(state: &State) -> BTreeMap<Key, Record> {
    state
        .records()
        .filter_map(|(key, record)| match record {
            Record::Cluster(_) => None,
            Record::Node(node) if node.floor == Default::default() && node.epoch == 0 => None,
            Record::Node(mut node) => {
                node.epoch = 0;
                node.boot_epoch = 0;
                node.boot_id.clear();
                node.reports_from = None;
                (node != Default::default()).then_some((key, Record::Node(node)))
            }
            record => Some((key, record)),
        })
        .collect()
}

/// The state before the command, after time has passed.
fn only_later(scene: &Scene<'_>) -> State {
    let mut state = scene.before.clone();
    pass_time(&mut state, scene.at);
    state
}

fn slot_holds(slot: &Slot, space: &str, state: &State, address: std::net::IpAddr) -> bool {
    slot.choices.iter().any(|choice| match choice {
        PoolChoice::Inline(range) => range.cidr.contains(&address),
        PoolChoice::Named(name) => state.pools(Some(space), None).any(|pool| {
            let PoolSpec { key, cidr, placement, .. } = &pool.spec;
            [&key.name, &placement.group, &placement.former_name].contains(&name)
                && cidr.contains(&address)
        }),
    })
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g4_atomic_all_slots_are_served_or_nothing_changes(steps in sequences(20..60_usize)) {
        judge_each(&steps, |scene| {
            if scene.outcome.is_err() {
                assert_eq!(records(scene.after), records(&only_later(scene)), "{:?}", scene.outcome);
            }
            let Command::Allocate(ask) = scene.command else { return };
            let Some((allocation, fresh)) = scene.allocated() else { return };
            let given: Vec<_> = allocation.own().map(|a| a.address.addr()).collect();
            assert_eq!(given.iter().collect::<BTreeSet<_>>().len(), given.len(), "{given:?}");
            if fresh {
                assert_eq!(given.len(), ask.slots.len());
                for (slot, address) in ask.slots.iter().zip(&given) {
                    assert!(slot_holds(slot, ask.space_of(slot), scene.after, *address), "{address}");
                }
                assert!(ask.requested.iter().all(|wanted| given.contains(wanted)));
            }
        })?;
    }
}
