//! Checks and chores that a running replica repeats.
//!
//! - [`compaction`]: drops the log behind snapshots.
//! - [`disk_space`]: a leader whose disk fills up hands over.
//! - [`divergence`]: compares the state of the replicas.
//! - [`leadership`]: starts the cluster clock of each term, and logs who leads.
//! - [`pulse`]: sends heartbeats, and lets a quiet replica sleep.

pub mod compaction;
pub mod disk_space;
pub mod divergence;
pub mod leadership;
pub mod pulse;
