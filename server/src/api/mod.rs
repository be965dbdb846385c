//! The gRPC services. Handlers translate between messages and the replica, and nothing else.
//!
//! - [`ipam`]: the service for nodes.
//! - [`admin`]: the service for people and tools; its parts are `addresses`, `queries`, `members`, `operations` and
//!   `replica_status`.
//! - [`raft`]: the service for other replicas.
//! - [`access`]: which role may call what.
//! - [`contacts`]: when each node called last; [`agents`]: the status of its agent; [`failures`]: failed allocations.
//! - [`route`]: passes calls to the leader, and sets deadlines and response headers.
//! - [`mod@status`][]: errors as gRPC statuses.

pub mod access;
mod addresses;
pub mod admin;
pub mod agents;
pub mod contacts;
pub mod failures;
pub mod ipam;
mod members;
mod operations;
mod pages;
mod queries;
pub mod raft;
mod replica_status;
pub mod route;
pub mod status;

pub use route::Edge;
