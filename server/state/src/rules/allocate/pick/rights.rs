//! Which pod has a right to an address: by a reservation, or because the address waits for it.

use quorate_bugs::planted;

use super::{Search, part_of};
use crate::index::packed::Packed;
use crate::index::space::FamilyIndex;
use crate::model::command::Allocate;
use crate::model::number::Family;
use crate::model::outcome::Refusal;
use crate::model::record::{Allocation, Rank, Reservation};
use crate::rules::allocate::choice::Choice;
use crate::rules::guests::is_same_container;

impl<'a> Search<'_, 'a> {
    /// The rank of an address that waits for another pod. A reservation for this pod overrules that.
    pub(super) fn rank_for_another(&self, index: &FamilyIndex, number: u128) -> Option<Rank> {
        planted!(GivesWaitingAddress => return None);
        let cooling = index.cooling.get(&number).filter(|it| it.until > self.now)?;
        let waiter = self.state.waits_for(cooling).filter(|_| self.state.has_version_5())?;
        let is_ours = self.identity.as_deref() == Some(waiter)
            || index.reservation_over(number).is_some_and(|it| self.is_ours(it));
        (!is_ours).then_some(cooling.rank)
    }

    /// Whether the pod names a set for the family of a choice.
    pub(super) fn has_set(&self, choice: &Choice) -> bool {
        self.request.among.iter().any(|(first, _)| Family::of(*first) == choice.span.family)
    }

    /// Whether this is an earlier pod of the same replica or virtual machine, which will release its addresses.
    pub(super) fn is_predecessor(&self, owner: &Allocation) -> bool {
        self.state.has_version_5()
            && self.identity.is_some()
            && self.state.identity_of_one(owner) == self.identity
            && self.is_another(owner)
    }

    /// Whether an owner is neither this pod nor the source of its migration.
    fn is_another(&self, owner: &Allocation) -> bool {
        let Allocate { attachment, pod, .. } = self.request;
        let is_same_pod = !pod.uid.is_empty() && owner.pod.uid == pod.uid;
        !is_same_pod
            && !is_same_container(&owner.attachment, attachment)
            && (self.state.is_vm_start(self.request)
                || !self.state.is_same_vm(attachment, pod, owner))
    }

    /// Whether the pod gets the addresses of a reservation if it names them.
    pub(super) fn may_name(&self, reservation: &Reservation) -> bool {
        let Allocate { attachment, pod, .. } = self.request;
        let pattern = reservation.spec.identity.as_deref();
        pattern.is_some_and(|it| self.state.fits_pattern(it, attachment, pod))
    }

    /// Refuses a pod whose reserved address another pod has, unless a further one is there for it. The target of a migration
    /// must start beside its source.
    pub(super) fn check_reserved(&self, choices: &'a [Choice]) -> Result<(), Refusal> {
        let in_use = |choice: &'a Choice| {
            let (space, index) =
                (self.state.spaces.get(&choice.pool.space)?, self.family_index(choice)?);
            let own = self.names.iter().flat_map(|name| space.reservations_of(name));
            let lowest_in_use = own.filter_map(|it| part_of(choice, it)).filter_map(|part| {
                index.owners.range(part.first..=part.last).find_map(|(number, owner)| {
                    let owner = Some(Packed::unpack(owner)).filter(|it| self.is_another(it))?;
                    self.allows(choice, number).then_some((number, owner))
                })
            });
            let (number, owner) = lowest_in_use.min_by_key(|(number, _)| *number)?;
            let address = choice.span.family.address(number);
            Some(Refusal::ReservedInUse { address, holder: owner.attachment.to_string() })
        };
        let refusal = choices.iter().filter(|_| self.state.has_version_5()).find_map(in_use);
        refusal.filter(|_| self.reserved(choices).is_none()).map_or(Ok(()), Err)
    }

    pub(crate) fn is_ours(&self, reservation: &Reservation) -> bool {
        reservation.spec.identity.as_ref().is_some_and(|identity| self.names.contains(identity))
    }
}
