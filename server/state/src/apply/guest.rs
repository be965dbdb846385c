//! The addresses that the guest of a virtual machine may use stay owned while any of its launcher
//! pods lives (docs/develop/semantics.md#virtual-machines).
//!
//! They are kept in the allocations of the later launcher pods. So they are as safe as any address
//! in use, and the ledgers of those pods bring them back in a recovery.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_proto::limits::MAX_KEPT;

use crate::AddressStatus;
use crate::apply::Apply;
use crate::apply::pick::Pick;
use crate::command::{Allocate, Claim, Claimed};
use crate::identity::{Vm, is_of_vm, is_same_interface};
use crate::outcome::EventKind;
use crate::packed::Packed;
use crate::record::{Allocation, Assigned, Kept};
use crate::recovery::is_same_address;
use crate::state::State;
use crate::types::{AttachmentKey, Dns, Pod, PoolKey};
use crate::version::Rule;
use quorate_bugs::planted;

/// Most allocations of one virtual machine that count: the newest ones.
const MAX_LAUNCHERS: usize = 64;

/// The allocations of a virtual machine, as one of its launcher pods sees them.
#[derive(Default)]
pub(super) struct Launchers {
    /// Those of the other interfaces of its own container.
    own: Vec<Arc<Allocation>>,
    /// Those of other pods. The one that changed last comes first.
    others: Vec<Arc<Allocation>>,
}

impl State {
    /// Whether launcher pods keep the addresses of the earlier ones.
    pub(super) fn keeps_guest_addresses(&self) -> bool {
        planted!(DropsGuestAddress => return false);
        self.follows(Rule::KeepsGuestAddresses)
    }

    /// Empty for other pods than launcher pods, and below cluster version 3.
    pub(super) fn launchers_around(&self, attachment: &AttachmentKey, pod: &Pod) -> Launchers {
        let mut found = Launchers::default();
        if !self.keeps_guest_addresses() {
            return found;
        }
        for launcher in self.all_launchers(attachment, pod).take(MAX_LAUNCHERS) {
            if is_same_container(&launcher.attachment, attachment) {
                found.own.extend(Some(launcher).filter(|own| own.attachment != *attachment));
            } else if pod.uid.is_empty() || launcher.pod.uid != pod.uid {
                found.others.push(launcher);
            }
        }
        found
    }

    /// The allocations of a virtual machine that a recovery has confirmed, and the others.
    fn reported_launchers(&self, vm: &Vm) -> (Vec<Arc<Allocation>>, Vec<Arc<Allocation>>) {
        let all = self.allocations.of_vm(vm).take(MAX_LAUNCHERS).map(Packed::unpack);
        all.partition(|launcher| self.is_confirmed(launcher))
    }

    /// Whether a launcher pod may become an owner of an address: this cluster has given it to no
    /// other pod. An imported address can have such an owner. That may be a gone pod of a backup, but only
    /// its agent can tell: a ledger can lack a pod that runs.
    fn may_keep(&self, heir: &Allocation, held: &Assigned) -> bool {
        let owners = self.owners_of(&held.pool.space, held.address.addr()).map(Packed::unpack);
        let mut given = owners.filter(|owner| !owner.is_foreign());
        given.all(|owner| self.is_same_vm(&heir.attachment, &heir.pod, &owner))
    }

    /// Whether an address that may be from an earlier start passes to these launcher pods as spare: another
    /// pod has it too, or another plugin may give it to any pod. That must not look like a duplicate.
    fn is_unsure(&self, heirs: &[Arc<Allocation>], held: &Assigned) -> bool {
        let mut owners = self.owners_of(&held.pool.space, held.address.addr()).map(Packed::unpack);
        heirs.iter().filter(|heir| self.is_confirmed(heir)).all(|heir| heir.is_foreign())
            || heirs.first().is_some_and(|heir| {
                owners.any(|owner| !self.is_same_vm(&heir.attachment, &heir.pod, &owner))
            })
    }

    /// Whether a spare address in a ledger record can no longer be that of its virtual machine. The
    /// record does not show that the cluster took it away.
    pub(super) fn is_out_of_date(&self, spare: &Claimed, claim: &Claim) -> bool {
        let mut owners = self.owners_of(&spare.space, spare.address.addr()).map(Packed::unpack);
        !self.can_be_owned(spare)
            || owners.any(|owner| {
                (!owner.is_foreign() || self.vm(&owner.attachment, &owner.pod).is_some())
                    && self.is_confirmed(&owner)
                    && !self.is_same_vm(&claim.attachment, &claim.pod, &owner)
            })
    }

    /// Whether only the request's virtual machine has an address, and on no interface.
    pub(super) fn is_only_kept(&self, request: &Allocate, space: &str, address: IpAddr) -> bool {
        let mut owners = self.owners_of(space, address).map(Packed::unpack).peekable();
        owners.peek().is_some()
            && owners.all(|owner| {
                self.is_same_vm(&request.attachment, &request.pod, &owner)
                    && owner.kept().any(|held| held.is(space, address))
            })
    }
}

impl Launchers {
    /// The allocations whose addresses an interface may share, the best one first.
    ///
    /// KubeVirt can rename interfaces in a migration. They are added in the same order in each pod,
    /// so the counterpart of a renamed one is the oldest whose addresses the container still lacks.
    pub(super) fn counterparts(&self, of: &AttachmentKey) -> Vec<&Allocation> {
        let is_open = |other: &&Allocation| {
            !self.own.iter().any(|own| {
                (own.attachment.ifname == other.attachment.ifname
                    && own.attachment.ifname != of.ifname)
                    || other.own().any(|held| has(own.own(), held))
            })
        };
        let mut open: Vec<_> = self.others.iter().map(Arc::as_ref).filter(is_open).collect();
        open.sort_by_cached_key(|other| {
            let theirs = &other.attachment;
            let pod = self.others.iter().position(|one| is_same_container(&one.attachment, theirs));
            let names = (theirs.ifname != of.ifname, theirs.network != of.network);
            (!self.is_current(theirs), names, pod, other.made)
        });
        open
    }

    /// Whether a container has an address in common with the one that changed last. If not, it is
    /// left from an earlier start of the virtual machine, by a lost DEL or by a backup.
    fn is_current(&self, container: &AttachmentKey) -> bool {
        let addresses = |of| {
            let all = self.others.iter().filter(move |one| is_same_container(&one.attachment, of));
            all.flat_map(|one| one.own())
        };
        self.others.first().is_some_and(|last| {
            addresses(container).any(|held| has(addresses(&last.attachment), held))
        })
    }

    /// The addresses that the other pods keep for this reason.
    pub(super) fn keeping(&self, why: Kept) -> impl Iterator<Item = &Assigned> {
        let all = self.others.iter().flat_map(|other| &other.addresses);
        all.filter(move |held| held.kept == Some(why))
    }

    /// What a new interface keeps: the addresses of the other pods in its networks. Of a pod with an
    /// interface of the same name, only that one counts.
    fn inheritance(
        &self,
        of: &AttachmentKey,
        is_near: impl Fn(&Assigned) -> bool,
    ) -> Vec<Assigned> {
        let counts = |other: &&Arc<Allocation>| {
            let is_namesake = |one: &Arc<Allocation>| {
                is_same_container(&one.attachment, &other.attachment)
                    && is_same_interface(&one.attachment, of)
            };
            is_namesake(other) || !self.others.iter().any(is_namesake)
        };
        let others = self.others.iter().filter(counts);
        let mut all: Vec<_> = others
            .flat_map(|other| other.addresses.iter().map(|held| as_kept(other, held)))
            .collect();
        all.retain(|held| is_near(held) && !self.own.iter().any(|own| has(own.own(), held)));
        // An address stays spare if its newest owner says so: an older one may be a gone pod of a backup.
        let oldest_first = self.others.iter().rev().flat_map(|other| &other.addresses);
        let last: BTreeMap<_, _> =
            oldest_first.map(|held| ((&held.pool.space, held.address.addr()), held.kept)).collect();
        for held in &mut all {
            if last.get(&(&held.pool.space, held.address.addr())) == Some(&Some(Kept::Spare)) {
                held.kept = Some(Kept::Spare);
            }
        }
        // If launcher pods still disagree about an address, or not all fit, that of the guest counts.
        all.sort_by_key(|held| held.kept);
        all
    }
}

impl Apply<'_> {
    /// Adds the addresses of the other launcher pods to a new allocation.
    pub(super) fn inherit(&self, new: &mut Allocation, request: &Allocate) {
        let mut launchers = self.state.launchers_around(&new.attachment, &new.pod);
        // In a recovery, the addresses of the others may belong to other pods by now.
        launchers.others.retain(|other| self.state.is_confirmed(other));
        // Limits do not count: the guest takes its address along to another rack.
        let is_near = |held: &Assigned| self.state.is_asked_for(request, held);
        for held in launchers.inheritance(&new.attachment, is_near) {
            if has_room(new, &held) && self.state.may_keep(new, &held) {
                new.addresses.push(held);
            }
        }
    }

    /// Passes an address of a launcher pod that has ended to another one, unless the virtual machine
    /// still owns it. Returns whether it did.
    pub(super) fn bequeath(&mut self, ended: &Allocation, held: &Assigned) -> bool {
        let state = &*self.state;
        let mut heirs = state.launchers_around(&ended.attachment, &ended.pod).others;
        heirs.retain(|heir| state.may_keep(heir, held));
        let mut owners = state.owners_of(&held.pool.space, held.address.addr()).map(Packed::unpack);
        if heirs.is_empty()
            || owners.any(|owner| state.is_same_vm(&ended.attachment, &ended.pod, &owner))
        {
            return false;
        }
        drop(owners);
        let mut held = as_kept(ended, held);
        if state.cluster.recovering.is_some() && state.is_unsure(&heirs, &held) {
            held.kept = Some(Kept::Spare);
        }
        self.keep(heirs, held)
    }

    /// Gives an address to the first of these allocations that has room, if possible to one in the
    /// same network. Its revision stays: that says what its node has confirmed.
    fn keep(&mut self, mut heirs: Vec<Arc<Allocation>>, held: Assigned) -> bool {
        heirs.retain(|heir| has_room(heir, &held));
        let heir = heirs.iter().min_by_key(|heir| !heir.own().any(|own| is_near(own, &held)));
        let Some(mut heir) = heir.map(|heir| Allocation::clone(heir)) else { return false };
        self.end_rest(&held.pool.space, held.address.addr(), Some((&heir.attachment, &heir.pod)));
        self.event(EventKind::Allocated, &held.pool, held.address.addr(), &heir);
        heir.addresses.push(held);
        self.store(&heir);
        true
    }

    /// Gives the addresses that wait for virtual machines to the launcher pods that run. They began
    /// to wait below cluster version 3. In a recovery they may still turn out to be those of other pods.
    pub(super) fn keep_resting_addresses(&mut self) {
        if self.state.cluster.recovering.is_some() {
            return;
        }
        let vms: Vec<_> = self.state.allocations.vms().cloned().collect();
        vms.iter().for_each(|vm| self.keep_resting_addresses_of(vm));
    }

    /// The same for a pod with addresses of another plugin. It may be the target of a migration
    /// whose source has ended before this one was found.
    pub(super) fn keep_for_found(&mut self, attachment: &AttachmentKey, pod: &Pod) {
        if let Some(vm) = self.state.vm(attachment, pod)
            && self.state.cluster.recovering.is_none()
        {
            self.keep_resting_addresses_of(&vm);
        }
    }

    /// Takes the addresses that another plugin gave to a launcher pod from the other virtual machines
    /// that have them as spare. An address can stay with only one machine, and this one uses it.
    pub(super) fn take_from_spares(&mut self, found: &Allocation) {
        if self.state.vm(&found.attachment, &found.pod).is_none() {
            return;
        }
        for own in found.own() {
            self.take_spare(&own.pool.space, own.address.addr(), &found.attachment, &found.pod);
        }
    }

    /// Takes an address from the virtual machines that have it as spare, except that of this pod.
    pub(super) fn take_spare(
        &mut self,
        space: &str,
        address: IpAddr,
        by: &AttachmentKey,
        pod: &Pod,
    ) {
        let is_it = |held: &Assigned| held.kept == Some(Kept::Spare) && held.is(space, address);
        let owners = self.state.owners_of(space, address).map(Packed::unpack);
        let keepers = owners
            .filter(|owner| owner.kept().any(is_it) && !self.state.is_same_vm(by, pod, owner));
        for mut keeper in keepers.map(Arc::unwrap_or_clone).collect::<Vec<_>>() {
            for held in keeper.addresses.extract_if(.., |held| is_it(held)).collect::<Vec<_>>() {
                self.event(EventKind::Collected, &held.pool, address, &keeper);
            }
            self.store(&keeper);
        }
    }

    /// The last step of a recovery: passes on the addresses that wait for virtual machines, and the
    /// [unsure](State::is_unsure) ones of launcher pods that no node has reported. Later the state cannot tell
    /// such a pod from the source of a migration.
    pub(super) fn keep_after_recovery(&mut self) {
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
                if is_lacking && state.is_unsure(&heirs, held) {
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
            self.keep_resting_addresses_of(vm);
        }
    }

    /// Marks a spare address as the guest's, because a ledger says so. It may have passed as
    /// [unsure](State::is_unsure) before that report.
    pub(super) fn mark_for_guest(&mut self, keeper: &AttachmentKey, claimed: &Claimed) {
        let Some(own) = self.state.allocations.get(keeper) else { return };
        let mut own = Arc::unwrap_or_clone(own);
        let held = own.addresses.iter_mut().find(|held| is_same_address(held, claimed));
        if let Some(held) = held.filter(|held| held.kept == Some(Kept::Spare)) {
            held.kept = Some(Kept::Guest);
            self.store(&own);
        }
    }

    /// Lets the addresses of a launcher pod from another plugin wait for its virtual machine, if a
    /// report has it as gone. It may have migrated while the cluster was lost, and then the ledger of
    /// the target lacks them.
    pub(super) fn rest_for_guest(&mut self, gone: &Claim) {
        planted!(IgnoresGoneLaunchers => return);
        let Claim { attachment, pod, imported, .. } = gone.clone();
        if !imported
            || !self.state.keeps_guest_addresses()
            || self.state.vm(&attachment, &pod).is_none()
        {
            return;
        }
        let ended = Allocation { attachment, pod, ..Allocation::default() };
        let own = gone.addresses.iter().map(|one| (one, None));
        for (claimed, kept) in own.chain(gone.kept.iter().map(|(one, why)| (one, Some(*why)))) {
            let (space, address) = (&claimed.space, claimed.address.addr());
            let is_open = match self.state.address(space, address) {
                AddressStatus::Allocated(_) => false,
                AddressStatus::Cooling(rest) => !self.state.waits_for(&rest).is_some_and(is_of_vm),
                _ => true,
            };
            if is_open
                && !self.state.is_returned(space, address)
                && let Some(choice) = self.state.network_of(claimed)
            {
                self.end_rest(space, address, Some((&ended.attachment, &ended.pod)));
                let held = Assigned { kept, ..self.assign(&Pick { choice: &choice, address }) };
                self.cool_down(&held, &ended);
            }
        }
    }

    /// Not before the last step of a recovery: the addresses may turn out to be those of other pods.
    fn keep_resting_addresses_of(&mut self, vm: &Vm) {
        if !self.state.keeps_guest_addresses() {
            return;
        }
        let identity = vm.identity();
        let resting: Vec<(String, IpAddr)> = (self.state.sides())
            .flat_map(|(space, family, side)| {
                let all = side.all_resting_for(&identity);
                let all = all.filter(|number| !side.gateways.contains_key(number));
                all.map(move |number| (space.to_owned(), family.address(number)))
            })
            .collect();
        for (space, address) in resting {
            let pools = self.state.pools_of_address(&space, address);
            let Some(pool) = pools.first().and_then(|key| self.state.pool(key)) else { continue };
            let Ok(net) = IpNet::new(address, pool.spec.cidr.prefix_len()) else { continue };
            let heirs = self.state.allocations.of_vm(vm).take(MAX_LAUNCHERS).map(Packed::unpack);
            let heirs: Vec<_> = heirs.collect();
            let mut held = kept(net, pool.spec.key.clone(), Kept::Guest);
            if self.state.is_unsure(&heirs, &held) {
                held.kept = Some(Kept::Spare);
            }
            self.keep(heirs, held);
        }
    }
}

/// An address as a launcher pod keeps it.
pub(super) fn kept(address: IpNet, pool: PoolKey, why: Kept) -> Assigned {
    Assigned {
        address,
        gateway: None,
        pool,
        routes: Vec::new(),
        dns: Dns::default(),
        kept: Some(why),
    }
}

/// An address of a launcher pod, as another one keeps it. The pod's own address was given for a
/// migration if the pod keeps that of the guest beside it.
fn as_kept(owner: &Allocation, held: &Assigned) -> Assigned {
    let is_target = owner.kept().any(|one| one.kept == Some(Kept::Guest) && is_near(one, held));
    let why = held.kept.unwrap_or(if is_target { Kept::Spare } else { Kept::Guest });
    kept(held.address, held.pool.clone(), why)
}

/// Whether an allocation lacks an address, and can keep one more.
pub(super) fn has_room(heir: &Allocation, held: &Assigned) -> bool {
    heir.kept().count() < MAX_KEPT && !has(heir.addresses.iter(), held)
}

fn has<'a>(mut addresses: impl Iterator<Item = &'a Assigned>, wanted: &Assigned) -> bool {
    addresses.any(|held| held.is(&wanted.pool.space, wanted.address.addr()))
}

/// Whether two addresses are in the same subnet.
fn is_near(one: &Assigned, other: &Assigned) -> bool {
    one.pool.space == other.pool.space && one.address.contains(&other.address.addr())
}

fn is_same_container(one: &AttachmentKey, other: &AttachmentKey) -> bool {
    (&one.node, &one.container_id) == (&other.node, &other.container_id)
}
