//! What the identity of a pod means for its addresses (docs/develop/semantics.md#identities).

use std::net::IpAddr;

use quorate_proto::identity::{Identity, Origin};

use crate::packed::Packed;
use crate::planted::{self, Bug};
use crate::record::{Allocation, Cooling};
use crate::state::State;
use crate::types::{AttachmentKey, Pod};
use crate::version::Rule;

/// The identity of a pod, if it is expected to return. A pod without a namespace has none.
fn returning(pod: &Pod) -> Option<Identity<'_>> {
    let identity = Identity::of(&pod.name, pod.identity.as_deref());
    if identity.origin == Origin::Numbered && planted::is(Bug::IgnoresNumberedPods) {
        return None;
    }
    (identity.returns() && !pod.namespace.is_empty()).then_some(identity)
}

/// An interface of a virtual machine. Apart from imported ones, only allocations of the same one
/// may have an address in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VmInterface {
    cluster: String,
    namespace: String,
    name: String,
    network: String,
    ifname: String,
}

impl VmInterface {
    /// `None` unless the pod is a launcher pod.
    pub(crate) fn of(attachment: &AttachmentKey, pod: &Pod) -> Option<VmInterface> {
        let identity = returning(pod).filter(|found| found.origin == Origin::VirtualMachine)?;
        Some(VmInterface {
            cluster: attachment.node.cluster.clone(),
            namespace: pod.namespace.clone(),
            name: identity.name.to_owned(),
            network: attachment.network.clone(),
            ifname: attachment.ifname.clone(),
        })
    }

    /// The same for a packed allocation. Those of other pods are not unpacked.
    pub(crate) fn of_packed(packed: &Packed) -> Option<VmInterface> {
        let launcher = packed.unpack_launcher()?;
        VmInterface::of(&launcher.attachment, &launcher.pod)
    }
}

impl State {
    /// `CLUSTER/NAMESPACE/NAME` for which the addresses of this pod wait once they are released.
    pub fn returning_identity(&self, attachment: &AttachmentKey, pod: &Pod) -> Option<String> {
        let identity = returning(pod).filter(|_| self.follows(Rule::Identities))?;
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
        let identity = returning(pod).filter(|_| is_upgraded).map(|identity| identity.name);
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
    ) -> impl Iterator<Item = &Packed> + use<'_> {
        let vm = VmInterface::of(attachment, pod).filter(|_| self.follows(Rule::Identities));
        vm.into_iter().flat_map(|vm| self.allocations.of_vm(&vm))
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

    /// Whether this pod and the owner of an allocation are launcher pods of one virtual machine.
    pub(crate) fn is_same_vm(
        &self,
        attachment: &AttachmentKey,
        pod: &Pod,
        other: &Allocation,
    ) -> bool {
        let vm = VmInterface::of(attachment, pod).filter(|_| self.follows(Rule::Identities));
        vm.is_some() && vm == VmInterface::of(&other.attachment, &other.pod)
    }
}
