//! What operators do every day, with the real `quoratectl` and real replicas.

#![allow(clippy::unwrap_used, reason = "helpers of tests: a panic is the failed test")]

#[path = "day_to_day/backups.rs"]
mod backups;
#[path = "day_to_day/changes.rs"]
mod changes;
#[path = "day_to_day/diagnose.rs"]
mod diagnose;
#[path = "day_to_day/find.rs"]
mod find;
#[path = "day_to_day/pools.rs"]
mod pools;
#[path = "day_to_day/site.rs"]
mod site;
#[path = "day_to_day/takeover.rs"]
mod takeover;
