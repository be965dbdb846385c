//! Converts between the messages of the service and the types of the judges.

use std::net::IpAddr;

use quorate_proto::v1;

use crate::event::{Attachment, Revision};

/// Name of the Kubernetes cluster of all nodes with pods.
pub(crate) const CLUSTER: &str = "sim";

/// The name of a node as a message.
pub(crate) fn node_to_wire(name: &str) -> v1::Node {
    v1::Node { cluster: CLUSTER.to_owned(), name: name.to_owned() }
}

/// An attachment as a message.
pub(crate) fn to_wire(attachment: &Attachment) -> v1::Attachment {
    v1::Attachment {
        node: Some(node_to_wire(&attachment.node)),
        network: attachment.network.clone(),
        container_id: attachment.container.clone(),
        ifname: attachment.ifname.clone(),
    }
}

/// An attachment from a message.
pub(crate) fn from_wire(key: &v1::Attachment) -> Attachment {
    Attachment {
        node: key.node.as_ref().map(|node| node.name.clone()).unwrap_or_default(),
        network: key.network.clone(),
        container: key.container_id.clone(),
        ifname: key.ifname.clone(),
    }
}

/// A revision from a message.
pub(crate) fn revision(revision: Option<v1::Revision>) -> Revision {
    let revision = revision.unwrap_or_default();
    Revision { index: revision.index, position: revision.position }
}

/// An address without its prefix length.
pub(crate) fn without_prefix(cidr: &str) -> Option<IpAddr> {
    cidr.split('/').next()?.parse().ok()
}

/// The addresses that Quorate has given to the interface of an allocation, each with that interface.
pub(crate) fn given_rows(
    allocation: &v1::Allocation,
) -> impl Iterator<Item = (IpAddr, Attachment)> {
    let owner = from_wire(&allocation.attachment.clone().unwrap_or_default());
    let given =
        allocation.addresses.iter().filter(|_| allocation.origin() == v1::Origin::Unspecified);
    given.filter_map(|held| without_prefix(&held.cidr)).map(move |address| (address, owner.clone()))
}
