//! The addresses of launcher pods from whereabouts that end while the cluster is lost or recovers. Only their old ledger
//! records have them then. It judges nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The time from the end of all replicas until the first listing after the recovery.
#[derive(Clone, Debug, Default)]
pub(super) struct Outage {
    /// The addresses, by virtual machine.
    left: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The addresses that other pods have had meanwhile, or have in the backup. These pods win.
    of_others: BTreeSet<IpAddr>,
}

impl Outage {
    pub(super) fn new(of_others: BTreeSet<IpAddr>) -> Outage {
        Outage { left: BTreeMap::new(), of_others }
    }

    pub(super) fn other_pod_has(&mut self, address: IpAddr) {
        self.of_others.insert(address);
    }

    pub(super) fn launcher_ends(&mut self, vm: &str, ledger: BTreeSet<IpAddr>) {
        self.left.entry(vm.to_owned()).or_default().extend(ledger);
    }

    pub(super) fn vm_stops(&mut self, vm: &str) {
        self.left.remove(vm);
    }

    /// What the recovery had to pass to the other launcher pods of a virtual machine.
    pub(super) fn passed_to(&self, vm: &str) -> impl Iterator<Item = IpAddr> {
        self.left.get(vm).into_iter().flat_map(|left| left.difference(&self.of_others)).copied()
    }
}
