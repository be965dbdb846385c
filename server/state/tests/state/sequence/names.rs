//! The names and networks of all sequences.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::types::{AttachmentKey, NodeKey, Pod};

/// Address spaces.
pub(crate) const SPACES: [&str; 2] = ["default", "blue"];

/// Networks of both families: nested, equal, and some that are too small without `whole_prefix`.
pub(crate) const NETWORKS: [&str; 10] = [
    "10.0.0.0/28",
    "10.0.0.0/29",
    "10.0.0.8/29",
    "10.0.0.4/30",
    "10.0.0.0/27",
    "10.0.1.0/31",
    "10.0.1.0/32",
    "fd00::/124",
    "fd00::/126",
    "fd00::8/127",
];

/// Every address of [`NETWORKS`] is in one of these.
pub(crate) const UNIVERSE: [&str; 3] = ["10.0.0.0/27", "10.0.1.0/31", "fd00::/124"];

/// Names of pools, beside the CIDRs themselves.
pub(crate) const POOLS: [&str; 3] = ["red", "green", "wide"];

/// The name of a group of pools.
pub(crate) const GROUP: &str = "racks";

pub(crate) fn network(index: u8) -> IpNet {
    let index = usize::from(index) % NETWORKS.len();
    NETWORKS[index].parse().expect("a constant")
}

pub(crate) fn space(index: u8) -> String {
    SPACES[usize::from(index) % SPACES.len()].to_owned()
}

/// Two nodes that call, and one that never calls.
pub(crate) fn node(index: u8) -> NodeKey {
    NodeKey { cluster: "c".into(), name: format!("n{}", index % 3) }
}

/// A machine id. One is empty, as on a node that cannot read its own.
pub(crate) fn machine(index: u8) -> String {
    ["m0", "m0", "m1", ""][usize::from(index) % 4].to_owned()
}

/// Number of container ids. [`pod`] has their pods.
pub(crate) const CONTAINERS: u8 = 15;

/// A launcher pod whose name was cut.
const CUT: &str = "virt-launcher-a-name-that-is-too-long-for-kubernetes-to-keepeeeee";
/// Another one with that cut name, whose virtual machine is not known.
pub(crate) const UNKNOWN: &str = "virt-launcher-a-name-that-is-too-long-for-kubernetes-to-kefffff";

/// An attachment as four small numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Who {
    pub(crate) node: u8,
    pub(crate) container: u8,
    pub(crate) ifname: u8,
    pub(crate) network: u8,
}

impl Who {
    pub(crate) fn key(self) -> AttachmentKey {
        AttachmentKey {
            node: node(self.node),
            container_id: format!("ctr{}", self.container % CONTAINERS),
            ifname: format!("net{}", self.ifname % 2),
            network: format!("lan{}", self.network % 2),
        }
    }
}

/// Containers 0 to 3 are sandboxes of two pods, container 4 has a pod without a uid, and
/// container 5 has no pod. The others have each kind of identity.
pub(crate) fn pod(container: u8) -> Pod {
    let (name, uid, identity) = match container % CONTAINERS {
        0 | 1 => ("web-0", "uid-0", None),
        2 | 3 => ("web-x7k2p", "uid-1", None),
        4 => ("web-0", "", None),
        5 => return Pod::default(),
        6 | 7 => ("virt-launcher-vm-bbbbb", "uid-b", None),
        8 => ("virt-launcher-vm-ccccc", "uid-c", None),
        9 => ("virt-launcher-vm-ccccc", "uid-c", Some("")),
        10 => ("virt-launcher-vm2-ddddd", "uid-d", None),
        11 => ("mail-5d8f7", "uid-2", Some("web-0")),
        12 => ("web-0", "uid-3", None),
        13 => (CUT, "uid-e", Some("virt-launcher-vm")),
        _ => (UNKNOWN, "uid-f", None),
    };
    let identity = identity.map(str::to_owned);
    Pod { namespace: "ns".into(), name: name.into(), uid: uid.into(), identity }
}

/// The identity of one of these pods, if it returns. Written out by
/// hand, so that it does not depend on the rules under test.
pub(crate) fn returns_as(pod: &Pod) -> Option<&'static str> {
    match pod.name.as_str() {
        _ if pod.identity.as_deref() == Some("") => None,
        "web-0" | "mail-5d8f7" => Some("c/ns/web-0"),
        "virt-launcher-vm-bbbbb" | "virt-launcher-vm-ccccc" => Some("c/ns/virt-launcher-vm"),
        CUT => Some("c/ns/virt-launcher-vm"),
        UNKNOWN => Some("c/ns/virt-launcher-a-name-that-is-too-long-for-kubernetes-to-kefffff"),
        "virt-launcher-vm2-ddddd" => Some("c/ns/virt-launcher-vm2"),
        _ => None,
    }
}

/// Whether it is one of the launcher pods with the same cut name.
pub(crate) fn has_cut_name(pod: &Pod) -> bool {
    [CUT, UNKNOWN].contains(&pod.name.as_str())
}

/// Whether a request's set has the address, or none of its family.
pub(crate) fn is_in_set(ask: &quorate_state::command::Allocate, address: IpAddr) -> bool {
    ask.among.iter().all(|(first, _)| first.is_ipv4() != address.is_ipv4())
        || ask.among.iter().any(|(first, last)| (*first..=*last).contains(&address))
}

/// The workloads that a controller may find, each with the identity of its pods.
pub(crate) const WORKLOADS: [(&str, &str); 2] =
    [("c/ns/web-", "c/ns/web-0"), ("c/ns/virt-launcher-vm", "c/ns/virt-launcher-vm")];

/// Whether both are launcher pods of one virtual machine.
pub(crate) fn are_one_vm(one: (&AttachmentKey, &Pod), other: (&AttachmentKey, &Pod)) -> bool {
    let vm = returns_as(one.1).filter(|name| name.contains("virt-launcher-vm"));
    vm.is_some() && vm == returns_as(other.1)
}

/// Whether a reservation with this identity fits the pod.
pub(crate) fn fits(reserved_for: Option<&str>, pod: &Pod) -> bool {
    let Some(name) = reserved_for else { return false };
    let identity = returns_as(pod);
    name == format!("{}/{}", pod.namespace, pod.name)
        || identity == Some(name)
        || identity == Some(&format!("c/{name}"))
}

/// The address at an offset in a network. It may be outside, so that bounds can be invalid.
pub(crate) fn address(network: IpNet, offset: u8) -> IpAddr {
    match network.network() {
        IpAddr::V4(a) => IpAddr::V4((u32::from(a) + u32::from(offset)).into()),
        IpAddr::V6(a) => IpAddr::V6((u128::from(a) + u128::from(offset)).into()),
    }
}
