//! The cluster's version (docs/develop/replication.md#versions).
//!
//! During a rolling upgrade, two releases apply the same log and must decide alike. So a new decision of `apply`, or a new
//! field of a command, may be used only once the cluster has the version that brings it.

/// The highest cluster version that this build supports.
pub const VERSION: u32 = 5;

/// The lowest cluster version at which this build decides new commands. Data of an earlier version is replayed, and then
/// raised to this one.
pub const LOWEST_VERSION: u32 = 4;
