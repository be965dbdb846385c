//! The virtual machine of a launcher pod, by which its allocations are found.

use quorate_bugs::planted;
use quorate_proto::identity::{Identity, LAUNCHER_PREFIX, Origin};

use crate::model::types::{AttachmentKey, Pod};

/// The identity of a pod, if addresses can wait for it. A pod without a namespace has none.
pub(crate) fn returning(pod: &Pod) -> Option<Identity<'_>> {
    let identity = Identity::of(&pod.name, pod.identity.as_deref());
    planted!(IgnoresNumberedPods if identity.origin == Origin::Numbered => return None);
    let can_wait = identity.returns() || identity.origin == Origin::CutName;
    (can_wait && !pod.namespace.is_empty()).then_some(identity)
}

/// Whether it is a launcher pod whose name does not tell its virtual machine.
pub(crate) fn is_of_unknown_vm(pod: &Pod) -> bool {
    Identity::of(&pod.name, pod.identity.as_deref()).origin == Origin::CutName
}

/// A virtual machine. Its allocations may have an address in common without a conflict.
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
