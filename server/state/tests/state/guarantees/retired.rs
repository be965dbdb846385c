//! 5.3, 5.4: decisions of an operator about a node. A retired node has no addresses, and its
//! requests in flight have no effect. If it is alive after all, it can continue. A node on a new
//! machine keeps its addresses.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_state::command::Command;
use quorate_state::record::Allocation;
use quorate_state::types::{AttachmentKey, NodeKey, Stamp};
use quorate_state::{Done, State};

use super::{CASES, Scene, add_elsewhere, allocations, has_only_inherited, judge_each};
use crate::properties::config;
use crate::sequence::sequences;

/// The highest epoch that each node has sent.
type Sent = BTreeMap<NodeKey, u64>;

fn sender(command: &Command) -> Option<(&NodeKey, Stamp)> {
    match command {
        Command::Allocate(ask) => Some((&ask.attachment.node, ask.stamp)),
        Command::Release(ask) | Command::Abort(ask) => Some((&ask.attachment.node, ask.stamp)),
        Command::Collect(ask) => Some((&ask.node, ask.stamp)),
        _ => None,
    }
}

/// An ADD of a node with that epoch, boot and time, for a range that no other request uses.
fn add(node: &NodeKey, epoch: u64, boot_id: &str, boot_ns: u64) -> Command {
    let attachment =
        AttachmentKey { node: node.clone(), container_id: "new".into(), ..Default::default() };
    add_elsewhere(attachment, Stamp { epoch, boot_ns }, boot_id.to_owned())
}

fn after(state: &State, command: &Command) -> Result<Done, quorate_state::Refusal> {
    let at = crate::at(1_000_000, state.clock());
    state.clone().apply(command, at).0
}

fn judge_retirement(scene: &Scene<'_>, node: &NodeKey, machine: Option<&str>, sent: &Sent) {
    for (key, held) in allocations(scene.before) {
        let dead = key.node == *node && machine.is_none_or(|id| held.machine_id == id);
        let still = scene.after.allocation(&key);
        assert_eq!(still.is_none(), dead, "{key}");
        assert!(still.is_none_or(|still| has_only_inherited(&held, &still)), "{key}");
    }
    let known = scene.after.node(node).expect("it was known").clone();
    // Requests in flight, of any boot, and however late their time is.
    let epoch = sent.get(node).copied().unwrap_or(0);
    for boot in [known.boot_id.as_str(), "a boot nobody saw"] {
        for ns in [0, u64::MAX] {
            let outcome = after(scene.after, &add(node, epoch, boot, ns));
            assert!(outcome.is_err(), "epoch {epoch} of {boot} at {ns}: {outcome:?}");
            // A node that is alive continues with the next epoch after the error.
            let late_enough = ns == u64::MAX || boot != known.boot_id;
            let outcome = after(scene.after, &add(node, known.epoch + 1, boot, ns));
            assert!(outcome.is_ok() || !late_enough, "the node is shut out: {outcome:?}");
        }
    }
}

fn judge_acceptance(scene: &Scene<'_>, node: &NodeKey, machine: &str) {
    assert_eq!(allocations(scene.before).len(), allocations(scene.after).len());
    for (key, was) in allocations(scene.before) {
        let is = scene.after.allocation(&key).expect("acceptance ends nothing");
        let moved = key.node == *node && was.machine_id != machine;
        let wanted = if moved {
            let machine_id = machine.to_owned();
            Allocation { machine_id, revision: scene.at.revision, ..Allocation::clone(&was) }
        } else {
            Allocation::clone(&was)
        };
        assert_eq!(*is, wanted, "{key}");
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g5_retired_what_a_dead_node_sent_takes_no_effect(steps in sequences(20..60_usize)) {
        let mut sent = Sent::new();
        let mut over = Sent::new();
        judge_each(&steps, |scene| {
            if let (Command::Allocate(ask), Ok(_)) = (scene.command, scene.outcome) {
                let over = over.get(&ask.attachment.node).copied().unwrap_or(0);
                assert!(ask.stamp.epoch > over || over == 0, "{} came late", ask.stamp);
            }
            if let Some((node, stamp)) = sender(scene.command) {
                let highest = sent.entry(node.clone()).or_default();
                *highest = stamp.epoch.max(*highest);
            }
            match (scene.command, scene.outcome) {
                (Command::RetireNode { node, machine_id, .. }, Ok(_)) => {
                    judge_retirement(scene, node, machine_id.as_deref(), &sent);
                    over.insert(node.clone(), sent.get(node).copied().unwrap_or(0));
                }
                (Command::AcceptNode { node, machine_id }, Ok(_)) => {
                    judge_acceptance(scene, node, machine_id);
                }
                _ => {}
            }
        })?;
    }
}
