//! The arguments of the commands about addresses from another plugin.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;

use super::report::ReportedAddress;
use crate::model::types::{AddressKey, AttachmentKey, Netns, NodeKey, Pod, Revision, Stamp};

/// The definition of a handover: a range from which another plugin may still give addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandoverSpec {
    /// Address space.
    pub space: String,
    /// The range.
    pub cidr: IpNet,
    /// The networks inside it from which this cluster may give addresses.
    pub part: Vec<IpNet>,
    /// An import is incomplete, so `part` gives nothing either.
    pub importing: bool,
    /// Notes of the tool that leads the handover.
    pub progress: String,
    /// The range was given back to the other plugin, and is no longer served.
    pub returned: bool,
}

/// The nodes of a Kubernetes cluster, which must have checked their containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckedBy {
    /// Name of the Kubernetes cluster.
    pub cluster: String,
    /// The lowest revision of a check that counts.
    pub since: Revision,
    /// Names of nodes that need not have checked.
    pub skipped: BTreeSet<String>,
}

impl HandoverSpec {
    /// The key of its record.
    pub(crate) fn key(&self) -> AddressKey {
        AddressKey { space: self.space.clone(), address: self.cidr.network() }
    }
}

/// An interface that has addresses from another plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Foreign {
    /// The attachment. In an import, all but its node may be guessed.
    pub attachment: AttachmentKey,
    /// Its pod.
    pub pod: Pod,
    /// Its network namespace. An import ignores it.
    pub netns: Netns,
    /// Its addresses.
    pub addresses: Vec<ReportedAddress>,
    /// Its gateways and next hops.
    pub routers: Vec<IpAddr>,
}

/// What a node knows about its containers that have addresses from another plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Confirm {
    /// The node of all attachments.
    pub node: NodeKey,
    /// When the node looked at its containers.
    pub stamp: Stamp,
    /// Kernel boot id of the node.
    pub boot_id: String,
    /// Machine id of the node.
    pub machine_id: String,
    /// One for each interface.
    pub confirmations: Vec<Confirmation>,
}

/// One interface in a [`Confirm`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Confirmation {
    /// The allocations that stood for it. Nothing happens unless all are at these revisions.
    pub replaces: Vec<(AttachmentKey, Revision)>,
    /// The interface as it really is.
    pub foreign: Foreign,
}
