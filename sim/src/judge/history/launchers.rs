//! Passes the events of launcher pods on to the record of what their guests have had.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::RunHistory;
use crate::event::{Action, Answer, Attachment, CallId, Identity, Moment};

impl RunHistory {
    pub(super) fn launcher_starts(
        &mut self,
        pod: &Attachment,
        addresses: &BTreeSet<IpAddr>,
        at: Moment,
    ) {
        if let Some(Identity::Vm(vm)) = self.identities.get(pod) {
            let began = self.adds_of(pod).map(|call| call.began).min().unwrap_or_default();
            let kept = (!self.is_whole_since(began))
                .then(|| self.kept.get(pod).cloned().unwrap_or_default());
            // After a restart with a lost DEL, the cluster takes an earlier address for the guest's, and these for spare ones.
            let keeps_earlier = self.kept.get(pod).is_some_and(|kept| !kept.is_empty());
            let of_guest = if keeps_earlier { BTreeSet::new() } else { addresses.clone() };
            self.guests.note_if_first(vm, of_guest);
            self.guests.launcher_starts((vm, pod), addresses, (began, at), kept.as_ref());
            if self.rivals_of(pod).next().is_some() {
                let answered = addresses | &self.kept.get(pod).cloned().unwrap_or_default();
                self.guests.sandbox_is_replaced((vm, pod), &answered);
            }
        }
    }

    pub(super) fn launcher_keeps(
        &mut self,
        attachment: &Attachment,
        addresses: &BTreeSet<IpAddr>,
        at: Moment,
    ) {
        self.kept.insert(attachment.clone(), addresses.clone());
        self.guests.ledger_gets(attachment, addresses);
        // A pod without its identity gets nothing from other launcher pods, but keeps what it has.
        if self.nameless.contains(attachment)
            && let Some(vm) = self.vm_of(attachment)
            && self.up.contains_key(attachment)
        {
            self.guests.launcher_starts((&vm, attachment), addresses, (at, at), None);
        }
    }

    /// Notes the launcher pods with addresses from whereabouts that a listing had to show.
    pub(super) fn find_launchers(&mut self, began: Moment, of_guests: &BTreeSet<IpAddr>) {
        if !self.is_whole_since(began) {
            return;
        }
        for (pod, sandbox) in &self.range.running {
            if let Some(Identity::Vm(vm)) = self.identities.get(pod)
                && sandbox.known.is_some_and(|at| at <= began)
            {
                let address = of_guests.get(&sandbox.address).copied();
                self.guests.launcher_is_found((vm, pod), address, self.now);
            }
        }
    }

    /// A launcher pod owns its addresses even if it never comes up. One that counts for a guest already is no excuse.
    pub(super) fn note_answer_to_launcher(&mut self, call: CallId) {
        let Some(call) = self.calls.get(&call) else { return };
        if let Action::Add { identity: Some(Identity::Vm(vm)), .. } = &call.action
            && let Some(Answer::Allocated { addresses, .. }) = call.answer()
        {
            for address in addresses {
                if self.guests.addresses().all(|had| had.address != *address) {
                    self.guests.vm_gets(vm, *address, false);
                }
            }
        }
    }

    /// No launcher pod can keep an address from whereabouts that a backup has brought back for a gone pod of another kind.
    pub(super) fn note_owners_of_backup(&mut self, answer: &Answer) {
        let Answer::Listed { rows, .. } = answer else { return };
        for (address, owner) in rows {
            if !self.survivors.contains_key(owner)
                && self.vm_of(owner).is_none()
                && self.adds_of(owner).all(|add| add.began < self.cluster_began)
                && self.cluster_began > 0
                && self.guests.is_foreign(*address)
            {
                self.guests.forget_address(*address);
            }
        }
    }
}
