//! A second allocator that behaves like whereabouts, and what it reads in the Kubernetes API.
//!
//! It serves a network of its own, `blue`. It gives the lowest address that has no entry and is not excluded, and it
//! never calls Quorate. Its reconciler deletes the entry of a pod that the API no longer has, even if that pod runs.
//! It does not pass an address on by the name of a pod, since all pods of `blue` have different names. So
//! each launcher pod of a virtual machine gets an address of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use quorate_proto::v1;

use crate::event::Attachment;

/// Name of the CNI network.
pub const NETWORK: &str = "blue";
/// Its range, and the name of the pool that Quorate makes for it.
pub const CIDR: &str = "10.8.0.0/24";
/// The first address of the range. The definition names it as a next hop, so no pod may get it.
pub const ROUTER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 8, 0, 1));
/// The only address of another network in the range. whereabouts never gives it.
pub const NEIGHBOUR: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 8, 0, 128));

/// The plugin that the network's definition names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Definition {
    /// whereabouts, with the whole range.
    #[default]
    Whereabouts,
    /// whereabouts, without Quorate's part.
    Excluding,
    /// whereabouts, in another definition that no takeover sees. It gives each address once, from the top of the range.
    Stray,
    /// Quorate.
    Quorate,
}

/// An address that whereabouts does not give.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The interface that has it.
    pub attachment: Attachment,
    /// Its pod.
    pub pod: v1::Pod,
    /// Quorate gave the address, and an operator wrote the entry.
    pub is_exported: bool,
}

/// The objects in the Kubernetes API. No fault affects them.
#[derive(Debug, Default)]
pub struct Objects {
    /// The addresses for pods, the lowest first.
    pub addresses: Vec<IpAddr>,
    /// The definition of the network.
    pub definition: Definition,
    /// How often somebody else than the operator has changed the definition.
    pub setbacks: u32,
    /// The entries of the IPPool.
    pub entries: BTreeMap<IpAddr, Entry>,
    /// How many addresses [`Definition::Stray`] has given.
    strays: u8,
    /// Uids of the pods.
    pub pods: BTreeSet<String>,
}

impl Objects {
    /// A network with this many addresses for pods, and no pod.
    pub fn new(addresses: u8) -> Objects {
        let address = |at: u8| IpAddr::V4(Ipv4Addr::new(10, 8, 0, at.saturating_add(2)));
        Objects { addresses: (0..addresses).map(address).collect(), ..Objects::default() }
    }

    /// Quorate's part during a handover: the upper half.
    pub fn part(&self) -> &[IpAddr] {
        &self.addresses[self.addresses.len() / 2..]
    }

    /// ADD, by the definition that the runtime read some time ago. `None` if no address is free.
    pub fn add(
        &mut self,
        read: Definition,
        attachment: &Attachment,
        pod: &v1::Pod,
    ) -> Option<IpAddr> {
        if read == Definition::Stray {
            self.strays = self.strays.saturating_add(1);
            let address = IpAddr::V4(Ipv4Addr::new(10, 8, 0, u8::MAX - self.strays));
            return Some(address).filter(|one| self.addresses.last() < Some(one));
        }
        let is_excluded = |one: &IpAddr| read == Definition::Excluding && self.part().contains(one);
        let is_free = |one: &IpAddr| !self.entries.contains_key(one) && !is_excluded(one);
        let address = self.addresses.iter().copied().find(is_free)?;
        let entry = Entry { attachment: attachment.clone(), pod: pod.clone(), is_exported: false };
        self.entries.insert(address, entry);
        Some(address)
    }

    /// DEL.
    pub fn del(&mut self, attachment: &Attachment) {
        self.entries.retain(|_, entry| entry.attachment != *attachment);
    }

    /// Deletes the entries of pods that the API does not have.
    pub fn reconcile(&mut self) {
        self.entries.retain(|_, entry| self.pods.contains(&entry.pod.uid));
    }
}

/// An address of the range with its prefix length.
pub fn with_prefix(address: IpAddr) -> String {
    format!("{address}/24")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_gives_the_lowest_address_by_its_own_entries_and_outside_its_exclusion() {
        let mut objects = Objects::new(4);
        let add = |objects: &mut Objects, name: &str, read| {
            let text = || name.to_owned();
            let attachment =
                Attachment { node: text(), network: text(), container: text(), ifname: text() };
            objects.pods.insert(text());
            let address =
                objects.add(read, &attachment, &v1::Pod { uid: text(), ..Default::default() });
            address.map(|address| address.to_string()).unwrap_or_default()
        };
        let given = ["a", "b", "c"].map(|name| add(&mut objects, name, Definition::Excluding));
        assert_eq!(given, ["10.8.0.2", "10.8.0.3", ""]);
        assert_eq!(add(&mut objects, "d", Definition::Whereabouts), "10.8.0.4");
        objects.pods.remove("a");
        objects.reconcile();
        assert_eq!(add(&mut objects, "e", Definition::Excluding), "10.8.0.2");
    }
}
