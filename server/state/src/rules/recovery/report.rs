//! Reports of nodes, and decisions of operators, while the cluster recovers
//! (docs/develop/semantics.md#recovery).
//!
//! No new addresses are assigned meanwhile,
//! so a reported address can conflict only with a stored allocation or with another report. A stored allocation
//! yields to a report once its own node has finished reporting without it. If two nodes report the
//! same address, the first keeps it, and the address is reserved so that no other pod gets it until
//! an operator deletes the reservation. Launcher pods of one virtual machine do not conflict.

use std::sync::Arc;

use quorate_proto::limits::MAX_KEPT;

use crate::index::packed::Packed;
use crate::index::stored::Write;
use crate::model::command::{NodeReport, ReportedAddress, ReportedAttachment};
use crate::model::outcome::{Done, EventKind, Outcome};
use crate::model::record::{Allocation, Assigned, Node, Origin, is_same_address};
use crate::model::types::{Kept, Stamp};
use crate::model::version::Rule;
use crate::rules::allocate::add_routers;
use crate::rules::allocate::choice::Pick;
use crate::rules::apply::Apply;
use crate::rules::guests::kept;
use crate::rules::recovery::status::ReportStatus;

/// What becomes of a reported address.
enum Adoption {
    Granted(Box<Assigned>),
    /// The node of the stored owner has not reported yet.
    Waiting,
    /// Another node reports the address too, or no pool may hand it out. It is reserved, so that no pod gets it.
    Conflict,
}

impl Apply<'_> {
    /// Records the addresses that a node has. Without a recovery, the cluster's own state is more
    /// reliable than any ledger, and the report changes nothing.
    pub(crate) fn report(&mut self, report: &NodeReport) -> Outcome {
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
            quorate_bugs::planted!(TrustsRetiredMachine => let is_settled = is_settled || report.records.is_empty());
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
            let wins_conflicts = self.state.wins_conflicts(&other);
            match (stamp <= other.latest, wins_conflicts) {
                (true, true) => return false,
                // The newer sandbox may be in the same report, or may have ended since it was
                // stored.
                (true, false) if is_silent => return true,
                _ => {}
            }
            self.end(&other, EventKind::Replaced);
            if wins_conflicts {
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
        let lacks = |own: &Arc<Allocation>, reported: &ReportedAddress| {
            own.kept().count() < MAX_KEPT
                && !own.addresses.iter().any(|held| is_same_address(held, reported))
        };
        for (reported, why) in &record.kept {
            if *why == Kept::Guest {
                self.mark_for_guest(&record.attachment, reported);
            }
            let own = self.state.allocations.get(&record.attachment);
            // A repeated ADD can take the identity from a launcher pod, which then keeps what it has.
            let is_user = |own: &Allocation| {
                own.pod == record.pod || self.state.is_same_vm(&record.attachment, &record.pod, own)
            };
            if !own.is_some_and(|own| lacks(&own, reported) && is_user(&own)) {
                continue;
            }
            let result = match why {
                Kept::Guest => self.adopt_used(reported, record),
                Kept::Spare if self.state.is_out_of_date(reported, record) => continue,
                Kept::Spare => self.adopt_address(reported, record),
            };
            match result {
                Adoption::Granted(granted) => {
                    let Some(own) = self.state.allocations.get(&record.attachment) else {
                        continue;
                    };
                    let mut own = Arc::unwrap_or_clone(own);
                    self.event(EventKind::Allocated, &granted.pool, reported.address.addr(), &own);
                    own.addresses.push(kept(granted.address, granted.pool, *why));
                    self.store(&own);
                }
                Adoption::Waiting => waits = true,
                Adoption::Conflict => {}
            }
        }
        waits
    }

    /// The second half of [`Apply::adopt`], once no other sandbox has the pod interface.
    fn grant(&mut self, report: &NodeReport, record: &ReportedAttachment, stamp: Stamp) -> bool {
        let own = self.known_as_reported(record);
        let held = own.as_ref().map(|own| own.addresses.clone()).unwrap_or_default();
        let (mut addresses, mut waits) = (Vec::<Assigned>::new(), false);
        for (at, reported) in record.addresses.iter().enumerate() {
            let gateway = record.gateways.get(at).copied().flatten();
            let gateway = gateway.filter(|it| it.is_ipv4() == reported.address.addr().is_ipv4());
            if addresses.iter().any(|taken| is_same_address(taken, reported)) {
                continue;
            }
            let there = held.iter().find(|held| is_same_address(held, reported));
            match there.map_or_else(
                || self.adopt_used(reported, record),
                |held| Adoption::Granted(Box::new(Assigned { kept: None, ..held.clone() })),
            ) {
                Adoption::Granted(assigned) => {
                    addresses.push(Assigned { gateway: gateway.or(assigned.gateway), ..*assigned });
                }
                Adoption::Waiting => waits = true,
                Adoption::Conflict => {}
            }
        }
        // A guest's address needs an owner, even if its launcher pod has none of its own.
        if !addresses.is_empty() || (!waits && !record.kept.is_empty()) {
            add_routers(&mut addresses, &record.routers);
            let is_new = |one: &Assigned| {
                !held.iter().any(|old| old.is(&one.pool.space, one.address.addr()))
            };
            let added: Vec<Assigned> =
                addresses.iter().filter(|one| is_new(one)).cloned().collect();
            addresses.extend(self.still_kept(record, stamp));
            let allocation = Allocation {
                attachment: record.attachment.clone(),
                pod: record.pod.clone(),
                netns: record.netns.clone(),
                boot_id: record.boot_id.clone(),
                machine_id: report.machine_id.clone(),
                made: own.as_ref().map_or(stamp, |own| own.made),
                latest: own.as_ref().map_or(stamp, |own| own.latest.max(stamp)),
                revision: self.at.revision,
                made_wall_ms: own.as_ref().map_or(self.at.wall_ms, |own| own.made_wall_ms),
                addresses,
                origin: Origin::Given,
                has_returned: own.as_ref().is_some_and(|own| own.has_returned),
            };
            self.store(&allocation);
            for new in &added {
                let address = new.address.addr();
                self.event(EventKind::Allocated, &new.pool, address, &allocation);
                self.adopt_reported(new, &record.attachment.node);
            }
        }
        waits
    }

    /// What the stored allocation keeps, since a ledger lacks what a launcher pod has come to keep
    /// after its ADD. If that ADD is newer than the allocation, a DEL before it may have freed these
    /// addresses. Then they are spare, unless the ledger has them too.
    fn still_kept(&self, record: &ReportedAttachment, stamp: Stamp) -> Vec<Assigned> {
        let Some(stored) = self.state.allocations.get(&record.attachment) else {
            return Vec::new();
        };
        let is_unreported =
            |one: &&Assigned| !record.addresses.iter().any(|it| is_same_address(one, it));
        let mut kept: Vec<Assigned> = stored.kept().filter(is_unreported).cloned().collect();
        if stamp > stored.latest {
            kept.iter_mut().for_each(|one| one.kept = Some(Kept::Spare));
        }
        kept
    }

    /// The stored allocation of the attachment, if all its addresses are reported. Otherwise it is
    /// out of date and ends.
    fn known_as_reported(&mut self, record: &ReportedAttachment) -> Option<Arc<Allocation>> {
        let own = self.state.allocations.get(&record.attachment)?;
        let reported =
            |held: &Assigned| record.addresses.iter().any(|one| is_same_address(held, one));
        let may_keep = self.state.kept_by_vm(&own, &record.attachment, &record.pod).is_none();
        if may_keep && own.own().all(reported) {
            return Some(own);
        }
        self.end(&own, EventKind::Collected);
        None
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
            rivals.partition(|rival| self.state.wins_conflicts(rival));
        if !winners.is_empty() {
            self.block_address(space, address, record);
            // The unreported launcher pods must still end, or they could pass the address on.
            if !self.state.follows(Rule::DoubtsSkippedNodes) {
                return Adoption::Conflict;
            }
        }
        let status = |rival: &Allocation| self.state.report_status(&rival.attachment.node);
        if unreported.iter().any(|rival| status(rival) == Some(ReportStatus::Missing)) {
            return Adoption::Waiting;
        }
        for rival in unreported {
            let rival = self.disown(&rival, EventKind::Collected);
            self.cool_down_unowned(&rival, Some(reported));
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
