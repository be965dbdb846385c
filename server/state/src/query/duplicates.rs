//! Finds addresses that several running pods have. For people only: no decision depends on it.
//!
//! The cluster assigns no address that has an owner. But another plugin can assign one that is in use, and a
//! report can name one that the cluster had lost or released.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::vm::Vm;
use crate::model::record::{Allocation, Origin};
use crate::model::types::{AddressKey, AttachmentKey, Kept, Pod};
use crate::rules::recovery::certainty::Certainty;

/// Most users that are returned for one address.
const MAX_USERS: usize = 8;

/// Most owners of one address that are looked at.
const LOOKED_AT: usize = 128;

/// A container that has an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressUser {
    /// Its attachment.
    pub attachment: AttachmentKey,
    /// Its pod.
    pub pod: Pod,
    /// Where it has the address from.
    pub origin: Origin,
    /// Its node has not named it since the cluster lost data, so it may have ended.
    pub is_only_in_backup: bool,
}

impl State {
    /// Whether all addresses of a container are also recorded for it under another name of its node.
    pub fn is_under_two_names(&self, allocation: &Allocation) -> bool {
        let is_itself = |other: Arc<Allocation>| {
            other.attachment.node != allocation.attachment.node
                && (&other.attachment.container_id, &other.boot_id)
                    == (&allocation.attachment.container_id, &allocation.boot_id)
        };
        allocation.addresses.iter().all(|held| {
            let owners = self.owners_of(&held.pool.space, held.address.addr());
            owners.take(LOOKED_AT).map(Packed::unpack).any(is_itself)
        })
    }
}

impl AddressUser {
    fn of(state: &State, owner: &Allocation) -> AddressUser {
        AddressUser {
            is_only_in_backup: state.certainty(owner) <= Certainty::InBackup,
            attachment: owner.attachment.clone(),
            pod: owner.pod.clone(),
            origin: owner.origin,
        }
    }

    /// Whether both stand for one pod or virtual machine. An import may have guessed the container,
    /// and a static pod has another uid in Kubernetes than on its node.
    fn is_same(&self, other: &AddressUser) -> bool {
        let (ours, theirs) = (&self.pod, &other.pod);
        let is_guess = [self, other]
            .iter()
            .any(|one| one.origin == Origin::Imported || one.pod.uid.is_empty());
        let is_namesake = !ours.name.is_empty()
            && (&ours.namespace, &ours.name) == (&theirs.namespace, &theirs.name);
        let is_same_container = self.attachment.container_id == other.attachment.container_id;
        let is_same_uid = !ours.uid.is_empty() && ours.uid == theirs.uid;
        let is_same_pod = is_same_container || is_same_uid || (is_guess && is_namesake);
        let vm = Vm::of(&self.attachment, ours);
        (self.attachment.node == other.attachment.node && is_same_pod)
            // Its node was renamed.
            || (is_same_container && is_same_uid)
            || (vm.is_some() && vm == Vm::of(&other.attachment, theirs))
    }
}

impl State {
    /// The addresses that have several users, each with the first of them. The one to delete comes last, apart from those that are only in
    /// the backup. `unrecorded` are users that only their nodes know. An owner counts unless it `has_stopped`: what is unknown may run.
    pub fn duplicates(
        &self,
        unrecorded: &BTreeMap<AddressKey, Vec<AddressUser>>,
        has_stopped: impl Fn(&AttachmentKey) -> bool,
    ) -> impl Iterator<Item = (AddressKey, Vec<AddressUser>)> {
        let shared = self.family_indexes().flat_map(|(space, family, index)| {
            let key = move |number: &u128| AddressKey {
                space: space.to_owned(),
                address: family.address(*number),
            };
            index.shared.keys().map(key)
        });
        let places: BTreeSet<AddressKey> = shared.chain(unrecorded.keys().cloned()).collect();
        places.into_iter().filter_map(move |place| {
            let (space, address) = (&place.space, place.address);
            let uses = |owner: &Allocation| {
                let mut held = owner.addresses.iter().filter(|held| held.kept != Some(Kept::Spare));
                held.any(|held| held.is(space, address)) && !has_stopped(&owner.attachment)
            };
            let owners = self.owners_of(space, address).take(LOOKED_AT).map(Packed::unpack);
            let mut owners = Vec::from_iter(owners.filter(|owner| uses(owner)));
            owners.sort_by_key(|owner| owner.made_wall_ms);
            let owners = owners.iter().map(|owner| AddressUser::of(self, owner));
            let mut all =
                Vec::from_iter(owners.chain(unrecorded.get(&place).into_iter().flatten().cloned()));
            // A pod is easier to start again than a virtual machine.
            all.sort_by_cached_key(|it| {
                (it.is_only_in_backup, Vm::of(&it.attachment, &it.pod).is_none())
            });
            let mut users: Vec<AddressUser> = Vec::new();
            for user in all {
                if users.len() < MAX_USERS && !users.iter().any(|known| known.is_same(&user)) {
                    users.push(user);
                }
            }
            (users.len() > 1 && !self.is_returned(space, address)).then_some((place, users))
        })
    }
}
