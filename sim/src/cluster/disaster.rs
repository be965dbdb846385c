//! All disks are lost at once while containers live on. Another cluster replaces the lost one, with or without a
//! backup, and the nodes report which addresses their containers have.
//!
//! Or all disks go back to old copies. The cluster then answers ADDs in doubt, until it recovers or all nodes have reported.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{Either, select};
use quorate_proto::backup::Reader;
use quorate_proto::v1;
use quorate_server::codec::record;
use quorate_server::restore;
use quorate_server::runtime::Runtime;
use quorate_server::storage::{Disk, parse_record};
use quorate_state::Record;
use quorate_state::VERSION;
use quorate_state::record::Allocation;
use rand::RngExt;

use super::enrolment::{NORTH, OMISSION_REFUSED};
use super::operator::{GaveUp, timed};
use super::procedure::{BackupFile, Caller};
use super::{Cluster, Crash};
use crate::disk::DiskSnapshot;
use crate::event::{Moment, ReplicaChange, RunEvent};
use crate::node::{Node, RENAMED};
use crate::plan::Disaster;
use crate::pods::controller::LAUNCHER;
use crate::runtime::{SimRuntime, world};
use crate::wire::node_to_wire;

/// Deadline of a call.
const PATIENCE: Duration = Duration::from_secs(2);
/// Time between two attempts to finish the recovery, which fail until all nodes have reported.
const RETRY_EVERY: Duration = Duration::from_millis(100);
/// Number of those attempts. An agent reports several times a second.
const TRIES: usize = 600;
/// How long a leader stays away that dies in a recovery. Another one is elected meanwhile.
const LEADER_AWAY: Duration = Duration::from_secs(2);
/// How long skipped nodes stay after a recovery. Virtual machines migrate and restart meanwhile.
const RETIRED_AFTER: Duration = Duration::from_millis(1_500);
/// After so many looks at a cluster of a lower version, the operator tries to upgrade it.
const UPGRADE_EVERY: usize = 10;

/// The step of a cluster that has noticed by itself what its old disks lack.
const NOTICED: &str = "old volumes: a report started a recovery";
/// The step of a leader that was killed before it could answer.
const LEADER_DIED: &str = "recovery: the leader dies while it is finished";
const RESTORED: &str = "recovery: from a backup";
const UPGRADED: &str = "recovery: the cluster is upgraded meanwhile";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 4] = [NOTICED, LEADER_DIED, RESTORED, UPGRADED];

/// What is left of a cluster when its disks are lost.
#[derive(Debug)]
pub enum Saved {
    /// The file of a backup.
    Backup(Box<BackupFile>),
    /// Copies of all disks, made at the same instant.
    Volumes(Vec<DiskSnapshot>),
}

impl Cluster {
    /// Waits for the time that a disaster names, and saves what it needs. `None` if that is nothing, or impossible then.
    /// `at_start` are copies of the disks with old data, if the run began on such.
    pub async fn save(&self, disaster: Option<Disaster>, at_start: Option<Saved>) -> Option<Saved> {
        match disaster? {
            Disaster::Initialized => None,
            Disaster::Restored { backup_ms } => {
                world::sleep(Duration::from_millis(backup_ms)).await;
                let began = world::now();
                let file = match self.plan().saves_settings {
                    true => {
                        Caller { cluster: self, name: "person" }
                            .back_up_settings(Default::default())
                            .await?
                    }
                    false => self.take_backup().await?,
                };
                self.record(RunEvent::StateSaved { began });
                Some(Saved::Backup(Box::new(file)))
            }
            Disaster::OldVolumes { .. } if at_start.is_some() => at_start,
            Disaster::OldVolumes { copy_ms } => {
                world::sleep(Duration::from_millis(copy_ms)).await;
                for _ in 0..TRIES {
                    if self.lock_membership().is_some() {
                        self.record(RunEvent::StateSaved { began: world::now() });
                        let all = self.0.seats.iter().map(|seat| seat.disk.snapshot());
                        return Some(Saved::Volumes(all.collect()));
                    }
                    self.admit_waiting().await;
                    world::sleep(RETRY_EVERY / 10).await;
                }
                None
            }
        }
    }

    /// Takes a backup. `None` if no replica can make one now.
    pub(super) async fn take_backup(&self) -> Option<BackupFile> {
        for seat in 0..self.size() {
            let Ok(parts) = self.admin(seat).backup(timed(v1::BackupRequest {}, PATIENCE)).await
            else {
                continue;
            };
            if let Some(file) = BackupFile::receive(parts.into_inner()).await {
                return Some(file);
            }
        }
        None
    }

    /// Loses all disks, and starts another cluster.
    ///
    /// # Errors
    /// The new cluster cannot be started, or its nodes do not report.
    pub async fn replace_cluster(&self, saved: Option<Saved>) -> Result<(), GaveUp> {
        self.wipe_all();
        match &saved {
            Some(Saved::Volumes(_)) => {}
            Some(Saved::Backup(file)) => {
                let of_others =
                    addresses_in(&file.bytes, |owner| !owner.pod.name.starts_with(LAUNCHER));
                self.record(RunEvent::OutageBegan { of_others });
            }
            None => self.record(RunEvent::OutageBegan { of_others: BTreeSet::new() }),
        }
        if let Some(network) = self.plan().whereabouts.filter(|network| network.outage_ms > 0) {
            world::sleep(Duration::from_millis(network.outage_ms)).await;
        }
        // No request to the lost cluster, nor a late copy of one, may reach the new one.
        self.net().drain().await;
        // An agent that hangs still has answers to read. The judges must not take them for the new cluster's.
        world::until(RETRY_EVERY, || !self.nodes().iter().any(Node::agent_hangs)).await;
        world::sleep(Duration::from_nanos(1)).await;
        self.record(RunEvent::AllDisksLost);
        self.0.has_lost_disks.store(true, Relaxed);
        self.set_recovering(true);
        match saved {
            Some(Saved::Volumes(copies)) => self.start_from(copies).await?,
            Some(Saved::Backup(file)) if self.plan().uses_procedure => {
                self.start_all();
                self.run_procedure(&[*file], 1).await?;
            }
            Some(Saved::Backup(file)) => {
                self.restore(file.bytes).await?;
                self.record_step(RESTORED);
                self.start_all();
            }
            None => {
                self.start_all();
                self.try_fresh_cluster().await;
                match self.plan().uses_procedure {
                    true => self.run_procedure(&[], 0).await?,
                    false => self.initialize(false).await?,
                }
                self.make_pools().await?;
            }
        }
        self.finish_recovery().await?;
        self.record(RunEvent::RecoveryFinished);
        self.set_recovering(false);
        // Most networks cannot probe, so that nothing else would let their pods start.
        if world::chance(70) {
            self.accept_risks_of_others().await?;
        }
        if self.plan().retires_late {
            world::sleep(RETIRED_AFTER).await;
        }
        for node in self.dead_nodes().iter().filter(|_| self.plan().skips_dead_nodes) {
            self.retire(node).await?;
        }
        Ok(())
    }

    /// Starts the replicas from old disks, and waits until a recovery has begun or all nodes have reported.
    async fn start_from(&self, copies: Vec<DiskSnapshot>) -> Result<(), GaveUp> {
        for (seat, copy) in self.0.seats.iter().zip(copies) {
            seat.disk.restore(copy);
        }
        // Nodes can lose this file. Then only their records show the loss, and only then can old
        // volumes answer the ADD of a claim. A renamed node keeps it, since its older records show nothing.
        if self.plan().claims.is_some() || world::chance(50) {
            for node in self.nodes() {
                if self.plan().meets_limits || !node.name().ends_with(RENAMED) {
                    node.files().remove("state/seen");
                }
            }
        }
        self.0.is_on_old_volumes.store(true, Relaxed);
        self.start_all();
        let since = world::now();
        for _ in 0..TRIES {
            world::sleep(RETRY_EVERY).await;
            let is_noticed = self.leader_state().is_some_and(|state| state.is_recovering);
            if is_noticed {
                self.record_step(NOTICED);
            }
            if is_noticed || self.all_have_reported(since) {
                self.record_leader();
                self.0.is_on_old_volumes.store(false, Relaxed);
                return Ok(());
            }
        }
        let last = "some nodes have not reported".to_owned();
        Err(GaveUp { doing: "start the replicas from old disks", tries: TRIES, last })
    }

    /// Starts every replica that does not run.
    pub fn start_all(&self) {
        for seat in 0..self.size() {
            self.start(seat);
        }
    }

    /// Ends every process and wipes every disk. No replica restarts by itself.
    pub(super) fn wipe_all(&self) {
        let running: Vec<_> = (0..self.size()).filter_map(|seat| self.process(seat)).collect();
        world::kill_all(&running);
        for seat in &self.0.seats {
            let (ran, replica) = {
                let mut state = seat.state.lock();
                state.life += 1;
                (state.process.take().is_some(), state.replica.take())
            };
            self.net().unserve(&seat.address);
            drop(replica);
            seat.disk.power_cut();
            seat.disk.wipe();
            seat.disk.release_lock();
            if ran {
                self.record(RunEvent::Replica {
                    name: seat.name.clone(),
                    change: ReplicaChange::Killed,
                });
            }
        }
    }

    /// Does what `quorate-server restore` does, in a process of its own on the first replica's disk.
    pub(super) async fn restore(&self, file: Vec<u8>) -> Result<(), GaveUp> {
        let (settings, disk) = (self.settings(0), self.disk(0));
        let (done, restored) = oneshot::channel();
        let process = self.new_process();
        world::spawn(process, async move {
            let restored = async {
                let id = SimRuntime::draw_id();
                let disk = Disk::open(Arc::new(disk), &settings.data_dir, &settings.name, id)
                    .map_err(|error| error.to_string())?;
                let backup = Reader::open(&file[..]).map_err(|error| error.to_string())?;
                let created = restore::create_cluster::<SimRuntime>(&settings, &disk, backup).await;
                created.map(drop).map_err(|error| error.to_string())
            };
            done.send(restored.await).unwrap_or_default();
        });
        let restored = restored.await.unwrap_or_else(|_ended| Err("its process ended".to_owned()));
        world::kill(process);
        self.disk(0).release_lock();
        restored.map_err(|last| GaveUp { doing: "restore a backup", tries: 1, last })
    }

    pub(super) fn dead_nodes(&self) -> Vec<String> {
        self.nodes().iter().filter(|node| node.is_dead()).map(|node| node.name()).collect()
    }

    async fn settle_dead_nodes(&self) -> Result<(), GaveUp> {
        for node in self.dead_nodes() {
            match self.plan().skips_dead_nodes {
                true => self.skip(&node).await?,
                false => self.retire(&node).await?,
            }
        }
        Ok(())
    }

    /// Retires the old names of renamed nodes that are not in `retired` yet. A recovery waits for them, and an earlier retirement
    /// may be lost.
    async fn retire_old_names(&self, retired: &mut BTreeSet<String>) -> Result<(), GaveUp> {
        for node in self.nodes() {
            let Some(old) = node.name().strip_suffix(RENAMED).map(str::to_owned) else { continue };
            // Only a recovery records a claim without a sandbox under the new name. Without one, the operator waits for the pods to end.
            let is_due = self.leader_state().is_some_and(|state| state.is_recovering)
                || !node.earlier_names().contains(&old)
                || self.plan().meets_limits;
            if is_due && !retired.contains(&old) {
                self.retire(&old).await?;
                retired.insert(old);
            }
        }
        Ok(())
    }

    /// The state may be from before an upgrade. The operator then upgrades again, when some nodes have reported.
    async fn upgrade_in_recovery(&self) -> Result<(), GaveUp> {
        for at in 0..TRIES {
            self.admit_waiting().await;
            self.record_leader();
            match self.leader_version() {
                Some(VERSION) => return Ok(()),
                Some(_) if at % UPGRADE_EVERY == UPGRADE_EVERY - 1 => {
                    self.raise_version(at % self.size())
                        .await
                        .inspect(|_| self.record_step(UPGRADED));
                }
                _ => {}
            }
            world::sleep(RETRY_EVERY).await;
        }
        Err(GaveUp {
            doing: "upgrade the cluster",
            tries: TRIES,
            last: "it has a lower version".to_owned(),
        })
    }

    /// The operator retires or skips dead nodes, and waits for the reports of all others.
    pub(super) async fn finish_recovery(&self) -> Result<(), GaveUp> {
        let began = world::now();
        self.upgrade_in_recovery().await?;
        self.settle_dead_nodes().await?;
        // Retired nodes must not be on this list: the cluster would wait for their reports.
        let listed =
            self.nodes().into_iter().filter(|node| !node.is_dead() || self.plan().skips_dead_nodes);
        let further = self
            .reused_node()
            .into_iter()
            .chain(self.silent_and_rival())
            .chain(self.careless_nodes());
        let nodes: Vec<v1::Node> =
            listed.map(|node| node_to_wire(&node.name())).chain(further).collect();
        let mut last = String::new();
        // After old volumes, a second operator may finish the recovery with a whole list.
        let mut with_north = matches!(self.plan().disaster, Some(Disaster::OldVolumes { .. }));
        let mut loses_leader = self.plan().racks.is_some_and(|racks| racks.loses_leader)
            || self.plan().retires_late && world::rng(|rng| rng.random());
        let mut retired = BTreeSet::new();
        for at in 0..TRIES {
            self.admit_waiting().await;
            self.record_leader();
            self.retire_old_names(&mut retired).await?;
            if at == TRIES / 2 {
                self.skip_marked_nodes().await?;
            }
            let nodes = [nodes.clone(), self.skip_other_clusters(with_north).await].concat();
            let must_fail = !with_north && self.awaits_north();
            let request =
                timed(v1::FinishRecoveryRequest { nodes, ..Default::default() }, PATIENCE);
            let mut admin = self.admin(at % self.size());
            let mut finished = pin!(admin.finish_recovery(request));
            let answer = if loses_leader && self.all_have_reported(began) {
                match select(finished.as_mut(), pin!(self.kill_leader_in_a_write())).await {
                    Either::Left((answer, _)) => answer,
                    Either::Right(((), finished)) => {
                        loses_leader = false;
                        finished.await
                    }
                }
            } else {
                finished.await
            };
            match answer {
                Ok(_) => {
                    if must_fail {
                        self.record(RunEvent::ClusterOmitted);
                    }
                    return Ok(());
                }
                Err(status) if !with_north && status.message().contains(NORTH) => {
                    self.record_step(OMISSION_REFUSED);
                    with_north = true;
                }
                Err(status) => status.message().clone_into(&mut last),
            }
            world::sleep(RETRY_EVERY).await;
        }
        Err(GaveUp { doing: "finish the recovery", tries: TRIES, last })
    }

    /// A machine that has returned to a snapshot with an older certificate takes itself for replaced, so its reports do not
    /// count. Its agent advises a skip.
    async fn skip_marked_nodes(&self) -> Result<(), GaveUp> {
        for node in self.nodes().iter().filter(|it| !it.is_dead() && it.files().is_marked_retired())
        {
            self.skip(&node.name()).await?;
        }
        Ok(())
    }

    /// After old volumes, a delayed call can start a recovery when the operator has already looked. If that does not end,
    /// the judge finds out.
    pub async fn finish_late_recovery(&self) {
        if matches!(self.plan().disaster, Some(Disaster::OldVolumes { .. }))
            && self.leader_state().is_none_or(|state| state.is_recovering)
        {
            self.finish_recovery().await.unwrap_or_default();
            // The judges learn from this that the recovery is over.
            self.record_leader();
        }
    }

    pub(super) fn leader_version(&self) -> Option<u32> {
        let leader = self.leader().and_then(|seat| self.replica(seat));
        leader.map(|leader| leader.machine.read(|state| state.cluster().version))
    }

    fn all_have_reported(&self, since: Moment) -> bool {
        self.nodes().iter().all(|node| node.is_dead() || node.has_reported(since))
    }

    /// Kills the leader at any point of a write that is sent now: before it is logged, committed or answered.
    async fn kill_leader_in_a_write(&self) {
        let (delay, sync) = (self.plan().delay_us.1, self.plan().sync_us.1);
        let us = world::rng(|rng| rng.random_range(0..=2 * delay + sync));
        world::sleep(Duration::from_micros(us)).await;
        if self.end(self.leader().as_slice(), Crash::Process, LEADER_AWAY) > 0 {
            self.record_step(LEADER_DIED);
        }
    }
}

/// The addresses that a backup has for some owners.
fn addresses_in(file: &[u8], counts: impl Fn(&Allocation) -> bool) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::new();
    let Ok(mut backup) = Reader::open(file) else { return addresses };
    while let Ok(Some(records)) = backup.next_records() {
        for stored in records {
            if let Ok(key) = parse_record(&stored.key)
                && let Ok(Record::Allocation(owner)) = record::decode(&key, &stored.value)
                && let owner = owner.unpack()
                && counts(&owner)
            {
                addresses.extend(owner.addresses.iter().map(|held| held.address.addr()));
            }
        }
    }
    addresses
}
