//! G7: an allocation ends only by its own node or an operator, never because the node is silent or
//! time has passed.

use proptest::prelude::*;
use quorate_state::State;
use quorate_state::command::Command;
use quorate_state::record::Allocation;
use quorate_state::types::{AttachmentKey, ClusterTime};

use super::{CASES, allocations, has_same_interface, judge_each, own, pass_time, watch};
use crate::properties::config;
use crate::sequence::{in_order, judged, sequences};

/// Whether this command may end the attachment.
fn ends(command: &Command, key: &AttachmentKey, allocation: &Allocation) -> bool {
    match command {
        Command::Release(ask) => {
            let asked = &ask.attachment;
            (&asked.node, &asked.container_id, &asked.ifname)
                == (&key.node, &key.container_id, &key.ifname)
                && in_order(allocation.latest) <= in_order(ask.stamp)
        }
        Command::Abort(ask) => {
            ask.attachment == *key
                && in_order(allocation.made) == in_order(ask.stamp)
                && in_order(allocation.latest) == in_order(ask.stamp)
        }
        Command::Collect(ask) => {
            let is_same_machine = match allocation.machine_id.as_str() {
                "" => ask.boot_id == allocation.boot_id,
                id => id == ask.machine_id,
            };
            ask.node == key.node
                && is_same_machine
                && ask.victims.contains(&(key.clone(), allocation.revision))
                && in_order(allocation.latest) <= in_order(ask.stamp)
        }
        Command::Allocate(ask) => {
            has_same_interface(ask, allocation)
                && ask.attachment.container_id != key.container_id
                && in_order(ask.stamp) > in_order(allocation.latest)
        }
        Command::ReleaseAddress { attachment, if_revision, .. } => {
            attachment == key && *if_revision == allocation.revision
        }
        Command::ReleaseNode { node, silent_at } => {
            *node == key.node && allocation.revision <= *silent_at
        }
        // An operator has named the node, or it has got nothing since it was found silent.
        Command::RetireNode { node, machine_id, silent_at } => {
            *node == key.node
                && machine_id.as_ref().is_none_or(|id| *id == allocation.machine_id)
                && silent_at.is_none_or(|at| allocation.revision <= at)
        }
        _ => false,
    }
}

/// An allocation without what this command may change in it: a move gives its pool another name.
fn comparable(command: &Command, allocation: &Allocation) -> Allocation {
    let mut allocation = allocation.clone();
    if matches!(command, Command::UpdatePool { pool, .. } if pool.moved_from.is_some()) {
        allocation.addresses.iter_mut().for_each(|held| held.pool.name.clear());
    }
    allocation
}

fn far_future(state: &State) -> State {
    let mut state = state.clone();
    for years in 1..=3_u64 {
        let at = crate::at(1_000_000 + years, ClusterTime(years * 31_536_000_000_000_000));
        pass_time(&mut state, at);
    }
    state
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g7_time_alone_frees_nothing(steps in sequences(20..60_usize)) {
        judged(|| {
            let state = watch(&steps, |_| {});
            assert_eq!(allocations(&far_future(&state)), allocations(&state));
        })?;
    }

    #[test]
    fn g7_no_theft_an_owner_ends_by_the_word_of_its_node(steps in sequences(20..60_usize)) {
        judge_each(&steps, |scene| {
            for (key, held) in allocations(scene.before) {
                match scene.after.allocation(&key) {
                    Some(still) => {
                        let [still, held] = [&still, &held].map(|it| comparable(scene.command, it));
                        assert!(still.addresses.starts_with(&held.addresses), "{key}");
                        assert_eq!(own(&still), own(&held), "{key}");
                    }
                    None => assert!(ends(scene.command, &key, &held), "{key} was ended"),
                }
            }
        })?;
    }
}
