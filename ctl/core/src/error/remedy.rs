//! What to do about an error of the service, which does not know this program.

use quorate_client::{CallError, Effect, Reason};
use quorate_proto::reason::{CAUSE, HEALING};
use tonic::Code;

/// `None` if the error's own message says what to do.
pub(super) fn of(error: &CallError) -> Option<&'static str> {
    let Some(reason) = error.reason else { return without_reason(error) };
    match reason {
        _ if error.metadata.get(CAUSE).is_some_and(|cause| cause == HEALING) => None,
        Reason::PoolNotFound => Some("`quoratectl pool list` shows all pools"),
        Reason::PoolExists => Some("`quoratectl pool show NAME` shows the settings of the pool"),
        Reason::NoLeader | Reason::NoMajority => Some(
            "`quoratectl cluster status` shows which replicas are missing; reads work without them if you add --stale. \
             If the disks of a majority are lost for good, run `quoratectl recover`",
        ),
        Reason::Overloaded | Reason::DeadlineBeforeProposal | Reason::ShuttingDown => {
            Some("repeat the command, with a longer --timeout if that is not enough")
        }
        Reason::WouldLoseMajority | Reason::MembersChanging => {
            Some("`quoratectl member list` shows which members answer")
        }
        Reason::DiskFull => Some("free space on the disks of the replicas, or enlarge them"),
        Reason::StorageFailed => Some("see the log of that replica, and check its disk"),
        Reason::PermissionDenied if error.metadata.contains_key("certificate") => None,
        Reason::PermissionDenied => {
            Some("give a certificate with the right role as --tls-cert and --tls-key")
        }
        Reason::NodesSilent => Some(
            "`quoratectl recovery status` shows which nodes have not reported. If a new machine has taken a name, wait for it",
        ),
        Reason::VersionUnsupported => {
            Some("`quoratectl cluster version` shows what each replica supports")
        }
        // The message of the service says what to do.
        Reason::NotInitialized
        | Reason::PoolInUse
        | Reason::LogTrimmed
        | Reason::RevisionMismatch
        | Reason::AddressTaken
        | Reason::GatewayInUse
        | Reason::ReservationExists
        | Reason::ReservationNotFound
        | Reason::MemberNotFound
        | Reason::Recovering
        | Reason::InvalidArgument
        | Reason::PoolExhausted
        | Reason::AddressIsGateway
        | Reason::AddressOutsidePools
        | Reason::Fenced
        | Reason::Superseded
        | Reason::StaleEpoch
        | Reason::NodeRetired
        | Reason::WrongIncarnation
        | Reason::AlreadyInitialized
        | Reason::WrongReplica => None,
    }
}

/// For an error that the service did not explain, or that came from the connection.
fn without_reason(error: &CallError) -> Option<&'static str> {
    match error.effect {
        _ if error.code == Code::Unimplemented => {
            Some("the replicas run a release that is too old for this: upgrade them")
        }
        Effect::Refused => None,
        Effect::NotProposed if error.code == Code::Unauthenticated => Some(
            "`quoratectl certs show FILE` shows the holder of a certificate, and when it expires",
        ),
        Effect::NotProposed if error.message.starts_with("no answer") => {
            Some("the replicas are reachable but slow: repeat the command with a longer --timeout")
        }
        // The message says which side has to change its settings.
        Effect::NotProposed if error.message.contains("TLS") => None,
        Effect::NotProposed => Some(
            "check --endpoints, that the replicas run, and the network. Give a longer --timeout if they are slow",
        ),
        Effect::Unknown => Some("check whether the command took effect before you repeat it"),
    }
}
