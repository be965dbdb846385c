//! Records addresses that another plugin has given (docs/develop/semantics.md#imports).

pub(crate) mod confirm;
pub(crate) mod handover;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;
use quorate_proto::limits::MAX_SLOTS;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::model::command::{Foreign, ReportedAddress};
use crate::model::outcome::{
    Done, EventKind, ImportConflict, ImportResult, MAX_OWNERS, Outcome, Refusal,
};
use crate::model::record::{Allocation, Origin};
use crate::model::replay::Old;
use crate::model::types::{AttachmentKey, Pod, Stamp};
use crate::rules::allocate::add_routers;
use crate::rules::allocate::choice::{Choice, Pick};
use crate::rules::apply::Apply;

impl State {
    /// What an import would do with each address, in order.
    pub fn plan_import(&self, all: &[Foreign]) -> Vec<ImportResult> {
        // The owners of addresses, and the sizes of allocations, as the import changes them.
        let mut owners: BTreeMap<_, Vec<Arc<Allocation>>> = BTreeMap::new();
        let mut sizes: BTreeMap<&AttachmentKey, usize> = BTreeMap::new();
        let mut results = Vec::new();
        for foreign in all {
            let own = self.allocations.get(&foreign.attachment);
            let size = own.as_ref().map_or(0, |own| own.own().count());
            let size = sizes.entry(&foreign.attachment).or_insert(size);
            // Without the uid, since the stored allocation may not get it.
            let pod = Pod { uid: String::new(), ..foreign.pod.clone() };
            let planned = Arc::new(Allocation { pod, ..unconfirmed(foreign) });
            for reported in &foreign.addresses {
                let (space, address) = (&reported.space, reported.address.addr());
                let owners = owners.entry((space, address)).or_insert_with(|| {
                    self.owners_of(space, address).take(MAX_OWNERS).map(Packed::unpack).collect()
                });
                let is_known = owners.iter().any(|owner| is_same_pod(foreign, owner));
                let obstacle = match &own {
                    _ if is_known => None,
                    Some(own) if !own.is_foreign() => {
                        Some(ImportConflict::Replaced(Arc::clone(own)))
                    }
                    _ if *size >= MAX_SLOTS || owners.len() >= MAX_OWNERS => {
                        Some(ImportConflict::TooMany)
                    }
                    _ => self.network_of(reported).is_none().then_some(ImportConflict::Gateway),
                };
                let is_added = !is_known && obstacle.is_none();
                let conflict = obstacle.or_else(|| self.rival(foreign, owners));
                results.push(ImportResult { is_added, conflict });
                if is_added {
                    owners.push(Arc::clone(&planned));
                    *size += 1;
                }
            }
        }
        results
    }

    fn rival(&self, foreign: &Foreign, owners: &[Arc<Allocation>]) -> Option<ImportConflict> {
        let is_rival = |owner: &&Arc<Allocation>| {
            !is_same_pod(foreign, owner)
                && !self.is_same_vm(&foreign.attachment, &foreign.pod, owner)
        };
        owners.iter().find(is_rival).cloned().map(ImportConflict::Shared)
    }

    /// Whether an address is inside a handover that is not returned.
    pub(crate) fn is_handed_over(&self, reported: &ReportedAddress) -> bool {
        let handover = self.handover_in(&reported.space, reported.address.addr().into());
        handover.is_some_and(|handover| !handover.spec.returned)
    }
}

/// Network and interface do not count: the agent may have corrected them since the last import.
fn is_same_pod(foreign: &Foreign, owner: &Allocation) -> bool {
    let Foreign { attachment, pod, .. } = foreign;
    attachment.node == owner.attachment.node
        && (attachment.container_id == owner.attachment.container_id
            || !pod.uid.is_empty() && pod.uid == owner.pod.uid)
}

/// An imported allocation without addresses.
pub(crate) fn unconfirmed(foreign: &Foreign) -> Allocation {
    Allocation {
        attachment: foreign.attachment.clone(),
        pod: foreign.pod.clone(),
        origin: Origin::Imported,
        ..Allocation::default()
    }
}

impl Apply<'_> {
    pub(crate) fn import(&mut self, all: &[Foreign]) -> Outcome {
        if self.state.cluster.recovering.is_some() {
            return Err(Refusal::Recovering);
        }
        let mut addresses = all.iter().flat_map(|foreign| &foreign.addresses);
        if let Some(outside) = addresses.find(|one| !self.state.is_handed_over(one)) {
            return Err(Refusal::BadRange {
                field: "attachments.addresses",
                value: outside.address.to_string(),
                problem: format!(
                    "is in no handover of space {}: begin one with `quoratectl takeover`",
                    outside.space
                ),
            });
        }
        let results = self.state.plan_import(all);
        let mut planned = results.iter();
        for foreign in all {
            let added =
                foreign.addresses.iter().zip(&mut planned).filter(|(_, result)| result.is_added);
            let added: Vec<_> =
                added.filter_map(|(one, _)| Some((one, self.state.network_of(one)?))).collect();
            if added.is_empty() {
                continue;
            }
            // A confirmed allocation with a further address needs the agent again.
            let mut allocation = unconfirmed(foreign);
            if let Some(own) = self.state.allocations.get(&foreign.attachment) {
                allocation.addresses.clone_from(&own.addresses);
                allocation.pod.clone_from(&own.pod);
                // It loses its stamp, which a later end would need for the fence.
                self.fence_foreign(&own.attachment, own.latest);
            }
            self.store_foreign(allocation, &added, &foreign.routers);
        }
        // Afterwards, since the plan has decided on some of these addresses.
        all.iter().for_each(|foreign| self.keep_for_found(&foreign.attachment, &foreign.pod));
        Ok(Done::Imported(results))
    }

    /// Stores an allocation with further addresses, even if they have other owners.
    pub(crate) fn store_foreign(
        &mut self,
        mut new: Allocation,
        added: &[(&ReportedAddress, Choice)],
        routers: &[IpAddr],
    ) -> Allocation {
        // A pod interface has one allocation, and only the node can tell which sandbox is gone.
        let sandbox = self.state.allocations.of_pod(&new.attachment, &new.pod.uid);
        if sandbox.is_some_and(|other| other.attachment != new.attachment) {
            new.pod.uid.clear();
        }
        for (reported, choice) in added {
            let address = reported.address.addr();
            self.end_cool_down(&reported.space, address, Some((&new.attachment, &new.pod)));
            let explains_answer = self.state.has_version_5();
            planted!(KeepsAnswerOfImport => let explains_answer = false);
            if explains_answer {
                self.forget_answer(&reported.space, address);
            }
            new.addresses.push(self.assign(&Pick { choice, address }));
            self.event(EventKind::Allocated, &choice.pool, address, &new);
        }
        add_routers(&mut new.addresses, routers);
        let own = self.state.allocations.get(&new.attachment);
        new.made_wall_ms = own.map_or(self.at.wall_ms, |own| own.made_wall_ms);
        new.revision = self.at.revision;
        self.store(&new);
        new
    }

    /// Shows that the ledger records of an imported attachment up to a stamp are out of date, and
    /// were not lost by the cluster.
    pub(crate) fn fence_foreign(&mut self, attachment: &AttachmentKey, stamp: Stamp) {
        if !self.state.replays(Old::WatchesHandoversOnly) && stamp != Stamp::default() {
            self.fence(attachment, stamp);
        }
    }
}
