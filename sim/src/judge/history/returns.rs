//! Which owners and addresses a report or a backup can bring back.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{Call, RunHistory};
use crate::event::{Action, Answer, Attachment};
use crate::node::RENAMED;

impl RunHistory {
    /// Notes the releases that a report can undo.
    pub(super) fn note_if_undoable(&mut self, by: &str, action: &Action) {
        match action {
            Action::Collect { victims, .. } if by == "operator" => {
                for (victim, _) in victims {
                    self.guests.report_may_take(self.addresses_given_to(victim), self.now);
                    self.released_by_operator.insert(victim.clone());
                }
            }
            Action::Del { attachment, .. }
                if by.strip_suffix(RENAMED) == Some(&attachment.node) =>
            {
                self.ended_under_earlier_name.insert(attachment.clone());
            }
            _ => {}
        }
    }

    /// May a listing show both as owners of one address? A report adds its owner beside any other.
    pub(in crate::judge) fn may_be_listed_together(
        &self,
        one: &Attachment,
        other: &Attachment,
    ) -> bool {
        self.may_share(one, other)
            || one != other && (self.may_return(one) || self.may_return(other))
    }

    /// May it become an owner without an ADD: by a backup, or by a report after an operator has released it or its node was renamed?
    pub(in crate::judge) fn may_return(&self, attachment: &Attachment) -> bool {
        self.is_of_lost_cluster(attachment)
            || self.released_by_operator.contains(attachment)
            || self.under_earlier_name(attachment).is_some()
    }

    /// The attachments whose nodes have got another name since. A report that is older than their DEL records them under that name.
    pub(in crate::judge) fn of_renamed_nodes(&self) -> impl Iterator<Item = &Attachment> {
        let renamed =
            BTreeSet::from_iter(self.adds.keys().filter_map(|it| it.node.strip_suffix(RENAMED)));
        self.adds.keys().filter(move |it| renamed.contains(it.node.as_str()))
    }

    /// The same attachment under the name that its node had at its first ADD, if that was another one.
    pub(in crate::judge) fn under_earlier_name(
        &self,
        attachment: &Attachment,
    ) -> Option<&Attachment> {
        let node = attachment.node.strip_suffix(RENAMED)?.to_owned();
        self.adds
            .get_key_value(&Attachment { node, ..attachment.clone() })
            .map(|(earlier, _)| earlier)
    }

    /// Did its first ADD begin before all disks were lost?
    pub(in crate::judge) fn is_of_lost_cluster(&self, attachment: &Attachment) -> bool {
        self.adds_of(attachment).next().is_some_and(|add| add.began < self.cluster_began)
    }

    /// Is it a claim for which DRANET has named no pod?
    pub(in crate::judge) fn is_claim_without_pod(&self, attachment: &Attachment) -> bool {
        attachment.is_claim() && !self.pods.contains_key(attachment)
    }

    /// The addresses that the next cluster may keep for owners that no pod runs for: those of dead nodes, and claims without
    /// a pod. Nothing shows that such a claim has ended, so its agent reports what the saved state has for it.
    pub(super) fn addresses_that_return(&self) -> BTreeSet<IpAddr> {
        let of_dead = self.adds.keys().filter(|pod| self.dead.contains(&pod.node));
        let podless = self.adds.keys().filter(|it| self.is_claim_without_pod(it));
        let of_claims = podless.flat_map(|claim| self.saved_addresses_of(claim));
        let owned = |pod| {
            let for_guest = self.kept.get(pod).into_iter().flatten().copied();
            self.addresses_given_to(pod).into_iter().chain(for_guest)
        };
        of_dead.flat_map(owned).chain(of_claims).collect()
    }

    /// What the backup or the old volumes may have for this owner.
    fn saved_addresses_of(&self, owner: &Attachment) -> Vec<IpAddr> {
        let Some((began, ended)) = self.saved else { return Vec::new() };
        let was_released = |address: &IpAddr, given| {
            self.releases_of(owner).any(|release| {
                matches!(&release.ended, Some((at, Answer::Released { addresses, revision }))
                    if *at < began && *revision > given && addresses.contains(address))
            })
        };
        let kept = |add: &Call| match add.answer() {
            Some(Answer::Allocated { addresses, revision, .. }) if add.began <= ended => {
                addresses.iter().filter(|it| !was_released(it, *revision)).copied().collect()
            }
            _ => Vec::new(),
        };
        self.adds_of(owner).flat_map(kept).collect()
    }
}
