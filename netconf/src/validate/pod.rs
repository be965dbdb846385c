//! `--pod`: the identity that a pod would have in a network.

use quorate_proto::identity::{Identity, Origin, is_pod_name};
use serde_json::{Value, json};

use super::plan::Plan;
use crate::cni::args::Args;

/// A pod, by its namespace and name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodName {
    namespace: String,
    name: String,
}

impl PodName {
    /// Reads `NAMESPACE/NAME`; `None` if no pod can have that name.
    pub fn parse(text: &str) -> Option<PodName> {
        let (namespace, name) = text.split_once('/')?;
        let pod = PodName { namespace: namespace.to_owned(), name: name.to_owned() };
        (is_pod_name(namespace) && is_pod_name(name)).then_some(pod)
    }

    /// The arguments that a runtime passes for this pod.
    pub(super) fn args(&self) -> Args {
        Args {
            pod_namespace: self.namespace.clone(),
            pod_name: self.name.clone(),
            ..Args::default()
        }
    }
}

/// The identity of a pod in one network, and what it means for its addresses.
#[derive(Clone, Debug)]
pub struct PodIdentity {
    /// `NAMESPACE/NAME` of the pod.
    pub pod: String,
    /// `NAMESPACE/NAME` of its identity.
    pub identity: String,
    /// Whether its addresses wait for it.
    pub returns: bool,
    /// The rule that says so.
    pub why: &'static str,
    /// For a launcher pod: whether it shares its addresses in a migration.
    pub shares: Option<bool>,
}

impl PodIdentity {
    /// Applies the rules of the cluster.
    pub fn of(pod: &PodName, plan: &Plan) -> PodIdentity {
        let configured = plan.identity.of(&pod.name);
        let identity = Identity::of(&pod.name, configured.as_deref());
        PodIdentity {
            pod: format!("{}/{}", pod.namespace, pod.name),
            identity: format!("{}/{}", pod.namespace, identity.name),
            returns: identity.returns(),
            why: match identity.origin {
                Origin::Disabled => "the configuration sets an empty identity",
                Origin::CutName => {
                    "the name of its virtual machine has more than 42 characters, and no identity is set"
                }
                Origin::VirtualMachine => "it runs a virtual machine",
                Origin::Configured => "the configuration sets its identity",
                Origin::Numbered => "its name ends in a number",
                Origin::Other => "it is not named like db-0, and no identity is set",
            },
            shares: (identity.origin == Origin::VirtualMachine).then_some(plan.live_migration),
        }
    }

    /// For `-o json`.
    pub fn to_json(&self) -> Value {
        json!({"name": self.pod, "identity": self.identity, "returns": self.returns, "why": self.why,
            "shares": self.shares.unwrap_or(false)})
    }
}
