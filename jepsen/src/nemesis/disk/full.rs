//! Full disks. A replica that cannot write must stop with an error, and acknowledge nothing more.
//!
//! RocksDB allocates blocks for its log in advance, which last for minutes in a run. So these are freed when the disk
//! is filled. Otherwise the replica would not notice the full disk.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testbed::wait::until;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::lab::world::World;
use crate::nemesis::fault::{Evidence, Fault};
use crate::nemesis::pause::wait_until_stopped;
use crate::nemesis::replicas::{Mark, STOPPED, Victims, names, none_free, restore};

/// The most bytes that are left free. A run writes as much in some seconds.
const LEFT: u64 = 64 << 10;
/// How long to wait for the replica to notice the full disk before the fault ends. Space that the replica frees is
/// filled meanwhile.
const NOTICES: Duration = Duration::from_secs(5);
/// The error in the log of a replica whose disk is full.
const NO_SPACE: &str = "No space left";
/// The message of a replica that stops because of its disk.
const STOPS: &str = "this replica has to stop";
const ENDS: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Full {
    filled: Vec<(usize, Mark)>,
}

#[tonic::async_trait(?Send)]
impl Fault for Full {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let taken = Victims::Minority.reserve(world, "disk-full", rng).await;
        for replica in &taken {
            self.filled.push((*replica, Mark::end_of(world, *replica)?));
            fill(world, *replica, rng.random_range(0..=LEFT)).await?;
        }
        Ok(names(world, &taken))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.filled.is_empty() {
            return Ok(none_free());
        }
        let mut evidence = Evidence::default();
        for (replica, mark) in &self.filled {
            let seen = noticed(world, *replica, mark).await?;
            evidence.in_force |= seen.is_some();
            let seen = seen.unwrap_or_else(|| "it did not need more".to_owned());
            let left = world.disks[*replica].available()?;
            let name = names(world, &[*replica]).join("");
            evidence.text += &format!("{name}: {left} bytes were free, {seen}; ");
        }
        for (replica, _) in &self.filled {
            world.disks[*replica].free()?;
        }
        let replicas: Vec<usize> = self.filled.iter().map(|(replica, _)| *replica).collect();
        restore(world, &replicas).await?;
        evidence.text += "space freed, replicas restarted";
        Ok(evidence)
    }
}

/// Fills the disk of a running replica, except for `left` bytes.
async fn fill(world: &World, replica: usize, left: u64) -> Result<()> {
    world.cluster.pause(replica)?;
    let filled = async {
        // It is paused, so that it does not write to a file that is truncated.
        wait_until_stopped(world, replica).await?;
        free_preallocated(world.cluster.data(replica))?;
        world.disks[replica].fill(left)
    };
    let filled = filled.await;
    world.cluster.resume(replica)?;
    filled
}

/// Frees the blocks that are allocated beyond the ends of the files in a folder and its subfolders.
fn free_preallocated(folder: &Path) -> Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            free_preallocated(&entry.path())?;
        } else {
            let file = std::fs::File::options().write(true).open(entry.path())?;
            file.set_len(file.metadata()?.len())?;
        }
    }
    Ok(())
}

/// Waits until a replica notices the full disk, and describes what it did; `None` if it does not notice.
async fn noticed(world: &mut World, replica: usize, mark: &Mark) -> Result<Option<String>> {
    let meets = until("a replica to notice its full disk", NOTICES, async || {
        world.disks[replica].fill(0)?;
        ensure!(mark.text(world)?.contains(NO_SPACE), "it has not");
        anyhow::Ok(())
    });
    if meets.await.is_err() {
        return Ok(None);
    }
    if !mark.text(world)?.contains(STOPS) {
        return Ok(Some("it logged the error and still ran".to_owned()));
    }
    let status = until("a replica with a full disk to exit", ENDS, async || {
        world.cluster.exit_status(replica)?.context("it runs")
    })
    .await?;
    let error = mark.error(world)?.unwrap_or_default();
    ensure!(
        status.code() == Some(STOPPED),
        "a replica with a full disk must exit with code {STOPPED}: {status}: {error}"
    );
    Ok(Some(format!("it stopped: {error}")))
}
