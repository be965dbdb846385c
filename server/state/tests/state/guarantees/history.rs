//! The history of an address matches its owners.

use proptest::prelude::*;
use quorate_state::Command;
use quorate_state::outcome::EventKind;

use super::{CASES, Owned, owned, watch};
use crate::properties::config;
use crate::sequence::{judged, sequences};

/// Whether a command can cause events of this kind.
fn belongs(command: &Command, kind: EventKind) -> bool {
    match kind {
        // A new parent gives its cool-down to the pools that become its subnets.
        EventKind::Lost => matches!(
            command,
            Command::Allocate(_)
                | Command::CreatePool(_)
                | Command::UpdatePool { .. }
                | Command::DeletePool(_)
                | Command::EndWait { .. }
                | Command::SetWorkloads { .. }
        ),
        // A launcher pod gets the addresses of another one that ends, or those that rest.
        EventKind::Allocated => {
            let ends = [EventKind::Released, EventKind::Aborted, EventKind::Collected];
            ends.into_iter().any(|kind| belongs(command, kind))
                || matches!(command, Command::Allocate(_) | Command::RetireNode { .. })
        }
        EventKind::Replaced => matches!(command, Command::Allocate(_)),
        EventKind::Released => {
            matches!(
                command,
                Command::Release(_) | Command::ReleaseAddress { .. } | Command::ReleaseNode { .. }
            )
        }
        EventKind::Aborted => matches!(command, Command::Abort(_)),
        EventKind::Collected => matches!(command, Command::Collect(_)),
        EventKind::Retired => matches!(command, Command::RetireNode { .. }),
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn history_replayed_gives_the_owners(steps in sequences(20..60_usize)) {
        judged(|| {
            let mut by_history = Owned::new();
            let state = watch(&steps, |scene| {
                for event in &scene.changes.events {
                    assert_eq!(event.revision, scene.at.revision);
                    assert!(belongs(scene.command, event.kind), "{:?}", event.kind);
                    assert!(!event.pool.is_empty(), "{event:?}");
                    let entry = (event.space.clone(), event.address, event.attachment.clone());
                    let is_possible = match event.kind {
                        EventKind::Allocated => by_history.insert(entry),
                        EventKind::Lost => !by_history.contains(&entry),
                        EventKind::Released
                        | EventKind::Aborted
                        | EventKind::Replaced
                        | EventKind::Collected
                        | EventKind::Retired => by_history.remove(&entry),
                    };
                    assert!(is_possible, "{event:?}");
                }
            });
            assert_eq!(by_history, owned(&state));
        })?;
    }
}
