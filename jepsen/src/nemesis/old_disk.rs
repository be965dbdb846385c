//! An older copy of a replica's disk is put back, as when a volume is restored from a snapshot.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::process::tail;
use quorate_testbed::wait::until;
use rand::rngs::StdRng;

use super::fault::{Evidence, Fault, Kind};
use super::members::{complete_members, disks_are_sound};
use super::network::{Hosts, leave_behind};
use super::replicas::{STOPPED, names, none_free, restore};
use crate::lab::rules::Rules;
use crate::lab::world::World;

const NAME: &str = "old-disk";
/// Exit code of a replica that could not start.
const NOT_STARTED: i32 = 1;
/// Part of each message with which a replica refuses such a disk.
const REFUSAL: &str = "an older copy of the volume";

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    vec![Kind {
        name: NAME,
        groups: &["rollback"],
        about: "A replica gets an older copy of its disk while the leader, which knows that entries are missing, is paused.",
        lasts_ms: (2_500, 4_000),
        new: || Box::new(OldDisk::default()),
    }]
}

#[derive(Default)]
struct OldDisk {
    /// The replica with the old disk, then the leader, then the others.
    replicas: Vec<usize>,
    cut: Option<Rules>,
    /// The log was committed up to this index when the disk was put back.
    lacked: u64,
}

/// Copies the replica's disk. The replica is killed for that and started again.
async fn copy(world: &mut World, replica: usize) -> Result<PathBuf> {
    world.cluster.kill(replica)?;
    let copy = world.cluster.copy_disk(replica, NAME)?;
    world.cluster.restart(replica)?;
    world.cluster.ready().await?;
    Ok(copy)
}

impl OldDisk {
    /// Only the leader and the replica with the old disk acknowledge entries for a while; then the disk is put back, and
    /// the leader is paused. The replicas that answer now lack those entries.
    async fn put_back(&mut self, world: &mut World) -> Result<()> {
        let [old, leader, others @ ..] = &self.replicas[..] else { return Ok(()) };
        let copy = copy(world, *old).await?;
        // The rest still is a majority.
        let behind = &others[..world.cluster.size() / 2];
        self.cut = Some(leave_behind(world, *leader, behind).await?);
        self.lacked = world.cluster.status(*leader).await?.committed_index;
        world.cluster.restore_disk(*old, &copy)?;
        std::fs::remove_dir_all(copy)?;
        world.cluster.pause(*leader)?;
        world.cluster.restart(*old)
    }
}

#[tonic::async_trait(?Send)]
impl Fault for OldDisk {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        // A majority must keep what was acknowledged, so no other disk may be lost at the same time.
        let alone = disks_are_sound(world) && world.reserved.is_empty();
        if !alone || complete_members(world).await.is_none() {
            return Ok(Vec::new());
        }
        let Some(leader) = Hosts::of(world).await.leader else { return Ok(Vec::new()) };
        let all = world.reserve(NAME, world.cluster.size(), rng);
        let followers = all.iter().copied().filter(|replica| *replica != leader);
        self.replicas = followers.collect();
        self.replicas.insert(1, leader);
        self.put_back(world).await?;
        Ok(names(world, &self.replicas[..2]))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        let [old, leader, ..] = self.replicas[..] else { return Ok(none_free()) };
        if let Some(cut) = self.cut.take() {
            cut.end().await?;
        }
        world.cluster.resume(leader)?;
        let name = world.cluster.endpoint(old).name.clone();
        let lacked = self.lacked;
        // The leader tells it what its disk lacks. It stops, or it fetches the entries before it votes.
        let stopped = until("the replica to stop or to vote", PATIENCE, async || {
            if let Some(status) = world.cluster.exit_status(old)? {
                return Ok(Some(status));
            }
            let own = world.cluster.status(old).await?;
            ensure!(own.waits_for.is_empty(), "it waits for {}", own.waits_for);
            // It also waits for nothing just before it stops.
            ensure!(own.applied_index >= lacked, "it has applied only {}", own.applied_index);
            anyhow::Ok(None)
        })
        .await?;
        let text = match stopped {
            Some(status) => {
                // If the leader is back before the replica is up, the replica does not even start.
                let is_expected = matches!(status.code(), Some(STOPPED | NOT_STARTED));
                let log = tail(world.cluster.log(old), 5);
                ensure!(is_expected && log.contains(REFUSAL), "{name} ended: {status}: {log}");
                // As its last message advises.
                world.cluster.wipe(old)?;
                format!("{name} stopped with an old disk, and rejoined with an empty one")
            }
            None => format!("{name} had an old disk, and fetched what it lacked"),
        };
        restore(world, &self.replicas).await?;
        Ok(Evidence { in_force: true, text })
    }
}
