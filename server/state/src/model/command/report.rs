//! What a node reports from its ledger.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::model::types::{AttachmentKey, Kept, Netns, NodeKey, Pod, Revision, Stamp};

/// The addresses in a node's ledger, or a part of them: a large ledger is sent in several parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The node.
    pub node: NodeKey,
    /// Machine id of the node.
    pub machine_id: String,
    /// The ledger records in this part.
    pub records: Vec<ReportedAttachment>,
    /// This is the last part.
    pub last: bool,
    /// A record in an earlier part could not be decided before another node has reported.
    pub waits: bool,
    /// The report may lack running pods, for example because a ledger record is damaged.
    pub unclear: bool,
    /// The incarnation that received the first part; empty in the first part.
    pub begun: String,
    /// Running containers with addresses of another plugin that the ledger lacks.
    pub foreign: Vec<ReportedAttachment>,
    /// The revision at which the report began, if the agent says so.
    pub began: Option<Revision>,
    /// If any part has `foreign`: the revision at which the report began.
    pub opened: Option<Revision>,
    /// What the node knows about other machines.
    pub retirements: Retirements,
}

/// The machines that were retired last in a Kubernetes cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retirements {
    /// They were retired at this revision.
    pub revision: Revision,
    /// The name of each one's node, and its id.
    pub machines: Vec<(String, String)>,
}

/// An attachment that a node reports, with its addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportedAttachment {
    /// The attachment.
    pub attachment: AttachmentKey,
    /// Stamp of the ADD that got its addresses.
    pub stamp: Stamp,
    /// Kernel boot id of the node at that time.
    pub boot_id: String,
    /// Its pod.
    pub pod: Pod,
    /// Its network namespace.
    pub netns: Netns,
    /// The container is known to be gone.
    pub gone: bool,
    /// The container runtime lists its sandbox as running.
    pub running: bool,
    /// Another plugin gave the addresses.
    pub imported: bool,
    /// Its addresses.
    pub addresses: Vec<ReportedAddress>,
    /// The addresses that it keeps for a guest.
    pub kept: Vec<(ReportedAddress, Kept)>,
    /// Those of them that may belong to another virtual machine with the same cut name.
    pub unowned: Vec<ReportedAddress>,
    /// Its gateways and next hops.
    pub routers: Vec<IpAddr>,
    /// The gateway of each address, as far as it is known.
    pub gateways: Vec<Option<IpAddr>>,
    /// The name of the pool of each address, as far as it is known.
    pub pools: Vec<String>,
}

/// An address that a node reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedAddress {
    /// Address space.
    pub space: String,
    /// The address, with the prefix length of its network.
    pub address: IpNet,
}
