//! How the addresses of guests come back in a recovery.

use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::hold::Hold;
use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::index::vm::{Vm, is_of_vm};
use crate::model::command::{ReportedAddress, ReportedAttachment};
use crate::model::record::{Allocation, Assigned, Cooling, Rank, Waiter, is_same_address};
use crate::model::types::{AddressKey, AttachmentKey, Kept};
use crate::rules::allocate::choice::Pick;
use crate::rules::apply::Apply;
use crate::rules::guests::{MAX_LAUNCHERS, has, is_same_container, kept};
use crate::rules::recovery::certainty::Certainty;

impl Apply<'_> {
    /// At the end of a recovery, the addresses that no launcher pod has got cool down as at other times.
    /// Those of the lowest rank stop waiting for their virtual machine.
    pub(crate) fn end_waits_of_recovery(&mut self) {
        if !self.state.keeps_guest_addresses() {
            return;
        }
        let mut changed = Vec::new();
        for (space, family, index) in self.state.family_indexes() {
            for (number, old) in &index.cooling {
                let Some(identity) = self.state.waits_for(old).filter(|name| is_of_vm(name)) else {
                    continue;
                };
                let identity = (old.rank > Rank::Unproven).then_some(identity);
                let key = AddressKey { space: space.to_owned(), address: family.address(*number) };
                let cool_down_ms =
                    old.rank.lasts_ms(self.state.cool_down_ms(space, key.address, identity));
                let until = old.released.plus_ms(cool_down_ms);
                let waiter = identity.map_or(Waiter::Nobody, |it| Waiter::Identity(it.to_owned()));
                let new = Cooling { until, waiter, ..Cooling::clone(old) };
                if new != **old {
                    let rests = cool_down_ms > 0 && until > self.now();
                    changed.push(Write::Cooling(key, rests.then(|| Arc::new(new))));
                }
            }
        }
        changed.into_iter().for_each(|write| self.write(write));
    }

    /// The last step of a recovery: passes on the addresses that wait for virtual machines, and the
    /// [doubtful](State::must_be_spare) ones of launcher pods that no node has reported. Later the state cannot tell
    /// such a pod from the source of a migration.
    pub(crate) fn keep_after_recovery(&mut self) {
        if !self.state.keeps_guest_addresses() {
            return;
        }
        let vms: Vec<_> = self.state.allocations.vms().cloned().collect();
        for vm in &vms {
            let (_, unreported) = self.state.reported_launchers(vm);
            for held in unreported.iter().flat_map(|left| &left.addresses) {
                let state = &*self.state;
                let (mut heirs, _) = state.reported_launchers(vm);
                let is_lacking = !heirs.iter().any(|heir| has(heir.addresses.iter(), held));
                if is_lacking && state.must_be_spare(&heirs, held) {
                    heirs.retain(|heir| state.may_keep(heir, held));
                    // Each pod gets it: either end of a migration may be the one that stays.
                    while let Some(next) = heirs.first().map(|heir| heir.attachment.clone()) {
                        let of_pod =
                            heirs.extract_if(.., |heir| is_same_container(&heir.attachment, &next));
                        let spare = kept(held.address, held.pool.clone(), Kept::Spare);
                        self.keep(of_pod.collect(), spare);
                    }
                }
            }
            self.keep_cooling_addresses_of(vm);
        }
    }

    /// Marks a spare address as the guest's, because a ledger says so. It may have passed as
    /// [doubtful](State::must_be_spare) before that report.
    pub(crate) fn mark_for_guest(&mut self, keeper: &AttachmentKey, reported: &ReportedAddress) {
        let Some(own) = self.state.allocations.get(keeper) else { return };
        let mut own = Arc::unwrap_or_clone(own);
        let held = own.addresses.iter_mut().find(|held| is_same_address(held, reported));
        if let Some(held) = held.filter(|held| held.kept == Some(Kept::Spare)) {
            held.kept = Some(Kept::Guest);
            self.store(&own);
        }
    }

    /// Lets the addresses of a launcher pod from another plugin wait for its virtual machine, if a
    /// report has it as gone. It may have migrated while the cluster was lost, and then the ledger of
    /// the target lacks them.
    pub(crate) fn cool_down_for_guest(&mut self, gone: &ReportedAttachment) {
        planted!(IgnoresGoneLaunchers => return);
        let ReportedAttachment { attachment, pod, imported, .. } = gone.clone();
        if !imported
            || !self.state.keeps_guest_addresses()
            || self.state.vm(&attachment, &pod).is_none()
        {
            return;
        }
        let ended = Allocation { attachment, pod, ..Allocation::default() };
        let own = gone.addresses.iter().map(|one| (one, None));
        for (reported, kept) in own.chain(gone.kept.iter().map(|(one, why)| (one, Some(*why)))) {
            let (space, address) = (&reported.space, reported.address.addr());
            let is_open = match self.state.hold(space, address) {
                Some(Hold::Owned(_)) => false,
                Some(Hold::Waiting { identity, .. }) => !is_of_vm(&identity),
                _ => true,
            };
            if is_open
                && !self.state.is_returned(space, address)
                && let Some(choice) = self.state.network_of(reported)
            {
                self.end_cool_down(space, address, Some((&ended.attachment, &ended.pod)));
                let held = Assigned { kept, ..self.assign(&Pick { choice: &choice, address }) };
                self.cool_down(&held, &ended, false);
            }
        }
    }
}

impl State {
    /// The allocations of a virtual machine that count as running, and the others.
    fn reported_launchers(&self, vm: &Vm) -> (Vec<Arc<Allocation>>, Vec<Arc<Allocation>>) {
        let all = self.allocations.of_vm(vm).take(MAX_LAUNCHERS).map(Packed::unpack);
        all.partition(|launcher| self.certainty(launcher) > Certainty::Awaited)
    }

    /// Whether a spare address in a ledger record can no longer be that of its virtual machine. The
    /// record does not show that the cluster took it away.
    pub(crate) fn is_out_of_date(
        &self,
        spare: &ReportedAddress,
        record: &ReportedAttachment,
    ) -> bool {
        let mut owners = self.owners_of(&spare.space, spare.address.addr()).map(Packed::unpack);
        !self.can_be_owned(spare)
            || owners.any(|owner| {
                (!owner.is_foreign() || self.vm(&owner.attachment, &owner.pod).is_some())
                    && self.certainty(&owner) > Certainty::Awaited
                    && !self.is_same_vm(&record.attachment, &record.pod, &owner)
            })
    }
}
