//! Basic types of the state machine.

use std::fmt;
use std::net::IpAddr;

/// Cluster time in nanoseconds. Monotonic, and unrelated to any wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterTime(pub u64);

impl ClusterTime {
    /// Adds milliseconds. Saturates.
    pub fn plus_ms(self, ms: u64) -> ClusterTime {
        ClusterTime(self.0.saturating_add(ms.saturating_mul(1_000_000)))
    }
}

/// Position of a change in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision {
    /// Log index of the entry.
    pub index: u64,
    /// Position of the command in its entry.
    pub position: u32,
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.index, self.position)
    }
}

/// Time of a plugin invocation on its node (docs/develop/semantics.md#stamps-and-fences). Ordered
/// by epoch, then boot time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp {
    /// Increases with each boot of the node, from 1. An epoch of 0 sorts before every real stamp.
    pub epoch: u64,
    /// `CLOCK_BOOTTIME` in nanoseconds.
    pub boot_ns: u64,
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.epoch, self.boot_ns)
    }
}

/// A node: cluster and name from its node file.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeKey {
    /// Name of the Kubernetes cluster.
    pub cluster: String,
    /// Name of the node in it.
    pub name: String,
}

impl fmt::Display for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.cluster, self.name)
    }
}

/// An attachment: the owner of addresses. The network is the last field, so that all networks of a
/// container's interface are next to each other in an ordered map; a DEL searches them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttachmentKey {
    /// The node.
    pub node: NodeKey,
    /// Container id of the runtime. It is unique only on its node.
    pub container_id: String,
    /// Name of the interface in the container.
    pub ifname: String,
    /// Name of the CNI network.
    pub network: String,
}

impl fmt::Display for AttachmentKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}/{}", self.node, self.network, self.container_id, self.ifname)
    }
}

/// The pod, as the runtime named it. Fields are empty if the runtime did not set them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pod {
    /// Kubernetes namespace.
    pub namespace: String,
    /// Pod name.
    pub name: String,
    /// Pod uid. If it is empty, no newer sandbox takes the addresses over.
    pub uid: String,
    /// The key `identity` of its configuration, if that is set.
    pub identity: Option<String>,
}

/// The network namespace, as the plugin saw it. The numbers are 0 if it could not be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Netns {
    /// Path on the node.
    pub path: String,
    /// `st_dev`.
    pub device: u64,
    /// `st_ino`.
    pub inode: u64,
}

/// A route of a pool, for the plugin's result.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Route {
    /// Destination in CIDR notation.
    pub dst: String,
    /// Next hop; empty for the gateway.
    pub gw: String,
    /// Path MTU.
    pub mtu: Option<u32>,
    /// Advertised MSS.
    pub advmss: Option<u32>,
    /// Metric.
    pub priority: Option<u32>,
    /// Routing table.
    pub table: Option<u32>,
    /// Route scope.
    pub scope: Option<u32>,
}

/// Resolver settings of a pool, for the plugin's result.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dns {
    /// Addresses of name servers.
    pub nameservers: Vec<String>,
    /// Local domain.
    pub domain: String,
    /// Search list.
    pub search: Vec<String>,
    /// Resolver options.
    pub options: Vec<String>,
}

/// Which free address of a pool is taken first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Order {
    /// The lowest.
    #[default]
    Lowest,
    /// The next one after the last that was handed out, starting over at the end.
    Sequential,
}

/// Space and name of a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PoolKey {
    /// Address space.
    pub space: String,
    /// Name, unique in its space. The pool of an inline range is named after its CIDR.
    pub name: String,
}

impl fmt::Display for PoolKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.space, self.name)
    }
}

/// Space and address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AddressKey {
    /// Address space.
    pub space: String,
    /// The address.
    pub address: IpAddr,
}

/// Why a launcher pod keeps an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kept {
    /// The guest started with it.
    Guest,
    /// It was given for a migration. The guest uses it only if it has asked for an address since,
    /// so the target of a later migration gets it again.
    Spare,
}

impl Pod {
    /// A pod with the namespace and name of `CLUSTER/NAMESPACE/NAME`.
    pub(crate) fn of_identity(identity: &str) -> Pod {
        let mut parts = identity.rsplit('/').map(str::to_owned);
        let (name, namespace) = parts.next().zip(parts.next()).unwrap_or_default();
        Pod { namespace, name, ..Pod::default() }
    }
}
