//! The tests of the replica that use its binary or its sockets.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

mod command_line;
mod secure;
