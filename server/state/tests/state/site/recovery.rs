//! What a recovery must bring back of the guests' addresses, and what it must not reserve.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_state::Hold;
use quorate_state::command::{Command, NodeReport, ReportedAttachment};
use quorate_state::types::{Kept, Pod};

use super::{Plugin, SPACE, Site};

/// The addresses of a ledger record, each with the reason why it is kept.
pub(super) fn addresses(
    record: &ReportedAttachment,
) -> impl Iterator<Item = (IpAddr, Option<Kept>)> {
    let own = record.addresses.iter().map(|one| (one.address.addr(), None));
    own.chain(record.kept.iter().map(|(one, why)| (one.address.addr(), Some(*why))))
}

pub(super) fn is_launcher(pod: &Pod, vm: usize) -> bool {
    pod.name.starts_with(&format!("virt-launcher-vm{vm}-"))
}

impl Site {
    /// The addresses in the records of a machine's running launcher pods from whereabouts, or of its ended ones.
    fn recorded(&self, vm: usize, gone: bool) -> BTreeSet<IpAddr> {
        let all = self.running.iter().filter_map(|one| one.ledger.as_ref()).chain(&self.ended);
        let own = all.filter(|it| it.imported && it.gone == gone && is_launcher(&it.pod, vm));
        own.flat_map(addresses).map(|(address, _)| address).collect()
    }

    /// Notes the guarded addresses that such records have, before the state is lost.
    pub(super) fn remember_guests(&mut self) {
        for vm in 0..self.guests.len() {
            let recorded = &self.recorded(vm, false) | &self.recorded(vm, true);
            let guest = &mut self.guests[vm];
            guest.remembered = &(&guest.remembered | &guest.guarded) & &recorded;
        }
    }

    /// An address that the ledgers of both machines have as spare goes to the one that reports first.
    pub(super) fn forget_spares_of_both(&mut self) {
        let [first, second] = [0, 1].map(|vm| {
            let records = self.running.iter().filter_map(|one| one.ledger.as_ref());
            let all = records.filter(|it| is_launcher(&it.pod, vm)).flat_map(addresses);
            BTreeSet::from_iter(all.filter(|(_, why)| *why == Some(Kept::Spare)).map(|it| it.0))
        });
        let both = &first & &second;
        self.running.iter_mut().for_each(|one| one.inherited = &one.inherited - &both);
    }

    /// A running launcher pod's address is safe beside another pod from whereabouts. That of an ended one yields to anybody.
    pub(super) fn forget_what_no_recovery_keeps(&mut self) {
        for vm in 0..self.guests.len() {
            let mut remembered = std::mem::take(&mut self.guests[vm].remembered);
            if remembered.is_empty() || self.is_old_copy() || self.is_returned() {
                continue;
            }
            let running = self.recorded(vm, false);
            remembered.retain(|address| {
                let is_taken = !self.strangers(vm, *address).is_empty();
                !self.is_disputed(vm, *address) && (!is_taken || running.contains(address))
            });
            self.guests[vm].remembered = remembered;
        }
    }

    /// Whether Quorate has given an address to another pod, or it may be the other machine's.
    fn is_disputed(&self, vm: usize, address: IpAddr) -> bool {
        let other = 1 - vm;
        let mut given = self.running.iter().filter(|one| one.plugin == Plugin::Quorate);
        let waits = match self.state.hold(SPACE, address) {
            Some(Hold::Waiting { identity, .. }) => identity.ends_with(&format!("-vm{other}")),
            _ => false,
        };
        waits
            || given.any(|one| one.address == address && one.vm != Some(vm))
            || self
                .strangers(vm, address)
                .iter()
                .any(|it| !it.is_foreign() || it.pod.name.starts_with("virt-launcher"))
    }

    /// The recovery has ended.
    pub(super) fn guard_remembered(&mut self) {
        for vm in 0..self.guests.len() {
            let remembered = std::mem::take(&mut self.guests[vm].remembered);
            if !self.running.iter().any(|one| one.vm == Some(vm) && one.is_recorded()) {
                continue;
            }
            let ended = self.recorded(vm, true);
            for address in remembered {
                if ended.contains(&address) {
                    self.reached.insert("kept after a migration in an outage");
                }
                self.guests[vm].guarded.insert(address);
            }
        }
    }

    /// Checks that a report reserves only addresses which two pods or guests use. A spare one is no conflict.
    pub(super) fn send_report(&mut self, report: NodeReport) {
        let living = report.records.iter().filter(|record| !record.gone);
        let records = living.flat_map(|record| addresses(record).map(move |one| (record, one)));
        let mut harmless = BTreeSet::new();
        let mut conflicts = BTreeSet::new();
        for (record, (address, why)) in records {
            let reported = self.reported_by_others(record, address);
            let is_spare = why == Some(Kept::Spare);
            let (case, is_conflict) = match (is_spare, reported.first()) {
                (_, None) => continue,
                (true, _) => ("lost spare reported last", false),
                _ if reported.iter().all(|it| *it == Some(Kept::Spare)) => {
                    ("lost spare reported first", false)
                }
                _ => ("conflict", true),
            };
            self.reached.insert(case);
            if is_conflict { &mut conflicts } else { &mut harmless }.insert(address);
        }
        let is_reserved =
            |site: &Site, address| site.state.reservation_of(SPACE, address).is_some();
        harmless.retain(|address| !conflicts.contains(address) && !is_reserved(self, *address));
        self.say(&Command::Report(report)).expect("a report is accepted");
        for address in harmless {
            assert!(!is_reserved(self, address), "{address} was only spare, and is reserved");
        }
    }

    /// How unrelated pods have an address that the cluster knows by now, or learns from the same report.
    fn reported_by_others(
        &self,
        record: &ReportedAttachment,
        address: IpAddr,
    ) -> Vec<Option<Kept>> {
        let own = self.running.iter().find(|one| one.attachment == record.attachment);
        let others = self.running.iter().filter(|one| own.is_some_and(|own| !own.is_related(one)));
        let mut found = Vec::new();
        for other in others {
            let stored = self.state.allocation(&other.attachment);
            let stored = stored.iter().flat_map(|it| &it.addresses);
            let stored = stored.map(|held| (held.address.addr(), held.kept));
            let is_near = other.attachment.node == record.attachment.node;
            let sent = other.ledger.iter().filter(|_| is_near).flat_map(addresses);
            found.extend(stored.chain(sent).filter(|it| it.0 == address).map(|(_, why)| why));
        }
        found
    }
}
