//! The gRPC services. Handlers translate between messages and the replica, and nothing else.
//!
//! - [`ipam`]: the service for nodes.
//! - [`admin`]: the service for people and tools; its parts are `addresses`, `queries`, `map`, `explain`, `declare`,
//!   `release`, `handover`, `members`, `operations` and `replica_status`.
//! - `audit`: records the calls of operators; `events`, `past`, `watch`: read the log of changes.
//! - `backups`: the service for the program that stores backups.
//! - [`raft`]: the service for other replicas.
//! - [`access`]: which role may call what.
//! - [`contacts`]: when each node called last; [`agents`]: the status of its agent; [`failures`]: failed allocations.
//! - [`route`]: passes calls to the leader, and sets deadlines and response headers.
//! - [`mod@status`][]: errors as gRPC statuses.

pub mod access;
mod addresses;
pub mod admin;
pub mod agents;
pub(crate) mod audit;
mod backups;
pub mod contacts;
mod declare;
mod duplicates;
mod events;
mod explain;
pub mod failures;
mod handover;
pub mod ipam;
mod map;
mod members;
mod operations;
mod pages;
mod past;
mod queries;
pub mod raft;
mod release;
mod replica_status;
pub mod route;
pub mod status;
mod watch;

pub use route::Edge;
