//! What a run does. A plan is drawn from a seed; it is plain data, so that it can be saved and made smaller.

mod draw;

use anyhow::ensure;
use serde::{Deserialize, Serialize};

use crate::faults::FaultKind;

/// One run. The same plan gives the same run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Plan {
    /// Only in a [saved](crate::saved) plan: the faults and answers that its run must have, as a campaign lists them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reaches: Vec<String>,
    /// Only in the saved plan of a known fault: a part of the finding that its run must have, such as `G1: `.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fails_with: Option<String>,
    /// Only in such a plan: the run neither avoids nor excuses the known limits of old volumes and renamed nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub meets_limits: bool,
    /// Seed of everything that is drawn during the run.
    pub seed: u64,
    /// How long clients call while faults come and go, in milliseconds.
    pub load_ms: u64,
    /// Number of replicas: 3 or 5 in a drawn plan.
    pub replicas: usize,
    /// Number of nodes with pods.
    pub nodes: usize,
    /// Number of pods that each node runs at a time.
    pub pods: usize,
    /// Number of further pods that come back under their names, on any node.
    #[serde(default)]
    pub services: u32,
    /// Number of virtual machines that migrate between the nodes.
    #[serde(default)]
    pub vms: u32,
    /// Their network does not set `liveMigration`, so each launcher pod gets addresses of its own.
    #[serde(default)]
    pub no_live_migration: bool,
    /// Their launcher pods have different names for the interface.
    #[serde(default)]
    pub renames: bool,
    /// Some launcher pods get a DEL and an ADD while they run, or a repeated ADD without their identity.
    #[serde(default)]
    pub changes_launchers: bool,
    /// In a recovery, the operator skips dead nodes and retires them only afterwards. Pods that have got their addresses
    /// since the backup share these with them until then.
    #[serde(default)]
    pub skips_dead_nodes: bool,
    /// The leader can die while that recovery is finished, and pods
    /// start for a while before the nodes are retired.
    #[serde(default)]
    pub retires_late: bool,
    /// After a restore, the operator also skips a further node that runs on without its agent.
    #[serde(default)]
    pub skips_running_node: bool,
    /// The replicas start on disks that a release of this cluster version has left. Old volumes are those disks again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_data: Option<u32>,
    /// Nodes of another Kubernetes cluster enrol and renew, until they are revoked, retired or replaced.
    #[serde(default)]
    pub enrols: bool,
    /// The agents of the nodes with pods enrol. Otherwise they can act for any node.
    #[serde(default)]
    pub enrols_workers: bool,
    /// Each part of a report has at most two records.
    #[serde(default)]
    pub splits_reports: bool,
    /// Some listings of the container runtimes fail.
    #[serde(default)]
    pub runtimes_fail: bool,
    /// Controllers retire the nodes that Kubernetes has deleted.
    #[serde(default)]
    pub deletes_nodes: bool,
    /// An operator retires, accepts, skips and renames two further machines at random, while their pods run.
    #[serde(default)]
    pub has_careless_operator: bool,
    /// Those machines also have a claim each, whose pod DRANET does not name.
    #[serde(default)]
    pub has_careless_claims: bool,
    /// Another network probes, and has devices on half of its addresses. So do new pods beside a node that runs on while it is
    /// skipped.
    #[serde(default)]
    pub probes: bool,
    /// Agents are killed or hang while they pass a call of the plugin on.
    #[serde(default)]
    pub interrupts_relays: bool,
    /// After all disks are lost, the procedure forms the next cluster. Otherwise `restore` or `cluster init` does.
    #[serde(default)]
    pub uses_procedure: bool,
    /// The backup has only the settings.
    #[serde(default)]
    pub saves_settings: bool,
    /// If not 0, the run has no pods and no other faults than this many losses of disks.
    #[serde(default)]
    pub losses: u32,
    /// If not 0, the run has only this many losses that controllers heal, with nodes and pods of its own.
    #[serde(default)]
    pub healings: u32,
    /// Number of addresses in the IPv4 pool.
    pub addresses: u32,
    /// Number of addresses in the IPv6 pool, from which each pod wants a second address. 0: there is no such pool.
    pub addresses_v6: u32,
    /// Cool-down of the pools, in milliseconds.
    pub cool_down_ms: u64,
    /// Number of log entries after which a replica makes a snapshot.
    pub snapshot_after: u64,
    /// Number of log entries that it keeps before the snapshot.
    pub keep_entries: u64,
    /// Time between checkpoints, in milliseconds.
    pub checkpoint_ms: u64,
    /// Shortest and longest sync of a disk, in microseconds.
    pub sync_us: (u64, u64),
    /// Shortest and longest delay of a message, in microseconds.
    pub delay_us: (u64, u64),
    /// How much too fast the clock of each replica runs, in millionths.
    pub drift_ppm: Vec<i32>,
    /// Faults, in the order in which they begin.
    pub faults: Vec<Fault>,
    /// If set, all disks are lost at once after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disaster: Option<Disaster>,
    /// If set, a second network begins with whereabouts, and an operator moves it to Quorate and back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whereabouts: Option<Whereabouts>,
    /// If set, another network has pools for racks, a node and a namespace, and a subnet for each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub racks: Option<Racks>,
    /// If set, further pods get addresses of the first pools for their claims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claims: Option<Claims>,
}

/// Pods with claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Claims {
    /// Number of such pods that each node runs at a time.
    pub pods: usize,
    /// DRANET sends the whole claim, and so names its pod.
    pub names_pods: bool,
    /// Agents are killed during calls of DRANET.
    #[serde(default)]
    pub kills_agents: bool,
}

/// The network with racks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Racks {
    /// The racks' pods are on bridges that are gateways, and their lists begin with a pool that does not exist.
    #[serde(default)]
    pub has_bridges: bool,
    /// Number of pods that each node runs in it at a time.
    pub pods: usize,
    /// Prefix length of a node's subnet.
    pub prefix: u8,
    /// When all its pods end and the operator deletes all subnets, in milliseconds since clients began to call. The nodes
    /// then get them in another order.
    pub drain_ms: u64,
    /// Each node has a pod in its subnet until then, and the operator declares every subnet afterwards. So what is saved at
    /// the drain has ended pods at the new gateways. The runtime goes on listing their
    /// sandboxes, so the agents leave those pods to the recovery.
    #[serde(default)]
    pub swaps_gateways: bool,
    /// The leader dies while the operator finishes the recovery, which decides the nodes and gateways of the subnets.
    #[serde(default)]
    pub loses_leader: bool,
    /// The controllers take every node for deleted, so that a silent one loses its empty subnets. The racks have selectors, and a
    /// plain pool and a second parent move between two networks each.
    #[serde(default)]
    pub changes: bool,
}

/// The network of whereabouts. It comes with a spare node, which runs only one pod of this network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Whereabouts {
    /// Number of addresses for pods.
    pub addresses: u8,
    /// Number of pods that each of the other nodes runs in it at a time.
    pub pods: usize,
    /// When the first takeover begins, in milliseconds since clients began to call.
    pub start_ms: u64,
    /// From when on the operator declares a pool for the range.
    pub apply_ms: u64,
    /// People and tools also change the definition without `quoratectl`.
    pub is_careless: bool,
    /// A virtual machine migrates in it.
    #[serde(default)]
    pub has_vm: bool,
    /// A second one does, so whereabouts gives addresses that the other one keeps.
    #[serde(default)]
    pub has_second_vm: bool,
    /// A further one has a definition of its own that always names whereabouts, and gets addresses that no pod has had.
    #[serde(default)]
    pub has_stray_vm: bool,
    /// Another network has used Quorate for another part of the range, so its pool is not new. The pool's bounds change too.
    #[serde(default)]
    pub has_neighbour: bool,
    /// How long there is no cluster in a disaster, in milliseconds. whereabouts goes on meanwhile.
    #[serde(default)]
    pub outage_ms: u64,
}

/// How the next cluster begins when all disks of the last one are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Disaster {
    /// Without data: a new cluster is initialized while the nodes and their pods live on.
    #[serde(rename = "born")]
    Initialized,
    /// From a backup.
    Restored {
        /// When the backup was made, in milliseconds since clients began to call.
        backup_ms: u64,
    },
    /// From copies of all disks. The cluster does not know that it has lost anything.
    OldVolumes {
        /// When the copies were made, in milliseconds since clients began to call.
        copy_ms: u64,
    },
}

/// A fault of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Fault {
    /// Kind of fault.
    pub kind: FaultKind,
    /// When it begins, in milliseconds since clients began to call.
    pub at_ms: u64,
    /// How long it lasts, in milliseconds.
    pub lasts_ms: u64,
    /// A random number that decides the rest, such as which replica it affects.
    pub pick: u64,
}

impl Fault {
    /// A node is cut off for so long that the controllers release its empty subnets.
    pub(crate) fn silent_node(at_ms: u64, pick: u64) -> Fault {
        Fault { kind: FaultKind::PartitionNode, at_ms, lasts_ms: 1_500, pick }
    }
}

impl Plan {
    /// Checks that the plan can be run.
    ///
    /// # Errors
    /// A number is out of range.
    pub fn check(&self) -> anyhow::Result<()> {
        let ranges = [self.sync_us, self.delay_us];
        ensure!(
            (1..=9).contains(&self.replicas),
            "replicas is {}; it must be 1 to 9",
            self.replicas
        );
        ensure!(self.drift_ppm.len() == self.replicas, "driftPpm needs one value for each replica");
        ensure!(self.nodes > 0 && self.pods > 0, "nodes and pods must be at least 1");
        ensure!(
            (1..=65_534).contains(&self.addresses),
            "addresses is {}; it must be 1 to 65534",
            self.addresses
        );
        ensure!(
            self.whereabouts.is_none_or(|network| (2..=250).contains(&network.addresses)),
            "whereabouts.addresses must be 2 to 250"
        );
        ensure!(
            self.racks.is_none_or(|racks| (29..=31).contains(&racks.prefix)),
            "racks.prefix must be 29 to 31"
        );
        ensure!(
            ranges.iter().all(|(low, high)| low <= high),
            "syncUs and delayUs need the lower value first"
        );
        Ok(())
    }

    /// Whether it has a fault of this kind.
    pub(crate) fn has(&self, kind: FaultKind) -> bool {
        self.faults.iter().any(|fault| fault.kind == kind)
    }

    /// See [`Racks::changes`].
    pub fn changes_racks(&self) -> bool {
        self.racks.is_some_and(|racks| racks.changes)
    }

    /// See [`Racks::swaps_gateways`].
    pub(crate) fn swaps_gateways(&self) -> bool {
        self.racks.is_some_and(|racks| racks.swaps_gateways)
    }

    /// Number of further virtual machines, which stop between the backup and the recovery that skips a node.
    pub(crate) fn stopping_vms(&self) -> u32 {
        if self.retires_late && !self.no_live_migration { 3 } else { 0 }
    }

    /// Whether just one of a claim's two addresses can get a second owner in a recovery. Sandboxes have only one address then.
    pub(crate) fn disputes_claims(&self) -> bool {
        self.claims.is_some() && self.skips_dead_nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drawn_plans_are_valid_and_impossible_ones_are_refused() {
        for seed in 0..200 {
            Plan::draw(seed).check().unwrap();
        }
        let plan = || Plan::draw(1);
        assert!(Plan { replicas: 0, drift_ppm: Vec::new(), ..plan() }.check().is_err());
        assert!(Plan { drift_ppm: Vec::new(), ..plan() }.check().is_err());
        assert!(Plan { pods: 0, ..plan() }.check().is_err());
        assert!(Plan { delay_us: (2, 1), ..plan() }.check().is_err());
    }

    #[test]
    fn a_seed_always_gives_the_same_plan_and_json_keeps_it() {
        for seed in 0..200 {
            let plan = Plan::draw(seed);
            assert_eq!(plan, Plan::draw(seed));
            let json = serde_json::to_string(&plan).unwrap();
            assert_eq!(serde_json::from_str::<Plan>(&json).unwrap(), plan);
            assert!(plan.faults.is_sorted_by_key(|fault| fault.at_ms));
        }
    }

    #[test]
    fn three_hundred_seeds_have_every_kind_of_fault_but_a_replaced_machine() {
        let plans: Vec<Plan> = (0..300).map(Plan::draw).collect();
        for &kind in <FaultKind as strum::VariantArray>::VARIANTS {
            let found = plans.iter().any(|plan| plan.faults.iter().any(|fault| fault.kind == kind));
            assert_eq!(found, kind != FaultKind::NodeReplaced, "{}", kind.name());
        }
    }
}
