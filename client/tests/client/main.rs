//! The client with scripted replicas.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

mod certificates;
mod fake;
mod long_lived;
mod policy;
