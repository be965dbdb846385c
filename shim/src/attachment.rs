//! Attachments and stamps, in the form that the plugin's files contain.

use quorate_proto::v1;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// One interface of a container in one network, which owns addresses. `cluster` and `node` are empty if the node file
/// could not be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Attachment {
    /// Name of the Kubernetes cluster.
    pub cluster: String,
    /// Name of the node.
    pub node: String,
    /// Name of the CNI network.
    pub network: String,
    /// Id of the container.
    pub container_id: String,
    /// Interface in the container.
    pub ifname: String,
}

impl From<v1::Attachment> for Attachment {
    fn from(wire: v1::Attachment) -> Attachment {
        let v1::Attachment { node, network, container_id, ifname } = wire;
        let v1::Node { cluster, name: node } = node.unwrap_or_default();
        Attachment { cluster, node, network, container_id, ifname }
    }
}

/// The time of a run, by which the cluster orders requests of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Stamp {
    /// The node's epoch (see [`crate::machine::epoch`]).
    pub epoch: u64,
    /// CLOCK_BOOTTIME in nanoseconds.
    pub boot_ns: u64,
}

impl Stamp {
    /// As a protobuf message.
    pub fn to_wire(self) -> v1::Stamp {
        v1::Stamp { epoch: self.epoch, boot_ns: self.boot_ns }
    }
}

/// A file name has at most 255 bytes, and needs some for prefixes.
const MAX_PLAIN_NAME: usize = 180;

impl Attachment {
    /// As a protobuf message.
    pub fn to_wire(&self) -> v1::Attachment {
        v1::Attachment {
            node: Some(v1::Node { cluster: self.cluster.clone(), name: self.node.clone() }),
            network: self.network.clone(),
            container_id: self.container_id.clone(),
            ifname: self.ifname.clone(),
        }
    }

    /// The same attachment on another node.
    pub fn on(mut self, node: v1::Node) -> Attachment {
        self.cluster = node.cluster;
        self.node = node.name;
        self
    }

    /// Whether it belongs to this node.
    pub fn is_of(&self, node: &v1::Node) -> bool {
        (&self.cluster, &self.node) == (&node.cluster, &node.name)
    }

    /// A file name that is unique on the node, since none of the parts can contain a colon. Very long names are
    /// hashed.
    pub fn file_name(&self) -> String {
        let plain = format!("{}:{}:{}", self.container_id, self.ifname, self.network);
        if plain.len() <= MAX_PLAIN_NAME {
            return plain;
        }
        format!("{:032x}", xxh3_128(plain.as_bytes()))
    }

    /// Whether a file name can belong to this interface in any network. A hashed name always can.
    pub fn may_be_named_with(&self, name: &str) -> bool {
        let of_interface = name
            .strip_prefix(self.container_id.as_str())
            .and_then(|rest| rest.strip_prefix(':')?.strip_prefix(self.ifname.as_str()))
            .is_some_and(|rest| rest.starts_with(':'));
        let hashed = name.len() == 32 && name.bytes().all(|b| b.is_ascii_hexdigit());
        of_interface || hashed
    }

    /// A short hash that identifies the attachment on its node.
    pub fn tag(&self) -> String {
        let plain = format!("{}:{}:{}", self.container_id, self.ifname, self.network);
        format!("{:016x}", xxh3_64(plain.as_bytes()))
    }

    /// Whether both are for the same interface of the same container, in any network.
    pub fn same_interface(&self, other: &Attachment) -> bool {
        self.container_id == other.container_id && self.ifname == other.ifname
    }
}
