//! The whole cluster goes back in time: it is restored from a backup, or all replicas get old copies of their volumes.
//!
//! Acknowledged changes are lost, so only a workload with agents and an operator can have these faults. The history has
//! their beginning when the old cluster has ended, and before the new one starts. The new cluster's leader is killed while the
//! operator finishes the recovery.

use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::fault::{Evidence, Fault, Kind};
use super::members::{add_member, complete_members};
use super::network::Hosts;
use super::replicas::{Victims, names, none_free, restore};
use crate::checker::takeover::facts::{LOST_TIME, OLD_VOLUMES, RESTORE};
use crate::lab::world::{Cue, World};

/// For at least this time after the beginning of a restore, there is no cluster.
const OUTAGE: Duration = Duration::from_secs(1);
/// The group of these faults.
pub const GROUP: &str = "loss";
/// The name of the latest backup, in the folder of the stage.
const BACKUP: &str = "backup";
/// The time for the recovery before the next fault.
const CALM: Duration = Duration::from_secs(8);
/// How long the kill waits for the operator. Silent nodes delay a recovery, and old volumes may not start one.
const AWAIT_FINISH: Duration = Duration::from_secs(15);
/// When the leader is killed, as a share of the time that `recovery finish` takes. The command sends its request late, so the
/// kill comes shortly before, during or after the write.
const KILL_AT: Range<f64> = 0.6..1.0;

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    let kind =
        |name, about, new| Kind { name, groups: &[GROUP], about, lasts_ms: (100, 1_000), new };
    vec![
        kind(
            RESTORE,
            "All disks are lost, and an older backup is restored. Only for `takeover` and `deleted-nodes`.",
            || Box::new(Loss::of(RESTORE)),
        ),
        kind(
            OLD_VOLUMES,
            "All replicas get older copies of their disks. Only for `takeover` and `deleted-nodes`.",
            || Box::new(Loss::of(OLD_VOLUMES)),
        ),
    ]
}

struct Loss {
    name: &'static str,
    replicas: Vec<usize>,
    /// The backup, or a copy of each disk. Set when the old cluster has ended.
    saved: Vec<PathBuf>,
    /// Keeps the operator from finishing the recovery until the new cluster can survive a kill.
    cue: Option<OwnedMutexGuard<Cue>>,
    /// A value from [`KILL_AT`].
    kill_at: f64,
}

impl Loss {
    fn of(name: &'static str) -> Loss {
        Loss { name, replicas: Vec::new(), saved: Vec::new(), cue: None, kill_at: 0.0 }
    }

    /// Kills the leader while the operator finishes the recovery, and restarts it when there is another one. Returns whether
    /// that happened.
    async fn kill_at_finish(&mut self, world: &mut World) -> Result<bool> {
        let (Some(mut cue), Some(leader)) = (self.cue.take(), Hosts::of(world).await.leader) else {
            return Ok(false);
        };
        let (sender, receiver) = oneshot::channel();
        *cue = Some(sender);
        drop(cue);
        let Ok(Ok(takes)) = timeout(AWAIT_FINISH, receiver).await else { return Ok(false) };
        sleep(takes.mul_f64(self.kill_at)).await;
        world.cluster.kill(leader)?;
        world.cluster.leader().await?;
        restore(world, &[leader]).await?;
        world.cluster.ready().await?;
        Ok(true)
    }
}

async fn back_up(world: &World) -> Result<PathBuf> {
    let file = world.stage.folder.join(BACKUP);
    let mut command = tokio::process::Command::from(world.stage.ctl());
    command.args(["--timeout", "30s", "backup", "--force"]).arg(&file).kill_on_drop(true);
    let output = command.output().await?;
    ensure!(output.status.success(), "backup: {}", String::from_utf8_lossy(&output.stderr));
    Ok(file)
}

/// Copies all disks at one moment. The replicas are killed for that and started again.
async fn copy_disks(world: &mut World) -> Result<Vec<PathBuf>> {
    let all = 0..world.cluster.size();
    all.clone().try_for_each(|replica| world.cluster.kill(replica))?;
    let mut copies = Vec::new();
    for replica in all {
        copies.push(world.cluster.copy_disk(replica, &format!("{OLD_VOLUMES}-{replica}"))?);
        world.cluster.restart(replica)?;
    }
    world.cluster.ready().await?;
    Ok(copies)
}

#[tonic::async_trait(?Send)]
impl Fault for Loss {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        if !world.reserved.is_empty() || complete_members(world).await.is_none() {
            return Ok(Vec::new());
        }
        self.replicas = Victims::All.reserve(world, self.name, rng).await;
        let saved = match self.name {
            RESTORE => vec![back_up(world).await?],
            _ => copy_disks(world).await?,
        };
        sleep(LOST_TIME).await;
        self.replicas.iter().try_for_each(|replica| world.cluster.kill(*replica))?;
        self.saved = saved;
        self.cue = Some(world.stage.finish_cue.clone().lock_owned().await);
        self.kill_at = rng.random_range(KILL_AT);
        Ok(names(world, &self.replicas))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        let Some(backup) = self.saved.first() else { return Ok(none_free()) };
        let text = if self.name == RESTORE {
            sleep(OUTAGE).await;
            self.replicas.iter().try_for_each(|replica| world.cluster.wipe(*replica))?;
            world.cluster.run_subcommand(0, &["restore", "--from", &backup.to_string_lossy()])?;
            restore(world, &self.replicas).await?;
            // The first replica has the backup, and the others are empty.
            for replica in 1..world.cluster.size() {
                add_member(world, replica).await?;
            }
            "the backup was restored, and the other replicas were added"
        } else {
            for (replica, copy) in self.saved.iter().enumerate() {
                world.cluster.restore_disk(replica, copy)?;
                fs::remove_dir_all(copy)?;
            }
            restore(world, &self.replicas).await?;
            "all replicas run on their old disks"
        };
        world.cluster.ready().await?;
        let (mut text, until) = (text.to_owned(), Instant::now() + CALM);
        if self.kill_at_finish(world).await? {
            text.push_str("; the leader was killed while the recovery was finished");
        }
        sleep_until(until).await;
        Ok(Evidence { in_force: true, text })
    }
}
