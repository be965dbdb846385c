//! Tests of the real programs together, a folder for each feature. They are one program, since each further one would
//! have to be linked. Select them by module: `cargo test -p quorate-testbed members::`.
//!
//! Tests run at the same time, as threads or as processes. So each one has its own folders and ports.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

mod api;
mod compatibility;
mod day_to_day;
mod documents;
mod kubernetes;
mod monitoring;
mod plugin;
mod replication;
mod security;
mod takeover;
