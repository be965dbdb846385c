//! Tests of the real programs together, a folder for each feature. They are one program, since each further one would
//! have to be linked. Select them by module: `cargo test -p quorate-testbed members::`.
//!
//! Tests run at the same time, as threads or as processes. So each one has its own folders and ports.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

mod advice;
mod api;
mod compatibility;
mod controller;
mod day_to_day;
mod documents;
mod kubernetes;
mod monitoring;
mod plugin;
mod replication;
mod security;
mod takeover;

/// The seed of a test's random choices: that in the variable `SEED`, or a new one.
#[expect(clippy::print_stdout, reason = "a test's output, shown if it fails")]
fn seed() -> anyhow::Result<u64> {
    let seed = std::env::var("SEED").map_or_else(|_| Ok(rand::random()), |seed| seed.parse())?;
    println!("SEED={seed}");
    Ok(seed)
}
