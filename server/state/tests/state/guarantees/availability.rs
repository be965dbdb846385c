//! STATUS reports a slot as full exactly if the next ADD would get no address from it.

use proptest::prelude::*;
use quorate_state::command::{Allocate, Command};
use quorate_state::types::{AttachmentKey, NodeKey, Revision, Stamp};
use quorate_state::{At, Refusal, State};

use super::{CASES, judge_each};
use crate::properties::config;
use crate::sequence::sequences;

/// A node that never calls, so that no stamp of it is out of date.
fn node() -> NodeKey {
    NodeKey { cluster: "c".into(), name: "new".into() }
}

/// An ADD of a pod without a name at that time.
fn next_add(state: &State, ask: &Allocate, at: At) -> Result<(), Refusal> {
    let add = Command::Allocate(Box::new(Allocate {
        attachment: AttachmentKey {
            node: node(),
            container_id: "new".into(),
            ..AttachmentKey::default()
        },
        stamp: Stamp { epoch: 1, boot_ns: 1 },
        space: ask.space.clone(),
        slots: ask.slots.clone(),
        ..Allocate::default()
    }));
    let revision = Revision { index: at.revision.index + 1_000_000, position: 0 };
    state.clone().apply(&add, At { revision, ..at }).0.map(drop)
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn room_is_what_the_next_add_finds(steps in sequences(20..60_usize), later_s in 0..40_u64) {
        judge_each(&steps, |scene| {
            let Command::Allocate(ask) = scene.command else { return };
            let clock = scene.after.clock().plus_ms(later_s * 1_000);
            let at = At { clock, ..scene.at };
            let full = scene.after.full(Some(&node()), &ask.space, &ask.slots, clock);
            match next_add(scene.after, ask, at) {
                Ok(()) => assert_eq!(full, [], "there was room"),
                // There may be room for the pods of some namespaces.
                Err(_) if scene.after.pools(None, None).any(|it| it.spec.placement.depends_on_namespace()) => {}
                Err(Refusal::PoolExhausted { slot, allocated, capacity, .. }) => {
                    let first = full.first().expect("there was none");
                    let reported = (first.slot, first.allocated, first.capacity);
                    assert_eq!(reported, (slot, allocated, capacity));
                }
                // That is no lack of room.
                Err(Refusal::GatewayInUse { .. }) => assert_eq!(full, []),
                Err(refused) => assert!(!full.is_empty(), "{refused}"),
            }
        })?;
    }
}
