//! CNI errors: a code, a message and details (CNI specification, "Error").
//!
//! Kubelet and `kubectl describe` cut long messages, so the first 120 characters have the reason, the pool and the
//! remedy.

use serde_json::{Value, json};

use super::version::Version;

/// Error codes. Those below 100 are defined by the specification, the others by this plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub enum Code {
    /// The plugin does not support the configuration's version, or that version does not have the verb.
    IncompatibleVersion = 1,
    /// The configuration has an unknown key in strict mode.
    UnsupportedField = 2,
    /// An environment variable is missing or invalid.
    Environment = 4,
    /// The configuration could not be read.
    Io = 5,
    /// The configuration is not JSON.
    Decoding = 6,
    /// The configuration is invalid.
    InvalidConfig = 7,
    /// The network namespace is the plugin's own.
    Netns = 8,
    /// A temporary problem: the same call may succeed later.
    TryAgain = 11,
    /// STATUS: the node cannot serve an ADD.
    NotAvailable = 50,
    /// The pool has no free address.
    PoolExhausted = 101,
    /// A requested address belongs to another attachment.
    AddressTaken = 103,
    /// A requested address is in none of the pools.
    AddressOutsidePools = 104,
    /// CHECK: the container's addresses are not the recorded ones.
    Mismatch = 106,
    /// A bug in the plugin or the cluster.
    Internal = 999,
}

impl Code {
    /// Its number in the JSON document.
    pub const fn number(self) -> u32 {
        self as u32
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
        Failure { code, reason: code.into(), msg: msg.into(), details: String::new() }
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

    /// The JSON document for a CNI version. Its message begins with the reason, by which people look it up.
    pub fn to_json(&self, version: Version) -> Value {
        let Failure { reason, msg, .. } = self;
        let msg = if msg.starts_with(reason) { msg.clone() } else { format!("{reason}: {msg}") };
        let mut document = json!({
            "cniVersion": version.as_str(),
            "code": self.code.number(),
            "msg": msg,
        });
        if !self.details.is_empty() {
            document["details"] = Value::from(self.details.as_str());
        }
        document
    }
}
