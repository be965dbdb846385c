//! A pod, with the addresses that Multus has noted on it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_netconf::config::address::parse_ip_of;
use serde::Deserialize;

use super::Meta;

/// The fields of a pod that matter for its addresses.
#[derive(Clone, Debug)]
pub struct Pod {
    pub(crate) meta: Meta,
    pub(crate) uid: String,
    /// Empty until it is scheduled.
    pub(crate) node: String,
    pub(crate) phase: Phase,
    /// It is being deleted, and may still run.
    pub(crate) terminating: bool,
    pub(crate) host_network: bool,
    /// The same for all launcher pods of one virtual machine in a namespace.
    pub(crate) machine: Option<String>,
    /// The annotation `network-status`. It stays on a pod that has finished.
    pub(crate) interfaces: Vec<Interface>,
    /// The networks that it asks for and that this annotation lacks, as with Multus 4.1.3.
    pub(super) hidden: Vec<String>,
    /// `status.podIPs`.
    pub(crate) ips: Vec<IpAddr>,
}

/// Where a pod is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Pending. It may have addresses that it does not show yet.
    Starting,
    /// Running, or unknown.
    Running,
    /// Succeeded or failed.
    Finished,
}

/// One network of a pod.
#[derive(Clone, Debug)]
pub(crate) struct Interface {
    /// `NAMESPACE/NAME` of the definition. The default network may have a bare name.
    pub(crate) network: String,
    /// The name inside the pod; may be empty.
    pub(crate) name: String,
    pub(crate) addresses: Vec<IpAddr>,
    /// It is the pod network of the cluster.
    pub(crate) is_default: bool,
}

impl Interface {
    /// Its addresses without link-local ones of IPv6, which no IPAM gives.
    pub(crate) fn own_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let is_local = |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        self.addresses.iter().copied().filter(move |ip| !is_local(ip))
    }
}

/// Who may have an address alone: a pod, or all launcher pods of a virtual machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Workload<'a> {
    /// Namespace and name of the pod.
    Pod(&'a str, &'a str),
    /// Namespace and name of the virtual machine.
    Machine(&'a str, &'a str),
}

impl Pod {
    pub(crate) fn workload(&self) -> Workload<'_> {
        let Meta { namespace, name, .. } = &self.meta;
        match &self.machine {
            Some(machine) => Workload::Machine(namespace, machine),
            None => Workload::Pod(namespace, name),
        }
    }

    /// Whether it can have a network of its own at present. One that is terminating can.
    pub(crate) fn may_run(&self) -> bool {
        self.phase != Phase::Finished && !self.host_network && !self.node.is_empty()
    }

    /// Whether it has an address that is recorded for its interface `ifname`, or does not show what it has there. The name
    /// is empty if the record has none.
    pub(crate) fn may_have(&self, address: IpAddr, ifname: &str) -> bool {
        let is_named = |one: &Interface| !ifname.is_empty() && one.name == ifname;
        let is_silent = |one: &Interface| {
            !one.is_default
                && !one.own_addresses().any(|shown| shown.is_ipv4() == address.is_ipv4())
                && (is_named(one) || ifname.is_empty() || one.name.is_empty())
        };
        let is_hidden = !self.hidden.is_empty() && !self.interfaces.iter().any(is_named);
        let is_unclear =
            self.interfaces.is_empty() || is_hidden || self.interfaces.iter().any(is_silent);
        self.may_run() && (self.has(address) || is_unclear)
    }

    /// The networks on which it shows no address.
    pub(crate) fn silent_networks(&self) -> impl Iterator<Item = &str> {
        let silent = self.interfaces.iter().filter(|one| one.own_addresses().next().is_none());
        silent.map(|one| &one.network).chain(&self.hidden).map(String::as_str)
    }

    /// Whether the pod shows this address on any network.
    pub fn has(&self, address: IpAddr) -> bool {
        self.ips.contains(&address)
            || self.interfaces.iter().any(|interface| interface.addresses.contains(&address))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NetworkStatus {
    name: String,
    interface: String,
    ips: Option<Vec<String>>,
    default: bool,
}

/// Parses the annotation. A damaged one counts as missing, since any owner of a pod can write it.
pub(super) fn interfaces(namespace: &str, annotation: &str) -> Vec<Interface> {
    let networks: Vec<NetworkStatus> = serde_json::from_str(annotation).unwrap_or_default();
    let convert = |NetworkStatus { name, interface, ips, default }| Interface {
        // Old versions of Multus leave out the namespace.
        network: if default || name.contains('/') { name } else { format!("{namespace}/{name}") },
        name: interface,
        is_default: default,
        addresses: ips.iter().flatten().filter_map(|ip| parse_ip_of(ip)).collect(),
    };
    networks.into_iter().map(convert).collect()
}

/// The networks that a pod asks for more often than its status shows them. `wanted` is the annotation `networks`.
pub(super) fn hidden(namespace: &str, wanted: &str, shown: &[Interface]) -> Vec<String> {
    #[derive(Deserialize)]
    struct Selection {
        name: String,
        #[serde(default)]
        namespace: String,
    }
    let listed = || {
        let names = wanted.split(',').filter_map(|one| one.trim().split('@').next());
        let split = names.filter(|name| !name.is_empty()).map(|name| {
            let (namespace, name) = name.split_once('/').unwrap_or(("", name));
            Selection { name: name.trim().to_owned(), namespace: namespace.trim().to_owned() }
        });
        split.collect::<Vec<_>>()
    };
    let mut missing: BTreeMap<String, isize> = BTreeMap::new();
    for one in serde_json::from_str(wanted).unwrap_or_else(|_| listed()) {
        let namespace = if one.namespace.is_empty() { namespace } else { &one.namespace };
        *missing.entry(format!("{namespace}/{}", one.name)).or_default() += 1;
    }
    for interface in shown {
        missing.entry(interface.network.clone()).and_modify(|count| *count -= 1);
    }
    missing.into_iter().filter(|(_, count)| *count > 0).map(|(network, _)| network).collect()
}
