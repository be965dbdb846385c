//! One replica: openraft over our storage, and all that it needs around it.
//!
//! - [`replica`]: a running replica; [`start`]: how it starts; [`phase`]: what it is doing.
//! - [`batcher`]: joins waiting requests into log entries; [`clock`]: stamps them with cluster time.
//! - [`transport`]: connections and messages to the other replicas.
//! - [`membership`]: who is in the cluster, and how a replica gets in.
//! - [`upkeep`]: checks that run for as long as the replica does.
//! - [`departure`]: delays its stop while the majority needs it.
//! - `planted`: faults on purpose, for tests to find.

pub mod batcher;
pub mod clock;
pub mod departure;
pub mod membership;
pub mod phase;
#[cfg(feature = "planted-bugs")]
mod planted;
pub mod replica;
pub mod start;
pub mod transport;
pub mod upkeep;

use membership::{bootstrap, join, members, old_data, trust};
use openraft_rt_tokio::TokioRuntime;
use replica::Replica;
use upkeep::{compaction, disk_space, divergence, leadership, pulse};

use crate::runtime::Runtime;
use crate::storage::StateMachine;
use crate::types::TypeConfig;

/// The handle of a running openraft over our storage. Clones share it.
pub type Raft<RT = TokioRuntime> = openraft::Raft<TypeConfig<RT>, StateMachine>;

/// Starts the tasks that a replica needs beside openraft. They end with Raft or with the process. A snapshot is made
/// each time the log has grown by `snapshot_after` bytes.
pub fn spawn_tasks<RT: Runtime>(replica: &Replica<RT>, snapshot_after: u64) {
    drop(RT::spawn(bootstrap::write_first_entry(replica.clone())));
    drop(RT::spawn(old_data::raise(replica.clone())));
    drop(RT::spawn(trust::run(replica.clone())));
    drop(RT::spawn(leadership::run(replica.clone())));
    drop(RT::spawn(pulse::run(replica.clone())));
    drop(RT::spawn(join::run(replica.clone())));
    drop(RT::spawn(members::clean_up(replica.clone())));
    drop(RT::spawn(divergence::run(replica.clone())));
    drop(RT::spawn(disk_space::run(replica.clone())));
    drop(RT::spawn(compaction::run(replica.clone(), snapshot_after)));
}
