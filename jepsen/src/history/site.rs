//! What happens in a Kubernetes cluster in which Quorate and whereabouts both give addresses.

use serde::{Deserialize, Serialize};

use super::owner::Owner;

/// An operation of a kubelet, an agent or an operator.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Act {
    /// Starts a sandbox. If that succeeds, the sandbox runs with the address of the answer.
    Start {
        /// Its interface.
        owner: Owner,
        /// The plugin that gives the address.
        plugin: Ipam,
    },
    /// Stops a sandbox.
    Stop {
        /// Its interface.
        owner: Owner,
    },
    /// Prepares a claim, or does so again. If that succeeds, its device has the address of the answer.
    Prepare {
        /// Its device.
        owner: Owner,
    },
    /// Ends the use of a claim. Its release may be lost.
    Unprepare {
        /// Its device.
        owner: Owner,
    },
    /// Kills the plugins that an agent runs for claims. Fails if none runs.
    KillPlugins {
        /// The agent's node.
        node: String,
    },
    /// Kills and restarts an agent while one of its DELs is frozen.
    KillAgent {
        /// Its node.
        node: String,
    },
    /// Waits until the agents have released all claims. Fails with the addresses that are left.
    CleanUp,
    /// Waits until an agent has made a whole round without a problem.
    Round {
        /// The agent's node.
        node: String,
    },
    /// Asks whether the cluster is recovering, and then lists the addresses in use.
    Survey,
    /// Asks to renew a certificate, until the cluster grants or refuses that.
    Renew {
        /// The certificate's node.
        node: String,
    },
    /// Repeats the ADD of a node that Kubernetes has deleted.
    Call {
        /// The node.
        node: String,
    },
    /// Does an operator's job.
    Operate {
        /// The job.
        job: Job,
        /// The network, address or node that it is about; may be empty.
        target: String,
    },
}

/// An IPAM plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ipam {
    /// Quorate.
    Quorate,
    /// The model of whereabouts.
    Whereabouts,
}

/// What an operator does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Job {
    /// Repeats `quoratectl takeover` until it succeeds. The network uses whereabouts at the start.
    Takeover,
    /// Repeats `quoratectl takeover --back` until it succeeds.
    WayBack,
    /// Changes only `type` in the network's definition.
    SwitchType,
    /// `quoratectl import`
    Import,
    /// `quoratectl address release`, for a pod that has ended without a DEL.
    Release,
    /// `quoratectl apply`
    Apply,
    /// `quoratectl recovery finish`
    FinishRecovery,
    /// The same with a list that lacks a registered Kubernetes cluster.
    OmitCluster,
    /// `quoratectl certs revoke`, for a node.
    Revoke,
    /// `quoratectl node retire`, for an enrolled node.
    Retire,
    /// What a controller does with a deleted node.
    RetireDeleted,
    /// Renews the certificate of a node with a copy of its disk.
    Replace,
}

impl Act {
    /// The name in reports.
    pub fn name(&self) -> &'static str {
        match self {
            Act::Start { plugin: Ipam::Quorate, .. } => "start-with-quorate",
            Act::Start { plugin: Ipam::Whereabouts, .. } => "start-with-whereabouts",
            Act::Stop { .. } => "stop",
            Act::Prepare { .. } => "prepare",
            Act::Unprepare { .. } => "unprepare",
            Act::KillPlugins { .. } => "kill-plugins",
            Act::KillAgent { .. } => "kill-agent",
            Act::CleanUp => "clean-up",
            Act::Round { .. } => "round",
            Act::Renew { .. } => "renew",
            Act::Call { .. } => "call",
            Act::Survey => "survey",
            Act::Operate { job: Job::Release, .. } => "address-release",
            Act::Operate { job, .. } => job.into(),
        }
    }
}
