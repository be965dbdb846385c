//! Which addresses each running virtual machine has had since it started. It judges nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::event::Attachment;

/// A virtual machine, from its first launcher pod until none is left.
#[derive(Clone, Debug, Default)]
struct Guest {
    had: BTreeSet<IpAddr>,
    /// Its launcher pods, each with the addresses that the machine had when that started.
    launchers: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// The cluster has lost data, so only what the ledgers of these pods have is certain.
    is_recovered: bool,
}

/// The running virtual machines, by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Guests(BTreeMap<String, Guest>);

impl Guests {
    pub(super) fn launcher_starts(&mut self, vm: &str, pod: &Attachment, has: &BTreeSet<IpAddr>) {
        let guest = self.0.entry(vm.to_owned()).or_default();
        guest.had.extend(has);
        guest.launchers.insert(pod.clone(), guest.had.clone());
    }

    pub(super) fn pod_ends(&mut self, pod: &Attachment) {
        for guest in self.0.values_mut() {
            if guest.launchers.remove(pod).is_some() && guest.is_recovered {
                guest.keep_only_ledgers();
            }
        }
        self.0.retain(|_, guest| !guest.launchers.is_empty());
    }

    /// A ledger lacks the address of a later launcher pod that has ended, which the guest never used.
    pub(super) fn cluster_is_lost(&mut self) {
        for guest in self.0.values_mut() {
            guest.is_recovered = true;
            guest.keep_only_ledgers();
        }
    }

    /// The machines that have had an address, each with one of its launcher pods.
    pub(super) fn with(&self, address: IpAddr) -> impl Iterator<Item = (&String, &Attachment)> {
        let all = self.0.iter().filter(move |(_, guest)| guest.had.contains(&address));
        all.filter_map(|(vm, guest)| Some((vm, guest.launchers.keys().next()?)))
    }
}

impl Guest {
    fn keep_only_ledgers(&mut self) {
        self.had = self.launchers.values().flatten().copied().collect();
    }
}
