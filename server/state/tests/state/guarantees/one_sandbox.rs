//! 5.8: a pod interface has at most one sandbox with addresses, and it is the newest one.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use quorate_state::State;
use quorate_state::command::Command;
use quorate_state::record::Allocation;
use quorate_state::types::{AttachmentKey, NodeKey};

use super::{CASES, Scene, allocations, judge_each};
use crate::properties::config;
use crate::sequence::{in_order, sequences};

/// Node, uid, network, interface.
type Interface = (NodeKey, String, String, String);

fn interface(key: &AttachmentKey, uid: &str) -> Option<Interface> {
    let named = !uid.is_empty();
    named.then(|| (key.node.clone(), uid.to_owned(), key.network.clone(), key.ifname.clone()))
}

fn live(state: &State) -> BTreeMap<Interface, AttachmentKey> {
    let mut live = BTreeMap::new();
    for (key, allocation) in allocations(state) {
        if let Some(interface) = interface(&key, &allocation.pod.uid) {
            let other = live.insert(interface, key.clone());
            assert_eq!(other, None, "{key} is a second live sandbox");
        }
    }
    live
}

fn judge(scene: &Scene<'_>) {
    let before = live(scene.before);
    let after = live(scene.after);
    let Command::Allocate(ask) = scene.command else { return };
    let Some(interface) = interface(&ask.attachment, &ask.pod.uid) else {
        // Without a uid, nothing is taken over.
        let count = scene.before.allocation_count();
        assert!(scene.after.allocation_count() >= count, "an ADD without uid ended a sandbox");
        return;
    };
    let Some(old) = before.get(&interface).filter(|old| **old != ask.attachment) else { return };
    let is_overtaken = |own: Arc<Allocation>| in_order(ask.stamp) <= in_order(own.latest);
    if scene.before.allocation(&ask.attachment).is_some_and(is_overtaken) {
        // A late repetition of an ADD, older than the latest one, changes nothing.
        assert_eq!(after[&interface], *old);
        return;
    }
    let latest = scene.before.allocation(old).expect("it lives").latest;
    match scene.outcome {
        Ok(_) => {
            assert!(
                in_order(latest) < in_order(ask.stamp),
                "an older sandbox replaced a newer one"
            );
            assert_eq!(after[&interface], ask.attachment);
            assert!(scene.after.allocation(old).is_none());
            // The late DEL of the old sandbox succeeds and releases nothing.
            let mut later = scene.after.clone();
            let del = Command::Release(quorate_state::command::Release {
                attachment: old.clone(),
                stamp: ask.stamp,
                spooled: false,
                boot_id: ask.boot_id.clone(),
                previous: Vec::new(),
                answers: Vec::new(),
                was_alone: false,
            });
            let (outcome, _) = later.apply(&del, scene.at);
            assert!(outcome.is_ok(), "the old sandbox's DEL fails: {outcome:?}");
            let held = |state: &State| state.allocation(&ask.attachment);
            assert_eq!(held(&later), held(scene.after), "it ended the new sandbox");
        }
        Err(_) => assert_eq!(after[&interface], *old, "a refused ADD ended the live sandbox"),
    }
}

/// If the new sandbox has the same slots as the old one, it gets the same addresses.
fn keeps_the_addresses(asked: &mut BTreeMap<AttachmentKey, Command>, scene: &Scene<'_>) {
    let Command::Allocate(ask) = scene.command else { return };
    let Some((allocation, fresh)) = scene.allocated() else { return };
    let old = interface(&ask.attachment, &ask.pod.uid)
        .and_then(|interface| live(scene.before).remove(&interface))
        .filter(|old| *old != ask.attachment);
    if fresh
        && let Some(old) = old
        && let Some(Command::Allocate(before)) = asked.get(&old)
        && (&before.space, &before.slots) == (&ask.space, &ask.slots)
        && ask.requested.is_empty()
        // Only a launcher pod of the same VM may keep a shared address.
        && scene.before.allocation(&old).is_some_and(|old| old.pod == ask.pod)
        && unchanged_pools(scene)
    {
        let had = scene.before.allocation(&old).expect("it lives");
        let addresses =
            |held: &Allocation| held.own().map(|a| a.address.addr()).collect::<Vec<_>>();
        assert_eq!(addresses(allocation), addresses(&had));
    }
    if fresh {
        asked.insert(ask.attachment.clone(), scene.command.clone());
    }
}

/// Whether the pools are unchanged, so that their ranges contain the addresses that they gave.
fn unchanged_pools(scene: &Scene<'_>) -> bool {
    scene.before.pools(None, None).all(|pool| pool.created == pool.updated)
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn replacement_a_pod_interface_has_one_live_sandbox(steps in sequences(20..60_usize)) {
        judge_each(&steps, judge)?;
    }

    #[test]
    fn replacement_the_newer_sandbox_has_the_same_addresses(steps in sequences(20..60_usize)) {
        let mut asked = BTreeMap::new();
        judge_each(&steps, |scene| keeps_the_addresses(&mut asked, scene))?;
    }
}
