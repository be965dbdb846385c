//! CNI errors: a code, a message and details (CNI specification, "Error").
//!
//! Kubelet and `kubectl describe` cut long messages, so the first 120 characters have the reason, the pool and the
//! remedy.

use serde_json::{Value, json};

use super::version::Version;

/// Error codes. Those below 100 are defined by the specification, the others by this plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// The plugin does not support the configuration's version, or that version does not have the verb.
    IncompatibleVersion,
    /// The configuration has an unknown key in strict mode.
    UnsupportedField,
    /// An environment variable is missing or invalid.
    Environment,
    /// The configuration could not be read.
    Io,
    /// The configuration is not JSON.
    Decoding,
    /// The configuration is invalid.
    InvalidConfig,
    /// The network namespace is the plugin's own.
    Netns,
    /// A temporary problem: the same call may succeed later.
    TryAgain,
    /// STATUS: the node cannot serve an ADD.
    NotAvailable,
    /// The pool has no free address.
    PoolExhausted,
    /// A requested address belongs to another attachment.
    AddressTaken,
    /// A requested address is in none of the pools.
    AddressOutsidePools,
    /// CHECK: the container's addresses are not the recorded ones.
    Mismatch,
    /// A bug in the plugin or the cluster.
    Internal,
}

impl Code {
    /// Its number in the JSON document.
    pub const fn number(self) -> u32 {
        match self {
            Code::IncompatibleVersion => 1,
            Code::UnsupportedField => 2,
            Code::Environment => 4,
            Code::Io => 5,
            Code::Decoding => 6,
            Code::InvalidConfig => 7,
            Code::Netns => 8,
            Code::TryAgain => 11,
            Code::NotAvailable => 50,
            Code::PoolExhausted => 101,
            Code::AddressTaken => 103,
            Code::AddressOutsidePools => 104,
            Code::Mismatch => 106,
            Code::Internal => 999,
        }
    }

    /// The reason for logs and metrics if there is no more precise one.
    pub const fn reason(self) -> &'static str {
        match self {
            Code::IncompatibleVersion => "INCOMPATIBLE_VERSION",
            Code::UnsupportedField => "UNSUPPORTED_FIELD",
            Code::Environment => "ENVIRONMENT",
            Code::Io => "IO",
            Code::Decoding => "DECODING",
            Code::InvalidConfig => "INVALID_CONFIG",
            Code::Netns => "NETNS",
            Code::TryAgain => "TRY_AGAIN",
            Code::NotAvailable => "NOT_AVAILABLE",
            Code::PoolExhausted => "POOL_EXHAUSTED",
            Code::AddressTaken => "ADDRESS_TAKEN",
            Code::AddressOutsidePools => "ADDRESS_OUTSIDE_POOLS",
            Code::Mismatch => "MISMATCH",
            Code::Internal => "INTERNAL",
        }
    }
}

/// The error that is printed to stdout.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{msg} (code {})", code.number())]
pub struct Failure {
    /// The code.
    pub code: Code,
    /// Reason code for logs and metrics.
    pub reason: &'static str,
    /// Reason, subject and remedy in one line.
    pub msg: String,
    /// More information; may be empty.
    pub details: String,
}

impl Failure {
    /// An error without details, with the reason of its code.
    pub fn new(code: Code, msg: impl Into<String>) -> Failure {
        Failure { code, reason: code.reason(), msg: msg.into(), details: String::new() }
    }

    /// Sets a more precise reason.
    pub fn because(mut self, reason: &'static str) -> Failure {
        self.reason = reason;
        self
    }

    /// Sets the details.
    pub fn with_details(mut self, details: impl Into<String>) -> Failure {
        self.details = details.into();
        self
    }

    /// The JSON document for a CNI version.
    pub fn to_json(&self, version: Version) -> Value {
        let mut document = json!({
            "cniVersion": version.as_str(),
            "code": self.code.number(),
            "msg": self.msg,
        });
        if !self.details.is_empty() {
            document["details"] = Value::from(self.details.as_str());
        }
        document
    }
}
