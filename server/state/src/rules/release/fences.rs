//! Epochs, fences and floors of nodes (docs/develop/semantics.md#stamps-and-fences).

use quorate_bugs::planted;

use crate::index::stored::Write;
use crate::model::outcome::Refusal;
use crate::model::record::{Fence, Node};
use crate::model::replay::Old;
use crate::model::types::{AttachmentKey, NodeKey, Stamp};
use crate::rules::apply::Apply;

/// Lifetime of a fence in milliseconds of cluster time: longer than any request can be in flight.
/// After that, the fence is merged into its node's floor.
pub const FENCE_LIFE_MS: u64 = 10 * 60 * 1_000;

/// Most fences of a node; beyond that, the oldest are merged into the floor early. A node that ends
/// a hundred attachments a second for ten minutes stays below this limit.
pub const MAX_FENCES_OF_NODE: usize = 65_536;

/// How far an epoch may exceed the highest one seen. No node boots that often, and a made-up number
/// must not use up the epochs of its node.
pub(crate) const MAX_EPOCH_STEP: u64 = 1_000_000;

impl Apply<'_> {
    /// Makes a stamp comparable with all other stamps of its node. Refuses it if its epoch is out
    /// of date.
    ///
    /// The rules, in this order:
    ///
    /// - Stamps of the boot that the node was last seen in are counted under the first epoch of
    ///   that boot. The epoch file may be lost and the epoch raised during a boot; within one boot,
    ///   the time alone tells the order.
    /// - An epoch that was ended by the node's retirement is out of date, even in the boot that was
    ///   last seen. Requests that were in flight are refused; a node that is alive after all raises
    ///   its epoch and continues.
    /// - An epoch below the first one of the last seen boot is out of date too: that boot started
    ///   over because its clock went back.
    /// - An epoch that another boot has used is out of date, even if it is equal to the highest
    ///   one: the epoch file was lost together with the boot that wrote it.
    /// - A spooled stamp is never out of date. One of an earlier boot sorts before every stamp of
    ///   the last seen boot.
    ///
    /// A stamp without a boot id belongs to the boot that its epoch belongs to.
    ///
    /// What this records about the node is kept even if the command is refused later: the node was
    /// seen.
    pub(crate) fn place_stamp(
        &mut self,
        node: &NodeKey,
        stamp: Stamp,
        boot_id: &str,
        spooled: bool,
    ) -> Result<Stamp, Refusal> {
        let known = self.state.nodes.get(node).cloned().unwrap_or_default();
        if stamp.epoch > known.epoch.saturating_add(MAX_EPOCH_STEP) {
            return Err(Refusal::BadRange {
                field: "stamp.epoch",
                value: stamp.epoch.to_string(),
                problem: format!(
                    "is more than {MAX_EPOCH_STEP} above the node's last epoch, {}: remove the node's epoch file, and \
                     the plugin starts a new one",
                    known.epoch
                ),
            });
        }
        let of_this_boot = (known.boot_epoch..=known.epoch).contains(&stamp.epoch);
        let same_boot = !known.boot_id.is_empty()
            && (boot_id == known.boot_id || (boot_id.is_empty() && of_this_boot));
        let another_boot = !same_boot && !boot_id.is_empty() && !known.boot_id.is_empty();
        let began_again = same_boot
            && stamp.epoch < known.boot_epoch
            && !self.state.replays(Old::AcceptsEarlierEpochs);
        let is_over = (stamp.epoch <= known.retired || began_again) && !spooled;
        if same_boot && !is_over {
            let placed = Stamp { epoch: known.boot_epoch, ..stamp };
            if stamp.epoch > known.epoch {
                let raised = Node { epoch: stamp.epoch, ..known };
                self.write(Write::Node(node.clone(), Some(raised)));
            }
            return Ok(placed);
        }
        let behind =
            is_over || stamp.epoch < known.epoch || (stamp.epoch == known.epoch && another_boot);
        if behind {
            return match (spooled, another_boot) {
                (false, _) => Err(Refusal::StaleEpoch { epoch: known.epoch }),
                (true, true) => Ok(before_boot(stamp, known.boot_epoch)),
                (true, false) => Ok(stamp),
            };
        }
        if stamp.epoch > known.epoch || !boot_id.is_empty() {
            let (epoch, boot_id) = (stamp.epoch, boot_id.to_owned());
            let ends_a_boot = known.epoch > 0 && !self.state.replays(Old::ReportsOnlyInRecovery);
            let reports_from = ends_a_boot.then_some(self.at.revision).or(known.reports_from);
            let seen = Node { epoch, boot_id, boot_epoch: epoch, reports_from, ..known };
            self.write(Write::Node(node.clone(), Some(seen)));
        }
        Ok(stamp)
    }

    /// Refuses an ADD that was issued before its attachment ended.
    pub(crate) fn check_fences(
        &self,
        attachment: &AttachmentKey,
        stamp: Stamp,
    ) -> Result<(), Refusal> {
        let floor = self.state.nodes.get(&attachment.node).map(|node| node.floor);
        let floor = floor.filter(|floor| *floor != Stamp::default());
        let fence = self.state.fences.get(attachment).map(|fence| fence.stamp);
        match floor.filter(|s| stamp <= *s).or(fence.filter(|s| stamp <= *s)) {
            Some(fence) => Err(Refusal::Fenced { fence }),
            None => Ok(()),
        }
    }

    /// Sets the fence of an attachment that has ended, or raises the existing one.
    pub(crate) fn fence(&mut self, attachment: &AttachmentKey, stamp: Stamp) {
        self.leave_fence(attachment, stamp, stamp, false);
    }

    /// The same after an operator's release.
    pub(crate) fn fence_forced(&mut self, attachment: &AttachmentKey, stamp: Stamp) {
        self.leave_fence(attachment, stamp, stamp, !self.state.replays(Old::ReportsOnlyInRecovery));
    }

    /// Sets the fence of an ADD that is undone. What the attachment had before that ADD stays
    /// valid.
    pub(crate) fn fence_add(&mut self, attachment: &AttachmentKey, stamp: Stamp) {
        self.leave_fence(attachment, stamp, Stamp::default(), false);
    }

    fn leave_fence(
        &mut self,
        attachment: &AttachmentKey,
        stamp: Stamp,
        ended: Stamp,
        is_forced: bool,
    ) {
        planted!(ForgetsFence => return);
        let old = self.state.fences.get(attachment);
        let (old, before, was_forced) =
            old.map(|old| (old.stamp, old.ended, old.is_forced)).unwrap_or_default();
        let is_forced = if ended > before { is_forced } else { was_forced };
        let until = self.now().plus_ms(FENCE_LIFE_MS);
        let fence = Fence { stamp: old.max(stamp), ended: before.max(ended), is_forced, until };
        self.write(Write::Fence(attachment.clone(), Some(fence)));
        while self.state.fences.count(&attachment.node) > MAX_FENCES_OF_NODE
            && let Some(oldest) = self.state.fences.oldest(&attachment.node).cloned()
        {
            self.fold(oldest);
        }
    }

    /// Merges expired fences into the floors of their nodes.
    pub(crate) fn fold_due_fences(&mut self) {
        while let Some(due) = self.state.fences.due(self.now()).cloned() {
            self.fold(due);
        }
    }

    fn fold(&mut self, attachment: AttachmentKey) {
        let Some(fence) = self.state.fences.get(&attachment).cloned() else { return };
        let key = attachment.node.clone();
        let node = self.state.nodes.get(&key).cloned().unwrap_or_default();
        self.write(Write::Fence(attachment, None));
        if fence.stamp > node.floor {
            self.write(Write::Node(key, Some(Node { floor: fence.stamp, ..node })));
        }
    }
}

/// Moves a spooled stamp of another boot before all stamps of the last seen boot.
///
/// That boot may have raised its epoch above the one of this stamp, while its own stamps count
/// under its first epoch. Without the move, the fence would later raise the node's floor above all
/// stamps of the running boot, and the node would be refused until it reboots; a DEL would end
/// newer attachments.
///
/// The ADD that the fence is meant for is still refused. It comes from the same boot as the fence,
/// with no higher epoch, so its epoch is out of date. If that boot calls again, all its stamps
/// count under a new epoch, which the fence would not have covered at its old position either.
fn before_boot(stamp: Stamp, boot_epoch: u64) -> Stamp {
    Stamp { epoch: stamp.epoch.min(boot_epoch.saturating_sub(1)), ..stamp }
}
