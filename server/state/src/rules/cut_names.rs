//! A launcher pod whose name was cut may belong to any of several virtual machines (docs/develop/semantics.md#cut-names).
//!
//! So no other pod gets or owns its addresses. They wait under the pod's own name while its guest may run elsewhere.

use std::sync::Arc;

use ipnet::IpNet;
use quorate_bugs::planted;
use quorate_proto::identity::{cut_name, is_cut};
use quorate_proto::limits::MAX_KEPT;

use crate::index::hold::Hold;
use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::vm::is_of_unknown_vm;
use crate::model::command::{ReportedAddress, ReportedAttachment};
use crate::model::record::{Allocation, Assigned, Cooling, Rank, Waiter};
use crate::model::types::{AddressKey, AttachmentKey, Kept, Pod};
use crate::rules::apply::Apply;
use crate::rules::guests::{has, is_same_container, kept};

/// In place of the random end of a pod's name, which a ledger does not have. So no pod gets what waits under such a name.
const ANY_END: &str = "?????";

impl State {
    /// Whether an address waits because the guest of a launcher pod with a cut name may use it.
    pub fn waits_for_unknown_guest(&self, cooling: &Cooling) -> bool {
        let identity = self.waits_for(cooling).filter(|_| cooling.rank == Rank::Workload);
        identity
            .is_some_and(|it| it.rsplit('/').next().is_some_and(is_cut) && !self.has_workload(it))
    }

    /// What the guest of a launcher pod with a cut name may use, although the pod does not own it. Its ledger gets these
    /// addresses, so that a recovery learns of them.
    pub fn of_unknown_guests(&self, own: &Allocation) -> Vec<Assigned> {
        let prefix = prefix_of(&own.attachment, &own.pod).filter(|_| self.has_version_5());
        let Some(prefix) = prefix else { return Vec::new() };
        let mut alike = Vec::from_iter(self.with_cut_name_of(&own.attachment, &own.pod));
        alike.retain(|other| {
            !is_same_container(&other.attachment, &own.attachment)
                && (is_of_unknown_vm(&own.pod) || is_of_unknown_vm(&other.pod))
        });
        // The source of a migration is more likely one that has started late.
        alike.sort_by_key(|other| std::cmp::Reverse(other.made_wall_ms));
        let owned = alike.iter().flat_map(|other| other.own());
        let owned =
            owned.map(|it| AddressKey { space: it.pool.space.clone(), address: it.address.addr() });
        let waiting = self.unknown_guests(&prefix);
        let as_kept = |AddressKey { space, address }| {
            let near =
                own.own().find(|it| it.pool.space == space && it.address.contains(&address))?;
            let net = IpNet::new(address, near.address.prefix_len()).ok()?;
            Some(kept(net, near.pool.clone(), Kept::Guest))
                .filter(|it| !has(own.addresses.iter(), it))
        };
        let room = MAX_KEPT.saturating_sub(own.kept().count());
        waiting.into_iter().chain(owned).filter_map(as_kept).take(room).collect()
    }

    /// Whether an address that a ledger lists as kept is one of those. A plugin of 0.4.0 does not mark them.
    pub(crate) fn is_unowned(&self, record: &ReportedAttachment, kept: &ReportedAddress) -> bool {
        self.has_version_5() && (is_of_unknown_vm(&record.pod) || record.unowned.contains(kept))
    }

    /// Whether a launcher pod with the same cut name has started since this one, which has ended.
    pub(crate) fn may_have_migrated(&self, ended: &Allocation) -> bool {
        planted!(ForgetsUnknownGuest => return false);
        self.with_cut_name_of(&ended.attachment, &ended.pod).any(|other| {
            other.made_wall_ms >= ended.made_wall_ms
                && !is_same_container(&other.attachment, &ended.attachment)
        })
    }

    /// When a reported pod counts as started, if the order matters. Reports do not tell it, so the pod ties with the oldest one.
    pub(crate) fn start_of_cut_name(&self, record: &ReportedAttachment) -> Option<u64> {
        let alike = self.with_cut_name_of(&record.attachment, &record.pod);
        alike
            .map(|it| it.made_wall_ms)
            .min()
            .filter(|_| self.has_version_5() && is_of_unknown_vm(&record.pod))
    }

    fn with_cut_name_of(
        &self,
        of: &AttachmentKey,
        pod: &Pod,
    ) -> impl Iterator<Item = Arc<Allocation>> {
        let prefix = prefix_of(of, pod);
        let alike = self.allocations.of_cut_name(pod).map(Packed::unpack);
        alike.filter(move |other| prefix_of(&other.attachment, &other.pod) == prefix)
    }

    /// The addresses that wait for unknown guests, under identities that begin like this.
    fn unknown_guests(&self, prefix: &str) -> Vec<AddressKey> {
        let mut places = Vec::new();
        for (space, family, index) in self.family_indexes() {
            for (_, number) in index.cooling_for_prefix(prefix).flat_map(|(_, all)| all) {
                if index.cooling.get(number).is_some_and(|it| self.waits_for_unknown_guest(it)) {
                    places.push(AddressKey {
                        space: space.to_owned(),
                        address: family.address(*number),
                    });
                }
            }
        }
        places
    }

    /// Whether no launcher pod with this cut name runs. While a node has not reported, one may run there.
    fn is_cut_name_gone(&self, of: &AttachmentKey, pod: &Pod) -> bool {
        !self.is_recovering()
            && !self.avoids_unreported()
            && self.with_cut_name_of(of, pod).next().is_none()
    }
}

impl Apply<'_> {
    /// Ends these waits after the last launcher pod with the cut name.
    pub(crate) fn end_waits_of_cut_name(&mut self, ended: &Allocation) {
        if let Some(prefix) = prefix_of(&ended.attachment, &ended.pod)
            && self.state.is_cut_name_gone(&ended.attachment, &ended.pod)
        {
            self.state.unknown_guests(&prefix).iter().for_each(|place| self.drop_wait(place));
        }
    }

    /// The same for all names, since their last pods may have ended before all nodes had reported.
    pub(crate) fn end_waits_of_gone_cut_names(&mut self) {
        for place in self.state.unknown_guests("") {
            if let Some(Hold::Waiting { identity, cooling }) =
                self.state.hold(&place.space, place.address)
                && self.state.is_cut_name_gone(&cooling.attachment, &Pod::of_identity(&identity))
            {
                self.drop_wait(&place);
            }
        }
    }

    /// Lets an address of a ledger wait, unless it has an owner or waits already.
    pub(crate) fn wait_for_unknown_guest(
        &mut self,
        record: &ReportedAttachment,
        kept: &ReportedAddress,
    ) {
        let Some(prefix) = prefix_of(&record.attachment, &record.pod) else { return };
        let place = AddressKey { space: kept.space.clone(), address: kept.address.addr() };
        let is_held = match self.state.hold(&place.space, place.address) {
            Some(Hold::Owned(_)) => true,
            Some(Hold::Waiting { cooling, .. }) => cooling.rank > Rank::Unproven,
            _ => false,
        };
        planted!(IgnoresUnknownGuestOfLedger => let is_held = true);
        if !is_held {
            let cooling = Cooling {
                may_be_used: true,
                released: self.now(),
                until: self.now(),
                attachment: record.attachment.clone(),
                rank: Rank::Workload,
                waiter: Waiter::Identity(format!("{prefix}{ANY_END}")),
            };
            self.store_cooling(&place, cooling);
        }
    }
}

/// How the identities of all pods with this cut name begin.
fn prefix_of(of: &AttachmentKey, pod: &Pod) -> Option<String> {
    Some(format!("{}/{}/{}", of.node.cluster, pod.namespace, cut_name(&pod.name)?))
}
