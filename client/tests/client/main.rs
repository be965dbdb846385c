//! The client with scripted replicas.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

#[allow(dead_code, reason = "shared with other tests")]
#[path = "../../../tls/tests/tls/authority/mod.rs"]
mod authority;
mod certificates;
mod fake;
mod policy;
