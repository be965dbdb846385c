//! Decides whether a failed attempt may have had an effect.
//!
//! Only two things prove that it had none: a reason code of the service, or that there was no
//! connection. Any other error counts as unknown unless it is listed here
//! (docs/develop/semantics.md#what-an-error-proves).

use std::collections::BTreeMap;
use std::error::Error;

use quorate_proto::reason::{DOMAIN, Effect, Reason};
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::connect::{self, HTTP_PORT};
use crate::error::{NEEDS_TLS, SERVER_EXPIRED};

/// Beginning of tonic's message for a plain HTTP response with status 404.
const NOT_GRPC: &str = "grpc-status header missing, mapped from HTTP status code 404";

/// An attempt that failed.
#[derive(Clone, Debug)]
pub(crate) struct FailedAttempt {
    pub(crate) code: Code,
    pub(crate) reason: Option<Reason>,
    pub(crate) message: String,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) effect: Effect,
    /// A retry with this replica would fail in the same way.
    pub(crate) permanent: bool,
}

/// The effect that a gRPC code proves on its own. Such a status without a reason code comes from a
/// proxy, from the HTTP/2 stack of either side, or from this process.
pub fn effect_of_code(code: Code) -> Effect {
    match code {
        // Set before the request is handled, or when it is validated; never by the transport.
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::Unimplemented
        | Code::Unauthenticated => Effect::Refused,
        // The transport uses these too, possibly after the request was sent. tonic returns
        // OUT_OF_RANGE for a response that is too large to decode, when the call has taken effect,
        // and RESOURCE_EXHAUSTED for HTTP/2's ENHANCE_YOUR_CALM.
        Code::Ok
        | Code::Cancelled
        | Code::Unknown
        | Code::DeadlineExceeded
        | Code::ResourceExhausted
        | Code::Aborted
        | Code::OutOfRange
        | Code::Internal
        | Code::Unavailable
        | Code::DataLoss => Effect::Unknown,
    }
}

/// The effect that a code and a reason prove together. If there is a reason, it alone decides.
pub fn effect_of(code: Code, reason: Option<Reason>) -> Effect {
    reason.map_or_else(|| effect_of_code(code), Reason::effect)
}

impl FailedAttempt {
    /// From the status of an answer, or one that the transport has made up.
    pub(crate) fn from_status(status: &Status) -> FailedAttempt {
        if let Some(cause) = connect_error(status) {
            return FailedAttempt::not_connected(cause);
        }
        let info = status.get_details_error_info().filter(|info| info.domain == DOMAIN);
        let reason = info.as_ref().and_then(|info| Reason::parse(&info.reason));
        let effect = match (&info, reason) {
            // A reason of a newer release: this build cannot know what it proves.
            (Some(_), None) => Effect::Unknown,
            _ => effect_of(status.code(), reason),
        };
        let metadata = info.map(|info| info.metadata.into_iter().collect()).unwrap_or_default();
        let message = match status.source() {
            _ if status.message().starts_with(NOT_GRPC) => {
                format!("this address {HTTP_PORT} ({})", status.message())
            }
            Some(source) => format!("{}: {}", status.message(), chain(source)),
            None => status.message().to_owned(),
        };
        FailedAttempt { code: status.code(), reason, message, metadata, effect, permanent: false }
    }

    /// There was no connection, so nothing was sent.
    pub(crate) fn not_connected(cause: &(dyn Error + 'static)) -> FailedAttempt {
        let (code, permanent) = connect::classify(cause);
        let tls = connect::needs_tls(cause).then_some(NEEDS_TLS);
        let expired = connect::has_expired_server(cause).then_some(SERVER_EXPIRED);
        FailedAttempt {
            code,
            reason: None,
            message: format!("no connection: {}", chain(cause)),
            metadata: tls
                .or(expired)
                .map(|key| (key.to_owned(), "true".to_owned()))
                .into_iter()
                .collect(),
            effect: Effect::NotProposed,
            permanent,
        }
    }

    /// The request was sent, and no answer came in time.
    pub(crate) fn no_answer(waited: std::time::Duration) -> FailedAttempt {
        FailedAttempt {
            code: Code::DeadlineExceeded,
            reason: None,
            message: format!("no answer within {waited:.1?}"),
            metadata: BTreeMap::new(),
            effect: Effect::Unknown,
            permanent: false,
        }
    }
}

/// The connection error among the causes of a status, if there is one.
fn connect_error(status: &Status) -> Option<&(dyn Error + 'static)> {
    let mut cause = status.source();
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return Some(error);
        }
        cause = error.source();
    }
    None
}

/// An error and its causes on one line. A cause that only repeats the text before it is left out.
pub(crate) fn chain(error: &(dyn Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.ends_with(&next) {
            text.push_str(": ");
            text.push_str(&next);
        }
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{Code, Effect, FailedAttempt, Reason, Status, effect_of};
    use tonic_types::{ErrorDetails, StatusExt as _};

    /// Repeats the table by hand, so that a change of the policy needs a change here too.
    #[test]
    fn every_code_without_a_reason_has_its_effect() {
        let refused = [3, 5, 6, 7, 9, 12, 16];
        for number in 0..=16 {
            let expected =
                if refused.contains(&number) { Effect::Refused } else { Effect::Unknown };
            assert_eq!(effect_of(Code::from_i32(number), None), expected, "code {number}");
        }
    }

    #[test]
    fn every_reason_has_its_effect_whatever_the_code() {
        use Reason::{
            DeadlineBeforeProposal, DiskFull, MembersChanging, NoLeader, NoMajority,
            NotInitialized, Overloaded, ShuttingDown, StorageFailed, WrongReplica,
        };
        let not_proposed = [
            DiskFull,
            MembersChanging,
            NotInitialized,
            NoLeader,
            Overloaded,
            DeadlineBeforeProposal,
            ShuttingDown,
            WrongReplica,
        ];
        for reason in Reason::ALL {
            let expected = match reason {
                NoMajority | StorageFailed => Effect::Unknown,
                reason if not_proposed.contains(reason) => Effect::NotProposed,
                _ => Effect::Refused,
            };
            for number in 1..=16 {
                let code = Code::from_i32(number);
                assert_eq!(effect_of(code, Some(*reason)), expected, "{reason:?} {code:?}");
            }
        }
    }

    fn answer(reason: &str, domain: &str) -> FailedAttempt {
        let details = ErrorDetails::with_error_info(reason, domain, [("k".into(), "v".into())]);
        FailedAttempt::from_status(&Status::with_error_details(
            Code::FailedPrecondition,
            "m",
            details,
        ))
    }

    #[test]
    fn a_reason_counts_only_in_our_domain_and_an_unheard_one_proves_nothing() {
        let ours = answer("NO_LEADER", "quorate");
        assert_eq!((ours.reason, ours.effect), (Some(Reason::NoLeader), Effect::NotProposed));
        assert_eq!(ours.metadata["k"], "v");
        let newer = answer("OF_A_LATER_VERSION", "quorate");
        assert_eq!((newer.reason, newer.effect), (None, Effect::Unknown));
        let foreign = answer("NO_LEADER", "example.org");
        assert_eq!((foreign.reason, foreign.effect), (None, Effect::Refused));
        assert!(foreign.metadata.is_empty());
    }

    #[test]
    fn a_port_of_http_is_called_so() {
        let answer = Status::unimplemented(super::NOT_GRPC);
        let failure = FailedAttempt::from_status(&answer);
        assert!(failure.message.contains("not gRPC"), "{}", failure.message);
        assert_eq!(failure.effect, Effect::Refused);
    }

    #[test]
    fn a_failed_reconnection_proves_that_nothing_was_sent() {
        let refused = std::io::Error::other("refused");
        let mut status = Status::unavailable("error");
        assert_eq!(FailedAttempt::from_status(&status).effect, Effect::Unknown);
        status.set_source(std::sync::Arc::new(tonic::ConnectError(refused.into())));
        let failure = FailedAttempt::from_status(&status);
        assert_eq!(failure.effect, Effect::NotProposed);
        assert_eq!(failure.message, "no connection: refused");
    }
}
