//! The kubectl commands that show a finding again.

use quorate_ctl_core::output::quote;

use crate::foreign::{Entry, IpPool, IpReservation, Kind, Kubectl, Meta};

/// Writes commands for the cluster that was read.
pub(crate) struct Show {
    kubectl: String,
}

impl Show {
    pub(crate) fn new(kubectl: &Kubectl) -> Show {
        Show { kubectl: kubectl.line() }
    }

    /// The state and addresses of the pod `NAMESPACE/NAME`.
    pub(crate) fn pod(&self, pod: &str) -> String {
        let (namespace, name) = pod.split_once('/').unwrap_or(("default", pod));
        format!("{} describe pod {}", self.kubectl, object(namespace, name))
    }

    pub(crate) fn definition(&self, meta: &Meta) -> String {
        self.field("net-attach-def", meta, ".spec.config")
    }

    pub(crate) fn pool(&self, pool: &IpPool) -> String {
        self.field(Kind::Pools.resource(), &pool.meta, ".spec")
    }

    pub(crate) fn entry(&self, pool: &IpPool, entry: &Entry) -> String {
        let path = format!(".spec.allocations.{}", entry.key);
        self.field(Kind::Pools.resource(), &pool.meta, &path)
    }

    /// The entries of all pools for a pod.
    pub(super) fn entries_of(&self, pod: &Meta) -> String {
        let (pools, podref) = (Kind::Pools.resource(), quote(&format!("\"{pod}\"")));
        format!("{} get {pools} -A -o json | grep -F -B3 {podref}", self.kubectl)
    }

    pub(crate) fn reservation(&self, reservation: &IpReservation) -> String {
        self.field("overlappingrangeipreservations", &reservation.meta, ".spec")
    }

    fn field(&self, kind: &str, meta: &Meta, path: &str) -> String {
        let object = object(&meta.namespace, &meta.name);
        format!("{} get {kind} {object} -o jsonpath='{{{path}}}'", self.kubectl)
    }
}

fn object(namespace: &str, name: &str) -> String {
    // A podref is free text, and must not become an option. No real name begins with a dash.
    format!("-n {} {}", quote(namespace), quote(name.trim_start_matches('-')))
}
