//! Who is in the cluster, and what a replica must do before it may vote.
//!
//! - [`identity`]: id, name and cluster of this replica.
//! - [`bootstrap`]: initializes a cluster; [`form`]: makes one from backups; `lost_cluster`: leaves one that cannot run again.
//! - [`join`]: how a replica becomes a member; [`applicants`]: the replicas that ask the leader for it.
//! - [`members`]: how the leader changes the members; [`upgrade`]: how it raises the version that all of them support.
//! - [`old_data`]: how it raises the version of an early release by itself.
//! - [`startup_check`]: what a replica asks the others before it votes from its disk; [`trust`]: what it may do until
//!   they have answered; [`sole_voter`]: the case in which its own vote would be enough.
//! - `lost_time`: shuts out a replica whose log is newer than the old volumes of a majority.

pub mod applicants;
pub mod bootstrap;
pub mod change_error;
pub mod form;
pub mod identity;
pub mod join;
pub(crate) mod lost_cluster;
pub(crate) mod lost_time;
pub mod members;
pub mod old_data;
pub mod sole_voter;
pub mod startup_check;
pub mod trust;
pub mod upgrade;
