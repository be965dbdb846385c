//! The addresses that the guest of a virtual machine may use stay owned while any of its launcher
//! pods lives (docs/develop/semantics.md#virtual-machines).
//!
//! They are kept in the allocations of the later launcher pods. So they are as safe as any address
//! in use, and the ledgers of those pods bring them back in a recovery.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_bugs::planted;
use quorate_proto::limits::MAX_KEPT;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::vm::{Vm, is_same_interface};
use crate::model::command::Allocate;
use crate::model::outcome::EventKind;
use crate::model::record::{Allocation, Assigned};
use crate::model::replay::Old;
use crate::model::types::{AttachmentKey, Dns, Kept, Pod, PoolKey};
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;

/// Most allocations of one virtual machine that count: the newest ones.
pub(crate) const MAX_LAUNCHERS: usize = 64;

/// The allocations of a virtual machine, as one of its launcher pods sees them.
#[derive(Default)]
pub(crate) struct Launchers {
    /// Those of the other interfaces of its own container.
    own: Vec<Arc<Allocation>>,
    /// Those of other pods. The one that changed last comes first.
    others: Vec<Arc<Allocation>>,
}

impl State {
    /// Whether launcher pods keep the addresses of the earlier ones.
    pub(crate) fn keeps_guest_addresses(&self) -> bool {
        planted!(DropsGuestAddress => return false);
        !self.replays(Old::DropsGuestAddresses)
    }

    /// Empty for other pods than launcher pods.
    pub(crate) fn launchers_around(&self, attachment: &AttachmentKey, pod: &Pod) -> Launchers {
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

    /// Whether the pod is a launcher pod whose virtual machine has another one.
    pub(crate) fn has_other_launcher(&self, attachment: &AttachmentKey, pod: &Pod) -> bool {
        !self.launchers_around(attachment, pod).others.is_empty()
    }

    /// Whether a launcher pod may become an owner of an address that its guest is not [known to use](State::is_in_use_by):
    /// this cluster has given it to no other pod, apart from those that only a backup knows.
    pub(crate) fn may_keep(&self, heir: &Allocation, held: &Assigned) -> bool {
        let owners = self.owners_of(&held.pool.space, held.address.addr()).map(Packed::unpack);
        let mut given = owners.filter(|owner| !owner.is_foreign());
        given.all(|owner| {
            self.is_same_vm(&heir.attachment, &heir.pod, &owner)
                || !self.replays(Old::ReportsOnlyInRecovery)
                    && self.certainty(&owner) <= Certainty::InBackup
        })
    }

    /// Whether a launcher pod is known to use an address, or to keep it for its guest. The next launcher pod must then keep it even
    /// beside an unrelated owner.
    fn is_in_use_by(&self, launcher: &Allocation, held: &Assigned) -> bool {
        let used = launcher.addresses.iter().filter(|it| it.kept != Some(Kept::Spare));
        !self.replays(Old::ReportsOnlyInRecovery)
            && self.certainty(launcher) > Certainty::InBackup
            && has(used, held)
    }

    /// Whether an address that may be from an earlier start passes to these launcher pods as spare: another
    /// pod has it too, or another plugin may give it to any pod. That must not look like a duplicate.
    pub(crate) fn must_be_spare(&self, heirs: &[Arc<Allocation>], held: &Assigned) -> bool {
        let mut owners = self.owners_of(&held.pool.space, held.address.addr()).map(Packed::unpack);
        heirs
            .iter()
            .filter(|heir| self.certainty(heir) > Certainty::Awaited)
            .all(|heir| heir.is_foreign())
            || heirs.first().is_some_and(|heir| {
                owners.any(|owner| !self.is_same_vm(&heir.attachment, &heir.pod, &owner))
            })
    }

    /// Whether only the request's virtual machine has an address, and on no interface.
    pub(crate) fn is_only_kept(&self, request: &Allocate, space: &str, address: IpAddr) -> bool {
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
    pub(crate) fn counterparts(&self, of: &AttachmentKey) -> Vec<&Allocation> {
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
    pub(crate) fn keeping(&self, why: Kept) -> impl Iterator<Item = &Assigned> {
        let all = self.others.iter().flat_map(|other| &other.addresses);
        all.filter(move |held| held.kept == Some(why))
    }

    /// What a new interface keeps: the addresses of the other pods in its networks. Of a pod with an
    /// interface of the same name, only that one counts.
    fn to_keep(&self, of: &AttachmentKey, is_near: impl Fn(&Assigned) -> bool) -> Vec<Assigned> {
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
    pub(crate) fn add_kept_addresses(&self, new: &mut Allocation, request: &Allocate) {
        let mut launchers = self.state.launchers_around(&new.attachment, &new.pod);
        // Until its node has reported, the addresses of a launcher pod may belong to other pods by now.
        launchers.others.retain(|other| self.state.certainty(other) > Certainty::Awaited);
        // Limits do not count: the guest takes its address along to another rack.
        let is_near = |held: &Assigned| self.state.is_asked_for(request, held);
        for mut held in launchers.to_keep(&new.attachment, is_near) {
            if self.state.is_vm_start(request) {
                held.kept = Some(Kept::Spare);
            }
            let is_in_use = || launchers.others.iter().any(|it| self.state.is_in_use_by(it, &held));
            if has_room(new, &held) && (self.state.may_keep(new, &held) || is_in_use()) {
                new.addresses.push(held);
            }
        }
    }

    /// Passes an address of a launcher pod that has ended to another one, unless the virtual machine
    /// still owns it. Returns whether it did.
    pub(crate) fn bequeath(&mut self, ended: &Allocation, held: &Assigned) -> bool {
        let state = &*self.state;
        let mut heirs = state.launchers_around(&ended.attachment, &ended.pod).others;
        // Most pods are no launcher pods, and every DEL comes here.
        if heirs.is_empty() {
            return false;
        }
        // The pod's next sandbox may have inherited the address, although it is not a launcher pod.
        let next = state.allocations.of_pod(&ended.attachment, &ended.pod.uid);
        let is_in_use =
            state.is_in_use_by(ended, held) && next.is_none_or(|next| !has(next.own(), held));
        heirs.retain(|heir| is_in_use || state.may_keep(heir, held));
        let mut owners = state.owners_of(&held.pool.space, held.address.addr()).map(Packed::unpack);
        if heirs.is_empty()
            || owners.any(|owner| state.is_same_vm(&ended.attachment, &ended.pod, &owner))
        {
            return false;
        }
        drop(owners);
        let mut held = as_kept(ended, held);
        if state.is_recovering() && state.must_be_spare(&heirs, &held) {
            held.kept = Some(Kept::Spare);
        }
        self.keep(heirs, held)
    }

    /// Gives an address to the first of these allocations that has room, if possible to one in the
    /// same network. Its revision stays: that says what its node has reported.
    pub(crate) fn keep(&mut self, mut heirs: Vec<Arc<Allocation>>, held: Assigned) -> bool {
        heirs.retain(|heir| has_room(heir, &held));
        let heir = heirs.iter().min_by_key(|heir| !heir.own().any(|own| is_near(own, &held)));
        let Some(mut heir) = heir.map(|heir| Allocation::clone(heir)) else { return false };
        self.end_cool_down(
            &held.pool.space,
            held.address.addr(),
            Some((&heir.attachment, &heir.pod)),
        );
        self.event(EventKind::Allocated, &held.pool, held.address.addr(), &heir);
        heir.addresses.push(held);
        self.store(&heir);
        true
    }

    /// The same for a pod with addresses of another plugin. It may be the target of a migration
    /// whose source has ended before this one was found.
    pub(crate) fn keep_for_found(&mut self, attachment: &AttachmentKey, pod: &Pod) {
        if let Some(vm) = self.state.vm(attachment, pod)
            && !self.state.is_recovering()
        {
            self.keep_cooling_addresses_of(&vm);
        }
    }

    /// Takes the addresses that another plugin gave to a launcher pod from the other virtual machines
    /// that have them as spare. An address can stay with only one machine, and this one uses it.
    pub(crate) fn take_from_spares(&mut self, found: &Allocation) {
        if self.state.vm(&found.attachment, &found.pod).is_none() {
            return;
        }
        for own in found.own() {
            self.take_spare(&own.pool.space, own.address.addr(), &found.attachment, &found.pod);
        }
    }

    /// Takes an address from the virtual machines that have it as spare, except that of this pod.
    pub(crate) fn take_spare(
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

    /// Not before the last step of a recovery: the addresses may turn out to be those of other pods.
    pub(crate) fn keep_cooling_addresses_of(&mut self, vm: &Vm) {
        if !self.state.keeps_guest_addresses() {
            return;
        }
        let identity = vm.identity();
        let cooling: Vec<(String, IpAddr)> = (self.state.family_indexes())
            .flat_map(|(space, family, index)| {
                let all = index.all_cooling_for(&identity);
                let all = all.filter(|number| !index.gateways.contains_key(number));
                all.map(move |number| (space.to_owned(), family.address(number)))
            })
            .collect();
        for (space, address) in cooling {
            let pools = self.state.pools_of_address(&space, address);
            let Some(pool) = pools.first().and_then(|key| self.state.pool(key)) else { continue };
            let Ok(net) = IpNet::new(address, pool.spec.cidr.prefix_len()) else { continue };
            let heirs = self.state.allocations.of_vm(vm).take(MAX_LAUNCHERS).map(Packed::unpack);
            let heirs: Vec<_> = heirs.collect();
            let mut held = kept(net, pool.spec.key.clone(), Kept::Guest);
            if self.state.must_be_spare(&heirs, &held) {
                held.kept = Some(Kept::Spare);
            }
            self.keep(heirs, held);
        }
    }
}

/// An address as a launcher pod keeps it.
pub(crate) fn kept(address: IpNet, pool: PoolKey, why: Kept) -> Assigned {
    Assigned {
        address,
        gateway: None,
        pool,
        routes: Vec::new(),
        routers: Vec::new(),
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

/// Whether the guest of a launcher pod is taken to use one of its addresses.
pub(crate) fn is_of_guest(owner: &Allocation, held: &Assigned) -> bool {
    as_kept(owner, held).kept == Some(Kept::Guest)
}

/// Whether an allocation lacks an address, and can keep one more.
pub(crate) fn has_room(heir: &Allocation, held: &Assigned) -> bool {
    heir.kept().count() < MAX_KEPT && !has(heir.addresses.iter(), held)
}

pub(crate) fn has<'a>(
    mut addresses: impl Iterator<Item = &'a Assigned>,
    wanted: &Assigned,
) -> bool {
    addresses.any(|held| held.is(&wanted.pool.space, wanted.address.addr()))
}

/// Whether two addresses are in the same subnet.
fn is_near(one: &Assigned, other: &Assigned) -> bool {
    one.pool.space == other.pool.space && one.address.contains(&other.address.addr())
}

pub(crate) fn is_same_container(one: &AttachmentKey, other: &AttachmentKey) -> bool {
    (&one.node, &one.container_id) == (&other.node, &other.container_id)
}
