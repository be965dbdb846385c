//! Ends attachments: DEL, abort, garbage collection, replacement by a newer sandbox, an operator.

pub(crate) mod cooling;
pub(crate) mod fences;
mod node;

use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::stored::Write;
use crate::index::vm::is_of_unknown_vm;
use crate::model::command::{Collect, Release, ReportedAddress};
use crate::model::outcome::{Done, EventKind, Outcome, Refusal};
use crate::model::record::{Allocation, Assigned, Fence, Node, is_same_address};
use crate::model::replay::Old;
use crate::model::types::{AddressKey, AttachmentKey, NodeKey, Revision, Stamp};
use crate::rules::apply::Apply;

impl Apply<'_> {
    pub(crate) fn release(&mut self, release: &Release) -> Outcome {
        let Release { attachment, previous, .. } = release;
        let stamp =
            self.place_stamp(&attachment.node, release.stamp, &release.boot_id, release.spooled)?;
        let allocations = &self.state.allocations;
        let found: Vec<Arc<Allocation>> = match allocations.get(attachment) {
            Some(exact) => vec![exact],
            // The attachment has ended before: this DEL is a repetition. The interface may belong
            // to another attachment by now.
            None if self.state.fences.get(attachment).is_some_and(Fence::is_end) => Vec::new(),
            // If the network was renamed after the ADD, its addresses are stored under the old
            // name.
            None => {
                let held = |found: &Arc<Allocation>| {
                    found.own().any(|held| previous.contains(&held.address.addr()))
                };
                allocations.of_interface(attachment).into_iter().filter(held).collect()
            }
        };
        let mut released = Vec::new();
        for allocation in found.iter().filter(|allocation| allocation.latest <= stamp) {
            if release.was_alone {
                self.vacate(allocation);
            }
            released.extend(self.end(allocation, EventKind::Released));
            if allocation.attachment != *attachment {
                self.fence(&allocation.attachment, stamp);
            }
        }
        self.fence(attachment, stamp);
        Ok(Done::Released(released))
    }

    pub(crate) fn abort(&mut self, abort: &Release) -> Outcome {
        let Release { attachment, .. } = abort;
        let stamp =
            self.place_stamp(&attachment.node, abort.stamp, &abort.boot_id, abort.spooled)?;
        let made_by_it = |found: &Arc<Allocation>| found.made == stamp && found.latest == stamp;
        let found = self.state.allocations.get(attachment).filter(made_by_it);
        let Some(found) = found else {
            self.fence_add(attachment, stamp);
            return Ok(Done::Released(Vec::new()));
        };
        let released = self.end(&found, EventKind::Aborted);
        abort.answers.iter().for_each(|answer| self.record_answer(&found, answer));
        self.fence(attachment, stamp);
        Ok(Done::Released(released))
    }

    pub(crate) fn collect(&mut self, collect: &Collect) -> Outcome {
        let stamp = self.place_stamp(&collect.node, collect.stamp, &collect.boot_id, false)?;
        let mut collected = Vec::new();
        for (attachment, revision) in &collect.victims {
            let victim = self.victim(collect, stamp, attachment, *revision);
            let Some(victim) = victim else { continue };
            self.end(&victim, EventKind::Collected);
            self.fence(attachment, stamp);
            collected.push(attachment.clone());
        }
        Ok(Done::Collected(collected))
    }

    pub(crate) fn release_address(
        &mut self,
        place: &AddressKey,
        attachment: &AttachmentKey,
        revision: Revision,
    ) -> Outcome {
        let is_it = |one: &Assigned| one.is(&place.space, place.address);
        let found = self.state.allocations.get(attachment);
        let found =
            found.filter(|found| found.revision == revision && found.addresses.iter().any(is_it));
        let found = found.ok_or(Refusal::OwnerChanged(place.address))?;
        let released = self.end_unseen(&found, EventKind::Released);
        // Not a later stamp: the fence becomes the floor of a node that may be alive.
        self.fence_forced(attachment, found.latest);
        self.outdate_reports_of(&attachment.node);
        Ok(Done::Released(released))
    }

    /// A report of a running pod undoes an operator's release. One that was on its way cannot tell whether the pod still runs.
    fn outdate_reports_of(&mut self, key: &NodeKey) {
        if let Some(node) = self.state.nodes.get(key).filter(|_| self.state.has_version_5()) {
            let node = Node { reports_from: Some(self.at.revision), ..node.clone() };
            self.write(Write::Node(key.clone(), Some(node)));
        }
    }

    /// The allocation, if this node may release it: unchanged, not newer than the stamp, and made
    /// by the same machine.
    fn victim(
        &self,
        collect: &Collect,
        stamp: Stamp,
        attachment: &AttachmentKey,
        revision: Revision,
    ) -> Option<Arc<Allocation>> {
        let allocation = self.state.allocations.get(attachment)?;
        // Two empty machine ids do not prove that it is the same machine, but a boot id does.
        let same_machine = match allocation.machine_id.as_str() {
            "" => {
                !self.state.replays(Old::NeedsMachineId)
                    && !collect.boot_id.is_empty()
                    && allocation.boot_id == collect.boot_id
            }
            id => id == collect.machine_id,
        };
        let gone = attachment.node == collect.node
            && allocation.revision == revision
            && allocation.latest <= stamp
            && same_machine;
        gone.then_some(allocation)
    }

    /// Ends an allocation, and returns the addresses of its interface. They start to cool down, unless
    /// they have another owner or pass to another launcher pod.
    pub(crate) fn end(&mut self, allocation: &Allocation, kind: EventKind) -> Vec<IpAddr> {
        // Its guest may have migrated, and nothing tells to which launcher pod.
        let has_unknown_guest = is_of_unknown_vm(&allocation.pod);
        // Otherwise the pod's next ADD would count as a return to its own address.
        let is_in_doubt = allocation.is_in_doubt && self.state.doubts_any(allocation);
        planted!(ForgetsDoubt => let is_in_doubt = is_in_doubt && kind == EventKind::Aborted);
        self.end_as(allocation, kind, has_unknown_guest || is_in_doubt)
    }

    /// The same if somebody else than its node ends it, so that nobody has seen its pod end.
    pub(crate) fn end_unseen(&mut self, allocation: &Allocation, kind: EventKind) -> Vec<IpAddr> {
        self.end_as(allocation, kind, true)
    }

    fn end_as(
        &mut self,
        allocation: &Allocation,
        kind: EventKind,
        may_be_used: bool,
    ) -> Vec<IpAddr> {
        let allocation = self.disown(allocation, kind);
        planted!(ReleasesShared => self.end_namesakes(&allocation.attachment, &allocation.pod, true));
        let may_be_used = may_be_used && self.state.has_version_5();
        for held in allocation.addresses.iter().filter(|_| may_be_used) {
            self.forget_vacated_address(&held.pool.space, held.address.addr());
        }
        self.cool_down_unowned(&allocation, None, may_be_used);
        self.end_waits_of_cut_name(&allocation);
        allocation.own().map(|assigned| assigned.address.addr()).collect()
    }

    /// Lets those addresses of a former allocation cool down that have no owner now, and pass to no other
    /// launcher pod. One that is `reported` by another pod does not pass.
    pub(crate) fn cool_down_unowned(
        &mut self,
        allocation: &Allocation,
        reported: Option<&ReportedAddress>,
        may_be_used: bool,
    ) {
        for held in &allocation.addresses {
            let has_owner =
                self.state.owners_of(&held.pool.space, held.address.addr()).next().is_some();
            let is_reported = reported.is_some_and(|reported| is_same_address(held, reported));
            // In a recovery it waits instead, unless it has an owner: another pod may still report it.
            let waits = self.state.is_recovering() && !has_owner;
            let has_passed = !is_reported && !waits && self.bequeath(allocation, held);
            if !has_owner && !has_passed {
                self.cool_down(held, allocation, may_be_used);
            }
        }
    }

    /// Removes an allocation without a cool-down: its addresses get a new owner at once.
    ///
    /// Returns it as it was stored. Since the caller read it, it may have got the addresses of a
    /// launcher pod that has ended.
    pub(crate) fn disown(&mut self, allocation: &Allocation, kind: EventKind) -> Arc<Allocation> {
        let stored = self.state.allocations.get(&allocation.attachment);
        let allocation = stored.unwrap_or_else(|| Arc::new(allocation.clone()));
        self.write(Write::Allocation(allocation.attachment.clone(), None));
        for assigned in &allocation.addresses {
            self.event(kind, &assigned.pool, assigned.address.addr(), &allocation);
        }
        allocation
    }
}
