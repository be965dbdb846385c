//! What a run does. A plan is drawn from a seed; it is plain data, so that it can be saved and made smaller.

use anyhow::ensure;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde::{Deserialize, Serialize};

use crate::faults::FaultKind;

/// One run. The same plan gives the same run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Plan {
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
    /// since the backup lose these in a conflict.
    #[serde(default)]
    pub skips_dead_nodes: bool,
    /// They are skipped only at the newest cluster version, the leader can die while that recovery is finished, and pods
    /// start for a while before the nodes are retired.
    #[serde(default)]
    pub retires_late: bool,
    /// Nodes of another Kubernetes cluster enrol and renew, until they are revoked, retired or replaced.
    #[serde(default)]
    pub enrols: bool,
    /// Controllers retire the nodes that Kubernetes has deleted.
    #[serde(default)]
    pub deletes_nodes: bool,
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
    /// A killed DEL runs once more, and an ADD whose answer is lost is aborted before it is repeated. One claim of each
    /// node is prepared again as soon as old volumes answer.
    #[serde(default)]
    pub repeats_calls: bool,
    /// Agents are killed in a call, and some pods never get an answer. An ADD delivers its claim's spool first.
    #[serde(default)]
    pub interrupts_calls: bool,
    /// Before a disaster, one claim of each node loses its record, and DRANET leaves during its repeated ADD.
    #[serde(default)]
    pub loses_records: bool,
}

/// The network with racks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Racks {
    /// Number of pods that each node runs in it at a time.
    pub pods: usize,
    /// Prefix length of a node's subnet.
    pub prefix: u8,
    /// When all its pods end and the operator deletes all subnets, in milliseconds since clients began to call. The nodes
    /// then get them in another order.
    pub drain_ms: u64,
    /// Each node has a pod in its subnet until then, and the operator declares every subnet afterwards. So what is saved at
    /// the drain has ended pods at the new gateways. In the recovery, agents only report, so those pods are left until its end.
    #[serde(default)]
    pub swaps_gateways: bool,
    /// The leader dies while the operator finishes the recovery, which decides the nodes and gateways of the subnets.
    #[serde(default)]
    pub loses_leader: bool,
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

/// Largest number of faults in a run, without those of [`FaultKind::SINGLE`].
const MOST_FAULTS: usize = 10;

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

    /// Draws the plan of a seed.
    pub fn draw(seed: u64) -> Plan {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let load_ms = rng.random_range(2_000..=5_000);
        let replicas = if rng.random_bool(0.15) { 5 } else { 3 };
        let (nodes, pods) = (rng.random_range(1..=4), rng.random_range(1..=4));
        // Often fewer addresses than pods want, so that every released address is used again.
        let wanted = u32::try_from(nodes * pods).unwrap_or(u32::MAX);
        let addresses = match rng.random_range(0..4) {
            0 => wanted.max(2) - 1,
            1 => wanted,
            2 => wanted + 2,
            _ => wanted * 4,
        };
        // If only the IPv6 pool has too few, the request must not keep the IPv4 address that it could have had.
        let addresses_v6 = match rng.random_range(0..4) {
            0 => wanted.max(2) - 1,
            1 => wanted + 2,
            _ => 0,
        };
        let drifts = [0, 0, 0, 100, -100, 20_000, -20_000];
        let mut plan = Plan {
            seed,
            load_ms,
            replicas,
            nodes,
            pods,
            services: 0,
            vms: 0,
            no_live_migration: false,
            renames: false,
            changes_launchers: false,
            skips_dead_nodes: false,
            retires_late: false,
            enrols: false,
            deletes_nodes: false,
            addresses,
            addresses_v6,
            cool_down_ms: *[0, 0, 200, 2_000].choose(rng).unwrap_or(&0),
            snapshot_after: *[10, 20, 60, 400].choose(rng).unwrap_or(&60),
            keep_entries: *[0, 5, 30].choose(rng).unwrap_or(&5),
            checkpoint_ms: *[10, 50, 300].choose(rng).unwrap_or(&50),
            sync_us: *[(100, 400), (100, 5_000), (2_000, 20_000)]
                .choose(rng)
                .unwrap_or(&(100, 400)),
            delay_us: *[(50, 300), (50, 5_000), (500, 15_000)].choose(rng).unwrap_or(&(50, 300)),
            drift_ppm: (0..replicas).map(|_| *drifts.choose(rng).unwrap_or(&0)).collect(),
            faults: faults(rng, load_ms),
            disaster: None,
            whereabouts: None,
            racks: None,
            claims: None,
        };
        plan.add_parts(rng);
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan.drop_faults_beyond_the_guarantees();
        plan
    }

    /// See [`Racks::swaps_gateways`].
    pub(crate) fn swaps_gateways(&self) -> bool {
        self.racks.is_some_and(|racks| racks.swaps_gateways)
    }

    /// Adds what only some runs have. New draws go to the end, so that a seed keeps everything that it drew before they
    /// were added.
    fn add_parts(&mut self, rng: &mut SmallRng) {
        self.disaster = match rng.random_range(0..16) {
            0 => Some(Disaster::Initialized),
            1 => Some(Disaster::Restored { backup_ms: rng.random_range(100..self.load_ms) }),
            _ => None,
        };
        for kind in FaultKind::SINGLE {
            if rng.random_bool(0.1) {
                self.faults.push(fault(rng, kind, self.load_ms));
            }
        }
        if rng.random_bool(0.5) {
            self.add_names(rng);
        }
        if rng.random_bool(0.25) {
            self.add_whereabouts(rng);
        }
        if self.vms > 0 && self.whereabouts.is_none() && rng.random_bool(0.3) {
            self.change_launchers(rng);
        }
        self.enrols = rng.random_bool(0.3);
        if self.whereabouts.is_none() && !self.changes_launchers && rng.random_bool(0.4) {
            self.add_racks(rng);
        }
        // A takeover would wait for the agents of their nodes.
        self.deletes_nodes = self.whereabouts.is_none() && rng.random_bool(0.3);
        if self.whereabouts.is_none() && !self.changes_launchers && rng.random_bool(0.3) {
            self.add_claims(rng);
        }
        let may_skip = self.nodes > 1 && self.racks.is_none() && !self.deletes_nodes;
        if let Some(claims) = &mut self.claims {
            claims.repeats_calls = rng.random_bool(0.7);
            claims.interrupts_calls = claims.repeats_calls;
            claims.loses_records = claims.repeats_calls;
            if claims.interrupts_calls && may_skip && rng.random_bool(0.4) {
                self.addresses_v6 = self.addresses;
                let backup_ms = self.restore_late_backup(rng);
                self.skip_dead_node(rng, backup_ms);
            }
        } else if may_skip && self.shares_addresses() && rng.random_bool(0.8) {
            let backup_ms = self.restore_late_backup(rng);
            self.skip_dead_node(rng, backup_ms);
        }
        self.retires_late = self.skips_dead_nodes;
        self.addresses += self.stopping_vms();
        if self.addresses_v6 > 0 {
            self.addresses_v6 += self.stopping_vms();
        }
    }

    /// Number of further virtual machines, which stop between the backup and the recovery that skips a node.
    pub(crate) fn stopping_vms(&self) -> u32 {
        if self.retires_late && !self.no_live_migration { 3 } else { 0 }
    }

    /// Whether virtual machines have `liveMigration`, and nothing else changes their addresses.
    fn shares_addresses(&self) -> bool {
        self.vms > 0
            && !self.no_live_migration
            && !self.changes_launchers
            && self.whereabouts.is_none()
    }

    /// Whether a recovery can take one of a claim's two addresses. Sandboxes have only one then, so that the other stays.
    pub(crate) fn splits_claims(&self) -> bool {
        self.claims.is_some() && self.skips_dead_nodes
    }

    /// Adds pods with claims, addresses for them, and more often a reboot and a disaster.
    fn add_claims(&mut self, rng: &mut SmallRng) {
        let pods = rng.random_range(1..=2);
        self.claims = Some(Claims {
            pods,
            names_pods: rng.random_bool(0.8),
            repeats_calls: false,
            interrupts_calls: false,
            loses_records: false,
        });
        let more = u32::try_from(self.nodes * pods).unwrap_or(0) * rng.random_range(1..=3);
        self.addresses += more;
        if self.addresses_v6 > 0 {
            self.addresses_v6 += more;
        }
        // The agent looks at a claim only after 2.5 s.
        self.load_ms = self.load_ms.max(4_500);
        if self.swaps_gateways() {
            return;
        }
        if rng.random_bool(0.5) {
            self.faults.push(fault(rng, FaultKind::NodeReboot, self.load_ms));
        }
        if self.racks.is_none() {
            self.draw_disaster(rng);
        }
    }

    /// Gives half of the plans a disaster.
    fn draw_disaster(&mut self, rng: &mut SmallRng) {
        let at_ms = rng.random_range(100..self.load_ms);
        match rng.random_range(0..10) {
            0 => self.disaster = Some(Disaster::Initialized),
            1 | 2 => self.disaster = Some(Disaster::Restored { backup_ms: at_ms }),
            3 | 4 => self.disaster = Some(Disaster::OldVolumes { copy_ms: at_ms }),
            _ => {}
        }
    }

    /// Adds the network with racks, and more often a disaster, after which nodes must have their subnets back.
    fn add_racks(&mut self, rng: &mut SmallRng) {
        let (pods, prefix) = (rng.random_range(1..=2), rng.random_range(29..=31));
        let drain_ms = rng.random_range(500..self.load_ms / 2);
        self.draw_disaster(rng);
        let mut swaps_gateways = false;
        // What is saved then has the subnets for other nodes than those that use them.
        if let Some(Disaster::Restored { backup_ms: at } | Disaster::OldVolumes { copy_ms: at }) =
            &mut self.disaster
            && rng.random_bool(0.7)
        {
            *at = drain_ms;
            swaps_gateways = rng.random_bool(0.5);
        }
        if swaps_gateways {
            // Faults until the end of the drain would mostly keep the subnets from changing.
            self.faults
                .retain(|fault| fault.at_ms > drain_ms + 700 && fault.kind != FaultKind::Upgrade);
        }
        let loses_leader = self.disaster.is_some() && rng.random_bool(0.5);
        self.racks = Some(Racks { pods, prefix, drain_ms, swaps_gateways, loses_leader });
    }

    fn drop_faults_beyond_the_guarantees(&mut self) {
        if self.disaster.is_some() {
            // A node that has lost its ledger too could not report its containers, and their addresses would be
            // assigned twice.
            self.faults.retain(|fault| fault.kind != FaultKind::NodeFiles);
        }
        if matches!(self.disaster, Some(Disaster::OldVolumes { .. })) {
            // A record from before a node went back to a snapshot proves no loss: its container may have ended in the
            // time that was undone.
            self.faults.retain(|fault| fault.kind != FaultKind::NodeInThePast);
        }
    }

    /// Adds pods with lasting names, and addresses for them.
    fn add_names(&mut self, rng: &mut SmallRng) {
        (self.services, self.vms) = (rng.random_range(0..=3), rng.random_range(0..=2));
        let more = (self.services + self.vms) * rng.random_range(1..=3);
        self.addresses += more;
        if self.addresses_v6 > 0 {
            self.addresses_v6 += more;
        }
        (self.no_live_migration, self.renames) = (rng.random_bool(0.5), rng.random_bool(0.5));
    }

    /// Lets launcher pods change, often between a backup and its restore.
    fn change_launchers(&mut self, rng: &mut SmallRng) {
        self.changes_launchers = true;
        if rng.random_bool(0.4) {
            return;
        }
        // Launcher pods keep addresses.
        self.no_live_migration = true;
        let backup_ms = self.restore_late_backup(rng);
        if rng.random_bool(0.5) {
            self.skip_dead_node(rng, backup_ms);
        }
    }

    /// Restores a backup from after all faults, and returns its time. Other pods get released addresses at once.
    fn restore_late_backup(&mut self, rng: &mut SmallRng) -> u64 {
        let backup_ms = self.load_ms - rng.random_range(300..1_500);
        (self.disaster, self.cool_down_ms) = (Some(Disaster::Restored { backup_ms }), 0);
        self.faults.retain(|fault| fault.at_ms + fault.lasts_ms < backup_ms);
        backup_ms
    }

    /// Lets a node die right after the backup. The operator skips it in the recovery.
    fn skip_dead_node(&mut self, rng: &mut SmallRng, backup_ms: u64) {
        self.skips_dead_nodes = true;
        let dies = fault(rng, FaultKind::NodeDies, self.load_ms);
        self.faults.push(Fault { at_ms: backup_ms + 50, lasts_ms: 20, ..dies });
    }

    /// Adds the network of whereabouts, and the faults that matter most to a takeover.
    fn add_whereabouts(&mut self, rng: &mut SmallRng) {
        self.load_ms = self.load_ms.max(4_000);
        let (pods, start_ms) = (rng.random_range(1..=2), rng.random_range(500..1_200));
        let wanted = u8::try_from(self.nodes * pods).unwrap_or(u8::MAX);
        self.whereabouts = Some(Whereabouts {
            addresses: wanted * rng.random_range(1..=3) + 3,
            pods,
            start_ms,
            apply_ms: rng.random_range(0..self.load_ms),
            is_careless: rng.random_bool(0.5),
            has_vm: false,
            has_second_vm: false,
            has_stray_vm: false,
            outage_ms: 0,
        });
        for _ in 0..rng.random_range(0..=2) {
            self.faults.push(fault(rng, FaultKind::AgentHangs, self.load_ms));
        }
        // The agent of the spare node hangs when the takeover begins, and a new leader has never heard from it.
        if rng.random_bool(0.4) {
            let (at_ms, pick) = (start_ms - 100, self.nodes as u64);
            let hangs = Fault { kind: FaultKind::AgentHangs, at_ms, lasts_ms: 1_800, pick };
            self.faults.extend([hangs, Fault { kind: FaultKind::Transfer, lasts_ms: 20, ..hangs }]);
        }
        self.draw_disaster(rng);
        if let Some(network) = self.whereabouts.as_mut().filter(|_| rng.random_bool(0.6)) {
            network.has_vm = true;
            network.addresses += rng.random_range(2..=6);
            (self.no_live_migration, self.renames) = (rng.random_bool(0.5), rng.random_bool(0.5));
            network.has_second_vm = rng.random_bool(0.3);
            network.outage_ms = if rng.random_bool(0.7) { rng.random_range(200..1_000) } else { 0 };
            let recovers =
                matches!(self.disaster, Some(Disaster::Initialized | Disaster::Restored { .. }));
            network.has_stray_vm = recovers && rng.random_bool(0.7);
            if network.has_stray_vm {
                // Long enough for a migration.
                network.outage_ms = rng.random_range(700..1_500);
            }
        }
    }
}

/// Draws the faults of a run. Few runs have none; in most of them, several faults overlap.
fn faults(rng: &mut SmallRng, load_ms: u64) -> Vec<Fault> {
    let count = if rng.random_bool(0.05) { 0 } else { rng.random_range(1..=MOST_FAULTS) };
    // Some runs repeat one kind again and again.
    let kinds = FaultKind::repeated();
    let favourite = rng.random_bool(0.3).then(|| kinds[rng.random_range(0..kinds.len())]);
    let mut faults: Vec<Fault> = (0..count)
        .map(|_| {
            let kind = match favourite {
                Some(kind) if rng.random_bool(0.6) => kind,
                _ => kinds[rng.random_range(0..kinds.len())],
            };
            fault(rng, kind, load_ms)
        })
        .collect();
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

fn fault(rng: &mut SmallRng, kind: FaultKind, load_ms: u64) -> Fault {
    let (at_ms, lasts_ms) = (rng.random_range(50..load_ms), rng.random_range(20..=1_500));
    Fault { kind, at_ms, lasts_ms, pick: rng.random() }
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
    fn three_hundred_seeds_have_every_kind_of_fault() {
        let plans: Vec<Plan> = (0..300).map(Plan::draw).collect();
        for &kind in <FaultKind as strum::VariantArray>::VARIANTS {
            let found = plans.iter().any(|plan| plan.faults.iter().any(|fault| fault.kind == kind));
            assert!(found, "{}", kind.name());
        }
    }
}
