//! Finds the owners of addresses, from the entries of whereabouts and the status of pods. Either can be missing: a pod
//! that starts has no status yet, and the reconciler deletes the entries of terminating pods.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_proto::v1;

use super::scope::{Scope, SharedRange};
use crate::foreign::{Entry, Interface, IpPool, Pod};

/// Stands for an interface whose name is not recorded. The agent corrects it.
const FIRST_INTERFACE: &str = "net1";
/// The same for a network.
const UNKNOWN: &str = "unknown";

/// Anybody who can create a pod can write its status, and one invalid name would fail a whole request.
fn is_name(text: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/')
}

/// An address that a pod has, or may have.
pub(crate) struct PodAddress<'a> {
    pub(crate) space: &'a str,
    pub(crate) address: IpAddr,
    pub(crate) pod: &'a Pod,
    prefix: u8,
    network: &'a str,
    container_id: &'a str,
    ifname: &'a str,
}

impl PodAddress<'_> {
    pub(crate) fn to_wire(&self, cluster: &str) -> v1::ForeignAttachment {
        let Pod { meta, uid, node, .. } = self.pod;
        let first = |texts: &[&str]| {
            texts.iter().copied().find(|it| is_name(it)).unwrap_or_default().to_owned()
        };
        v1::ForeignAttachment {
            attachment: Some(v1::Attachment {
                node: Some(v1::Node { cluster: cluster.to_owned(), name: node.clone() }),
                network: self.network.to_owned(),
                container_id: first(&[self.container_id, uid, &meta.name]),
                ifname: first(&[self.ifname, FIRST_INTERFACE]),
            }),
            pod: Some(v1::Pod {
                namespace: meta.namespace.clone(),
                name: meta.name.clone(),
                uid: uid.clone(),
                identity: None,
            }),
            addresses: vec![format!("{}/{}", self.address, self.prefix)],
            spaces: vec![self.space.to_owned()],
            netns: None,
            routers: Vec::new(),
        }
    }
}

/// An entry that no pod needs.
pub(crate) struct StaleEntry<'a> {
    pub(crate) space: &'a str,
    pub(crate) entry: &'a Entry,
    pub(crate) why: &'static str,
}

/// What an import writes, and what it leaves out.
#[derive(Default)]
pub(crate) struct Imports<'a> {
    pub(crate) owned: Vec<PodAddress<'a>>,
    pub(crate) stale: Vec<StaleEntry<'a>>,
    /// Networks outside the scope whose pods have entries in its pools.
    pub(crate) other_networks: BTreeSet<&'a str>,
}

type Entries<'a> = BTreeMap<(&'a str, IpAddr, &'a str), (&'a SharedRange, &'a IpPool, &'a Entry)>;

impl<'a> Imports<'a> {
    pub(crate) fn of(scope: &'a Scope<'a>) -> Imports<'a> {
        let mut entries = Entries::new();
        for range in &scope.ranges {
            for pool in scope.pools(range) {
                for entry in pool.entries.iter().filter(|entry| range.net.contains(&entry.address))
                {
                    entries.insert((&range.space, entry.address, &entry.pod), (range, pool, entry));
                }
            }
        }
        let mut imports = Imports::default();
        imports.add_statuses(scope, &mut entries);
        for (range, pool, entry) in entries.into_values() {
            match owner(scope, entry) {
                Ok(pod) => imports.add_entry(scope, range, pool, entry, pod),
                Err(why) => imports.stale.push(StaleEntry { space: &range.space, entry, why }),
            }
        }
        imports.owned.sort_by_key(|import| (import.space, import.address));
        imports
    }

    /// Whether no other pod has its address.
    pub(crate) fn is_alone(&self, import: &PodAddress<'_>) -> bool {
        let key = (import.space, import.address);
        let first = self.owned.partition_point(|one| (one.space, one.address) < key);
        self.owned.get(first + 1).is_none_or(|next| (next.space, next.address) != key)
    }

    /// Parts of at most `most` addresses. The owners of an address stay together, or a dry run would miss their conflict.
    pub(crate) fn parts(&self, most: usize) -> Vec<Vec<&PodAddress<'a>>> {
        let mut parts: Vec<Vec<_>> = Vec::new();
        let by_address = self.owned.chunk_by(|one, other| one.address == other.address);
        for owners in by_address.flat_map(|owners| owners.chunks(most)) {
            match parts.last_mut().filter(|part| part.len() + owners.len() <= most) {
                Some(part) => part.extend(owners),
                None => parts.push(owners.iter().collect()),
            }
        }
        parts
    }

    /// Adds the addresses in the status of pods, and takes their entries.
    fn add_statuses(&mut self, scope: &'a Scope<'a>, entries: &mut Entries<'a>) {
        let definitions: BTreeMap<_, _> =
            scope.definitions.iter().map(|&one| (one.meta.to_string(), one)).collect();
        for (name, pod) in scope.inventory.pods.iter().filter(|(_, pod)| pod.may_run()) {
            for interface in &pod.interfaces {
                let Some(&definition) = definitions.get(&interface.network) else {
                    self.add_undefined(scope, entries, name, pod, interface);
                    continue;
                };
                let addresses = interface
                    .addresses
                    .iter()
                    .filter(|address| !definition.fixed.contains(address));
                let addresses = addresses.filter_map(|&address| {
                    Some((
                        definition.ranges.iter().find(|defined| defined.net.contains(&address))?,
                        address,
                    ))
                });
                let mut entry = None;
                for (defined, address) in addresses.clone() {
                    // Old releases of whereabouts did not record the pod.
                    let found = [name, ""]
                        .into_iter()
                        .find_map(|pod| entries.remove(&(&defined.space, address, pod)));
                    entry = entry.or(found.map(|(_, _, entry)| entry));
                }
                self.owned.extend(addresses.map(|(defined, address)| {
                    PodAddress {
                        space: &defined.space,
                        address,
                        pod,
                        prefix: defined.net.prefix_len(),
                        network: &definition.network,
                        container_id: entry.map_or("", |entry| &entry.container_id),
                        ifname: entry
                            .filter(|_| interface.name.is_empty())
                            .map_or(&interface.name, |entry| &entry.ifname),
                    }
                }));
            }
        }
    }

    /// Adds the addresses on a network whose definition is unknown, in each range that has them. One that has an entry
    /// comes with that.
    fn add_undefined(
        &mut self,
        scope: &'a Scope<'a>,
        entries: &Entries<'a>,
        name: &'a str,
        pod: &'a Pod,
        interface: &'a Interface,
    ) {
        let network = interface.network.as_str();
        if interface.is_default
            || scope.inventory.definition(network).is_some_and(|it| it.is_known())
        {
            return;
        }
        for address in interface.own_addresses() {
            let ranges = || scope.ranges.iter().filter(|range| range.net.contains(&address));
            if ranges().any(|range| entries.contains_key(&(&range.space, address, name))) {
                continue;
            }
            for range in ranges() {
                self.other_networks.insert(network);
                self.owned.push(PodAddress {
                    space: &range.space,
                    address,
                    pod,
                    prefix: range.net.prefix_len(),
                    network: network.rsplit('/').next().filter(|it| is_name(it)).unwrap_or(UNKNOWN),
                    container_id: "",
                    ifname: &interface.name,
                });
            }
        }
    }

    fn add_entry(
        &mut self,
        scope: &Scope<'a>,
        range: &'a SharedRange,
        pool: &'a IpPool,
        entry: &'a Entry,
        pod: &'a Pod,
    ) {
        let interface = pod.interfaces.iter().find(|one| one.addresses.contains(&entry.address));
        self.other_networks.extend(interface.map(|interface| interface.network.as_str()));
        let user = scope.inventory.users(pool).next();
        self.owned.push(PodAddress {
            space: &range.space,
            address: entry.address,
            pod,
            prefix: user.map_or(range.net, |(_, defined)| defined.net).prefix_len(),
            network: user.map_or(&pool.meta.name, |(definition, _)| &definition.network),
            container_id: &entry.container_id,
            ifname: interface
                .filter(|_| entry.ifname.is_empty())
                .map_or(&entry.ifname, |interface| &interface.name),
        });
    }
}

/// The pod that may have the address of an entry, or why there is none.
fn owner<'a>(scope: &Scope<'a>, entry: &Entry) -> Result<&'a Pod, &'static str> {
    match scope.inventory.pods.get(&entry.pod) {
        None if entry.pod.is_empty() => Err("it names no pod, and no pod shows the address"),
        None if scope.inventory.may_lack(&entry.pod) => {
            Err("the pod is not in the files, which may be incomplete")
        }
        None => Err("the pod is gone"),
        Some(pod) if !pod.may_run() => Err("the pod does not run"),
        Some(pod) if pod.may_have(entry.address, &entry.ifname) => Ok(pod),
        Some(_) => Err("the pod has other addresses"),
    }
}
