//! The faults of a run, and how each is injected.
//!
//! A fault records when it begins, when it takes effect, and when it ends. For example, a partition takes effect when
//! it stops a message. Only that counts for coverage: a fault without an effect has tested nothing.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::cluster::Cluster;
use crate::event::{FaultStage, RunEvent};
use crate::plan::Fault;

mod disks;
mod links;
mod members;
mod nodes;
mod partitions;
mod processes;
mod rollback;
mod upgrade;

/// A kind of fault. Plans in JSON contain these names.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum FaultKind {
    /// A minority of replicas, perhaps with the leader, is cut off from the others.
    PartitionMinority,
    /// The leader is cut off from all replicas and nodes.
    PartitionLeader,
    /// One replica can send but not receive, or receive but not send.
    PartitionOneWay,
    /// Each replica reaches a majority, but no two reach the same one.
    PartitionRing,
    /// One replica reaches all others, which are cut off from each other in two groups.
    PartitionBridge,
    /// A node is cut off from all replicas.
    PartitionNode,
    /// Every message takes long.
    LinkSlow,
    /// Messages are lost: some are sent again later, others break their connection.
    LinkLossy,
    /// Requests arrive twice.
    LinkDuplicating,
    /// Requests overtake each other.
    LinkReordering,
    /// The leader's process is killed.
    KillLeader,
    /// The process of one replica is killed.
    KillOne,
    /// Every replica's process is killed at the same instant.
    KillAll,
    /// One replica loses its power, and perhaps data that was not synced.
    PowerOne,
    /// All replicas lose their power at the same instant.
    PowerAll,
    /// One replica loses its power between two operations on its disk.
    PowerMidway,
    /// The leader's process is paused for a while.
    PauseLeader,
    /// The process of one replica is paused for a while.
    PauseOne,
    /// The disk of one replica is slow.
    DiskSlow,
    /// The disk of one replica is full.
    DiskFull,
    /// A sync of one replica's disk fails.
    SyncFails,
    /// The clock of one replica runs much too fast or too slow.
    ClockDrift,
    /// The wall clock of one replica jumps.
    ClockJump,
    /// The leader hands over the leadership.
    Transfer,
    /// One replica loses its disk, and restarts with an empty one.
    Wipe,
    /// One replica lacks the newest entries. Of two others that have them, one loses its disk and the other one is
    /// down.
    WipeWhileAway,
    /// An operator removes one replica from the cluster, and adds it again.
    Membership,
    /// A node loses its power and boots again.
    NodeReboot,
    /// A node loses files of the plugin and the agent.
    NodeFiles,
    /// A node dies for good, and an operator retires it later.
    NodeDies,
    /// All replicas are restarted with a newer build, one after the other. Then the cluster is upgraded to its
    /// version.
    Upgrade,
    /// An older copy of a replica's disk is put back, and the leader is paused while that replica starts.
    OldVolume,
    /// The machine of a replica is put back to a snapshot with its memory.
    ReplicaInThePast,
    /// The machine of a node is put back to a snapshot with its memory.
    NodeInThePast,
    /// The disk of a node is copied to another machine, whose runtime ends the sandboxes that it finds there.
    NodeClone,
    /// The agent of a node does nothing for a while. Only runs with whereabouts have this.
    AgentHangs,
    /// A node gets another name while its pods run.
    NodeRenamed,
    /// A node is installed again, and gets a new machine id.
    NodeReinstalled,
    /// An exact copy of a node's disk runs on other hardware, with its agent.
    NodeCopied,
    /// Other hardware takes the name of a node. The retired machine is switched on again in a recovery. That can
    /// give a duplicate, so only saved plans have it.
    NodeReplaced,
    /// A node loses its whole state folder while its pods run.
    NodeStateLost,
}

impl FaultKind {
    /// Kinds that a run has at most one of.
    pub const OF_MACHINES: [FaultKind; 4] = [
        FaultKind::NodeRenamed,
        FaultKind::NodeReinstalled,
        FaultKind::NodeCopied,
        FaultKind::NodeStateLost,
    ];

    /// Kinds that a run has at most once. They are drawn after all others, so that a new one does not change what
    /// seeds drew before.
    pub const SINGLE: [FaultKind; 5] = [
        FaultKind::Upgrade,
        FaultKind::OldVolume,
        FaultKind::ReplicaInThePast,
        FaultKind::NodeInThePast,
        FaultKind::NodeClone,
    ];

    /// Kinds that any run may have several times: all but the single ones and [`FaultKind::AgentHangs`].
    pub fn repeated() -> &'static [FaultKind] {
        &FaultKind::VARIANTS[..FaultKind::SINGLE[0] as usize]
    }

    /// The name in output and in JSON plans.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A fault that is being injected.
#[derive(Clone)]
struct Injection {
    cluster: Cluster,
    fault: Fault,
}

impl Injection {
    fn record(&self, stage: FaultStage, detail: impl Into<String>) {
        let kind = self.fault.kind.name();
        self.cluster.record(RunEvent::Fault { kind, stage, detail: detail.into() });
    }

    /// Records that it begins, and what it affects.
    fn begins(&self, detail: impl Into<String>) {
        self.record(FaultStage::Began, detail);
    }

    fn took_effect(&self, detail: impl Into<String>) {
        self.record(FaultStage::TookEffect, detail);
    }

    fn lasts(&self) -> Duration {
        Duration::from_millis(self.fault.lasts_ms)
    }

    /// The replica that the plan's random number selects.
    fn seat(&self) -> usize {
        self.pick(self.cluster.size())
    }

    /// A number below `most`, selected by the plan's random number.
    fn pick(&self, most: usize) -> usize {
        let most = u64::try_from(most.max(1)).unwrap_or(1);
        usize::try_from(self.fault.pick % most).unwrap_or(0)
    }

    /// The leader, and true. If there is none, a randomly selected replica, and false.
    fn leader(&self) -> (usize, bool) {
        match self.cluster.leader() {
            Some(leader) => (leader, true),
            None => (self.seat(), false),
        }
    }
}

/// Injects a fault, and returns when it has ended. Processes that it killed are restarted by the cluster.
pub async fn inject(cluster: Cluster, fault: Fault) {
    let injection = Injection { cluster, fault };
    match fault.kind {
        FaultKind::PartitionMinority
        | FaultKind::PartitionLeader
        | FaultKind::PartitionOneWay
        | FaultKind::PartitionRing
        | FaultKind::PartitionBridge
        | FaultKind::PartitionNode => partitions::inject(&injection).await,
        FaultKind::LinkSlow
        | FaultKind::LinkLossy
        | FaultKind::LinkDuplicating
        | FaultKind::LinkReordering => {
            links::inject(&injection).await;
        }
        FaultKind::KillLeader
        | FaultKind::KillOne
        | FaultKind::KillAll
        | FaultKind::PowerOne
        | FaultKind::PowerAll
        | FaultKind::PauseLeader
        | FaultKind::PauseOne
        | FaultKind::ClockDrift
        | FaultKind::ClockJump
        | FaultKind::Transfer => processes::inject(&injection).await,
        FaultKind::Wipe | FaultKind::WipeWhileAway | FaultKind::Membership => {
            members::inject(&injection).await
        }
        FaultKind::PowerMidway
        | FaultKind::DiskSlow
        | FaultKind::DiskFull
        | FaultKind::SyncFails => {
            disks::inject(&injection).await;
        }
        FaultKind::NodeReboot
        | FaultKind::NodeFiles
        | FaultKind::NodeDies
        | FaultKind::NodeInThePast
        | FaultKind::NodeClone
        | FaultKind::NodeRenamed
        | FaultKind::NodeReinstalled
        | FaultKind::NodeCopied
        | FaultKind::NodeReplaced
        | FaultKind::NodeStateLost
        | FaultKind::AgentHangs => nodes::inject(&injection).await,
        FaultKind::Upgrade => upgrade::inject(&injection).await,
        FaultKind::OldVolume | FaultKind::ReplicaInThePast => rollback::inject(&injection).await,
    }
    injection.record(FaultStage::Ended, "");
}
