//! What the identity of a pod means for its addresses (docs/develop/semantics.md#identities).

use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::identity::{Identity, LAUNCHER_PREFIX, Origin, is_cut};

use crate::packed::Packed;
use crate::record::{Allocation, Cooling, Rank};
use crate::state::State;
use crate::types::{AttachmentKey, Pod};
use crate::version::Rule;
use quorate_bugs::planted;

/// The identity of a pod, if it is expected to return. A pod without a namespace has none.
fn returning(pod: &Pod) -> Option<Identity<'_>> {
    let identity = Identity::of(&pod.name, pod.identity.as_deref());
    planted!(IgnoresNumberedPods if identity.origin == quorate_proto::identity::Origin::Numbered => return None);
    (identity.returns() && !pod.namespace.is_empty()).then_some(identity)
}

/// A virtual machine. Apart from imported ones, only its allocations may have an address in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Vm {
    cluster: String,
    namespace: String,
    name: String,
}

impl Vm {
    /// `None` unless the pod is a launcher pod.
    pub(crate) fn of(attachment: &AttachmentKey, pod: &Pod) -> Option<Vm> {
        let identity = returning(pod).filter(|found| found.origin == Origin::VirtualMachine)?;
        Some(Vm {
            cluster: attachment.node.cluster.clone(),
            namespace: pod.namespace.clone(),
            name: identity.name.to_owned(),
        })
    }

    /// The same for a packed allocation. Those of other pods are not unpacked.
    pub(crate) fn of_packed(packed: &Packed) -> Option<Vm> {
        let launcher = packed.unpack_launcher()?;
        Vm::of(&launcher.attachment, &launcher.pod)
    }

    /// `CLUSTER/NAMESPACE/NAME`, for which its addresses wait.
    pub(crate) fn identity(&self) -> String {
        format!("{}/{}/{}", self.cluster, self.namespace, self.name)
    }
}

/// Whether two attachments have the same network and interface name.
pub(crate) fn is_same_interface(one: &AttachmentKey, other: &AttachmentKey) -> bool {
    (&one.network, &one.ifname) == (&other.network, &other.ifname)
}

/// Whether `CLUSTER/NAMESPACE/NAME` is the identity of a virtual machine.
pub(crate) fn is_of_vm(identity: &str) -> bool {
    identity.rsplit('/').next().is_some_and(|name| name.starts_with(LAUNCHER_PREFIX))
}

/// The rank of an address that waits for `CLUSTER/NAMESPACE/NAME`, if nothing else is known.
pub(crate) fn rank_by_name(identity: &str) -> Rank {
    let name = identity.rsplit('/').next().unwrap_or_default();
    let is_numbered = Identity::of(name, None).origin == Origin::Numbered;
    if is_numbered && !name.starts_with(LAUNCHER_PREFIX) { Rank::Unproven } else { Rank::Named }
}

impl State {
    /// The identity of a pod, if it is expected to return and the cluster's version knows its kind.
    fn identity<'a>(&self, pod: &'a Pod) -> Option<Identity<'a>> {
        let rule = if is_cut(&pod.name) { Rule::NamesLongVms } else { Rule::Identities };
        returning(pod).filter(|_| self.follows(rule))
    }

    /// The virtual machine of a launcher pod.
    pub(crate) fn vm(&self, attachment: &AttachmentKey, pod: &Pod) -> Option<Vm> {
        self.identity(pod).and_then(|_| Vm::of(attachment, pod))
    }

    /// Whether the addresses of a pod wait for it only because its name ends in a number.
    pub(crate) fn is_numbered(&self, pod: &Pod) -> bool {
        self.identity(pod).is_some_and(|identity| identity.origin == Origin::Numbered)
    }

    /// The rank of an allocation's own addresses once they are released.
    pub(crate) fn rank(&self, owner: &Allocation) -> Rank {
        let identity = self.identity(&owner.pod).filter(|_| self.follows(Rule::RanksResting));
        match identity.map(|identity| identity.origin) {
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

    /// `CLUSTER/NAMESPACE/NAME` for which a resting address waits.
    pub fn waits_for<'a>(&self, cooling: &'a Cooling) -> Option<&'a str> {
        Some(cooling.pod_uid.as_str()).filter(|text| self.reads_as_identity(text))
    }

    /// The uid under which a pod finds its resting addresses. Uids and identities share a field, so
    /// a uid that could be taken for an identity counts as none. Kubernetes makes no such uids.
    pub(crate) fn usable_uid<'a>(&self, pod: &'a Pod) -> &'a str {
        if self.reads_as_identity(&pod.uid) { "" } else { &pod.uid }
    }

    fn reads_as_identity(&self, text: &str) -> bool {
        self.follows(Rule::Identities) && text.matches('/').nth(1).is_some()
    }

    /// The identities of the reservations that fit a pod: its name and its identity, each with and
    /// without its cluster.
    pub(crate) fn reservation_names(&self, attachment: &AttachmentKey, pod: &Pod) -> Vec<String> {
        let is_upgraded = self.follows(Rule::Identities);
        let identity = self.identity(pod).map(|identity| identity.name);
        let identity = identity.filter(|name| *name != pod.name);
        let own = (!pod.namespace.is_empty() && !pod.name.is_empty()).then_some(pod.name.as_str());
        let mut names = Vec::new();
        for name in own.into_iter().chain(identity) {
            names.push(format!("{}/{name}", pod.namespace));
            if is_upgraded {
                names.push(format!("{}/{}/{name}", attachment.node.cluster, pod.namespace));
            }
        }
        names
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
        // An index knows no cluster version, and may hold pods that are not launcher pods yet.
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
            let mut given = self.owners_of(space, address).filter(|owner| !owner.is_foreign());
            self.is_shared(space, address) && given.nth(1).is_some()
        })?;
        (!self.is_same_vm(attachment, pod, held)).then(|| shared.address.addr())
    }

    /// Whether this pod and the owner of an allocation are launcher pods of one virtual machine. Below
    /// cluster version 3, network and interface must be the same too.
    pub(crate) fn is_same_vm(
        &self,
        attachment: &AttachmentKey,
        pod: &Pod,
        other: &Allocation,
    ) -> bool {
        let vm = self.vm(attachment, pod);
        vm.is_some()
            && vm == self.vm(&other.attachment, &other.pod)
            && (self.follows(Rule::KeepsGuestAddresses)
                || is_same_interface(attachment, &other.attachment))
    }
}
