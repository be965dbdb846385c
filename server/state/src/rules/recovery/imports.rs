//! How addresses from another plugin come back in a recovery.

use crate::model::command::{Foreign, ReportedAddress, ReportedAttachment};
use crate::model::record::Allocation;
use crate::model::types::Stamp;
use crate::rules::apply::Apply;
use crate::rules::imports::confirm::confirmed;
use crate::rules::imports::handover::Service;

impl Apply<'_> {
    /// Restores a confirmed allocation from a node's ledger.
    pub(crate) fn adopt_imported(
        &mut self,
        record: &ReportedAttachment,
        stamp: Stamp,
        machine_id: &str,
    ) {
        let is_wanted = |one: &&ReportedAddress| self.state.service(one) != Service::Returned;
        let addresses: Vec<_> = record.addresses.iter().filter(is_wanted).collect();
        self.replace(reported(record, stamp, machine_id), &addresses, &[], &record.routers);
    }

    /// Records the served addresses of a container that a report has found outside the ledger.
    pub(crate) fn adopt_found(&mut self, record: &ReportedAttachment, machine_id: &str) {
        let (attachment, boot_id) = (&record.attachment, &record.boot_id);
        let Ok(stamp) = self.place_stamp(&attachment.node, record.stamp, boot_id, true) else {
            return;
        };
        let is_served = |one: &&ReportedAddress| self.state.service(one) == Service::Served;
        let addresses: Vec<_> = record.addresses.iter().filter(is_served).collect();
        let is_given = self.state.allocations.get(attachment).is_some_and(|own| !own.is_foreign());
        if !addresses.is_empty() && !is_given {
            self.find(reported(record, stamp, machine_id), &addresses, &record.routers);
        }
    }
}

/// The confirmed allocation of a ledger record, without addresses.
fn reported(record: &ReportedAttachment, stamp: Stamp, machine_id: &str) -> Allocation {
    let ReportedAttachment { attachment, pod, netns, .. } = record.clone();
    let foreign = Foreign { attachment, pod, netns, ..Foreign::default() };
    confirmed(&foreign, stamp, &record.boot_id, machine_id)
}
