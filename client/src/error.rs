//! The error of a failed call.

use std::collections::BTreeMap;
use std::fmt;

use quorate_proto::reason::{Effect, Reason};
use tonic::Code;

/// Metadata key of a call that failed because the servers require TLS.
pub(crate) const NEEDS_TLS: &str = "needs_tls";

/// Metadata key of a call that failed because the server's certificate has expired.
pub(crate) const SERVER_EXPIRED: &str = "server_certificate_expired";

/// A call that failed, after all attempts that the policy allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallError {
    /// The gRPC code of the last answer, or `DEADLINE_EXCEEDED` or `UNAVAILABLE` if time ran out.
    pub code: Code,
    /// The reason code of the last answer that had one.
    pub reason: Option<Reason>,
    /// For people: what failed, why, and what to do.
    pub message: String,
    /// Metadata of the reason. [`Reason`] lists the keys.
    pub metadata: BTreeMap<String, String>,
    /// Number of attempts, including those without a connection.
    pub attempts: u32,
    /// Whether the call may have had an effect. [`Effect::Unknown`] if *any* attempt may have been
    /// proposed, even if a later one was refused: the earlier one may still take effect. Never
    /// unknown for a read.
    pub effect: Effect,
    /// The endpoint that answered last.
    pub endpoint: String,
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match self.reason {
            Some(reason) => write!(f, " ({}", reason.as_str())?,
            None => write!(f, " ({}", name(self.code))?,
        }
        write!(f, " from {}", self.endpoint)?;
        if self.attempts > 1 {
            write!(f, ", {} attempts", self.attempts)?;
        }
        f.write_str(match self.effect {
            Effect::Refused => ")",
            Effect::NotProposed => "; nothing was changed)",
            Effect::Unknown => "; it may or may not have taken effect)",
        })
    }
}

impl std::error::Error for CallError {}

impl CallError {
    /// Whether the call failed because the servers require TLS and this client has no certificates.
    pub fn needs_tls(&self) -> bool {
        self.metadata.contains_key(NEEDS_TLS)
    }

    /// Whether the call failed because the server's certificate has expired.
    pub fn has_expired_server(&self) -> bool {
        self.metadata.contains_key(SERVER_EXPIRED)
    }
}

/// The official name of a gRPC code.
pub fn name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}
