//! What a machine uses is recorded, always (docs/develop/semantics.md#reports).
//!
//! A reported container becomes an owner of its addresses, beside any other. So a report takes no address from another
//! pod, and never waits for another node. What is gone is released by its own node's agent.

use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::{NodeReport, ReportedAddress, ReportedAttachment};
use crate::model::outcome::{Done, EventKind, MAX_OWNERS};
use crate::model::record::{Allocation, Assigned, Origin, is_same_address};
use crate::model::types::{Kept, Stamp};
use crate::rules::allocate::choice::Pick;
use crate::rules::apply::Apply;
use crate::rules::imports::handover::Service;
use crate::rules::recovery::certainty::Certainty;
use crate::rules::recovery::record::are_all_reported;
use crate::rules::recovery::status::ReportStatus;

impl State {
    /// Whether a part of a report has to go into the log. Almost none has, outside a recovery.
    pub fn needs(&self, report: &NodeReport) -> bool {
        let is_empty = !report.last && report.records.is_empty() && report.foreign.is_empty();
        self.awaits(report) && !is_empty
            || report.records.iter().any(|record| self.is_news(report, record))
    }

    /// Whether all records of this machine count, also those that it does not know to be running. At other times such a record
    /// would bring a released address back for ever.
    pub fn awaits(&self, report: &NodeReport) -> bool {
        self.is_recovering()
            || self.is_unreported(&report.node)
            || self.is_first_since_retired(report)
    }

    /// Whether a machine's report counts for its node. Another machine may have the name if this one is retired, and has it if that
    /// one has the node's certificate.
    fn speaks_for_node(&self, report: &NodeReport) -> bool {
        let is_replaced = self.enrolment(&report.node).is_some_and(|enrolled| {
            enrolled.current.as_ref().is_some_and(|it| self.cluster.clock < it.until)
                && !enrolled.retired
                && !enrolled.machine_id.is_empty()
                && !report.machine_id.is_empty()
                && enrolled.machine_id != report.machine_id
        });
        !is_replaced && self.check_machine(&report.node, &report.machine_id).is_ok()
    }

    /// A retirement does not always know the id of its machine.
    fn is_first_since_retired(&self, report: &NodeReport) -> bool {
        self.nodes.get(&report.node).is_some_and(|node| {
            node.awaits_retired
                && (node.dead_machines.is_empty()
                    || node.dead_machines.contains(&report.machine_id))
        })
    }

    /// Whether a container runs, and the state does not know that.
    fn is_news(&self, report: &NodeReport, record: &ReportedAttachment) -> bool {
        planted!(IgnoresRunningPods => return false);
        if !record.running || record.gone {
            return false;
        }
        let own = self.allocations.get(&record.attachment);
        let is_lacking = |one: &ReportedAddress| {
            !own.iter().flat_map(|own| &own.addresses).any(|held| is_same_address(held, one))
                && (!record.imported || self.service(one) == Service::Served)
        };
        record.addresses.iter().any(is_lacking)
            || own.is_some_and(|own| {
                own.origin != Origin::Imported
                    && (self.certainty(&own) < Certainty::Running
                        || own.machine_id != report.machine_id)
            })
    }

    /// Whether the node itself has ended or replaced the record's ADD since. Its floor does not count: that comes from other
    /// attachments, which this one may have outlived. Nor do other boots, whose times cannot be compared.
    fn is_outdated(&self, record: &ReportedAttachment, stamp: Stamp) -> bool {
        let is_this_boot = self
            .nodes
            .get(&record.attachment.node)
            .is_some_and(|node| node.boot_id == record.boot_id);
        let end = self
            .fences
            .get(&record.attachment)
            .filter(|fence| is_this_boot && stamp <= fence.ended);
        // After a return to a snapshot, a boot starts over under a higher epoch, with earlier times. Restored data can lack that.
        let may_be_undone = |own: &Allocation| {
            self.has_version_5()
                && self.certainty(own) <= Certainty::InBackup
                && own.made.epoch < record.stamp.epoch
        };
        let is_replaced = |own: Arc<Allocation>| {
            own.made > stamp && !has_all(&own, record) && !may_be_undone(&own)
        };
        end.is_some_and(|fence| !(fence.is_forced && record.running))
            || self.allocations.get(&record.attachment).is_some_and(is_replaced)
    }
}

impl Apply<'_> {
    pub(crate) fn report(&mut self, report: &NodeReport) -> Done {
        // If the first part went to another incarnation, this one has not seen it.
        let lacks_parts =
            !report.begun.is_empty() && report.begun != self.state.cluster.incarnation;
        // The last report of a machine can arrive after its retirement or its next boot. No fence shows that its pods have ended.
        let reports_from = self.state.nodes.get(&report.node).and_then(|node| node.reports_from);
        if reports_from.is_some_and(|at| lacks_parts || report.began.is_some_and(|it| it < at)) {
            return Done::Reported { waits: true };
        }
        self.restore_retirements(report);
        let is_awaited = self.state.awaits(report);
        for record in &report.records {
            if record.gone && self.state.cluster.recovering.is_some() {
                self.cool_down_for_guest(record);
            } else if !record.gone && is_awaited || self.state.is_news(report, record) {
                self.record(report, record);
            }
        }
        for found in &report.foreign {
            self.adopt_found(found, &report.machine_id);
        }
        if report.last && is_awaited {
            self.end_report(report, !lacks_parts && !report.waits && !report.unclear);
        }
        Done::Reported { waits: lacks_parts || self.state.has_widened_since(report.opened) }
    }

    /// Notes that a node has reported.
    fn end_report(&mut self, report: &NodeReport, is_complete: bool) {
        let (key, status) = (&report.node, self.state.report_status(&report.node));
        let mut node = self.state.nodes.get(key).cloned().unwrap_or_default();
        node.awaits_retired &= !self.state.is_first_since_retired(report);
        let counts = self.state.speaks_for_node(report);
        planted!(TrustsRetiredMachine => let is_complete = is_complete || !counts);
        planted!(TrustsRetiredMachine => let counts = true);
        // An incomplete report does not undo a complete one, nor an operator's decision.
        if counts && (is_complete || status.is_some_and(|it| it != ReportStatus::Done)) {
            (node.reported, node.waits, node.opened) =
                (self.at.revision, !is_complete, report.opened);
        }
        node.had_addresses &= !(counts && is_complete);
        let has_returned = counts && is_complete && node.skipped.take().is_some();
        if has_returned {
            self.stop_keeping_back_for(key);
        }
        if has_returned && status.is_none() {
            self.settle_all_subnets();
        }
        self.write(Write::Node(key.clone(), Some(node)));
    }

    /// Makes a container an owner of its addresses.
    fn record(&mut self, report: &NodeReport, record: &ReportedAttachment) {
        let attachment = &record.attachment;
        // No node can have an epoch that is refused here, but its addresses may be in use all the same.
        let stamp = self
            .place_stamp(&attachment.node, record.stamp, &record.boot_id, true)
            .unwrap_or_default();
        if self.state.is_outdated(record, stamp) {
            return;
        }
        if self.state.allocations.get(attachment).map_or(record.imported, |own| own.is_foreign()) {
            self.adopt_imported(record, stamp, &report.machine_id);
        } else {
            self.record_assigned(report, record, stamp);
        }
        self.record_kept(record, |apply, reported, why| {
            apply.own(reported, record, why == Kept::Guest)
        });
    }

    /// The same for addresses that Quorate has assigned.
    fn record_assigned(&mut self, report: &NodeReport, record: &ReportedAttachment, stamp: Stamp) {
        let is_newest = self.order_sandboxes(record, stamp);
        let own = self.known_as_reported(record);
        let addresses = self.addresses_of_record(record, own.as_deref(), |apply, reported| {
            apply.own(reported, record, true)
        });
        if addresses.is_empty() && record.kept.is_empty() {
            return;
        }
        let mut new = Allocation {
            addresses,
            ..self.allocation_of_record(report, record, stamp, own.as_deref())
        };
        new.is_only_in_ledger = !record.running
            && own.as_ref().is_none_or(|own| self.state.certainty(own) < Certainty::Running);
        if !is_newest {
            new.pod.uid.clear();
        }
        self.store_reported(new, own.as_deref(), record, stamp);
    }

    /// Only one sandbox of a pod interface can be stored with the pod's uid. Returns whether that is the record's.
    fn order_sandboxes(&mut self, record: &ReportedAttachment, stamp: Stamp) -> bool {
        let other = self.state.allocations.of_pod(&record.attachment, &record.pod.uid);
        let Some(other) = other.filter(|other| other.attachment != record.attachment) else {
            return true;
        };
        // The stamp of an imported sandbox is not that of an ADD.
        if !other.is_foreign() && stamp <= other.latest {
            return false;
        }
        if !other.is_foreign() && are_all_reported(&other, record) {
            // The record's ADD has inherited them, in the time that the cluster has lost.
            self.end(&other, EventKind::Replaced);
            self.fence_add(&other.attachment, stamp);
        } else {
            let mut other = Arc::unwrap_or_clone(other);
            other.pod.uid.clear();
            self.store(&other);
        }
        true
    }

    /// An address for a reported container. One that `is_used` by an interface or a guest counts for more than a spare
    /// one, and in a recovery for more than the gateway of a stored subnet.
    fn own(
        &mut self,
        reported: &ReportedAddress,
        by: &ReportedAttachment,
        is_used: bool,
    ) -> Option<Assigned> {
        let (space, address) = (&reported.space, reported.address.addr());
        if self.state.owners_of(space, address).nth(MAX_OWNERS - 1).is_some() {
            return None;
        }
        if is_used {
            if self.state.cluster.recovering.is_some() {
                self.give_up_subnet_with_gateway(space, address);
            }
            self.take_spare(space, address, &by.attachment, &by.pod);
            self.forget_answer(space, address);
        }
        let pool = by.addresses.iter().zip(&by.pools).find(|(it, _)| *it == reported);
        let choice = self.pool_of_reported(reported, pool.map_or("", |(_, name)| name))?;
        self.end_cool_down(space, address, Some((&by.attachment, &by.pod)));
        Some(self.assign(&Pick { choice: &choice, address }))
    }
}

/// Whether an allocation has all addresses of a record's interface.
fn has_all(allocation: &Allocation, record: &ReportedAttachment) -> bool {
    record
        .addresses
        .iter()
        .all(|one| allocation.addresses.iter().any(|held| is_same_address(held, one)))
}
