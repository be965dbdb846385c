//! Errors as gRPC statuses: a code, a message for people, and an `ErrorInfo` for programs.

use std::collections::HashMap;
use std::fmt::Display;

use quorate_proto::reason::{CAUSE, DOMAIN, HEALING, IN_DOUBT, INTERNAL, PODS_RUNNING, Reason};
use quorate_proto::v1::Healing;
use quorate_state::types::PoolKey;
use quorate_state::{Done, Refusal, Shortage, State};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::codec::Malformed;
use crate::codec::refusal::{facts, kind};
use crate::raft::batcher::ProposeError;
use crate::raft::membership::change_error::ChangeError;

/// A status with a reason and without metadata.
pub fn refused(code: Code, reason: Reason, message: &dyn Display) -> Status {
    with_metadata(code, reason, message, Vec::new())
}

/// The caller has not proved that it may do this.
pub(super) fn denied(message: &dyn Display) -> Status {
    refused(Code::PermissionDenied, Reason::PermissionDenied, message)
}

pub(super) fn with_metadata(
    code: Code,
    reason: Reason,
    message: &dyn Display,
    metadata: Vec<(&str, String)>,
) -> Status {
    with_reason_text(code, reason.as_str(), message, metadata)
}

fn with_reason_text(
    code: Code,
    reason: &str,
    message: &dyn Display,
    metadata: Vec<(&str, String)>,
) -> Status {
    let metadata: HashMap<String, String> =
        metadata.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    let details = ErrorDetails::with_error_info(reason, DOMAIN, metadata);
    Status::with_error_details(code, message.to_string(), details)
}

/// The error if the state machine returned the wrong type of outcome for a command: a bug, not a bad request.
pub(super) fn unexpected(done: &Done) -> Status {
    tracing::error!(
        ?done,
        "the state machine returned the wrong type of outcome; please report this bug"
    );
    internal("the state machine returned the wrong type of outcome")
}

/// The replica has a bug. The call may have had an effect.
pub(super) fn internal(message: &str) -> Status {
    let remedy = "this is a bug: report it, with the log of the leader".to_owned();
    with_reason_text(Code::Internal, INTERNAL, &message, vec![("remedy", remedy)])
}

/// The caller has pinned another incarnation than that of this cluster.
pub fn wrong_incarnation(expected: String, given: String) -> Status {
    let message = format!(
        "this cluster has incarnation {expected}, but the node has pinned {given}: the cluster was restored or initialized \
         again. The node's agent reports its addresses and then pins the new incarnation; check that it is running"
    );
    with_metadata(
        Code::FailedPrecondition,
        Reason::WrongIncarnation,
        &message,
        vec![("expected", expected), ("given", given)],
    )
}

impl From<Malformed> for Status {
    fn from(error: Malformed) -> Status {
        let metadata = vec![("field", error.field.clone()), ("value", error.value.clone())];
        with_metadata(Code::InvalidArgument, Reason::InvalidArgument, &error, metadata)
    }
}

/// An operator's call would free addresses that running pods use.
pub(super) fn pods_running(message: &dyn Display) -> Status {
    let cause = vec![(CAUSE, PODS_RUNNING.to_owned())];
    with_metadata(Code::FailedPrecondition, Reason::AddressTaken, message, cause)
}

/// What is wrong with a field that the cluster's version does not know yet.
pub(super) const NEEDS_VERSION_5: &str =
    "needs cluster version 5: run `quoratectl cluster upgrade`";

/// An ADD has to wait, since a running pod may use the address that it should get.
pub(super) fn in_doubt(remedy: &str, message: &dyn Display) -> Status {
    let metadata = vec![(CAUSE, IN_DOUBT.to_owned()), ("remedy", remedy.to_owned())];
    with_metadata(Code::FailedPrecondition, Reason::Recovering, message, metadata)
}

/// Replaces the advice of an error that a loss of data has caused, if the controller heals that loss.
pub(super) fn while_healing(healing: Healing, error: Status) -> Status {
    let is_active = matches!(healing, Healing::Ready | Healing::Busy);
    let info = is_active.then(|| error.get_details_error_info()).flatten();
    let reason = info.filter(|it| it.metadata.is_empty()).and_then(|it| Reason::parse(&it.reason));
    let Some(reason) = reason.filter(|reason| match reason {
        Reason::NotInitialized | Reason::Recovering => true,
        // These have other causes too.
        Reason::NoLeader | Reason::NoMajority => healing == Healing::Busy,
        _ => false,
    }) else {
        return error;
    };
    let message = "the cluster has lost data. The controller is healing it, which usually takes less than a minute";
    let remedy = "the controller heals a loss of data; the ADD is retried";
    let metadata = vec![(CAUSE, HEALING.to_owned()), ("remedy", remedy.to_owned())];
    with_metadata(error.code(), reason, &message, metadata)
}

/// The disk of this replica has failed.
pub(super) fn storage_failed(error: impl Display) -> Status {
    refused(Code::Internal, Reason::StorageFailed, &error)
}

/// Adds a reason to tonic's error for a request that is too large. tonic returns OUT_OF_RANGE without details, but our
/// clients expect INVALID_ARGUMENT for a bad request.
pub fn name_oversized<B>(mut response: http::Response<B>) -> http::Response<B> {
    let headers = response.headers();
    let bare = headers.get("grpc-status").is_some_and(|code| code == "11")
        && !headers.contains_key("grpc-status-details-bin");
    if bare {
        let message = "the request is too large; split it into smaller ones";
        let status = refused(Code::InvalidArgument, Reason::InvalidArgument, &message);
        if let Err(unnamed) = status.add_header(response.headers_mut()) {
            tracing::error!(%unnamed, "cannot add a reason to the error for an oversized request");
        }
    }
    response
}

/// A command has no outcome.
pub fn propose(error: ProposeError) -> Status {
    let (code, reason) = match error {
        ProposeError::Overloaded => (Code::ResourceExhausted, Reason::Overloaded),
        ProposeError::Expired => (Code::DeadlineExceeded, Reason::DeadlineBeforeProposal),
        ProposeError::NotLeader | ProposeError::Disputed | ProposeError::NotRaised(_) => {
            (Code::Unavailable, Reason::NoLeader)
        }
        ProposeError::NoRoom => (Code::ResourceExhausted, Reason::DiskFull),
        ProposeError::ShuttingDown => (Code::Unavailable, Reason::ShuttingDown),
        ProposeError::NoMajority | ProposeError::LeadershipLost => {
            (Code::Unavailable, Reason::NoMajority)
        }
    };
    refused(code, reason, &error)
}

/// The members were not changed.
pub fn change(error: ChangeError) -> Status {
    let (code, reason) = match &error {
        ChangeError::NotLeader | ChangeError::Disputed => (Code::Unavailable, Reason::NoLeader),
        ChangeError::Busy => (Code::Unavailable, Reason::MembersChanging),
        ChangeError::NoMember(_)
        | ChangeError::NoSuchId { .. }
        | ChangeError::NoApplicant(_)
        | ChangeError::ApplicantGone { .. }
        | ChangeError::NotVoter(_) => (Code::NotFound, Reason::MemberNotFound),
        ChangeError::Ambiguous { .. } | ChangeError::AlreadyVoter(_) => {
            (Code::InvalidArgument, Reason::InvalidArgument)
        }
        ChangeError::NoMajority { .. } | ChangeError::Unreachable(_) => {
            (Code::FailedPrecondition, Reason::WouldLoseMajority)
        }
        ChangeError::TooOld { .. } => (Code::FailedPrecondition, Reason::VersionUnsupported),
        ChangeError::Behind { .. } => (Code::DeadlineExceeded, Reason::DeadlineBeforeProposal),
        ChangeError::Raft(_) | ChangeError::StillLeader => (Code::Unavailable, Reason::NoMajority),
    };
    refused(code, reason, &error)
}

/// The state machine refused a command.
pub fn refusal(refusal: &Refusal) -> Status {
    let (code, reason) = kind(refusal);
    with_metadata(code, reason, refusal, facts(refusal))
}

/// The same with the incarnation that has refused.
pub(super) fn refusal_by(incarnation: &str, refusal: &Refusal) -> Status {
    refusal_with(refusal, refusal, ("incarnation", incarnation.to_owned()))
}

fn refusal_with(refusal: &Refusal, text: &dyn Display, fact: (&'static str, String)) -> Status {
    let (code, reason) = kind(refusal);
    let mut facts = facts(refusal);
    facts.push(fact);
    with_metadata(code, reason, text, facts)
}

/// The pool does not exist.
pub(super) fn no_pool(state: &State, key: &PoolKey) -> Status {
    let missing = Refusal::PoolNotFound(key.clone());
    if !state.is_group(key) {
        return refusal(&missing);
    }
    let text = format!(
        "{key} is a group: name one of its pools, which `quoratectl pool list --group {}` shows",
        key.name
    );
    let (code, reason) = kind(&missing);
    with_metadata(code, reason, &text, facts(&missing))
}

/// No address was free. The status says what fills the pools, and what to do.
pub fn exhausted(refusal: &Refusal, shortage: &Shortage) -> Status {
    let remedy = ("remedy", shortage.remedy().to_owned());
    refusal_with(refusal, &format_args!("{refusal}; {shortage}"), remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code_after(status: &Status) -> String {
        let mut response = http::Response::new(());
        status.add_header(response.headers_mut()).unwrap();
        let named = name_oversized(response);
        named.headers()["grpc-status"].to_str().unwrap().to_owned()
    }

    #[test]
    fn a_bug_has_a_reason_of_its_own() {
        let status = internal("wrong");
        let reason = status.get_details_error_info().unwrap().reason;
        assert_eq!((status.code(), &*reason), (Code::Internal, "INTERNAL"));
    }

    #[test]
    fn only_an_out_of_range_without_details_is_changed() {
        assert_eq!(code_after(&Status::out_of_range("decoded message length too large")), "3");
        let outside =
            Refusal::AddressOutsidePools { address: [10, 0, 0, 1].into(), ranges: String::new() };
        assert_eq!(code_after(&refusal(&outside)), "11");
        assert_eq!(code_after(&Status::unavailable("x")), "14");
    }
}
