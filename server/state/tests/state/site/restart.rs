//! A backup can have the launcher pods of an earlier start. Their addresses must not become those of the guest where
//! whereabouts may use them: `doctor` would report a duplicate that is none.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_state::State;
use quorate_state::types::Kept;

use super::recovery::{addresses, is_launcher};
use super::{Interface, NODES, Plugin, Site, node};

impl Site {
    /// The addresses of a machine's running launcher pods in a state, or of its ended ones.
    fn stored(&self, state: &State, vm: usize, runs: bool) -> BTreeSet<(IpAddr, Option<Kept>)> {
        let mut found = BTreeSet::new();
        for node in (0..NODES).map(node) {
            for held in state.allocations_of_node(&node, None) {
                if is_launcher(&held.pod, vm)
                    && runs == self.running.iter().any(|one| one.is_meant_by(&held))
                {
                    found.extend(held.addresses.iter().map(|one| (one.address.addr(), one.kept)));
                }
            }
        }
        found
    }

    /// Notes the addresses that a machine has only through gone pods of the state that is about to be restored.
    pub(super) fn note_earlier_starts(&mut self, older: &State) {
        for vm in 0..self.guests.len() {
            let launchers = || self.running.iter().filter(move |one| one.vm == Some(vm));
            let records = launchers().filter_map(|one| one.ledger.as_ref()).chain(&self.ended);
            let recorded = records.filter(|it| is_launcher(&it.pod, vm)).flat_map(addresses);
            let present = recorded.chain(self.stored(older, vm, true)).map(|(address, _)| address);
            let present = BTreeSet::from_iter(present.chain(launchers().map(|one| one.address)));
            let gone = self.stored(older, vm, false).into_iter().map(|(address, _)| address);
            self.guests[vm].earlier = &gone.collect() - &present;
        }
    }

    /// The recovery has ended. Where whereabouts has no part, an earlier address may count as the guest's.
    pub(super) fn forget_earlier_without_whereabouts(&mut self) {
        for vm in 0..self.guests.len() {
            let launchers = || self.running.iter().filter(move |one| one.vm == Some(vm));
            let is_found = |one: &Interface| one.is_recorded() || one.is_reported;
            let is_known = launchers().any(is_found);
            let is_theirs = launchers().all(|one| one.plugin == Plugin::Whereabouts);
            let is_in_use = |address: &IpAddr| {
                self.running.iter().any(|one| one.address == *address && is_found(one))
            };
            let mut earlier = self.guests[vm].earlier.clone();
            earlier.retain(|address| is_known && (is_theirs || is_in_use(address)));
            // No launcher pod can keep an address that Quorate has given to another pod.
            earlier.retain(|address| self.strangers(vm, *address).iter().all(|it| it.is_foreign()));
            self.guests[vm].earlier = earlier;
        }
    }

    /// Checks that running launcher pods keep earlier addresses only as spare. One that they have lost again is no
    /// longer judged: the gone pod may pass it on a second time.
    pub(super) fn judge_earlier_starts(&mut self) {
        for vm in 0..self.guests.len() {
            if self.guests[vm].earlier.is_empty() {
                continue;
            }
            let stored = self.stored(&self.state, vm, true);
            let gone = self.stored(&self.state, vm, false);
            let (is_recovering, guest) = (self.is_recovering(), &mut self.guests[vm]);
            let spare = stored.iter().filter(|(_, why)| *why == Some(Kept::Spare)).map(|it| it.0);
            let spare = &guest.earlier & &spare.collect();
            guest.earlier = &guest.earlier - &(&guest.earlier_spare - &spare);
            for address in guest.earlier.iter().chain(&guest.earlier_spare) {
                let is_guests = stored.contains(&(*address, Some(Kept::Guest)));
                assert!(!is_guests, "vm{vm} has {address} from an earlier start as its guest's");
            }
            for address in &spare {
                self.reached.insert(match gone.iter().any(|it| it.0 == *address) {
                    _ if is_recovering => "earlier address is spare in a recovery",
                    true => "earlier address is spare beside its gone pod",
                    false => "earlier address is spare after a recovery",
                });
            }
            guest.earlier_spare = spare;
        }
    }
}
