//! The models of Kubernetes, kubectl and whereabouts. `make takeover` uses the same files, so that both tests agree on
//! what the other programs do.

#[path = "../../../../testbed/tests/system/takeover/api.rs"]
pub(crate) mod api;
#[path = "../../../../testbed/tests/system/takeover/kubectl.rs"]
pub(super) mod kubectl;
#[path = "../../../../testbed/tests/system/takeover/whereabouts.rs"]
pub(super) mod whereabouts;

/// The folder of the program `kubectl`, which calls the model.
pub(super) const KUBECTL_FOLDER: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../testbed/tests/system/takeover/bin");

/// What the models need to know about pods.
pub(crate) mod pod {
    /// The interface of every pod that whereabouts sees.
    pub(crate) const INTERFACE: &str = "net1";
    /// The annotation with a pod's addresses.
    pub(crate) const NETWORK_STATUS: &str = "k8s.v1.cni.cncf.io/network-status";
}
