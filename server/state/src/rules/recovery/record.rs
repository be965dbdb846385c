//! Turns a ledger record into an allocation. The caller decides which of its addresses it gets.

use std::sync::Arc;

use quorate_proto::limits::MAX_KEPT;

use crate::model::command::{NodeReport, ReportedAddress, ReportedAttachment};
use crate::model::outcome::EventKind;
use crate::model::record::{Allocation, Assigned, Origin, is_same_address};
use crate::model::types::{Kept, Stamp};
use crate::rules::allocate::add_routers;
use crate::rules::apply::Apply;
use crate::rules::guests::{has, kept};

impl Apply<'_> {
    /// The addresses on the record's interface. `assign` is asked for those that its stored allocation lacks.
    pub(crate) fn addresses_of_record(
        &mut self,
        record: &ReportedAttachment,
        own: Option<&Allocation>,
        mut assign: impl FnMut(&mut Self, &ReportedAddress) -> Option<Assigned>,
    ) -> Vec<Assigned> {
        let mut addresses = Vec::<Assigned>::new();
        for (at, reported) in record.addresses.iter().enumerate() {
            let gateway = record.gateways.get(at).copied().flatten();
            let gateway = gateway.filter(|it| it.is_ipv4() == reported.address.addr().is_ipv4());
            if addresses.iter().any(|taken| is_same_address(taken, reported)) {
                continue;
            }
            let stored = own
                .and_then(|own| own.addresses.iter().find(|held| is_same_address(held, reported)));
            if let Some(held) = stored.cloned().or_else(|| assign(self, reported)) {
                addresses.push(Assigned { gateway: gateway.or(held.gateway), kept: None, ..held });
            }
        }
        addresses
    }

    /// The allocation of a record, without addresses.
    pub(crate) fn allocation_of_record(
        &self,
        report: &NodeReport,
        record: &ReportedAttachment,
        stamp: Stamp,
        own: Option<&Allocation>,
    ) -> Allocation {
        Allocation {
            attachment: record.attachment.clone(),
            pod: record.pod.clone(),
            netns: record.netns.clone(),
            boot_id: record.boot_id.clone(),
            machine_id: report.machine_id.clone(),
            made: own.map_or(stamp, |own| own.made),
            latest: own.map_or(stamp, |own| own.latest.max(stamp)),
            revision: self.at.revision,
            made_wall_ms: (own.map(|own| own.made_wall_ms))
                .or_else(|| self.state.start_of_cut_name(record))
                .unwrap_or(self.at.wall_ms),
            addresses: Vec::new(),
            origin: Origin::Given,
            has_returned: own.is_some_and(|own| own.has_returned),
            is_only_in_ledger: false,
            is_in_doubt: own.is_some_and(|own| own.is_in_doubt),
        }
    }

    /// Stores that allocation with the record's routers, and with what it has kept for a guest so far.
    pub(crate) fn store_reported(
        &mut self,
        mut new: Allocation,
        own: Option<&Allocation>,
        record: &ReportedAttachment,
        stamp: Stamp,
    ) {
        add_routers(&mut new.addresses, &record.routers);
        let is_added = |held: &&Assigned| own.is_none_or(|own| !has(own.addresses.iter(), held));
        let added: Vec<Assigned> = new.addresses.iter().filter(is_added).cloned().collect();
        new.addresses.extend(self.still_kept(record, stamp));
        self.store(&new);
        for held in &added {
            self.event(EventKind::Allocated, &held.pool, held.address.addr(), &new);
            self.adopt_reported(held, &record.attachment.node);
        }
    }

    /// Adds the addresses that a launcher pod keeps for its guest. `assign` is asked for those that its allocation lacks.
    pub(crate) fn record_kept(
        &mut self,
        record: &ReportedAttachment,
        mut assign: impl FnMut(&mut Self, &ReportedAddress, Kept) -> Option<Assigned>,
    ) {
        for (reported, why) in &record.kept {
            if self.state.is_unowned(record, reported) {
                self.wait_for_unknown_guest(record, reported);
                continue;
            }
            if *why == Kept::Guest {
                self.mark_for_guest(&record.attachment, reported);
            }
            let Some(own) = self.state.allocations.get(&record.attachment) else { continue };
            let lacks = own.kept().count() < MAX_KEPT
                && !own.addresses.iter().any(|held| is_same_address(held, reported));
            // A repeated ADD can take the identity from a launcher pod, which then keeps what it has.
            let is_user = own.pod == record.pod
                || self.state.is_same_vm(&record.attachment, &record.pod, &own);
            if !lacks
                || !is_user
                || *why == Kept::Spare && self.state.is_out_of_date(reported, record)
            {
                continue;
            }
            if let Some(held) = assign(self, reported, *why)
                && let Some(own) = self.state.allocations.get(&record.attachment)
            {
                let mut own = Arc::unwrap_or_clone(own);
                self.event(EventKind::Allocated, &held.pool, reported.address.addr(), &own);
                own.addresses.push(kept(held.address, held.pool, *why));
                self.store(&own);
            }
        }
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
    pub(crate) fn known_as_reported(
        &mut self,
        record: &ReportedAttachment,
    ) -> Option<Arc<Allocation>> {
        let own = self.state.allocations.get(&record.attachment)?;
        let may_keep = self.state.kept_by_vm(&own, &record.attachment, &record.pod).is_none();
        if may_keep && are_all_reported(&own, record) {
            return Some(own);
        }
        self.end(&own, EventKind::Collected);
        None
    }
}

/// Whether a record has all addresses of an allocation's interface.
pub(super) fn are_all_reported(allocation: &Allocation, record: &ReportedAttachment) -> bool {
    allocation.own().all(|held| record.addresses.iter().any(|one| is_same_address(held, one)))
}
