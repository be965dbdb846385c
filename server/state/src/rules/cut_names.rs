//! A launcher pod whose name was cut may belong to any of several virtual machines (docs/develop/semantics.md#cut-names).
//!
//! So no other pod gets or keeps its addresses. They wait under the pod's own name while its guest may run elsewhere.

use std::sync::Arc;

use quorate_bugs::planted;
use quorate_proto::identity::cut_name;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::model::record::{Allocation, Rank};
use crate::model::types::AddressKey;
use crate::rules::apply::Apply;
use crate::rules::guests::is_same_container;

impl State {
    /// Whether a launcher pod with the same cut name has started since this one, which has ended.
    pub(crate) fn may_have_migrated(&self, ended: &Allocation) -> bool {
        planted!(ForgetsUnknownGuest => return false);
        self.with_cut_name_of(ended).any(|other| {
            other.made_wall_ms >= ended.made_wall_ms
                && !is_same_container(&other.attachment, &ended.attachment)
        })
    }

    fn with_cut_name_of(&self, one: &Allocation) -> impl Iterator<Item = Arc<Allocation>> {
        let prefix = prefix_of(one);
        let alike = self.allocations.of_cut_name(&one.pod).map(Packed::unpack);
        alike.filter(move |other| prefix_of(other) == prefix)
    }
}

impl Apply<'_> {
    /// Ends these waits after the last launcher pod with the cut name. In a recovery, another one may still be reported.
    pub(crate) fn end_waits_of_cut_name(&mut self, ended: &Allocation) {
        let state = &*self.state;
        let Some(prefix) = prefix_of(ended) else { return };
        if state.is_recovering() || state.with_cut_name_of(ended).next().is_some() {
            return;
        }
        let mut places = Vec::new();
        for (space, family, index) in state.family_indexes() {
            let unknown =
                index.cooling_for_prefix(&prefix).filter(|(it, _)| !state.has_workload(it));
            for (_, number) in unknown.flat_map(|(_, all)| all) {
                if index.cooling.get(number).is_some_and(|it| it.rank == Rank::Workload) {
                    places.push(AddressKey {
                        space: space.to_owned(),
                        address: family.address(*number),
                    });
                }
            }
        }
        places.iter().for_each(|place| self.end_wait(place));
    }
}

/// How the identities of all pods with this cut name begin.
fn prefix_of(one: &Allocation) -> Option<String> {
    let name = cut_name(&one.pod.name)?;
    Some(format!("{}/{}/{name}", one.attachment.node.cluster, one.pod.namespace))
}
