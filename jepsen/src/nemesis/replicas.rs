//! What faults of replicas share: choosing replicas, restarting them, and reading their logs.

use std::io::{Read, Seek, SeekFrom};

use anyhow::{Context, Result};
use quorate_testbed::process::tail;
use rand::rngs::StdRng;

use super::fault::Evidence;
use super::network::Hosts;
use crate::lab::world::World;

/// The exit code of a replica that stops to protect its data.
pub(super) const STOPPED: i32 = 3;

/// The name, in findings, of a replica that exited without a reason. It is not a guarantee, but none can be kept by a
/// replica that crashes.
pub(super) const CRASH: &str = "crash";

/// The name, in findings, of a replica that runs and does not answer.
const SILENT: &str = "silent";

/// Which of the free replicas a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victims {
    /// The leader.
    Leader,
    /// One at random.
    One,
    /// As many as the cluster has to tolerate.
    Minority,
    /// All.
    All,
}

impl Victims {
    /// Reserves the replicas for `fault`. Empty if none is free.
    pub(super) async fn reserve(
        self,
        world: &mut World,
        fault: &'static str,
        rng: &mut StdRng,
    ) -> Vec<usize> {
        let count = match self {
            Victims::Leader => {
                let leader = Hosts::of(world).await.leader;
                return Vec::from_iter(leader.filter(|one| world.reserve_these(fault, &[*one])));
            }
            Victims::One => 1,
            Victims::Minority => (world.cluster.size() - 1) / 2,
            Victims::All => world.cluster.size(),
        };
        world.reserve(fault, count, rng)
    }
}

/// The names of replicas.
pub(super) fn names(world: &World, replicas: &[usize]) -> Vec<String> {
    replicas.iter().map(|replica| world.cluster.endpoint(*replica).name.clone()).collect()
}

/// The evidence of a fault that found no free replica.
pub(super) fn none_free() -> Evidence {
    Evidence { in_force: false, text: "no replica was free".to_owned() }
}

/// Reports and restarts replicas that have exited without a fault. After a disk was damaged, any replica may have had a
/// reason to stop, since a snapshot can carry the damage to others.
pub(super) fn check_for_crashes(world: &mut World) -> Result<()> {
    for replica in 0..world.cluster.size() {
        if world.reserved.contains_key(&replica) {
            continue;
        }
        if let Some(status) = world.cluster.exit_status(replica)? {
            let had_reason = world.rotted && status.code() == Some(STOPPED);
            if !had_reason {
                let log = tail(world.cluster.log(replica), 5);
                let name = &world.cluster.endpoint(replica).name;
                let what = format!("{name} exited without a fault: {status}: {log}");
                world.incidents.add(CRASH, what);
            }
            world.cluster.restart(replica)?;
        }
    }
    Ok(())
}

/// Restarts those of the replicas that have exited, waits until all answer, and frees them.
pub(super) async fn restore(world: &mut World, replicas: &[usize]) -> Result<()> {
    for replica in replicas {
        let exited = world.cluster.exit_status(*replica)?.is_some();
        if exited || world.cluster.pid(*replica).is_none() {
            world.cluster.restart(*replica)?;
        }
    }
    for replica in replicas {
        if let Err(error) = world.cluster.wait_for_answer(*replica).await {
            let log = tail(world.cluster.log(*replica), 5);
            let what = format!("after its last fault: {error:#}: {log}");
            // If it exits, it cannot use its own disk, which is sound again by now.
            match world.cluster.exit_status(*replica)? {
                Some(status) if world.rotted && status.code() == Some(STOPPED) => {}
                Some(_) => world.incidents.add("G9", what),
                None => world.incidents.add(SILENT, what),
            }
            return Err(error);
        }
    }
    world.free(replicas);
    Ok(())
}

/// A position in the log of a replica.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    replica: usize,
    position: u64,
}

impl Mark {
    /// The current end of the log.
    pub(super) fn end_of(world: &World, replica: usize) -> Result<Mark> {
        let log = world.cluster.log(replica);
        let position = log.metadata().with_context(|| log.display().to_string())?.len();
        Ok(Mark { replica, position })
    }

    /// The text after this position.
    pub(super) fn text(&self, world: &World) -> Result<String> {
        let mut log = std::fs::File::open(world.cluster.log(self.replica))?;
        log.seek(SeekFrom::Start(self.position))?;
        let mut bytes = Vec::new();
        log.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// The last error after this position.
    pub(super) fn error(&self, world: &World) -> Result<Option<String>> {
        Ok(last_error(&self.text(world)?))
    }
}

fn last_error(log: &str) -> Option<String> {
    let line = log.lines().rfind(|line| line.contains(" ERROR "))?;
    let (_, text) = line.split_once(" ERROR ")?;
    Some(text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_error_of_a_log_is_found() {
        let log = "2026-01-01T00:00:00Z  INFO a: replica is up\n\
                   2026-01-01T00:00:01Z ERROR a::b: the storage failed\n\
                   2026-01-01T00:00:02Z ERROR a: replica ends error=full\n\
                   2026-01-01T00:00:02Z  WARN a: bye\n";
        assert_eq!(last_error(log).as_deref(), Some("a: replica ends error=full"));
        assert_eq!(last_error("  INFO a: all is well\n"), None);
    }
}
