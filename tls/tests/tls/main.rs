//! Connections between a client and a server, and certificates that change.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

mod connections;
mod enrolled;
mod loud;
mod reload;
mod support;
