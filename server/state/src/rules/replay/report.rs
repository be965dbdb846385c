//! A report below cluster version 4. It has an effect only while the cluster recovers.
//!
//! No new addresses are assigned meanwhile,
//! so a reported address can conflict only with a stored allocation or with another report. A stored allocation
//! yields to a report once its own node has finished reporting without it. If two nodes report the
//! same address, the first keeps it, and the address is reserved so that no other pod gets it until
//! an operator deletes the reservation. Launcher pods of one virtual machine do not conflict.

use crate::index::packed::Packed;
use crate::index::stored::Write;
use crate::model::command::{NodeReport, ReportedAddress, ReportedAttachment};
use crate::model::outcome::{Done, EventKind, Outcome};
use crate::model::record::{Allocation, Assigned, Node};
use crate::model::replay::Old;
use crate::model::types::{Kept, Stamp};
use crate::rules::allocate::choice::Pick;
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;
use crate::rules::recovery::status::ReportStatus;

/// What becomes of a reported address.
enum Adoption {
    Granted(Box<Assigned>),
    /// The node of the stored owner has not reported yet.
    Waiting,
    /// Another node reports the address too, or no pool may hand it out. It is reserved, so that no pod gets it.
    Conflict,
}

impl Adoption {
    fn granted(self) -> Option<Assigned> {
        match self {
            Adoption::Granted(assigned) => Some(*assigned),
            Adoption::Waiting | Adoption::Conflict => None,
        }
    }
}

impl Apply<'_> {
    /// Records the addresses that a node has. Without a recovery, the cluster's own state is more
    /// reliable than any ledger, and the report changes nothing.
    pub(crate) fn old_report(&mut self, report: &NodeReport) -> Outcome {
        if self.state.cluster.recovering.is_none() {
            return Ok(Done::Reported { waits: false });
        }
        self.state.check_machine(&report.node, &report.machine_id)?;
        // If the first part went to another incarnation, this one has not seen it.
        let incarnation = &self.state.cluster.incarnation;
        let mut waits = !report.begun.is_empty() && report.begun != *incarnation;
        for record in &report.records {
            match record.gone {
                true => self.cool_down_for_guest(record),
                false => waits |= self.adopt(report, record),
            }
        }
        for found in &report.foreign {
            self.adopt_found(found, &report.machine_id);
        }
        // The node repeats the results of its earlier parts here, so that a delayed duplicate of
        // one does no harm.
        if report.last {
            // If an operator has already settled this node's report, unclear records need no second
            // look.
            let is_settled = self.state.report_status(&report.node) == Some(ReportStatus::Done);
            let known = self.state.nodes.get(&report.node).cloned().unwrap_or_default();
            let waits = waits || report.waits || report.unclear && !is_settled;
            let (reported, opened) = (self.at.revision, report.opened);
            self.write(Write::Node(
                report.node.clone(),
                Some(Node { reported, waits, opened, ..known }),
            ));
        }
        Ok(Done::Reported { waits: waits || self.state.has_widened_since(report.opened) })
    }

    /// Assigns the reported addresses to an attachment, except those that another one may be using.
    /// Returns whether another node has to report first.
    fn adopt(&mut self, report: &NodeReport, record: &ReportedAttachment) -> bool {
        let attachment = &record.attachment;
        let Ok(stamp) = self.place_stamp(&attachment.node, record.stamp, &record.boot_id, true)
        else {
            // No node can have such an epoch: an operator has to decide.
            return true;
        };
        // Only the attachment's own fence counts: the node's floor comes from other attachments,
        // which this one may have outlived. And only in the last seen boot, since times of
        // different boots cannot be compared.
        let seen = self.state.nodes.get(&attachment.node);
        let end = self.state.fences.get(attachment).filter(|fence| stamp <= fence.ended);
        if end.is_some() && seen.is_some_and(|node| node.boot_id == record.boot_id) {
            return false;
        }
        if self.state.allocations.get(attachment).map_or(record.imported, |own| own.is_foreign()) {
            self.adopt_imported(record, stamp, &report.machine_id);
            return self.adopt_kept(record);
        }
        let sandbox = self.state.allocations.of_pod(attachment, &record.pod.uid);
        if let Some(mut other) = sandbox.as_deref().filter(|other| other.is_foreign()).cloned() {
            // Its stamp is not that of an ADD, and cannot tell which sandbox is newer.
            other.pod.uid.clear();
            self.store(&other);
        } else if let Some(other) = sandbox.filter(|sandbox| sandbox.attachment != *attachment) {
            let is_silent =
                self.state.report_status(&attachment.node) == Some(ReportStatus::Missing);
            let counts_as_running = self.state.certainty(&other) > Certainty::Awaited;
            match (stamp <= other.latest, counts_as_running) {
                (true, true) => return false,
                // The newer sandbox may be in the same report, or may have ended since it was
                // stored.
                (true, false) if is_silent => return true,
                _ => {}
            }
            self.end(&other, EventKind::Replaced);
            if counts_as_running {
                self.fence(&other.attachment, stamp);
            } else {
                // This container may belong to another pod by now, and then its own record may still
                // come.
                self.fence_add(&other.attachment, stamp);
            }
        }
        self.grant(report, record, stamp) | self.adopt_kept(record)
    }

    /// Adds the addresses that a launcher pod keeps for its guest. Returns whether another node has
    /// to report first.
    fn adopt_kept(&mut self, record: &ReportedAttachment) -> bool {
        let mut waits = false;
        self.record_kept(record, |apply, reported, why| {
            let adoption = match why {
                Kept::Guest => apply.adopt_used(reported, record),
                Kept::Spare => apply.adopt_address(reported, record),
            };
            waits |= matches!(adoption, Adoption::Waiting);
            adoption.granted()
        });
        waits
    }

    /// The second half of [`Apply::adopt`], once no other sandbox has the pod interface.
    fn grant(&mut self, report: &NodeReport, record: &ReportedAttachment, stamp: Stamp) -> bool {
        let own = self.known_as_reported(record);
        let mut waits = false;
        let addresses = self.addresses_of_record(record, own.as_deref(), |apply, reported| {
            let adoption = apply.adopt_used(reported, record);
            waits |= matches!(adoption, Adoption::Waiting);
            adoption.granted()
        });
        // A guest's address needs an owner, even if its launcher pod has none of its own.
        if !addresses.is_empty() || (!waits && !record.kept.is_empty()) {
            let new = self.allocation_of_record(report, record, stamp, own.as_deref());
            self.store_reported(Allocation { addresses, ..new }, own.as_deref(), record, stamp);
        }
        waits
    }

    /// Adopts an address that an interface or a guest uses. That counts for more than a spare one, and
    /// for more than the gateway of a stored subnet.
    fn adopt_used(&mut self, reported: &ReportedAddress, record: &ReportedAttachment) -> Adoption {
        self.give_up_subnet_with_gateway(&reported.space, reported.address.addr());
        self.take_spare(&reported.space, reported.address.addr(), &record.attachment, &record.pod);
        self.adopt_address(reported, record)
    }

    /// Assigns one reported address, unless another attachment has it or may have it.
    fn adopt_address(
        &mut self,
        reported: &ReportedAddress,
        record: &ReportedAttachment,
    ) -> Adoption {
        let ReportedAttachment { attachment: user, pod, .. } = record;
        let (space, address) = (&reported.space, reported.address.addr());
        // An imported owner may be alive without a ledger record, so it stays beside the reported one.
        let owners = self.state.owners_of(space, address).map(Packed::unpack);
        let owners = owners.filter(|owner| !owner.is_foreign() && owner.attachment != *user);
        // The others are of one virtual machine, so the first one decides for all.
        let rivals = owners.take_while(|owner| !self.state.is_same_vm(user, pod, owner));
        let (winners, unreported): (Vec<_>, Vec<_>) =
            rivals.partition(|rival| self.state.certainty(rival) > Certainty::Awaited);
        if !winners.is_empty() {
            self.block_address(space, address, record);
            // The unreported launcher pods must still end, or they could pass the address on.
            if self.state.replays(Old::TrustsSkippedNodes) {
                return Adoption::Conflict;
            }
        }
        let status = |rival: &Allocation| self.state.report_status(&rival.attachment.node);
        if unreported.iter().any(|rival| status(rival) == Some(ReportStatus::Missing)) {
            return Adoption::Waiting;
        }
        for rival in unreported {
            let rival = self.disown(&rival, EventKind::Collected);
            self.cool_down_unowned(&rival, Some(reported), false);
        }
        if !winners.is_empty() {
            return Adoption::Conflict;
        }
        let Some(choice) = self.state.network_of(reported) else {
            self.block_address(space, address, record);
            return Adoption::Conflict;
        };
        self.end_cool_down(space, address, Some((user, pod)));
        Adoption::Granted(Box::new(self.assign(&Pick { choice: &choice, address })))
    }
}
