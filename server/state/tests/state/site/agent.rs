//! The round of a node's agent: it compares its ledger, reports in a recovery, confirms the addresses
//! of whereabouts, releases what is gone, and sends its status.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_state::command::{
    Collect, Command, Confirm, Confirmation, Foreign, NodeReport, ReportedAttachment,
};
use quorate_state::record::{Allocation, Assigned, Origin};
use quorate_state::types::{Kept, Revision};
use quorate_state::{Done, Refusal, ReportStatus, Service};

use super::recovery::is_launcher;
use super::{BOOT, Interface, Known, MACHINE, NODES, Plugin, SPACE, Site, node, reported};
use crate::guarantees::record;

impl Interface {
    /// Whether an allocation stands for it. An import may have guessed the end of the container id.
    pub(super) fn is_meant_by(&self, allocation: &Allocation) -> bool {
        let (ours, theirs) = (&self.attachment, &allocation.attachment);
        theirs.container_id.starts_with(&ours.container_id) && theirs.ifname == ours.ifname
    }

    pub(super) fn as_foreign(&self) -> Foreign {
        Foreign {
            attachment: self.attachment.clone(),
            pod: self.pod.clone(),
            addresses: vec![reported(self.address)],
            ..Foreign::default()
        }
    }
}

impl Site {
    pub(super) fn round(&mut self, index: u8) {
        let (began, was_old_copy) = (self.state.cluster().revision, self.is_old_copy());
        self.compare(index);
        self.report(index);
        for at in self.on_node(index) {
            if self.running[at].plugin == Plugin::Whereabouts {
                self.confirm_running(at);
                self.learn(at, if was_old_copy { Known::RoundAfterOldCopy } else { Known::Round });
            }
        }
        self.collect(index);
        if !self.is_recovering() {
            self.ended.retain(|record| record.attachment.node != node(index));
        }
        self.send_status(index, began);
        self.try_to_finish_recovery();
    }

    pub(super) fn send_status(&mut self, index: u8, revision: Revision) {
        let node = node(index);
        if self.state.lacks_check(&node, revision) {
            self.say(&Command::AgentChecked { node, revision }).expect("a status is accepted");
        }
    }

    /// Positions of a node's running interfaces.
    fn on_node(&self, index: u8) -> Vec<usize> {
        let node = node(index);
        (0..self.running.len()).filter(|at| self.running[*at].attachment.node == node).collect()
    }

    fn ledger(&self, index: u8) -> Vec<ReportedAttachment> {
        let all = self.running.iter().filter_map(|one| one.ledger.as_ref()).chain(&self.ended);
        all.filter(|record| record.attachment.node == node(index)).cloned().collect()
    }

    fn compare(&mut self, index: u8) {
        let lost = self.ledger(index).into_iter().find(|one| self.state.has_forgotten(one));
        if !self.unasked.remove(&index) {
            // The loser of a conflict does not own its address.
            return assert!(lost.is_none() || self.may_have_given_twice, "false alarm: {lost:?}");
        }
        let Some(lost) = lost else { return };
        self.reached.insert(if lost.imported { "lost import found" } else { "lost ADD found" });
        let of = self.state.cluster().incarnation.clone();
        let incarnation = self.stamp().to_string();
        self.say(&Command::BeginRecovery { of, incarnation }).expect("it always begins");
        self.unasked.clear();
    }

    /// Twice, since a node may have to wait for another one.
    pub(super) fn reports(&mut self) {
        (0..NODES).chain(0..NODES).for_each(|index| self.report(index));
        self.try_to_finish_recovery();
    }

    /// Does nothing unless a recovery waits for the node.
    fn report(&mut self, index: u8) {
        if self.state.report_status(&node(index)).is_none_or(|is| is == ReportStatus::Done) {
            return;
        }
        let (opened, stamp) = (self.state.cluster().revision, self.stamp());
        let (records, is_returned, is_served) =
            (self.ledger(index), self.is_returned(), self.is_served());
        let mut foreign = Vec::new();
        for at in self.on_node(index) {
            let one = &mut self.running[at];
            // An operator may have released what the ledger has. The round then adds it, if it is served.
            let counts = is_served || !is_returned && one.ledger.is_none();
            one.is_reported = one.plugin == Plugin::Whereabouts && counts;
            if one.ledger.is_none() {
                let Foreign { attachment, pod, addresses, .. } = one.as_foreign();
                let boot_id = BOOT.into();
                foreign.push(ReportedAttachment {
                    attachment,
                    pod,
                    addresses,
                    stamp,
                    boot_id,
                    ..ReportedAttachment::default()
                });
            }
        }
        if self.state.report_status(&node(index)) == Some(ReportStatus::Waiting) {
            self.reached.insert("second report");
        }
        let report = NodeReport {
            node: node(index),
            machine_id: MACHINE.into(),
            records,
            last: true,
            opened: (!foreign.is_empty()).then_some(opened),
            foreign,
            ..NodeReport::default()
        };
        self.send_report(report);
    }

    fn try_to_finish_recovery(&mut self) {
        if !self.is_recovering() {
            return;
        }
        match self.say(&Command::FinishRecovery { nodes: (0..NODES).map(node).collect() }) {
            Ok(Done::Recovered) => {}
            Err(Refusal::NodesSilent { .. }) => return,
            other => panic!("{other:?}"),
        }
        for at in 0..self.running.len() {
            if std::mem::take(&mut self.running[at].is_reported) {
                self.learn(at, Known::Recovery);
            }
        }
        self.guard_remembered();
        // From here on, its reservation protects an address that two ledgers have named.
        for disputed in self.state.reservations(None).map(|one| one.spec.first) {
            let inherited = self.running.iter_mut().map(|one| &mut one.inherited);
            for all in inherited.chain(self.guests.iter_mut().map(|guest| &mut guest.guarded)) {
                all.remove(&disputed);
            }
        }
    }

    /// The window of G13 closes for an interface, if the range is served.
    fn learn(&mut self, at: usize, how: Known) {
        if !self.is_served() {
            return;
        }
        if self.running[at].known.is_none() || how == Known::Recovery {
            self.running[at].known = Some(how);
        }
        let Interface { vm: Some(vm), address, .. } = self.running[at] else { return };
        let mut given = self.strangers(vm, address);
        given.retain(|it| !it.is_foreign());
        // The other machine loses a spare address when this pod is found, but not later.
        let is_used = |held: &Assigned| held.is(SPACE, address) && held.kept != Some(Kept::Spare);
        self.running[at].was_disputed |= given.iter().any(|it| it.addresses.iter().any(is_used));
        if !self.is_whole() || self.guests[vm].is_exempt {
            return;
        }
        let one = &self.running[at];
        // No launcher pod can keep an address that Quorate has given to another pod too, whether that
        // runs or has left it behind.
        let is_in_use = self.running.iter().any(|it| it.address == one.address && it.vm != one.vm);
        let is_left = one.was_disputed && !given.is_empty();
        if !is_in_use && !is_left && !self.is_of_two_guests(vm, one.address) {
            self.guests[vm].guarded.insert(one.address);
        }
    }

    /// The owners of an address that are not launcher pods of this virtual machine.
    pub(super) fn strangers(&self, vm: usize, address: IpAddr) -> Vec<Arc<Allocation>> {
        let owners = self.state.owners_of(SPACE, address).map(|owner| owner.unpack());
        owners.filter(|owner| !is_launcher(&owner.pod, vm)).collect()
    }

    /// Whether another virtual machine has an address too, by way of whereabouts. That is a duplicate
    /// already, and only one of the two can keep it.
    fn is_of_two_guests(&self, vm: usize, address: IpAddr) -> bool {
        let strangers = self.strangers(vm, address);
        strangers.iter().any(|it| it.is_foreign() && it.pod.name.starts_with("virt-launcher-"))
    }

    pub(super) fn drop_addresses_of_two_guests(&mut self) {
        for at in 0..self.running.len() {
            let Interface { vm, address, .. } = self.running[at];
            self.running[at].was_disputed |=
                vm.is_some_and(|vm| self.is_of_two_guests(vm, address));
        }
        for vm in 0..self.guests.len() {
            let mut guarded = self.guests[vm].guarded.clone();
            guarded.retain(|address| !self.is_of_two_guests(vm, *address));
            for one in self.running.iter_mut().filter(|one| one.vm == Some(vm)) {
                one.inherited.retain(|address| guarded.contains(address));
            }
            self.guests[vm].guarded = guarded;
        }
    }

    fn confirm_running(&mut self, at: usize) {
        let one = self.running[at].clone();
        let all = self.state.allocations_of_node(&one.attachment.node, None);
        let stored = Vec::from_iter(all.filter(|held| one.is_meant_by(held)));
        let is_complete = match stored.as_slice() {
            [] => self.state.service(&reported(one.address)) != Service::Served,
            [only] => only.origin == Origin::Confirmed && !self.is_returned(),
            _ => false,
        };
        if !is_complete {
            if stored.iter().any(|held| held.attachment != one.attachment) {
                self.reached.insert("import renamed");
            }
            self.confirm(one.as_foreign(), &stored);
        }
        let mut record = self.state.allocation(&one.attachment).as_deref().map(record);
        if let (Some(new), Some(old)) = (&mut record, one.ledger) {
            // A recovery may not have given them back yet. Otherwise only spare ones are taken away.
            let stays = |why| why == Kept::Guest || self.is_recovering();
            let lacks = |reported: &_| !new.kept.iter().any(|(it, _)| it == reported);
            let earlier = old.kept.into_iter().filter(|(it, why)| stays(*why) && lacks(it));
            new.kept.extend(Vec::from_iter(earlier));
        }
        self.running[at].ledger = record;
    }

    fn confirm(&mut self, foreign: Foreign, stored: &[Arc<Allocation>]) {
        let replaces = stored.iter().map(|held| (held.attachment.clone(), held.revision)).collect();
        let confirm = Confirm {
            node: foreign.attachment.node.clone(),
            stamp: self.stamp(),
            boot_id: BOOT.into(),
            machine_id: MACHINE.into(),
            confirmations: vec![Confirmation { replaces, foreign }],
        };
        self.say(&Command::ConfirmImports(confirm)).expect("a confirmation is accepted");
    }

    fn gone(&self, index: u8) -> Vec<Arc<Allocation>> {
        let node = node(index);
        let all = self.state.allocations_of_node(&node, None);
        all.filter(|held| !self.running.iter().any(|one| one.is_meant_by(held))).collect()
    }

    fn collect(&mut self, index: u8) {
        // Only a confirmed import can be released.
        for held in self.gone(index).into_iter().filter(|held| held.origin == Origin::Imported) {
            let ReportedAttachment { attachment, pod, addresses, .. } = record(&held);
            self.confirm(Foreign { attachment, pod, addresses, ..Foreign::default() }, &[held]);
        }
        let gone = self.gone(index);
        if gone.is_empty() {
            return;
        }
        let collect = Collect {
            node: node(index),
            stamp: self.stamp(),
            boot_id: BOOT.into(),
            machine_id: MACHINE.into(),
            victims: gone.iter().map(|held| (held.attachment.clone(), held.revision)).collect(),
        };
        self.say(&Command::Collect(collect)).expect("a collection is accepted");
        assert_eq!(self.gone(index), [], "leaked");
    }
}
