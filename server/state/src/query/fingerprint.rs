//! Compares a node's ledger with the state, and lets its agent find out cheaply that nothing has changed.

use quorate_bugs::planted;
use xxhash_rust::xxh3::xxh3_128;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::model::command::{NodeReport, ReportedAddress, ReportedAttachment};
use crate::model::record::is_same_address;
use crate::model::types::{AddressKey, AttachmentKey, NodeKey};

impl State {
    /// Changes with each allocation of the node, and with the incarnation and version of the cluster.
    pub fn fingerprint(&self, node: &NodeKey) -> u128 {
        planted!(OnlyCountsAllocations => return self.allocations.of_node(node).count() as u128);
        let cluster =
            xxh3_128(self.cluster.incarnation.as_bytes()) ^ u128::from(self.cluster.version);
        self.allocations
            .of_node(node)
            .map(|one| xxh3_128(one.as_bytes()))
            .fold(cluster, u128::wrapping_add)
    }

    /// The node's fingerprint, if its own allocations have all that it reports, and the state does not need
    /// the report. In each state with that fingerprint, the records have no
    /// [differences](State::differences), and none is [forgotten](State::has_forgotten).
    pub fn agreement(&self, report: &NodeReport) -> Option<u128> {
        let is_held = |record: &ReportedAttachment| {
            let Some(own) = self.allocations.get(&record.attachment) else { return false };
            own.attachment.node == report.node
                && record
                    .addresses
                    .iter()
                    .all(|one| own.addresses.iter().any(|it| is_same_address(it, one)))
        };
        let is_needed = self.awaits(report) || self.needs(report);
        (!is_needed && report.records.iter().all(is_held)).then(|| self.fingerprint(&report.node))
    }

    /// Reported addresses that are not assigned to their attachment or its virtual machine, in the order
    /// of the records. Imported ones in a range that was given back are left out.
    pub fn differences<'a>(
        &self,
        records: impl IntoIterator<Item = &'a ReportedAttachment>,
    ) -> Vec<Difference> {
        let differs = |record: &'a ReportedAttachment| {
            record.addresses.iter().filter_map(move |ReportedAddress { space, address }| {
                let address = address.addr();
                let owners = || self.owners_of(space, address).map(Packed::unpack);
                let is_left = record.imported && self.is_returned(space, address);
                let agrees = is_left
                    || owners().any(|owner| {
                        owner.attachment == record.attachment
                            || self.is_same_vm(&record.attachment, &record.pod, &owner)
                    });
                (!agrees).then(|| Difference {
                    attachment: record.attachment.clone(),
                    place: AddressKey { space: space.clone(), address },
                    holder: owners().next().map(|owner| owner.attachment.clone()),
                    ended_boot_ns: self.ended_after(record),
                })
            })
        };
        records.into_iter().flat_map(differs).collect()
    }

    /// An operator's release does not count.
    fn ended_after(&self, record: &ReportedAttachment) -> Option<u64> {
        let node = self.nodes.get(&record.attachment.node)?;
        let ended = self.fences.get(&record.attachment).filter(|fence| !fence.is_forced)?.ended;
        let is_comparable = !record.boot_id.is_empty()
            && record.boot_id == node.boot_id
            && record.stamp.epoch >= node.boot_epoch
            && ended.epoch == node.boot_epoch;
        (is_comparable && ended.boot_ns > record.stamp.boot_ns).then_some(ended.boot_ns)
    }
}

/// A reported address that the cluster has not assigned to the attachment that uses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The attachment that uses it.
    pub attachment: AttachmentKey,
    /// The address.
    pub place: AddressKey,
    /// The owner, if there is one.
    pub holder: Option<AttachmentKey>,
    /// When its own node ended it after the reported ADD, in nanoseconds of the same boot.
    pub ended_boot_ns: Option<u64>,
}
