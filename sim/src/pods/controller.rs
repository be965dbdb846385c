//! Pods that outlive their nodes: StatefulSets that restart and scale to zero, and virtual machines that migrate.

use quorate_proto::v1;
use rand::seq::IndexedRandom;

use super::kubelet::{Change, RunningPod, wait_until};
use super::networks::{Network, Pod};
use crate::cluster::Cluster;
use crate::event::{Identity, RunEvent};
use crate::node::Node;
use crate::runtime::world::{self, chance, pause};

const RESTARTED: &str = "named pod: restarted";
const SCALED_TO_ZERO: &str = "named pod: scaled to zero";
const FORCED: &str = "named pod: replaced while the old one runs";
const NODE_LOST: &str = "named pod: lost with its node";
const MIGRATED: &str = "VM: migrated";
const MIGRATED_BACK: &str = "VM: migrated back";
const FAILED: &str = "VM: failed to migrate";
const SOURCE_LOST: &str = "VM: lost its source node in a migration";
const RENAMED_SHARING: &str = "VM: interface renamed, with liveMigration";
const RENAMED_APART: &str = "VM: interface renamed, without liveMigration";
const UNDER_WHEREABOUTS: &str = "VM: source and target from whereabouts";
const TO_QUORATE: &str = "VM: source from whereabouts, target from Quorate";
const TO_WHEREABOUTS: &str = "VM: source from Quorate, target from whereabouts";
const REPLUGGED: &str = "VM: interface removed and added again";
const IDENTITY_DROPPED: &str = "VM: ADD repeated without the identity";
const BACK_AFTER_SKIP: &str = "VM: started again while a skipped node has its launcher pod";

/// What controllers do. A campaign must have seen all of it.
pub const STEPS: [&str; 16] = [
    RESTARTED,
    SCALED_TO_ZERO,
    FORCED,
    NODE_LOST,
    MIGRATED,
    MIGRATED_BACK,
    FAILED,
    SOURCE_LOST,
    RENAMED_SHARING,
    RENAMED_APART,
    UNDER_WHEREABOUTS,
    TO_QUORATE,
    TO_WHEREABOUTS,
    REPLUGGED,
    IDENTITY_DROPPED,
    BACK_AFTER_SKIP,
];

/// How the names of launcher pods begin.
pub(crate) const LAUNCHER: &str = "virt-launcher-";

/// Starts a controller for each name of the plan.
pub(super) fn start(cluster: &Cluster) {
    let network = Network::Storage;
    let controller = |identity| Controller { cluster: cluster.clone(), identity, network, pods: 0 };
    for number in 0..cluster.plan().services {
        let name = if number == 1 { CONFIGURED.to_owned() } else { format!("db-{number}") };
        world::spawn(0, controller(Identity::Service(name)).run_service());
    }
    for number in 0..cluster.plan().vms {
        world::spawn(0, controller(Identity::Vm(format!("vm{number}"))).run_vm());
    }
    for number in 0..cluster.plan().stopping_vms() {
        world::spawn(0, controller(Identity::Vm(format!("stopping{number}"))).stop_for_restore());
    }
    let Some(blue) = cluster.plan().whereabouts else { return };
    if blue.has_stray_vm {
        cluster.record(RunEvent::DefinitionChanged);
    }
    let vms =
        [("bluevm", blue.has_vm), ("bluevm2", blue.has_second_vm), (STRAY, blue.has_stray_vm)];
    for (name, exists) in vms {
        if exists {
            let vm = controller(Identity::Vm(name.to_owned()));
            world::spawn(0, Controller { network: Network::Blue, ..vm }.run_vm());
        }
    }
}

/// The service that has its identity from the configuration, and not from the names of its pods.
const CONFIGURED: &str = "mail";

/// See [`Whereabouts::has_stray_vm`](crate::plan::Whereabouts::has_stray_vm).
const STRAY: &str = "strayvm";

/// Keeps a pod of one identity running until the nodes wind down.
struct Controller {
    cluster: Cluster,
    identity: Identity,
    network: Network,
    /// Number of pods that it has made.
    pods: u32,
}

impl Controller {
    async fn run_service(mut self) {
        let mut force_deleted = None;
        while let Some(mut pod) = self.start_pod(None).await {
            pause(20, 600).await;
            if force_deleted.take().is_some() {
                self.record(FORCED);
            }
            if pod.is_lost() {
                self.record(NODE_LOST);
            } else if chance(15) {
                force_deleted = Some(pod);
            } else if chance(30) {
                pod.delete().await;
                self.record(SCALED_TO_ZERO);
                pause(300, 1_200).await;
            } else {
                pod.delete().await;
                self.record(RESTARTED);
            }
        }
    }

    async fn run_vm(mut self) {
        while let Some(pod) = self.start_pod(None).await {
            self.migrate(pod).await;
            pause(1, 400).await;
        }
    }

    /// Runs a virtual machine until a node dies. If that was its own, it starts again in the recovery or right after it,
    /// when another pod may have its address.
    async fn stop_for_restore(mut self) {
        let Some(pod) = self.start_pod(None).await else { return };
        let (cluster, node) = (self.cluster.clone(), pod.node.clone());
        wait_until(&node, || cluster.nodes().iter().any(Node::is_dead)).await;
        pod.delete().await;
        if !node.is_dead() {
            return;
        }
        wait_until(&node, || cluster.is_recovering()).await;
        if chance(60) {
            wait_until(&node, || !cluster.is_recovering()).await;
        }
        if let Some(pod) = self.start_pod(None).await {
            self.record(BACK_AFTER_SKIP);
            self.migrate(pod).await;
        }
    }

    /// Migrates a virtual machine again and again, until it stops.
    async fn migrate(&mut self, mut source: RunningPod) {
        let mut came_from = None;
        // The target of a failed migration may still be there during the next one.
        let mut terminating = None;
        let goes_on = if self.name() == STRAY { 97 } else { 80 };
        while !source.is_lost() && chance(goes_on) {
            pause(20, 300).await;
            let Some(mut target) = self.start_pod(Some(&source.node)).await else { return };
            if target.is_renamed != source.is_renamed {
                let is_shared = !self.cluster.plan().no_live_migration;
                self.record(if is_shared { RENAMED_SHARING } else { RENAMED_APART });
            }
            match (source.is_foreign, target.is_foreign) {
                (true, true) => self.record(UNDER_WHEREABOUTS),
                (true, false) => self.record(TO_QUORATE),
                (false, true) => self.record(TO_WHEREABOUTS),
                (false, false) => {}
            }
            // Often long enough for an agent to find the target.
            pause(20, if target.is_foreign { 1_000 } else { 500 }).await;
            drop(terminating.take());
            if source.is_lost() {
                self.record(SOURCE_LOST);
                source = target;
            } else if target.is_lost() || chance(30) {
                self.record(FAILED);
                terminating = Some(target);
            } else {
                let is_back = came_from.replace(source.node.name()) == Some(target.node.name());
                self.record(if is_back { MIGRATED_BACK } else { MIGRATED });
                std::mem::replace(&mut source, target).delete().await;
                if self.cluster.plan().changes_launchers && !self.change(&source).await {
                    break;
                }
            }
        }
        source.delete().await;
    }

    /// May change the only launcher pod of a virtual machine. Returns whether the machine can still migrate.
    async fn change(&self, pod: &RunningPod) -> bool {
        if chance(20) {
            if pod.change(Change::DropIdentity).await {
                self.record(IDENTITY_DROPPED);
            }
            pause(500, 3_000).await;
            return false;
        }
        if chance(40) {
            pause(200, 1_000).await;
            if !pod.change(Change::Replug).await {
                return false;
            }
            self.record(REPLUGGED);
            pause(200, 1_500).await;
        }
        true
    }

    /// Makes pods until one runs, if possible not on the node to `avoid`. `None` once the nodes wind down.
    async fn start_pod(&mut self, avoid: Option<&Node>) -> Option<RunningPod> {
        loop {
            let mut nodes = self.cluster.nodes();
            if nodes.iter().any(Node::is_winding_down) {
                return None;
            }
            nodes.retain(|node| node.lives() && !node.is_spare());
            if let Some(avoid) = avoid.filter(|_| nodes.len() > 1) {
                nodes.retain(|node| node.name() != avoid.name());
            }
            if let Some(node) = world::rng(|rng| nodes.choose(rng).cloned())
                && let Some(pod) = RunningPod::start(node, self.next_pod()).await
            {
                return Some(pod);
            }
            pause(20, 100).await;
        }
    }

    fn next_pod(&mut self) -> Pod {
        self.pods += 1;
        let end = format!("x{:04}", self.pods);
        let (name, identity) = match &self.identity {
            Identity::Vm(vm) => (format!("{LAUNCHER}{vm}-{end}"), None),
            Identity::Service(name) if name == CONFIGURED => {
                (format!("smtp-{end}"), Some(name.clone()))
            }
            Identity::Service(name) => (name.clone(), None),
        };
        let uid = format!("uid-{}-{}", self.name(), self.pods);
        let names = v1::Pod { namespace: "shop".to_owned(), name, uid, identity };
        let is_vm = matches!(self.identity, Identity::Vm(_));
        let is_renamed = is_vm && self.cluster.plan().renames && chance(50);
        let (identity, is_stray) = (Some(self.identity.clone()), self.name() == STRAY);
        Pod { names, identity, is_renamed, is_stray, network: self.network, ..Pod::default() }
    }

    fn name(&self) -> &str {
        let (Identity::Service(name) | Identity::Vm(name)) = &self.identity;
        name
    }

    fn record(&self, step: &'static str) {
        self.cluster.record(RunEvent::Step { name: self.name().to_owned(), step });
    }
}
