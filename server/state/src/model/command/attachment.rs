//! The arguments of the commands that begin and end attachments.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::mac::Mac;

use crate::model::types::{AttachmentKey, Netns, NodeKey, Pod, Revision, Stamp};

/// A request for one address from each slot. It gets all of them or none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allocate {
    /// The new owner.
    pub attachment: AttachmentKey,
    /// When the plugin was invoked.
    pub stamp: Stamp,
    /// Address space of the slots that have none of their own.
    pub space: String,
    /// The slots.
    pub slots: Vec<Slot>,
    /// Requested addresses. Each one is assigned to the first slot whose pools contain it.
    pub requested: Vec<IpAddr>,
    /// Its pod.
    pub pod: Pod,
    /// Its network namespace.
    pub netns: Netns,
    /// Kernel boot id of the node.
    pub boot_id: String,
    /// Machine id of the node.
    pub machine_id: String,
    /// Container id of the only sandbox that this ADD may replace; `None` for any older one.
    pub replaces: Option<String>,
    /// A launcher pod gets the addresses of another launcher pod of its virtual machine.
    pub live_migration: bool,
    /// The guest boots in this launcher pod. So any other launcher pod is left from an earlier start.
    pub vm_start: bool,
    /// Routers that the plugin's configuration names outside its ranges.
    pub routers: Vec<IpAddr>,
    /// The first address of a network without a gateway is a router too: the node's bridge has it.
    pub bridge_is_gateway: bool,
    /// Addresses that it does not get from the pools that it names. A range has its own exclusions.
    pub exclude: Vec<IpNet>,
    /// The network's name servers. It gets one only if it asks for that address, or has it reserved.
    pub name_servers: Vec<IpAddr>,
    /// First and last addresses of a set. In the families of the set, it gets no others.
    pub among: Vec<(IpAddr, IpAddr)>,
    /// A range fits only if a pool has its network already.
    pub creates_no_pools: bool,
}

impl Allocate {
    /// The address space of a slot.
    pub fn space_of<'a>(&'a self, slot: &'a Slot) -> &'a str {
        slot.space.as_deref().unwrap_or(&self.space)
    }
}

/// A list of pools. The first one with a free address is used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    /// Address space of the pools, if it differs from that of the request.
    pub space: Option<String>,
    /// The pools, in order of preference.
    pub choices: Vec<PoolChoice>,
}

/// A pool that an address may come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolChoice {
    /// Name of an existing pool or group in the slot's space.
    Named(String),
    /// A range in the plugin's configuration. It uses the stored pool with the same network, which
    /// is created on first use. The range's bounds, exclusions and gateway apply to this request
    /// only.
    Inline(InlineRange),
}

/// A range written into a plugin's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlineRange {
    /// The network.
    pub cidr: IpNet,
    /// First address, if not the first usable one.
    pub first: Option<IpAddr>,
    /// Last address, if not the last usable one.
    pub last: Option<IpAddr>,
    /// Addresses that this request does not get.
    pub exclude: Vec<IpNet>,
    /// Gateway of the container. This request does not get it.
    pub gateway: Option<IpAddr>,
    /// Use the all-zeros and all-ones addresses too.
    pub whole_prefix: bool,
    /// Ignore bounds that are outside the usable range or in the wrong order, as whereabouts does.
    pub lenient: bool,
}

impl InlineRange {
    /// All usable addresses of a network.
    pub fn of(cidr: IpNet) -> InlineRange {
        InlineRange {
            cidr,
            first: None,
            last: None,
            exclude: Vec::new(),
            gateway: None,
            whole_prefix: false,
            lenient: false,
        }
    }
}

/// A DEL or an abort.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Release {
    /// The attachment that ends.
    pub attachment: AttachmentKey,
    /// When the plugin was invoked. An abort has the stamp of its ADD.
    pub stamp: Stamp,
    /// Delivered from the spool: the stamp may be of an earlier boot.
    pub spooled: bool,
    /// Kernel boot id of the node when the stamp was taken; empty if unknown.
    pub boot_id: String,
    /// Addresses that the runtime has for the attachment (DEL only). If the attachment is unknown,
    /// they identify the network under which its interface is stored.
    pub previous: Vec<IpAddr>,
    /// The addresses of the ADD that another device uses (abort only).
    pub answers: Vec<ProbeAnswer>,
    /// The node knew that no other device had the addresses when the pod got them (DEL only).
    pub was_alone: bool,
}

/// A device has answered the plugin's probe for an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeAnswer {
    /// Address space.
    pub space: String,
    /// The address.
    pub address: IpAddr,
    /// The device.
    pub mac: Mac,
    /// The address was [new](crate::outcome::AddressSource::New) to the pod.
    pub is_new: bool,
    /// The first address of the range that the ADD has asked for, if that has one.
    pub first: Option<IpAddr>,
    /// Its last address, likewise.
    pub last: Option<IpAddr>,
}

/// A node releases attachments whose containers no longer exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Collect {
    /// The node.
    pub node: NodeKey,
    /// Taken before the node first listed its containers.
    pub stamp: Stamp,
    /// Kernel boot id of the node; empty if unknown.
    pub boot_id: String,
    /// Machine id of the caller. Allocations of other machines are not released.
    pub machine_id: String,
    /// The attachments. Each is released only if it is still at the given revision.
    pub victims: Vec<(AttachmentKey, Revision)>,
}
