//! The payload of a log entry.

use bytes::Bytes;
use prost::Message;
use quorate_proto::storage::v1 as storage;
use quorate_state::types::ClusterTime;
use quorate_state::{Command, LOWEST_VERSION};

use super::{Malformed, command};

/// A parsed batch.
#[derive(Debug)]
pub struct Decoded {
    /// Cluster time when it was proposed.
    pub clock: ClusterTime,
    /// Wall clock of the leader, in milliseconds since 1970.
    pub wall_ms: u64,
    /// Its commands, in order.
    pub commands: Vec<Command>,
    /// The messages that they were parsed from.
    pub messages: Vec<storage::Command>,
}

/// Why a batch cannot be applied. The replica has to stop: if it skipped the batch, its state would differ from the others.
#[derive(Debug, thiserror::Error)]
pub enum BatchError {
    /// It cannot be decoded.
    #[error("the log entry is not a batch")]
    Undecodable(#[source] prost::DecodeError),
    /// It needs a newer cluster version.
    #[error(
        "the log entry needs cluster version {found}, but this build supports only {supports}; upgrade this replica"
    )]
    TooNew {
        /// Its version.
        found: u32,
        /// The highest version that this replica supports.
        supports: u32,
    },
    /// A command is malformed. This build would not have accepted it.
    #[error("command {position} of the log entry is malformed")]
    Command {
        /// Its position.
        position: usize,
        /// What is wrong.
        #[source]
        source: Malformed,
    },
}

/// Encodes a batch of commands.
pub fn encode(clock: ClusterTime, wall_ms: u64, commands: Vec<storage::Command>) -> Bytes {
    let version = commands.iter().map(version_of).max().unwrap_or(LOWEST_VERSION);
    let batch = storage::Batch { version, clock_ns: clock.0, wall_ms, commands };
    Bytes::from(batch.encode_to_vec())
}

/// The lowest cluster version that supports a command.
fn version_of(command: &storage::Command) -> u32 {
    use storage::command::Command;
    match &command.command {
        // A replica that does not support the new version has to stop at this entry.
        Some(Command::RaiseVersion(version) | Command::Birth(storage::Birth { version, .. })) => {
            *version
        }
        Some(
            Command::PoolsChecked(_)
            | Command::SkipNodeByForce(_)
            | Command::SettingsKept(_)
            | Command::ReleaseNode(_)
            | Command::EndWait(_)
            | Command::SetWorkloads(_)
            | Command::SetNamespaces(_),
        ) => 5,
        _ => LOWEST_VERSION,
    }
}

/// Decodes a batch. Fails if the replica does not support its version.
pub fn decode(bytes: &[u8], supports: u32) -> Result<Decoded, BatchError> {
    let batch = storage::Batch::decode(bytes).map_err(BatchError::Undecodable)?;
    if !(1..=supports).contains(&batch.version) {
        return Err(BatchError::TooNew { found: batch.version, supports });
    }
    let mut commands = Vec::with_capacity(batch.commands.len());
    for (position, message) in batch.commands.iter().enumerate() {
        let parsed = command::command(message);
        commands.push(parsed.map_err(|source| BatchError::Command { position, source })?);
    }
    Ok(Decoded {
        clock: ClusterTime(batch.clock_ns),
        wall_ms: batch.wall_ms,
        commands,
        messages: batch.commands,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(command: storage::command::Command) -> storage::Command {
        storage::Command { command: Some(command), ..Default::default() }
    }

    #[test]
    fn entries_of_a_newer_version_are_refused() {
        for (given, understood) in [(0, false), (1, true), (2, true), (3, false)] {
            let raise = storage::command::Command::RaiseVersion(given);
            let bytes = encode(ClusterTime(1), 0, vec![message(raise)]);
            match decode(&bytes, 2) {
                Ok(_) => assert!(understood, "{given}"),
                Err(BatchError::TooNew { found, supports: 2 }) => {
                    assert!(!understood && found == given);
                }
                Err(other) => panic!("{other}"),
            }
        }
    }
}
