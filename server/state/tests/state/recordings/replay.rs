//! Applies a recorded sequence in a cluster that supports one version at most.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::storage::v1::{self as storage, command::Command as Message};
use quorate_server::codec;
use quorate_state::{At, Command, State};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Sequence, answer, leader};

/// Returns a line such as `version:3f allocated:a0 FENCED:17 - HASH DIGEST`.
///
/// It has the outcome of each step, or `-` if the leader would not have proposed the command. The hash covers all answers,
/// events and digests so far. Each step shows one byte of it, which is enough to find where a difference begins.
pub(super) fn run(Sequence { steps }: &Sequence, version: u32) -> String {
    let mut supported = first_version(steps.len(), version);
    let upgrade_at = (supported < version).then_some(steps.len() / 2);
    let copied = BTreeSet::from_iter(steps.iter().filter_map(|step| step.back_to));
    let (mut state, mut copies, mut at) = (State::new(), BTreeMap::new(), At::default());
    let (mut line, mut hash) = (String::new(), 0);
    for (done, step) in (0..).zip(steps) {
        if copied.contains(&done) {
            copies.insert(done, Vec::from_iter(state.records()));
        }
        if let Some(earlier) = step.back_to {
            state = State::from_records(copies[&earlier].clone()).expect("its own records");
        }
        if step.settings_only && state.cluster().version >= 4 {
            state = crate::settings_of(&state);
        }
        if let Some(restore) = &step.restore {
            state.start_recovery(&restore.cluster_id, &restore.incarnation);
        }
        at.revision.index = at.revision.index.wrapping_add_signed(step.index);
        at.clock.0 = at.clock.0.wrapping_add_signed(step.clock_ns);
        at.wall_ms = at.wall_ms.wrapping_add_signed(step.wall_ms);
        let sets_version = matches!(step.command.command, Some(Message::RaiseVersion(_)));
        if upgrade_at == Some(done as usize) {
            supported = version;
            state.apply(&Command::RaiseVersion(supported), at).0.expect("an upgrade");
        } else if state.cluster().version == 0 && !sets_version {
            state.apply(&Command::RaiseVersion(supported), at).0.expect("a first version");
        }
        let Some(command) = proposed(step.command.clone(), state.cluster().version, supported)
        else {
            line += "- ";
            continue;
        };
        let (outcome, changes) = state.apply(&command, at);
        let (name, details) = answer::of(&outcome);
        let seen = format!("{details} {} {:x}", answer::events(&changes), state.digest());
        hash = xxh3_64_with_seed(seen.as_bytes(), hash);
        line += &format!("{name}:{:02x} ", hash & 0xff);
    }
    format!("{line}{hash:016x} {:032x}", state.digest())
}

/// Some sequences begin at an earlier version, and are upgraded halfway, which is often in a recovery.
fn first_version(steps: usize, version: u32) -> u32 {
    match (version, steps % 10) {
        (2.., 0 | 5) => version - 1,
        // Stored data of any earlier version is raised to 4 in one step.
        (4, 1) => 1,
        (4, 2) => 2,
        _ => version,
    }
}

/// The command as a leader would propose it at the `present` cluster version.
fn proposed(mut entry: storage::Command, present: u32, supported: u32) -> Option<Command> {
    match entry.command.as_mut()? {
        Message::RaiseVersion(version) | Message::Birth(storage::Birth { version, .. }) => {
            *version = supported.min(*version);
        }
        message => {
            leader::drop_newer_fields(message, present);
            if leader::version_of(&entry) > present {
                return None;
            }
        }
    }
    Some(codec::command::command(&entry).expect("a released log entry stays valid"))
}
