//! Notices by a report that the cluster has lost an allocation, as after old copies of all disks were put back.

use std::cmp::Ordering;

use quorate_bugs::planted;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::model::command::{ReportedAddress, ReportedAttachment};
use crate::model::record::is_same_address;
use crate::model::types::Stamp;

impl State {
    /// The first ledger record that [proves](State::has_forgotten) a loss. Each comes with the incarnation
    /// that assigned it, and `order` compares that with the cluster's, if it can.
    ///
    /// Of other incarnations, only running containers count: those of a later one, and after a wrong `--fresh` those of an earlier one.
    /// The state has no mark of the recoveries of early releases, so `order` must not compare an incarnation of their time.
    pub fn first_forgotten<'a>(
        &self,
        records: impl IntoIterator<Item = (&'a str, &'a ReportedAttachment)>,
        order: impl Fn(&str) -> Option<Ordering>,
    ) -> Option<(&'a str, &'a ReportedAttachment)> {
        let counts = |order: Ordering| order.is_gt() || self.cluster.last_loss.is_none();
        let may_prove = |(of, record): &(&str, &ReportedAttachment)| {
            *of == self.cluster.incarnation
                || record.running && !of.is_empty() && order(of).is_some_and(counts)
        };
        records.into_iter().filter(may_prove).find(|(_, it)| self.has_forgotten(it))
    }

    /// Whether a ledger record proves that the cluster has lost an allocation: the container is alive, its
    /// addresses are not assigned to it, and there is no sign that the attachment has ended. (Every
    /// end sets a fence or raises the node's floor.)
    ///
    /// Only records of the last seen boot, or of a boot that the cluster does not know, can prove
    /// it: times of different boots cannot be compared. Always false during a recovery.
    pub fn has_forgotten(&self, record: &ReportedAttachment) -> bool {
        let ReportedAttachment { attachment, stamp, boot_id, addresses, gone, .. } = record;
        let has_not_ended = match self.nodes.get(&attachment.node) {
            None => true,
            Some(node) if stamp.epoch > node.epoch => true,
            Some(node) if boot_id.is_empty() || *boot_id != node.boot_id => false,
            // The boot started over since, under a higher epoch. Stamps from before cannot be
            // compared.
            Some(node) if stamp.epoch < node.boot_epoch => false,
            Some(node) => {
                let placed = Stamp { epoch: node.boot_epoch, ..*stamp };
                let ended = self.fences.get(attachment).map(|fence| fence.ended);
                placed > ended.unwrap_or_default().max(node.floor)
            }
        };
        let own = self.allocations.get(attachment);
        let holds = |one| {
            own.iter().any(|own| own.addresses.iter().any(|it| is_same_address(it, one)))
                || (record.imported && self.may_lack_imported(record, one))
        };
        let is_unknown = !addresses.iter().all(holds);
        self.cluster.recovering.is_none() && !gone && has_not_ended && is_unknown
    }

    /// Whether an attachment can be without an imported address of its ledger record, although
    /// nothing was lost and there is no fence.
    fn may_lack_imported(&self, record: &ReportedAttachment, reported: &ReportedAddress) -> bool {
        planted!(LostImportsStartNothing => return true);
        let (space, address) = (&reported.space, reported.address.addr());
        // In early releases, a confirmation gave an allocation another name without a fence.
        let is_renamed = || {
            let mut owners = self.owners_of(space, address).map(Packed::unpack);
            owners
                .any(|owner| owner.is_foreign() && owner.attachment.node == record.attachment.node)
        };
        let own = self.allocations.get(&record.attachment);
        self.is_returned(space, address)
            || own.is_some_and(|own| own.latest > record.stamp)
            || is_renamed()
    }
}
