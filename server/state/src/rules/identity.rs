//! What the identity of a pod means for its addresses (docs/develop/semantics.md#identities).

use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::identity::{Identity, Origin, is_cut};

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::vm::{Vm, is_same_interface, returning};
use crate::model::command::Allocate;
use crate::model::record::{Allocation, Rank, Waiter};
use crate::model::replay::Old;
use crate::model::types::{AttachmentKey, NodeKey, Pod, Revision};

/// Most allocations of one identity that count as predecessors. Many pods can have one configured identity.
const MAX_PREDECESSORS: usize = 64;

impl State {
    /// The identity of a pod, if it is expected to return.
    fn identity<'a>(&self, pod: &'a Pod) -> Option<Identity<'a>> {
        let old = if is_cut(&pod.name) { Old::NoLongVmNames } else { Old::NoIdentities };
        let counts = |it: &Identity<'_>| it.origin != Origin::CutName || self.has_version_5();
        returning(pod).filter(|it| !self.replays(old) && counts(it))
    }

    /// The virtual machine of a launcher pod.
    pub(crate) fn vm(&self, attachment: &AttachmentKey, pod: &Pod) -> Option<Vm> {
        self.identity(pod).and_then(|_| Vm::of(attachment, pod))
    }

    /// Whether a request is known to be for a launcher pod that is not the target of a migration.
    pub(crate) fn is_vm_start(&self, request: &Allocate) -> bool {
        request.vm_start && self.has_version_5()
    }

    /// Whether the addresses of a pod wait for it only because its name ends in a number.
    pub(crate) fn is_numbered(&self, pod: &Pod) -> bool {
        self.identity(pod).is_some_and(|identity| identity.origin == Origin::Numbered)
    }

    /// The rank of an allocation's own addresses once they are released.
    pub(crate) fn rank(&self, owner: &Allocation) -> Rank {
        let identity = self.identity(&owner.pod).filter(|_| !self.replays(Old::NoRanks));
        match identity.map(|identity| identity.origin) {
            Some(_) if self.workload(owner).is_some() => Rank::Workload,
            Some(Origin::CutName) => Rank::Workload,
            Some(Origin::Numbered) if owner.has_returned => Rank::Returned,
            Some(Origin::Numbered) | None => Rank::Unproven,
            Some(_) => Rank::Named,
        }
    }

    /// `CLUSTER/NAMESPACE/NAME` for which the addresses of this pod wait once they are released.
    pub fn returning_identity(&self, attachment: &AttachmentKey, pod: &Pod) -> Option<String> {
        let identity = self.identity(pod)?;
        Some(format!("{}/{}/{}", attachment.node.cluster, pod.namespace, identity.name))
    }

    /// The same, unless it is a configured one, which any number of pods can have.
    pub(crate) fn identity_of_one(&self, owner: &Allocation) -> Option<String> {
        self.identity(&owner.pod).filter(|it| it.origin != Origin::Configured)?;
        self.returning_identity(&owner.attachment, &owner.pod)
    }

    /// The other nodes whose addresses this request could get if they were released, each with the revision since which it has
    /// them. None if the request needs no new address.
    pub fn predecessors(&self, request: &Allocate) -> Vec<(NodeKey, Revision)> {
        let Allocate { attachment, pod, live_migration, .. } = request;
        let has_own = self.allocations.get(attachment).is_some()
            || self.allocations.of_pod(attachment, &pod.uid).is_some();
        if has_own || *live_migration && self.vm(attachment, pod).is_some() {
            return Vec::new();
        }
        let identity = self.returning_identity(attachment, pod);
        let is_predecessor = |other: &Arc<Allocation>| {
            other.attachment.node != attachment.node
                && is_same_interface(&other.attachment, attachment)
                && self.returning_identity(&other.attachment, &other.pod) == identity
        };
        let alike = self.allocations.of_identity(pod).take(MAX_PREDECESSORS);
        let held = alike.map(Packed::unpack).filter(is_predecessor);
        let shown = identity.iter().flat_map(|it| self.shown_for(it, &attachment.ifname));
        held.map(|it| (it.attachment.node.clone(), it.revision)).chain(shown).collect()
    }

    /// The uid under which a pod finds its cooling addresses. One that would be [stored](Waiter::stored) like an
    /// identity counts as none.
    pub(crate) fn usable_uid<'a>(&self, pod: &'a Pod) -> &'a str {
        let is_unusable = !self.replays(Old::NoIdentities) && Waiter::reads_as_identity(&pod.uid);
        if is_unusable { "" } else { &pod.uid }
    }

    /// The identities of the reservations that fit a pod: its name and its identity, each with and
    /// without its cluster.
    pub(crate) fn reservation_names(&self, attachment: &AttachmentKey, pod: &Pod) -> Vec<String> {
        let has_identities = !self.replays(Old::NoIdentities);
        let identity = self.identity(pod).map(|identity| identity.name);
        let identity = identity.filter(|name| *name != pod.name);
        let own = (!pod.namespace.is_empty() && !pod.name.is_empty()).then_some(pod.name.as_str());
        let mut names = Vec::new();
        for name in own.into_iter().chain(identity) {
            names.push(format!("{}/{name}", pod.namespace));
            if has_identities {
                names.push(format!("{}/{}/{name}", attachment.node.cluster, pod.namespace));
            }
        }
        names
    }

    /// Whether the identity of a reservation is a pattern that fits a pod.
    pub(crate) fn fits_pattern(
        &self,
        pattern: &str,
        attachment: &AttachmentKey,
        pod: &Pod,
    ) -> bool {
        self.has_version_5()
            && match Vec::from_iter(pattern.split('/'))[..] {
                ["*"] => true,
                [namespace, "*"] => namespace == pod.namespace,
                [cluster, namespace, "*"] => {
                    cluster == attachment.node.cluster && namespace == pod.namespace
                }
                _ => false,
            }
    }

    /// The allocations of the launcher pods of this pod's virtual machine, for the same network and
    /// interface. The one that changed last comes first.
    pub(crate) fn launchers(
        &self,
        attachment: &AttachmentKey,
        pod: &Pod,
    ) -> impl Iterator<Item = Arc<Allocation>> {
        let all = self.all_launchers(attachment, pod);
        all.filter(move |launcher| is_same_interface(&launcher.attachment, attachment))
    }

    /// The same for all networks and interfaces.
    pub(crate) fn all_launchers(
        &self,
        attachment: &AttachmentKey,
        pod: &Pod,
    ) -> impl Iterator<Item = Arc<Allocation>> + use<'_> {
        let all = self.vm(attachment, pod).into_iter().flat_map(|vm| self.allocations.of_vm(&vm));
        // In a replay, the index may hold pods that do not count as launcher pods yet.
        all.map(Packed::unpack).filter(|launcher| self.identity(&launcher.pod).is_some())
    }

    /// An address of this allocation that must not pass to the pod: other launcher pods have it too,
    /// and the pod is not one of them.
    pub(crate) fn kept_by_vm(
        &self,
        held: &Allocation,
        attachment: &AttachmentKey,
        pod: &Pod,
    ) -> Option<IpAddr> {
        let shared = held.addresses.iter().find(|one| {
            let (space, address) = (&one.pool.space, one.address.addr());
            // A report can add an owner of any kind.
            let is_launcher = |owner: &&Packed| {
                self.replays(Old::ReportsOnlyInRecovery)
                    || self.is_same_vm(&held.attachment, &held.pod, &owner.unpack())
            };
            let given = self.owners_of(space, address).filter(|owner| !owner.is_foreign());
            let mut given = given.filter(is_launcher);
            self.is_shared(space, address) && given.nth(1).is_some()
        })?;
        (!self.is_same_vm(attachment, pod, held)).then(|| shared.address.addr())
    }

    /// Whether this pod and the owner of an allocation are launcher pods of one virtual machine.
    pub(crate) fn is_same_vm(
        &self,
        attachment: &AttachmentKey,
        pod: &Pod,
        other: &Allocation,
    ) -> bool {
        let vm = self.vm(attachment, pod);
        vm.is_some()
            && vm == self.vm(&other.attachment, &other.pod)
            && (!self.replays(Old::DropsGuestAddresses)
                || is_same_interface(attachment, &other.attachment))
    }
}
