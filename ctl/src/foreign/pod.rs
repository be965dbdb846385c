//! A pod, with the addresses that Multus has noted on it.

use std::net::IpAddr;

use quorate_shim::config::address::parse_ip_of;
use serde::Deserialize;

use super::Meta;

/// The fields of a pod that matter for its addresses.
#[derive(Clone, Debug)]
pub(crate) struct Pod {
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

    /// Whether the pod shows this address on any network.
    pub(crate) fn has(&self, address: IpAddr) -> bool {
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
        addresses: ips.iter().flatten().filter_map(|ip| parse_ip_of(ip)).collect(),
    };
    networks.into_iter().map(convert).collect()
}
