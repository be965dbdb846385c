//! What an error proves about a call.

use quorate_client::{CallError, Effect, Reason};

use super::request::Failure;
use crate::history::call::{Call, Refused};
use crate::history::operation::Outcome;

/// The end of a call that failed.
pub(super) fn end(call: &Call, failure: Failure) -> Outcome {
    match failure {
        Failure::Malformed(problem) => Outcome::Unknown(problem.to_owned()),
        Failure::Call(error) => match error.effect {
            Effect::Unknown => Outcome::Unknown(error.to_string()),
            Effect::Refused | Effect::NotProposed => Outcome::Fail(refused(call.name(), &error)),
        },
    }
}

/// The end of an operation with this name, which had no effect.
pub(crate) fn refused(name: &str, error: &CallError) -> Refused {
    Refused {
        f: name.to_owned(),
        reason: error.reason.map(Reason::as_str).unwrap_or_default().to_owned(),
        decided: is_decided(error),
        message: error.to_string(),
    }
}

/// Whether the state of the cluster was the reason. Malformed requests, wrong certificates and wrong incarnations are
/// refused whatever the state is.
fn is_decided(error: &CallError) -> bool {
    let Some(reason) = error.reason else { return false };
    match reason {
        Reason::PoolExhausted
        | Reason::PoolNotFound
        | Reason::PoolExists
        | Reason::PoolInUse
        | Reason::RevisionMismatch
        | Reason::AddressTaken
        | Reason::AddressIsGateway
        | Reason::AddressOutsidePools
        | Reason::Fenced
        | Reason::Superseded
        | Reason::StaleEpoch
        | Reason::NodeRetired
        | Reason::Recovering
        | Reason::NodesSilent
        | Reason::ReservationExists
        | Reason::ReservationNotFound
        | Reason::LogTrimmed
        | Reason::GatewayInUse => true,
        Reason::InvalidArgument
        | Reason::WrongIncarnation
        | Reason::VersionUnsupported
        | Reason::MemberNotFound
        | Reason::WouldLoseMajority
        | Reason::MembersChanging
        | Reason::AlreadyInitialized
        | Reason::PermissionDenied
        | Reason::NotInitialized
        | Reason::NoLeader
        | Reason::Overloaded
        | Reason::DeadlineBeforeProposal
        | Reason::ShuttingDown
        | Reason::NoMajority
        | Reason::WrongReplica
        | Reason::DiskFull
        | Reason::StorageFailed => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::call::Stamp;
    use crate::history::owner::Owner;

    fn ended(reason: Option<Reason>, effect: Effect) -> Outcome {
        let call = Call::Release {
            owner: Owner::new("n", "net", "c", "eth0"),
            stamp: Stamp { epoch: 1, at: 1 },
        };
        let error = CallError {
            code: tonic::Code::Unavailable,
            reason,
            message: String::new(),
            metadata: Default::default(),
            attempts: 1,
            effect,
            endpoint: String::new(),
        };
        end(&call, Failure::Call(error))
    }

    #[test]
    fn only_a_call_without_any_effect_has_failed() {
        for (reason, effect, decided) in [
            (Some(Reason::Fenced), Effect::Refused, true),
            (Some(Reason::PermissionDenied), Effect::Refused, false),
            (Some(Reason::NoLeader), Effect::NotProposed, false),
            (None, Effect::NotProposed, false),
        ] {
            let Outcome::Fail(refused) = ended(reason, effect) else { panic!("{reason:?}") };
            assert_eq!(refused.decided, decided, "{reason:?}");
        }
        // The last answer was a refusal, but an earlier request may still take effect.
        assert!(matches!(ended(Some(Reason::Fenced), Effect::Unknown), Outcome::Unknown(_)));
        assert!(matches!(ended(None, Effect::Unknown), Outcome::Unknown(_)));
    }
}
