//! Parts of several results.

use std::fmt;

use ipnet::IpNet;
use quorate_proto::{resource_claim, v1};
use quorate_text::words::or_dash;
use serde::Serialize;

use crate::output::Cell;
use crate::time;

/// How messages name a range.
pub fn range_name(network: &str, first: &str, last: &str) -> String {
    format!("{first}-{last} of network {network}")
}

/// An empty text of the wire becomes null.
pub fn some(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// The text for a cell of a table.
pub fn shown(text: Option<&String>) -> String {
    or_dash(text.map_or("", String::as_str))
}

/// Position of a change in the log.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Revision {
    /// Index of the log entry.
    pub index: u64,
    /// Position of the command in that entry.
    pub position: u32,
}

impl From<v1::Revision> for Revision {
    fn from(revision: v1::Revision) -> Revision {
        Revision { index: revision.index, position: revision.position }
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index, self.position)
    }
}

/// The time of a plugin's run, by the clock of its node.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Stamp {
    epoch: u64,
    boot_ns: u64,
    /// The time as text: after 104 days the number is beyond 2^53, and jq and JavaScript round it.
    boot_ns_text: String,
}

impl From<v1::Stamp> for Stamp {
    fn from(stamp: v1::Stamp) -> Stamp {
        Stamp {
            epoch: stamp.epoch,
            boot_ns: stamp.boot_ns,
            boot_ns_text: stamp.boot_ns.to_string(),
        }
    }
}

/// A node, by its cluster and name.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeName {
    /// Name of its Kubernetes cluster.
    pub cluster: String,
    /// Name of the node.
    pub name: String,
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", or_dash(&self.cluster), or_dash(&self.name))
    }
}

/// A network interface of a container: the owner of addresses.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Attachment {
    /// The node of the container.
    pub node: NodeName,
    /// Name of the CNI network.
    pub network: String,
    /// Id of the sandbox.
    pub container_id: String,
    /// Name of the interface.
    pub ifname: String,
}

impl From<v1::Attachment> for Attachment {
    fn from(attachment: v1::Attachment) -> Attachment {
        let node = attachment.node.unwrap_or_default();
        Attachment {
            node: NodeName { cluster: node.cluster, name: node.name },
            network: attachment.network,
            container_id: attachment.container_id,
            ifname: attachment.ifname,
        }
    }
}

impl Attachment {
    /// The first 12 characters of the container id, as the tools of container runtimes show them.
    pub fn short_container(&self) -> String {
        or_dash(&self.container_id.chars().take(12).collect::<String>())
    }
}

/// The rest of a released address.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rest {
    /// The last owner.
    pub released_by: Attachment,
    /// Time since the release.
    pub rested_ms: u64,
    /// Time until the address is free.
    pub left_ms: u64,
    /// Set if it waits for as long as this StatefulSet or VirtualMachine exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
}

impl From<v1::Rest> for Rest {
    fn from(rest: v1::Rest) -> Rest {
        let v1::Rest { released_by, rested_ms, left_ms, workload } = rest;
        let workload = Some(workload).filter(|it| !it.is_empty());
        Rest { released_by: released_by.unwrap_or_default().into(), rested_ms, left_ms, workload }
    }
}

/// The pod, as the container runtime named it. Null for what the runtime left out.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Pod {
    /// Namespace of the pod.
    pub namespace: Option<String>,
    /// Name of the pod.
    pub name: Option<String>,
    /// Its uid in Kubernetes.
    pub uid: Option<String>,
}

impl Pod {
    /// `NAMESPACE/NAME`, not escaped; empty if both are unknown.
    pub fn full_name(&self) -> String {
        let parts: Vec<&str> =
            self.namespace.iter().chain(&self.name).map(String::as_str).collect();
        parts.join("/")
    }
}

impl From<v1::Pod> for Pod {
    fn from(pod: v1::Pod) -> Pod {
        Pod { namespace: some(pod.namespace), name: some(pod.name), uid: some(pod.uid) }
    }
}

impl fmt::Display for Pod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.namespace, &self.name) {
            (None, None) => f.write_str("-"),
            (namespace, name) => {
                write!(f, "{}/{}", shown(namespace.as_ref()), shown(name.as_ref()))
            }
        }
    }
}

/// The network namespace, as the plugin saw it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Netns {
    path: String,
    device: u64,
    inode: u64,
}

/// The ResourceClaim whose device has an address.
#[derive(Clone, Debug, Serialize)]
pub struct ResourceClaim {
    /// Its name in the namespace of the pod. Null if the driver has sent only the uid.
    name: Option<String>,
    uid: String,
}

impl ResourceClaim {
    const MARK: &str = "claim:";

    /// The claim, if the attachment belongs to one.
    pub fn of(netns: Option<&v1::Netns>, attachment: Option<&v1::Attachment>) -> Option<Self> {
        let name = some(resource_claim::name(netns?)?.to_owned());
        Some(ResourceClaim { name, uid: attachment?.container_id.clone() })
    }

    /// Its name, or else its uid. Not escaped.
    pub fn label(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.uid)
    }

    /// The cell of a column for claims.
    pub fn cell(claim: Option<&ResourceClaim>) -> Cell {
        Cell::Name(claim.map_or("", ResourceClaim::label).to_owned())
    }

    /// The name of a holder for a narrow table, which has no such column. The mark comes first, so that it stays when the
    /// name is shortened.
    pub fn mark(claim: Option<&ResourceClaim>, holder: String) -> Cell {
        Cell::Name(if claim.is_some() { format!("{}{holder}", Self::MARK) } else { holder })
    }

    /// The name of a holder that may be copied from such a table.
    pub fn without_mark(holder: &str) -> &str {
        holder.strip_prefix(Self::MARK).unwrap_or(holder)
    }
}

/// One address of an allocation.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AllocatedAddress {
    /// The address with its prefix length.
    pub cidr: String,
    gateway: Option<String>,
    pub(super) space: String,
    /// The pool that has assigned it.
    pub pool: String,
}

/// An address that a launcher pod owns for its virtual machine, and does not have on its interface.
#[derive(Clone, Debug, Serialize)]
pub struct KeptAddress {
    /// The address with its prefix length.
    pub cidr: String,
    space: String,
    /// It was given for a migration. Otherwise the guest may use it.
    pub spare: bool,
}

impl From<v1::KeptAddress> for KeptAddress {
    fn from(v1::KeptAddress { cidr, space, spare, .. }: v1::KeptAddress) -> KeptAddress {
        KeptAddress { cidr, space, spare }
    }
}

impl KeptAddress {
    /// The address, if the allocation only keeps it.
    pub fn of(allocation: &v1::Allocation, space: &str, address: &str) -> Option<Self> {
        let mut all = allocation.kept.iter().cloned().map(KeptAddress::from);
        all.find(|kept| kept.is(space, address))
    }

    /// Whether it is this address.
    pub fn is(&self, space: &str, address: &str) -> bool {
        let own = self.cidr.parse::<IpNet>().map(|cidr| cidr.addr());
        self.space == space && own.is_ok_and(|own| address.parse() == Ok(own))
    }

    /// Why the pod keeps it. Follows the word "kept".
    pub fn purpose(&self) -> &'static str {
        if self.spare {
            "for the VM's next migration, not on the pod's interface"
        } else {
            "for the VM's guest, not on the pod's interface"
        }
    }
}

/// The addresses of an attachment.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Allocation {
    /// The owner.
    #[serde(flatten)]
    pub attachment: Attachment,
    /// The pod of the owner.
    pub pod: Pod,
    /// Its network namespace.
    pub netns: Option<Netns>,
    /// Its ResourceClaim, if it has one in place of a sandbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<ResourceClaim>,
    boot_id: Option<String>,
    machine_id: Option<String>,
    made: Option<Stamp>,
    latest: Option<Stamp>,
    /// When it was made.
    pub revision: Option<Revision>,
    /// Time by the clock of the leader, RFC 3339.
    pub since: Option<String>,
    /// Those on the interface.
    pub addresses: Vec<AllocatedAddress>,
    /// Those that its VM had in earlier pods.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<KeptAddress>,
}

impl From<v1::Allocation> for Allocation {
    fn from(allocation: v1::Allocation) -> Allocation {
        let address = |address: v1::Address| AllocatedAddress {
            cidr: address.cidr,
            gateway: some(address.gateway),
            space: address.space,
            pool: address.pool,
        };
        Allocation {
            claim: ResourceClaim::of(allocation.netns.as_ref(), allocation.attachment.as_ref()),
            attachment: allocation.attachment.unwrap_or_default().into(),
            pod: allocation.pod.unwrap_or_default().into(),
            netns: allocation.netns.map(|netns| Netns {
                path: netns.path,
                device: netns.device,
                inode: netns.inode,
            }),
            boot_id: some(allocation.boot_id),
            machine_id: some(allocation.machine_id),
            made: allocation.made.map(Stamp::from),
            latest: allocation.latest.map(Stamp::from),
            revision: allocation.revision.map(Revision::from),
            since: time::rfc3339(allocation.made_wall_ms),
            addresses: allocation.addresses.into_iter().map(address).collect(),
            kept: allocation.kept.into_iter().map(KeptAddress::from).collect(),
        }
    }
}

impl Allocation {
    /// The pool of the address, if the address belongs to this allocation.
    pub fn pool_of(&self, space: &str, address: &str) -> Option<&str> {
        let is_it = |one: &&AllocatedAddress| {
            one.space == space && one.cidr.split('/').next() == Some(address)
        };
        self.addresses.iter().find(is_it).map(|one| one.pool.as_str())
    }

    /// Path of the network namespace, or empty.
    pub fn netns_path(&self) -> &str {
        self.netns.as_ref().map_or("", |netns| netns.path.as_str())
    }
}
