//! The payload of a log entry.

use bytes::Bytes;
use prost::Message;
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_state::Command;
use quorate_state::types::ClusterTime;

use super::{Malformed, command};

pub use quorate_state::VERSION;

/// The cluster version of the first release.
const FIRST: u32 = 1;
/// The cluster version with the whole log of changes, and declared pools.
pub const SECOND: u32 = 2;
/// The cluster version in which agents watch for addresses of other plugins, and pools can have limits.
pub const THIRD: u32 = 3;
/// The cluster version in which an ADD can name a bridge as its gateway, and a report says what runs.
pub const FOURTH: u32 = 4;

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
    let version = commands.iter().map(version_of).max().unwrap_or(FIRST);
    let batch = storage::Batch { version, clock_ns: clock.0, wall_ms, commands };
    Bytes::from(batch.encode_to_vec())
}

/// Removes the fields of a node's request that this cluster version does not have. Plugins may be newer than the cluster,
/// and their pods must start all the same.
pub fn drop_newer_fields(command: &mut storage::command::Command, version: u32) {
    if version < FOURTH {
        drop_fields_of_fourth(command);
    }
    if version < THIRD {
        drop_fields_of_third(command);
    }
    if version < SECOND {
        drop_fields_of_second(command);
    }
}

fn drop_fields_of_fourth(command: &mut storage::command::Command) {
    use storage::command::Command;
    match command {
        Command::Allocate(request) => request.bridge_is_gateway = false,
        Command::Abort(request) => request.answers.clear(),
        Command::Report(request) => {
            (request.began, request.has_running_pods) = (None, None);
            for record in request.claims.iter_mut().chain(&mut request.foreign) {
                (record.running, record.pools) = Default::default();
            }
        }
        _ => {}
    }
}

fn drop_fields_of_third(command: &mut storage::command::Command) {
    use storage::command::Command;
    match command {
        Command::Allocate(request) => request.routers.clear(),
        Command::Report(request) => {
            (request.foreign, request.opened) = (Vec::new(), None);
            for record in &mut request.claims {
                // The state is from before an upgrade, and would give the addresses of guests away.
                request.unclear |= !record.gone && !record.kept.is_empty();
                (record.kept, record.routers, record.gateways, record.cluster_version) =
                    Default::default();
            }
        }
        Command::SetHandover(request) => request.checked_by = None,
        Command::Import(request) => {
            request.attachments.iter_mut().for_each(|one| one.routers.clear())
        }
        Command::ConfirmImports(request) => {
            let all = request.confirmations.iter_mut().filter_map(|one| one.attachment.as_mut());
            all.for_each(|one| one.routers.clear());
        }
        _ => {}
    }
}

fn drop_fields_of_second(command: &mut storage::command::Command) {
    use storage::command::Command;
    match command {
        Command::Allocate(request) => {
            request.replaces = None;
            request.live_migration = false;
            request.pod.iter_mut().for_each(|pod| pod.identity = None);
        }
        Command::Report(request) => {
            request.claims.iter_mut().for_each(|record| record.imported = false);
            let pods = request.claims.iter_mut().filter_map(|record| record.pod.as_mut());
            pods.for_each(|pod| pod.identity = None);
        }
        _ => {}
    }
}

/// The lowest cluster version that supports a command, once [`drop_newer_fields`] has been applied.
pub fn version_of(command: &storage::Command) -> u32 {
    use storage::command::Command;
    match &command.command {
        // A replica that does not support the new version has to stop at this entry.
        Some(Command::RaiseVersion(version)) => *version,
        Some(Command::Birth(birth)) => birth.version.max(FIRST),
        Some(
            Command::CloseRecovery(_) | Command::SkipSilentNode(_) | Command::ReleaseSubnets(_),
        ) => FOURTH,
        Some(
            Command::AgentChecked(_)
            | Command::Enrol(_)
            | Command::Invite(_)
            | Command::Revoke(_)
            | Command::RegisterCluster(_)
            | Command::ForgetCluster(_)
            | Command::LabelNode(_),
        ) => THIRD,
        Some(Command::RetireNode(retire)) if retire.silent_at.is_some() => THIRD,
        Some(Command::ApplyPools(request)) => {
            request.pools.iter().map(v1::PoolSpec::needed_version).fold(SECOND, u32::max)
        }
        Some(
            Command::CreatePool(spec)
            | Command::UpdatePool(storage::UpdatePool { spec: Some(spec), .. }),
        ) => spec.needed_version(),
        Some(Command::SetHandover(request)) if request.handover.iter().any(|one| one.returned) => {
            THIRD
        }
        Some(
            Command::ReleaseAddress(_)
            | Command::Note(_)
            | Command::SetHandover(_)
            | Command::Import(_)
            | Command::ConfirmImports(_),
        ) => SECOND,
        Some(
            Command::Allocate(_)
            | Command::Release(_)
            | Command::Abort(_)
            | Command::Collect(_)
            | Command::UpdatePool(_)
            | Command::DeletePool(_)
            | Command::CreateReservation(_)
            | Command::DeleteReservation(_)
            | Command::RetireNode(_)
            | Command::AcceptNode(_)
            | Command::Report(_)
            | Command::BeginRecovery(_)
            | Command::ExcuseNode(_)
            | Command::FinishRecovery(_),
        )
        | None => FIRST,
    }
}

/// Decodes a batch. Fails if the replica does not support its version.
pub fn decode(bytes: &[u8], supports: u32) -> Result<Decoded, BatchError> {
    let batch = storage::Batch::decode(bytes).map_err(BatchError::Undecodable)?;
    if !(FIRST..=supports).contains(&batch.version) {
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
    fn a_report_has_identities_and_imports_only_after_the_upgrade() {
        use quorate_proto::v1;
        let report = |identity: Option<&str>| {
            let pod = v1::Pod { identity: identity.map(str::to_owned), ..Default::default() };
            let claims = vec![v1::Claim {
                pod: Some(pod),
                imported: identity.is_some(),
                ..Default::default()
            }];
            storage::command::Command::Report(v1::ReportRequest { claims, ..Default::default() })
        };
        for (version, kept) in [(1, None), (2, Some("mail"))] {
            let mut command = report(Some("mail"));
            drop_newer_fields(&mut command, version);
            assert_eq!(command, report(kept));
        }
    }

    #[test]
    fn what_the_third_version_adds_is_dropped_or_refused_below_it() {
        use quorate_proto::v1;
        use storage::command::Command::{AgentChecked, Allocate, Report, SetHandover};
        let routers = vec!["10.0.0.1".to_owned()];
        let record = v1::Claim {
            kept: vec![Default::default()],
            routers: routers.clone(),
            gateways: routers.clone(),
            ..Default::default()
        };
        let report =
            |record: v1::Claim| v1::ReportRequest { claims: vec![record], ..Default::default() };
        let full = v1::ReportRequest {
            foreign: vec![record.clone()],
            opened: Some(Default::default()),
            ..report(record)
        };
        let checked =
            v1::SetHandoverRequest { checked_by: Some(Default::default()), ..Default::default() };
        for (new, old) in [
            (
                Allocate(v1::AllocateRequest { routers, ..Default::default() }),
                Allocate(Default::default()),
            ),
            (
                Report(full),
                Report(v1::ReportRequest { unclear: true, ..report(Default::default()) }),
            ),
            (SetHandover(checked), SetHandover(Default::default())),
        ] {
            for (version, expected) in [(SECOND, &old), (THIRD, &new)] {
                let mut command = new.clone();
                drop_newer_fields(&mut command, version);
                assert_eq!(&command, expected);
            }
        }
        let handover = Some(v1::Handover { returned: true, ..Default::default() });
        for one in [
            AgentChecked(Default::default()),
            storage::command::Command::RetireNode(storage::RetireNode {
                silent_at: Some(Default::default()),
                ..Default::default()
            }),
            SetHandover(v1::SetHandoverRequest { handover, ..Default::default() }),
        ] {
            assert_eq!(version_of(&message(one)), THIRD);
        }
    }

    #[test]
    fn handovers_need_the_second_version() {
        use storage::command::Command::{ConfirmImports, Import, SetHandover};
        for one in [
            SetHandover(Default::default()),
            Import(Default::default()),
            ConfirmImports(Default::default()),
        ] {
            assert_eq!(version_of(&message(one)), SECOND);
        }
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
