//! Records addresses that another plugin has given (docs/develop/semantics.md#imports).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::limits::MAX_SLOTS;

use crate::apply::Apply;
use crate::apply::allocate::add_routers;
use crate::apply::choice::Choice;
use crate::apply::pick::Pick;
use crate::command::{Claimed, Foreign};
use crate::outcome::{Done, EventKind, Outcome, Refusal};
use crate::packed::Packed;
use crate::record::{Allocation, Origin};
use crate::state::State;
use crate::types::{AttachmentKey, Pod, Stamp};
use crate::version::Rule;

/// An address with this many owners gets no further one from an import.
pub(super) const MAX_OWNERS: usize = 64;

/// What an import does with one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportResult {
    /// The attachment becomes an owner of the address.
    pub is_added: bool,
    /// What an operator should know.
    pub conflict: Option<ImportConflict>,
}

/// Why an attachment is not the only owner of its address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportConflict {
    /// Both own it.
    #[error("another container has it too; it stays allocated until both are gone")]
    Shared(Arc<Allocation>),
    /// The other plugin's record is out of date.
    #[error("not imported: this interface has other addresses from Quorate")]
    Replaced(Arc<Allocation>),
    /// A gateway cannot have an owner.
    #[error("not imported: it is the gateway of a pool, which no new pod gets")]
    Gateway,
    /// A limit is reached.
    #[error(
        "not imported: the interface has {MAX_SLOTS} addresses, or the address has {MAX_OWNERS} owners"
    )]
    TooMany,
}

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
            for claimed in &foreign.addresses {
                let (space, address) = (&claimed.space, claimed.address.addr());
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
                    _ => self.network_of(claimed).is_none().then_some(ImportConflict::Gateway),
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
    pub(super) fn is_handed_over(&self, claimed: &Claimed) -> bool {
        let handover = self.handover_in(&claimed.space, claimed.address.addr().into());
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
pub(super) fn unconfirmed(foreign: &Foreign) -> Allocation {
    Allocation {
        attachment: foreign.attachment.clone(),
        pod: foreign.pod.clone(),
        origin: Origin::Imported,
        ..Allocation::default()
    }
}

impl Apply<'_> {
    pub(super) fn import(&mut self, all: &[Foreign]) -> Outcome {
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
    pub(super) fn store_foreign(
        &mut self,
        mut new: Allocation,
        added: &[(&Claimed, Choice)],
        routers: &[IpAddr],
    ) -> Allocation {
        // A pod interface has one allocation, and only the node can tell which sandbox is gone.
        let sandbox = self.state.allocations.of_pod(&new.attachment, &new.pod.uid);
        if sandbox.is_some_and(|other| other.attachment != new.attachment) {
            new.pod.uid.clear();
        }
        for (claimed, choice) in added {
            let address = claimed.address.addr();
            self.end_rest(&claimed.space, address, Some((&new.attachment, &new.pod)));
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
    pub(super) fn fence_foreign(&mut self, attachment: &AttachmentKey, stamp: Stamp) {
        if self.state.follows(Rule::WatchesForeign) && stamp != Stamp::default() {
            self.fence(attachment, stamp);
        }
    }
}
