//! How a seed becomes a plan.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::{Claims, Disaster, Fault, Plan, Racks, Whereabouts};
use crate::faults::FaultKind;

/// Largest number of faults in a run, without those of [`FaultKind::SINGLE`].
const MOST_FAULTS: usize = 10;

impl Plan {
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
            reaches: Vec::new(),
            fails_with: None,
            meets_limits: false,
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
            skips_running_node: false,
            old_data: None,
            enrols: false,
            enrols_workers: false,
            splits_reports: false,
            runtimes_fail: false,
            deletes_nodes: false,
            has_careless_operator: false,
            has_careless_claims: false,
            probes: false,
            interrupts_relays: false,
            uses_procedure: false,
            saves_settings: false,
            losses: 0,
            healings: 0,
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
        plan.add_features(rng);
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan.drop_faults_beyond_the_guarantees();
        plan
    }

    /// Lets the agents enrol, split their reports, and meet runtimes that fail.
    fn vary_agents(&mut self, rng: &mut SmallRng) {
        self.enrols_workers = rng.random_bool(0.2);
        self.splits_reports = rng.random_bool(0.3);
        // In a recovery, an agent would then report ended pods, and their conflicts would wait for an operator.
        self.runtimes_fail = self.disaster.is_none() && rng.random_bool(0.25);
    }

    /// Lets the procedure recover from half of the disasters, and makes some runs of nothing else.
    fn add_procedure(&mut self, rng: &mut SmallRng) {
        self.uses_procedure = self.disaster.is_some() && rng.random_bool(0.5);
        // The judges expect that a skipped node keeps the addresses of the backup.
        let skips = self.skips_dead_nodes || self.skips_running_node;
        self.saves_settings = matches!(self.disaster, Some(Disaster::Restored { .. }))
            && !skips
            && rng.random_bool(0.5);
        if rng.random_bool(0.04) {
            (self.losses, self.faults, self.disaster) = (rng.random_range(1..=3), Vec::new(), None);
        } else if rng.random_bool(0.05) {
            (self.healings, self.faults, self.disaster) =
                (rng.random_range(1..=3), Vec::new(), None);
        }
    }

    /// Adds a fault of a machine, and the careless operator.
    fn add_mistakes(&mut self, rng: &mut SmallRng) {
        if let Some(kind) = FaultKind::OF_MACHINES.choose(rng).filter(|_| rng.random_bool(0.4)) {
            let fault = fault(rng, *kind, self.load_ms);
            // In a takeover, a copy can answer for its original.
            let is_covered = *kind != FaultKind::NodeCopied || self.whereabouts.is_none();
            self.faults.extend(is_covered.then_some(fault));
        }
        // A takeover would wait for the agents of its machines, and after old volumes they could begin a second recovery.
        self.has_careless_operator = self.whereabouts.is_none()
            && !self.runtimes_fail
            && !matches!(self.disaster, Some(Disaster::OldVolumes { .. }))
            && rng.random_bool(0.4);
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
            claims.kills_agents = rng.random_bool(0.5);
            if may_skip && rng.random_bool(0.5) {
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
        // A takeover would wait for the agent of that node.
        if let (Some(Disaster::Restored { backup_ms }), None) = (self.disaster, self.whereabouts)
            && rng.random_bool(0.5)
        {
            self.skip_running_node(rng, backup_ms);
        }
    }

    /// Adds the node without an agent, and sometimes an upgrade that the backup lacks.
    fn skip_running_node(&mut self, rng: &mut SmallRng, backup_ms: u64) {
        self.skips_running_node = true;
        if rng.random_bool(0.3) {
            self.faults.retain(|fault| fault.kind != FaultKind::Upgrade);
            let upgrade = fault(rng, FaultKind::Upgrade, self.load_ms);
            self.faults.push(Fault { at_ms: upgrade.at_ms.max(backup_ms + 100), ..upgrade });
        }
    }

    /// Whether virtual machines have `liveMigration`, and nothing else changes their addresses.
    fn shares_addresses(&self) -> bool {
        self.vms > 0
            && !self.no_live_migration
            && !self.changes_launchers
            && self.whereabouts.is_none()
    }

    /// Adds pods with claims, addresses for them, and more often a reboot and a disaster.
    fn add_claims(&mut self, rng: &mut SmallRng) {
        let pods = rng.random_range(1..=2);
        self.claims = Some(Claims { pods, names_pods: rng.random_bool(0.8), kills_agents: false });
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
        let (pods, prefix) =
            (rng.random_range(1..=2), *[29, 29, 30, 31].choose(rng).unwrap_or(&29));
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
            self.faults.retain(|fault| fault.at_ms > drain_ms + 700);
        }
        let loses_leader = self.disaster.is_some() && rng.random_bool(0.5);
        self.racks = Some(Racks {
            has_bridges: false,
            pods,
            prefix,
            drain_ms,
            swaps_gateways,
            loses_leader,
            changes: false,
        });
    }

    /// A new feature draws last, so that the rest of each seed's plan stays as it is.
    fn add_features(&mut self, rng: &mut SmallRng) {
        self.add_parts(rng);
        self.add_bridges(rng);
        self.old_data =
            rng.random_bool(0.1).then(|| rng.random_range(1..quorate_state::LOWEST_VERSION));
        self.vary_agents(rng);
        self.add_mistakes(rng);
        self.add_procedure(rng);
        self.add_changes_of_racks(rng);
        self.has_careless_claims = self.has_careless_operator && rng.random_bool(0.5);
        self.probes = rng.random_bool(if self.skips_running_node { 0.8 } else { 0.3 });
        // These parts need agents that stay down.
        let stops_agents =
            self.skips_running_node || self.has_careless_operator || self.healings > 0;
        self.interrupts_relays = !stops_agents && rng.random_bool(0.5);
        if let Some(network) = &mut self.whereabouts {
            network.has_neighbour = rng.random_bool(0.4);
        }
    }

    fn add_changes_of_racks(&mut self, rng: &mut SmallRng) {
        if let Some(racks) = &mut self.racks {
            racks.changes = rng.random_bool(0.5);
        }
        if self.changes_racks() && self.losses + self.healings == 0 {
            let at_ms = rng.random_range(50..self.load_ms);
            self.faults.push(Fault::silent_node(at_ms, rng.random()));
        }
    }

    fn add_bridges(&mut self, rng: &mut SmallRng) {
        if let Some(racks) = &mut self.racks {
            racks.has_bridges = rng.random_bool(0.5);
        }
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
            has_neighbour: false,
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
