//! How long an address waits for its pod: while the pod's StatefulSet or VirtualMachine exists, or until an operator ends the
//! wait (docs/develop/semantics.md#workloads).

use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

use quorate_proto::identity::workload_of;

use crate::index::hold::Hold;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::number::Family;
use crate::model::outcome::{Done, Outcome, Refusal};
use crate::model::record::{Allocation, Cooling, Rank, Waiter};
use crate::model::types::{AddressKey, Revision};
use crate::rules::apply::Apply;

impl State {
    /// The names of the workloads that come after this text, in order.
    pub fn workloads_after(&self, after: &str) -> impl Iterator<Item = &str> + use<'_> {
        let later = self.workloads.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        later.map(|(name, _)| name.as_str())
    }

    /// Number of the workloads of all Kubernetes clusters.
    pub fn workload_count(&self) -> usize {
        self.workloads.len()
    }

    /// Whether the controller has recorded a workload.
    pub(crate) fn has_workload(&self, workload: &str) -> bool {
        self.workloads.contains_key(workload)
    }

    /// Whether an address waits for a pod of a workload.
    pub fn is_awaited(&self, workload: &str) -> bool {
        self.family_indexes().any(|(.., it)| it.cooling_for_workload(workload).next().is_some())
    }

    /// The recorded workload of a pod. Pods with a configured identity have none, since any number of them can share it.
    pub fn workload(&self, owner: &Allocation) -> Option<String> {
        let identity = self.identity_of_one(owner).filter(|_| !self.workloads.is_empty())?;
        workload_of(&identity).filter(|it| self.has_workload(it)).map(str::to_owned)
    }

    /// The addresses that wait for the pods of a workload, each with whether its interface has released it last.
    fn waits_of(&self, workload: &str) -> Vec<(AddressKey, bool)> {
        let mut found = Vec::new();
        for (space, family, index) in self.family_indexes() {
            for of_interface in index.cooling_for_workload(workload) {
                let last = of_interface.first().map(|(released, _)| released);
                found.extend(of_interface.iter().map(|(released, number)| {
                    (key(space, family.address(*number)), Some(released) == last)
                }));
            }
        }
        found
    }
}

impl Apply<'_> {
    pub(crate) fn set_workloads(
        &mut self,
        existing: &[String],
        deleted: &[String],
        deleted_at: Revision,
    ) -> Done {
        for workload in existing {
            self.write(Write::Workload(workload.clone(), Some(self.at.revision)));
            for (place, _) in self.state.waits_of(workload).iter().filter(|(_, is_last)| *is_last) {
                self.change_wait(place, |old| Cooling { rank: Rank::Workload, ..old });
            }
        }
        for workload in deleted {
            if self.state.workloads.get(workload).is_some_and(|used| *used <= deleted_at) {
                self.write(Write::Workload(workload.clone(), None));
                self.state.waits_of(workload).iter().for_each(|(place, _)| self.end_wait(place));
            }
        }
        Done::Noted
    }

    pub(crate) fn end_wait_of(&mut self, place: &AddressKey, expected: &str) -> Outcome {
        match self.state.hold(&place.space, place.address) {
            Some(Hold::Waiting { identity, .. }) if identity == expected => {
                self.end_wait(place);
                Ok(Done::Released(vec![place.address]))
            }
            _ => Err(Refusal::OwnerChanged(place.address)),
        }
    }

    /// For a pod that has just got its addresses. It would not return to the others that wait for this interface, so they must not
    /// fill a pool. If it has chosen another address, they no longer wait at all.
    pub(crate) fn note_start(&mut self, new: &Allocation, chosen: &[IpAddr]) {
        let identity = self.state.identity_of_one(new).filter(|_| self.state.has_version_5());
        let Some(identity) = identity else { return };
        if let Some(workload) = self.state.workload(new) {
            self.write(Write::Workload(workload, Some(self.at.revision)));
        }
        // The guest may use such an address.
        if self.state.has_other_launcher(&new.attachment, &new.pod) {
            return;
        }
        for held in new.own() {
            let (space, family) = (&held.pool.space, Family::of(held.address.addr()));
            let index = self.state.family_index(space, family);
            let others =
                index.iter().flat_map(|it| it.cooling_for(&identity, &new.attachment.ifname));
            for place in Vec::from_iter(others.map(|(_, it)| key(space, family.address(it)))) {
                if chosen.contains(&held.address.addr()) {
                    self.drop_wait(&place);
                } else {
                    self.change_wait(&place, |old| Cooling { rank: Rank::Unproven, ..old });
                }
            }
        }
    }

    /// The address then cools down as that of any other pod, counted from its release.
    fn end_wait(&mut self, place: &AddressKey) {
        let Some(old) = self.cooling(place) else { return };
        self.end_cool_down(&place.space, place.address, None);
        self.store_cooling(place, Cooling { waiter: Waiter::Nobody, rank: Rank::Unproven, ..old });
    }

    /// The same for a pod that no longer needs the address, so the history records no loss.
    pub(super) fn drop_wait(&mut self, place: &AddressKey) {
        self.change_wait(place, |old| Cooling {
            waiter: Waiter::Nobody,
            rank: Rank::Unproven,
            ..old
        });
    }

    fn change_wait(&mut self, place: &AddressKey, change: impl FnOnce(Cooling) -> Cooling) {
        if let Some(old) = self.cooling(place) {
            self.store_cooling(place, change(old));
        }
    }

    fn cooling(&self, place: &AddressKey) -> Option<Cooling> {
        match self.state.hold(&place.space, place.address)? {
            Hold::Waiting { cooling, .. } => Some(Arc::unwrap_or_clone(cooling)),
            _ => None,
        }
    }

    /// Stores a cool-down with the end that follows from it, unless that has passed.
    pub(super) fn store_cooling(&mut self, place: &AddressKey, cooling: Cooling) {
        let life_ms = self.state.life_ms(&place.space, place.address, &cooling);
        let until = cooling.released.plus_ms(life_ms);
        let lasts = life_ms > 0 && until > self.now();
        let cooling = lasts.then(|| Arc::new(Cooling { until, ..cooling }));
        self.write(Write::Cooling(place.clone(), cooling));
    }
}

fn key(space: &str, address: IpAddr) -> AddressKey {
    AddressKey { space: space.to_owned(), address }
}
