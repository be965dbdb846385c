//! What a replica remembers about nodes. It is in memory only, and no decision of the state depends on it.
//!
//! - [`contacts`]: when each node called last; [`living`]: the machines that run pods.
//! - [`agents`]: the last status of its agent; `duplicates`: the addresses that several running pods have.
//! - [`checks`]: the agents for which a doubt waits.
//! - [`deleted`]: those that Kubernetes no longer has, and for how long they have been silent.
//! - [`silent`]: those that may be switched off, and the pods that wait for their addresses.
//! - [`failures`]: failed allocations; [`missing_pools`]: pools that ADDs have skipped.
//! - [`controllers`]: the last status of each controller; [`lists`]: the nodes that they have named in a recovery.

pub mod agents;
pub mod checks;
pub mod contacts;
pub mod controllers;
pub mod deleted;
mod duplicates;
pub mod failures;
pub mod lists;
pub mod living;
pub mod missing_pools;
pub mod silent;
