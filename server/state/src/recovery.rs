//! Recovery (docs/develop/semantics.md#recovery): the cluster may have lost allocations that its
//! nodes still use. That is so after a restore from a backup, after disks were replaced by older
//! copies, and if a cluster is initialized where another one may have been. No new addresses are
//! assigned until every node has reported those it has.

use std::net::IpAddr;

use crate::command::{Claim, Claimed};
use crate::packed::Packed;
use crate::record::{Allocation, Assigned, Node};
use crate::state::State;
use crate::types::{NodeKey, Revision, Stamp};
use crate::version::Rule;
use quorate_bugs::planted;

/// Whether a recovery still needs a node's report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportStatus {
    /// The node has reported all its addresses, or an operator has decided in its place.
    Done,
    /// The node has to report again: one of its addresses may belong to another node, or its
    /// foreign addresses may be in a pool that is newer than its report.
    Waiting,
    /// The node has not reported.
    Missing,
    /// The node was retired, has no addresses, and has not called since.
    NotNeeded,
}

impl State {
    /// Starts a recovery under a new cluster id or incarnation. The state may lack decisions that
    /// were made after it was stored.
    pub fn start_recovery(&mut self, cluster_id: &str, incarnation: &str) {
        self.cluster.cluster_id = cluster_id.to_owned();
        self.cluster.incarnation = incarnation.to_owned();
        self.cluster.recovering = Some(self.cluster.revision);
    }

    /// Whether the recovery needs a node's report; `None` if the cluster is not recovering.
    pub fn report_status(&self, key: &NodeKey) -> Option<ReportStatus> {
        let since = self.cluster.recovering?;
        let Some(node) = self.nodes.get(key) else { return Some(ReportStatus::Missing) };
        Some(if node.reported > since {
            if node.waits || self.has_widened_since(node.opened) {
                ReportStatus::Waiting
            } else {
                ReportStatus::Done
            }
        } else if self.is_retired(key) {
            ReportStatus::NotNeeded
        } else {
            ReportStatus::Missing
        })
    }

    /// Whether the cluster may serve more addresses than when a report of foreign addresses began.
    pub(crate) fn has_widened_since(&self, opened: Option<Revision>) -> bool {
        opened.is_some() && opened < self.cluster.widened
    }

    /// Whether a node was retired, has no addresses, and has not called since.
    pub(crate) fn is_retired(&self, key: &NodeKey) -> bool {
        self.nodes.get(key).is_some_and(is_unseen_since_retired) && !self.holds_any(key)
    }

    /// Whether a node has an address in this state.
    pub fn holds_any(&self, node: &NodeKey) -> bool {
        self.allocations_of_node(node, None).next().is_some()
    }

    /// The first claim that [proves](State::has_forgotten) a loss. Each comes with the incarnation
    /// that confirmed it: one of another incarnation proves nothing.
    pub fn first_forgotten<'a>(
        &self,
        claims: impl IntoIterator<Item = (&'a str, &'a Claim)>,
    ) -> Option<&'a Claim> {
        let ours = claims.into_iter().filter(|(of, _)| *of == self.cluster.incarnation);
        ours.map(|(_, claim)| claim).find(|claim| self.has_forgotten(claim))
    }

    /// Whether reports should also have the addresses that another plugin has assigned.
    pub fn wants_foreign(&self) -> bool {
        self.cluster.recovering.is_some() && self.cluster.version >= Rule::WatchesForeign.since()
    }

    /// Whether a claim proves that the cluster has lost an allocation: the container is alive, its
    /// addresses are not assigned to it, and there is no sign that the attachment has ended. (Every
    /// end sets a fence or raises the node's floor.)
    ///
    /// Only claims of the last seen boot, or of a boot that the cluster does not know, can prove
    /// it: times of different boots cannot be compared. Always false during a recovery,
    /// unless the state has lost an upgrade that the claim has seen.
    pub fn has_forgotten(&self, claim: &Claim) -> bool {
        // Such an old state cannot tell a lost imported address from one that has ended.
        if claim.cluster_version > self.cluster.version {
            return true;
        }
        let Claim { attachment, stamp, boot_id, addresses, gone, .. } = claim;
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
                || (claim.imported && self.may_lack_imported(claim, one))
        };
        let is_unknown = !addresses.iter().all(holds);
        self.cluster.recovering.is_none() && !gone && has_not_ended && is_unknown
    }

    /// Whether an attachment can be without an imported address of its ledger record, although
    /// nothing was lost and there is no fence.
    fn may_lack_imported(&self, claim: &Claim, claimed: &Claimed) -> bool {
        planted!(LostImportsStartNothing => return true);
        let (space, address) = (&claimed.space, claimed.address.addr());
        // Below version 3, a confirmation gave an allocation another name without a fence.
        let is_renamed = || {
            let mut owners = self.owners_of(space, address).map(Packed::unpack);
            owners.any(|owner| owner.is_foreign() && owner.attachment.node == claim.attachment.node)
        };
        let own = self.allocations.get(&claim.attachment);
        !self.follows(Rule::WatchesForeign)
            || self.is_returned(space, address)
            || own.is_some_and(|own| own.latest > claim.stamp)
            || is_renamed()
    }

    /// Whether an allocation keeps its addresses against other claims. During a recovery it does only
    /// after its node has reported it, which gives it a new revision, or was skipped.
    pub(crate) fn is_confirmed(&self, allocation: &Allocation) -> bool {
        self.cluster.recovering.is_none_or(|since: Revision| {
            allocation.revision > since || self.skipped_at(allocation) > Some(since)
        })
    }

    /// Whether a recovery has skipped the node of an allocation, and no report or ADD has named it since.
    pub(crate) fn is_skipped(&self, allocation: &Allocation) -> bool {
        self.skipped_at(allocation) > Some(allocation.revision)
    }

    fn skipped_at(&self, allocation: &Allocation) -> Option<Revision> {
        self.nodes.get(&allocation.attachment.node)?.skipped
    }

    /// Whether a report may still show that an allocation has ended, and another pod has its addresses.
    /// No ADD gets them until then.
    pub(crate) fn may_be_outdated(&self, allocation: &Allocation) -> bool {
        self.cluster.recovering.is_some()
            && (!self.is_confirmed(allocation) || self.is_skipped(allocation))
    }

    /// An address of a [skipped](State::is_skipped) allocation that another pod has reported. Only that
    /// pod may be left with it, so an ADD that got it could begin a duplicate.
    pub(crate) fn disputed_address(&self, allocation: &Allocation) -> Option<IpAddr> {
        planted!(GivesDisputedAddress => return None);
        if !self.is_skipped(allocation) {
            return None;
        }
        let is_blocked =
            |held: &&Assigned| self.is_in_conflict(&held.pool.space, held.address.addr());
        allocation.own().find(is_blocked).map(|held| held.address.addr())
    }
}

/// Whether an assigned address is the claimed one.
pub(crate) fn is_same_address(held: &Assigned, claimed: &Claimed) -> bool {
    held.is(&claimed.space, claimed.address.addr())
}

/// Whether the node has not called since it was retired.
fn is_unseen_since_retired(node: &Node) -> bool {
    node.retired > 0 && node.retired == node.epoch
}
