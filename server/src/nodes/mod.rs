//! What a replica remembers about nodes, for people. It is in memory only, and no decision depends on it.
//!
//! - [`contacts`]: when each node called last.
//! - [`agents`]: the last status of its agent; `duplicates`: the addresses that several running pods have.
//! - [`failures`]: failed allocations.

pub mod agents;
pub mod contacts;
mod duplicates;
pub mod failures;
