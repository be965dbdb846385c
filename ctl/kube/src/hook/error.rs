//! Why a hook stops an install, an upgrade or an uninstall.

use quorate_ctl_core::error::PartError;

/// Helm prints these messages to the operator, so each one says how to go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HookError {
    #[error(
        "the {secret} has certificates of an authority that is not in the Secret quorate-ca. Replacing them would cut off \
         the replicas and nodes that run. Delete that Secret if it exists, and put the right authority there \
         (`kubectl -n {namespace} create secret tls quorate-ca --cert ca.crt --key ca.key`). Or set tls.method=provided"
    )]
    OtherAuthority { secret: String, namespace: String },
    #[error(
        "the authority in the Secret quorate-ca ends in {0} days, and all certificates with it. Replace it: see \
         docs/operate/certificates.md in the manual"
    )]
    AuthorityEnds(i64),
    #[error(
        "this namespace has volumes of replicas, but Quorate was last in use in namespace {0}. They do not know the \
         addresses that it assigned there, and would assign them again. Install into {0}, or delete the claims \
         data-quorate-* here. Only if it never assigned an address there, delete the ConfigMap quorate-installation instead"
    )]
    OutdatedVolumes(String),
    #[error(
        "the upgrade was not started, because a replica is missing ({0}). Restarting the others would stop new \
         addresses. Bring it back first: see docs/operate/replicas.md in the manual. If this upgrade is the repair, \
         set hooks.checkReplicas=false, and set it back to true afterwards"
    )]
    ReplicaMissing(String),
    #[error(
        "the upgrade was not started, because it would delete the pod of member {0}. Run `quoratectl member remove \
         {0}` first, or keep server.replicas as it was"
    )]
    MemberDropped(String),
    #[error(
        "the replicas are not ready ({0}). `kubectl describe pods` shows why: each one needs a node of its own, a \
         volume and its image. Then run `helm upgrade --install` again"
    )]
    ReplicasNotReady(String),
    #[error(
        "the cluster is recovering, and assigns no new addresses: Quorate was in use here before, and has lost data. \
         Run `quoratectl recover`, and then `helm upgrade --install` again"
    )]
    Recovering,
    #[error(
        "the replicas have lost data, and the controller has not healed that yet. Its log says what it waits for, and \
         `quoratectl recover` can take over. Then run `helm upgrade --install` again"
    )]
    Healing,
    #[error(
        "a majority of the replicas has lost its data. Run `quoratectl recover`, and then `helm upgrade --install` again"
    )]
    Lost,
    #[error(
        "node {0} has not reported whether it has addresses from an earlier installation. Look at its agent. If the \
         node is down and has none, run `quoratectl recovery skip-node {0}`. Then run `helm upgrade --install` again"
    )]
    NodeSilent(String),
    #[error(
        "{ready} of {wanted} agents are ready. `kubectl describe daemonset quorate-agent` and the agents' logs show \
         why. Check nodes.layout, and that the namespace allows privileged pods: see docs/operate/platforms.md in the \
         manual"
    )]
    AgentsNotReady { ready: usize, wanted: usize },
    #[error("the plugin's {verb} failed on this node: {why}. Look at the log of the node's agent")]
    Plugin { verb: &'static str, why: String },
    #[error(
        "Quorate was not uninstalled, because pods still have addresses from it ({0} in all). `quoratectl \
         address list` shows them. Delete these pods first: see docs/operate/uninstall.md in the manual"
    )]
    AddressesInUse(u64),
    #[error(
        "Quorate was not uninstalled, because it cannot tell whether addresses are in use ({0}). If you know that \
         none is, repeat `helm uninstall` with --no-hooks"
    )]
    UseUnknown(String),
    #[error(
        "this namespace has replicas of its own, and server.external would delete them. The other Quorate does not \
         know the addresses that they have assigned. Uninstall first: see docs/operate/uninstall.md in the manual"
    )]
    HasReplicas,
    #[error(
        "the agent of node {0} has not reached the replicas. Its log says why: see docs/operate/enrolment.md in the \
         manual. Then run `helm upgrade --install` again"
    )]
    AgentSilent(String),
    #[error(
        "the upgrade was not started, because it would refuse the shared certificate, which {0}. See \
         docs/operate/enrolment.md in the manual. To refuse it all the same, set hooks.checkReplicas=false"
    )]
    SharedInUse(String),
}

impl PartError for HookError {}

impl HookError {
    /// Whether waiting cannot help.
    pub(super) fn needs_a_person(&self) -> bool {
        matches!(
            self,
            HookError::OtherAuthority { .. }
                | HookError::AuthorityEnds(_)
                | HookError::OutdatedVolumes(_)
                | HookError::MemberDropped(_)
                | HookError::HasReplicas
                | HookError::Recovering
                | HookError::AddressesInUse(_)
        )
    }
}
