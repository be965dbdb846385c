//! The decisions, with one module for each subject. `dispatch` gives them their commands, and `apply` lets them write.
//!
//! - `allocate`: ADD. Read this first.
//! - `release`: DEL, fences, cool-downs and the retirement of nodes; `identity`: addresses that wait for a name.
//! - `workloads`: how long they wait.
//! - `pools`: pools, reservations and labels; `subnets`: a subnet for each node.
//! - `guests`: the addresses of virtual machines; `cut_names`: of those whose name is not known.
//! - `probes`: addresses for which another device answers; `vacated`: those that need no probe.
//! - `doubt`: addresses that a pod may use of which the cluster does not know yet.
//! - `imports`: addresses from another plugin, and the ranges that are shared with it.
//! - `access`: the certificates of nodes, and revocations.
//! - `recovery`: what nodes report, and a cluster that has lost allocations which they still know.
//! - `reported`: the pool of an address that an import or a report records.
//! - `replay`: only for logs and backups of cluster versions 1 to 3.

mod access;
pub(crate) mod allocate;
mod apply;
mod cut_names;
mod dispatch;
pub(crate) mod doubt;
mod guests;
mod identity;
pub(crate) mod imports;
#[cfg(feature = "planted-bugs")]
mod planted;
mod pools;
mod probes;
pub(crate) mod recovery;
pub(crate) mod release;
mod replay;
mod reported;
mod subnets;
#[cfg(test)]
mod tests;
mod vacated;
mod workloads;
