//! The cluster's version (docs/develop/replication.md#versions).
//!
//! During a rolling upgrade, two releases apply the same log and must decide alike. So a new decision of `apply`, or a new
//! field of a command, may be used only once the cluster has the version that brings it.

/// The highest cluster version that this build supports.
pub const VERSION: u32 = 5;

pub use quorate_proto::LOWEST_VERSION;
