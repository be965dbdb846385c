//! Which addresses each running virtual machine has had since it started. It judges nothing.
//!
//! A launcher pod with an address from whereabouts counts from the first listing after its window has closed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::event::{Attachment, Moment};
use crate::network::wire::LATE;
use crate::runtime::world;

/// A virtual machine, from its first launcher pod until none is left.
#[derive(Clone, Debug, Default)]
struct Guest {
    /// Each address, and since when it counts.
    had: BTreeMap<IpAddr, Moment>,
    /// Its launcher pods, each with those of its addresses that the ledger has.
    launchers: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// The cluster has lost data, so only what the ledgers of these pods have is certain.
    is_recovered: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Guests {
    /// The running virtual machines, by name.
    running: BTreeMap<String, Guest>,
    /// The machines that have ever had an address.
    users: BTreeMap<IpAddr, BTreeSet<String>>,
    /// The addresses that the first launcher pod of each machine got from Quorate, if the cluster can know that its guest uses them.
    first: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The addresses that whereabouts has given to a machine.
    foreign: BTreeSet<IpAddr>,
    /// The addresses that an operator has released, and when.
    released: BTreeSet<(IpAddr, Moment)>,
}

/// An address that a running virtual machine has had.
pub(super) struct Had<'a> {
    pub address: IpAddr,
    pub since: Moment,
    pub vm: &'a str,
    /// One of its launcher pods.
    pub launcher: &'a Attachment,
}

impl Guests {
    /// Any launcher pod gets an address, whether the cluster must know it or not.
    pub(super) fn vm_gets(&mut self, vm: &str, address: IpAddr, is_foreign: bool) {
        self.users.entry(address).or_default().insert(vm.to_owned());
        self.foreign.extend(is_foreign.then_some(address));
    }

    /// Before [`Guests::launcher_starts`] for a new pod: notes its addresses if its machine has had none.
    pub(super) fn note_if_first(&mut self, vm: &str, has: BTreeSet<IpAddr>) {
        if self.running.get(vm).is_none_or(|guest| guest.had.is_empty()) {
            self.first.insert(vm.to_owned(), has);
        }
    }

    /// Whether whereabouts has given an address to a machine.
    pub(super) fn is_foreign(&self, address: IpAddr) -> bool {
        self.foreign.contains(&address)
    }

    /// Whether whereabouts has given an address to one machine that another one has had. Only one can keep it.
    pub(super) fn is_of_two(&self, address: IpAddr) -> bool {
        self.foreign.contains(&address) && self.users.get(&address).is_some_and(|vms| vms.len() > 1)
    }

    /// The addresses that count, of those in the ledger record of a launcher pod.
    pub(super) fn ledger_of(&self, vm: &str, pod: &Attachment) -> BTreeSet<IpAddr> {
        let Some(guest) = self.running.get(vm) else { return BTreeSet::new() };
        let ledger = guest.launchers.get(pod).into_iter().flatten();
        ledger.filter(|address| guest.had.contains_key(address)).copied().collect()
    }

    /// A recovery has passed an address to a launcher pod, whose ledger may not have it yet.
    pub(super) fn launcher_inherits(&mut self, (vm, pod): (&str, &Attachment), address: IpAddr) {
        let guest = self.running.entry(vm.to_owned()).or_default();
        guest.launchers.entry(pod.clone()).or_default();
        guest.had.entry(address).or_default();
    }

    /// `in_recovery` is what the pod keeps, if its ADD met a recovery. The cluster may then have known only one of the
    /// other launcher pods, so the pod must keep only what all of them have.
    pub(super) fn launcher_starts(
        &mut self,
        (vm, pod): (&str, &Attachment),
        has: &BTreeSet<IpAddr>,
        (began, at): (Moment, Moment),
        in_recovery: Option<&BTreeSet<IpAddr>>,
    ) {
        let guest = self.running.entry(vm.to_owned()).or_default();
        let earlier = guest.had.iter().filter(|(_, since)| **since <= began);
        let is_passed = |address: &&IpAddr| {
            let all_have = || guest.launchers.values().all(|ledger| ledger.contains(address));
            in_recovery.is_none_or(|kept| kept.contains(address) || all_have())
        };
        let ledger =
            earlier.map(|(address, _)| address).filter(is_passed).chain(has).copied().collect();
        guest.launchers.insert(pod.clone(), ledger);
        for address in has {
            guest.had.entry(*address).or_insert(at);
        }
    }

    /// After [`Guests::launcher_starts`] for a pod that had an older sandbox. A spare address that only that one kept passes to
    /// a launcher pod after the answer, so no ledger has it unless the answer does.
    pub(super) fn sandbox_is_replaced(
        &mut self,
        (vm, pod): (&str, &Attachment),
        answered: &BTreeSet<IpAddr>,
    ) {
        let Some(Guest { launchers, .. }) = self.running.get_mut(vm) else { return };
        let Some(mut ledger) = launchers.remove(pod) else { return };
        ledger.retain(|it| {
            answered.contains(it) || launchers.values().any(|other| other.contains(it))
        });
        launchers.insert(pod.clone(), ledger);
    }

    /// `address` is `None` if Quorate has given it to another pod too. Then no later launcher pod can keep it.
    pub(super) fn launcher_is_found(
        &mut self,
        (vm, pod): (&str, &Attachment),
        address: Option<IpAddr>,
        at: Moment,
    ) {
        let guest = self.running.entry(vm.to_owned()).or_default();
        guest.launchers.entry(pod.clone()).or_default().extend(address);
        if let Some(address) = address {
            guest.had.entry(address).or_insert(at);
        }
    }

    /// An agent writes the record of a launcher pod again.
    pub(super) fn ledger_gets(&mut self, pod: &Attachment, kept: &BTreeSet<IpAddr>) {
        for Guest { had, launchers, .. } in self.running.values_mut() {
            if let Some(ledger) = launchers.get_mut(pod) {
                ledger.extend(kept.iter().filter(|address| had.contains_key(address)));
            }
        }
    }

    pub(super) fn pod_ends(&mut self, pod: &Attachment) {
        for guest in self.running.values_mut() {
            if guest.launchers.remove(pod).is_some() && guest.is_recovered {
                guest.keep_only_ledgers();
            }
        }
        self.running.retain(|_, guest| !guest.launchers.is_empty());
    }

    /// Forgets the machines that have such a launcher pod.
    pub(super) fn forget(&mut self, is_it: impl Fn(&Attachment) -> bool) {
        self.running.retain(|_, guest| !guest.launchers.keys().any(&is_it));
    }

    pub(super) fn forget_address(&mut self, address: IpAddr) {
        for guest in self.running.values_mut() {
            guest.had.remove(&address);
        }
    }

    /// A backup may keep for this machine what it has given up since. Other machines then lose those addresses, unless
    /// they are their first ones, which the guests use.
    pub(super) fn backup_may_keep(&mut self, keeper: &str) {
        for (vm, Guest { had, .. }) in self.running.iter_mut().filter(|(vm, _)| *vm != keeper) {
            had.retain(|address, _| {
                self.first.get(vm).is_some_and(|first| first.contains(address))
                    || !self.users.get(address).is_some_and(|vms| vms.contains(keeper))
            });
        }
    }

    /// A backup may have these addresses for owners that are not known to be gone. A machine then loses them, unless its guest uses them.
    pub(super) fn others_may_keep(&mut self, addresses: &BTreeSet<IpAddr>) {
        for (vm, Guest { had, .. }) in &mut self.running {
            let is_first = |it: &IpAddr| self.first.get(vm).is_some_and(|first| first.contains(it));
            had.retain(|address, _| is_first(address) || !addresses.contains(address));
        }
    }

    /// An operator releases these addresses, and a delayed report can undo that. A machine that has got one meanwhile then
    /// loses it, unless its guest uses it.
    pub(super) fn report_may_take(&mut self, addresses: BTreeSet<IpAddr>, at: Moment) {
        self.released.extend(addresses.into_iter().map(|address| (address, at)));
    }

    /// A ledger lacks the address of a later launcher pod that has ended, which the guest never used.
    pub(super) fn cluster_is_lost(&mut self) {
        for guest in self.running.values_mut() {
            guest.is_recovered = true;
            guest.keep_only_ledgers();
        }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = Had<'_>> {
        let all = self.running.iter().flat_map(|(vm, guest)| {
            guest.had.iter().filter_map(move |(&address, &since)| {
                Some(Had { address, since, vm, launcher: guest.launchers.keys().next()? })
            })
        });
        let may_be_taken = |had: &Had<'_>| {
            let earliest = had.since.saturating_sub(world::nanos(LATE));
            self.released.range((had.address, earliest)..=(had.address, had.since)).next().is_some()
                && !self.first.get(had.vm).is_some_and(|first| first.contains(&had.address))
        };
        all.filter(move |had| !self.is_of_two(had.address) && !may_be_taken(had))
    }
}

impl Guest {
    fn keep_only_ledgers(&mut self) {
        self.had.retain(|address, _| self.launchers.values().any(|has| has.contains(address)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_may_take_only_a_spare_address_that_was_assigned_soon_after_its_release() {
        let (address, late) = (IpAddr::from([10, 0, 0, 5]), world::nanos(LATE));
        let pod = Attachment {
            node: "node".into(),
            network: "net".into(),
            container: "launcher".into(),
            ifname: "net1".into(),
        };
        let is_protected = |assigned: Moment, is_spare: bool| {
            let mut guests = Guests::default();
            guests.report_may_take([address].into(), 10);
            if !is_spare {
                guests.note_if_first("vm", [address].into());
            }
            guests.launcher_is_found(("vm", &pod), Some(address), assigned);
            guests.addresses().any(|had| had.address == address)
        };
        assert!(!is_protected(10, true) && !is_protected(10 + late, true));
        assert!(is_protected(9, true) && is_protected(11 + late, true));
        assert!(is_protected(10, false));
    }
}
