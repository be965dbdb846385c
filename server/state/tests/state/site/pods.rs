//! Pods start and stop.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_state::command::{
    Allocate, Command, InlineRange, PoolChoice, Release, ReportedAttachment, Slot,
};
use quorate_state::types::{AttachmentKey, Kept, Pod};
use quorate_state::{Done, Refusal};

use super::steps::Start;
use super::{BOOT, Guest, Interface, MACHINE, NODES, Plugin, RANGE, SPACE, Site, node};
use crate::guarantees::record;

impl Site {
    pub(super) fn start(&mut self, start: Start) {
        let Start { vm, names, .. } = start;
        let interfaces = if vm == Some(1) { 2 } else { 1 };
        if vm.is_some() && self.running.iter().filter(|one| one.vm == vm).count() > interfaces {
            return;
        }
        let container_id = format!("{:05}", self.stamp().boot_ns);
        let name = match vm {
            Some(vm) => format!("virt-launcher-vm{vm}-{container_id}"),
            None if names < 4 => format!("db-{names}"),
            None => format!("web-{container_id}"),
        };
        let pod = Pod { namespace: "ns".into(), name, uid: container_id.clone(), identity: None };
        let plugin = if start.is_stray { Plugin::Quorate } else { self.plugin };
        for index in 0..interfaces {
            let attachment = AttachmentKey {
                node: node(start.node),
                container_id: container_id.clone(),
                ifname: format!("net{}", usize::from(names % 3) + index),
                network: format!("lan{}", names % 2),
            };
            let new = Interface {
                attachment,
                pod: pod.clone(),
                vm,
                plugin,
                address: RANGE.addr(),
                known: None,
                is_reported: false,
                was_disputed: false,
                ledger: None,
                inherited: BTreeSet::new(),
            };
            let added = match plugin {
                Plugin::Quorate => self.add(new, start),
                Plugin::Whereabouts => {
                    self.whereabouts.add().map(|address| Interface { address, ..new })
                }
            };
            let Some(added) = added else { return self.stop(&container_id, false) };
            if let Some(guest) = vm.map(|vm| &mut self.guests[vm]) {
                guest.earlier.remove(&added.address);
                guest.earlier_spare.remove(&added.address);
            }
            self.running.push(added);
        }
    }

    pub(super) fn migrate(&mut self, target: Start, has_rounds: bool) {
        let sources = self.running.iter().filter(|one| one.vm == target.vm);
        let sources = BTreeSet::from_iter(sources.map(|one| one.attachment.container_id.clone()));
        let before = self.running.len();
        self.start(target);
        if self.running.len() == before {
            return;
        }
        (0..NODES).filter(|_| has_rounds).for_each(|index| self.round(index));
        sources.iter().for_each(|source| self.stop(source, false));
    }

    /// An ADD that goes to Quorate.
    fn add(&mut self, mut new: Interface, start: Start) -> Option<Interface> {
        let choices = vec![PoolChoice::Inline(InlineRange::of(RANGE))];
        let add = Allocate {
            attachment: new.attachment.clone(),
            pod: new.pod.clone(),
            stamp: self.stamp(),
            boot_id: BOOT.into(),
            machine_id: MACHINE.into(),
            space: SPACE.into(),
            slots: vec![Slot { space: None, choices }],
            requested: Vec::from_iter(start.requested.map(|host| IpAddr::from([10, 0, 0, host]))),
            live_migration: start.live_migration,
            ..Allocate::default()
        };
        let allocation = match self.say(&Command::Allocate(Box::new(add))) {
            Ok(Done::Allocated { allocation, .. }) => allocation,
            Err(
                Refusal::Recovering | Refusal::AddressTaken { .. } | Refusal::ReservedInUse { .. },
            ) => return None,
            // The operator does what the refusal says, and the runtime will try again.
            Err(Refusal::PoolNotFound(_lost)) => {
                self.declare(Some(0));
                return None;
            }
            Err(Refusal::PoolExhausted { .. }) => {
                self.was_full = true;
                return None;
            }
            other => panic!("{other:?}"),
        };
        new.address = allocation.own().next().expect("one slot").address.addr();
        new.ledger = Some(record(&allocation));
        // A recovery without the backup can free an address that only the backup keeps for a guest.
        self.may_have_given_twice |= self.backup.owners_of(SPACE, new.address).any(|owner| {
            let owner = owner.unpack();
            owner.kept().any(|held| held.is(SPACE, new.address) && held.kept == Some(Kept::Guest))
                && self.running.iter().any(|one| one.is_meant_by(&owner) && one.vm != new.vm)
        });
        if self.is_old_copy() {
            self.may_have_given_twice = true;
            let vms = self.running.iter().chain([&new]).filter_map(|one| one.vm);
            Vec::from_iter(vms).into_iter().for_each(|vm| self.exempt(vm));
        }
        if let Some(guest) = new.vm.map(|vm| &mut self.guests[vm]).filter(|one| !one.is_exempt) {
            guest.guarded.insert(new.address);
            new.inherited.clone_from(&guest.guarded);
        }
        self.added.push(new.clone());
        Some(new)
    }

    pub(super) fn stop_one(&mut self, index: usize, is_lost: bool) {
        if let Some(index) = index.checked_rem(self.running.len()) {
            self.stop(&self.running[index].attachment.container_id.clone(), is_lost);
        }
    }

    fn stop(&mut self, container_id: &str, is_lost: bool) {
        let is_its = |one: &mut Interface| one.attachment.container_id == container_id;
        for ended in Vec::from_iter(self.running.extract_if(.., is_its)) {
            if ended.plugin == Plugin::Whereabouts {
                self.whereabouts.records.remove(&ended.address);
                let record = ended.ledger.filter(|_| ended.vm.is_some());
                self.ended.extend(record.map(|record| ReportedAttachment { gone: true, ..record }));
            } else if !is_lost {
                let (attachment, stamp) = (ended.attachment, self.stamp());
                let del = Release { attachment, stamp, boot_id: BOOT.into(), ..Release::default() };
                self.say(&Command::Release(del)).expect("a DEL succeeds");
            }
        }
        if !self.is_whole() {
            self.guard_inherited_only();
            self.forget_what_no_recovery_keeps();
        }
        for (vm, guest) in self.guests.iter_mut().enumerate() {
            let launchers = Vec::from_iter(self.running.iter().filter(|one| one.vm == Some(vm)));
            if launchers.is_empty() {
                *guest = Guest::default();
            } else if !launchers.iter().any(|one| one.is_recorded()) {
                // The cluster cannot know that the machine still runs.
                guest.guarded.clear();
            }
        }
    }

    /// G14 does not cover a virtual machine until it has stopped.
    pub(super) fn exempt(&mut self, vm: usize) {
        self.guests[vm] = Guest { is_exempt: true, ..Guest::default() };
        self.running
            .iter_mut()
            .filter(|one| one.vm == Some(vm))
            .for_each(|one| one.inherited.clear());
    }

    /// The cluster need not know the addresses of whereabouts any longer.
    pub(super) fn open_window(&mut self) {
        self.running.iter_mut().for_each(|one| (one.known, one.is_reported) = (None, false));
        self.guard_inherited_only();
    }

    /// Of a guest's addresses, the cluster must know those that it had when it answered the ADD of a
    /// running launcher pod. No ledger has that of a target that has failed since.
    fn guard_inherited_only(&mut self) {
        for (vm, guest) in self.guests.iter_mut().enumerate() {
            let launchers = self.running.iter().filter(|one| one.vm == Some(vm));
            guest.guarded = launchers.flat_map(|one| &one.inherited).copied().collect();
        }
    }
}
