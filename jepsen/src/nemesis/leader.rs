//! Replicas are terminated: a leader hands over, finishes its calls, and writes a last checkpoint.

use anyhow::{Result, ensure};
use rand::rngs::StdRng;

use super::fault::{Evidence, Fault, Kind};
use super::replicas::{Mark, Victims, names, none_free, restore};
use crate::lab::world::World;

/// The message of a replica that hands over.
const HANDS_OVER: &str = "handing the leadership over";

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    vec![
        Kind {
            name: "transfer",
            groups: &["leader"],
            about: "The leader is terminated (SIGTERM), hands over, and is restarted.",
            lasts_ms: (50, 2_000),
            new: || Box::new(Transfer::default()),
        },
        Kind {
            name: "rolling-restart",
            groups: &["leader"],
            about: "The replicas are terminated (SIGTERM) and restarted one after the other.",
            // The fault lasts as long as the restarts take.
            lasts_ms: (0, 0),
            new: || Box::new(Rolling::default()),
        },
    ]
}

#[derive(Default)]
struct Transfer {
    terminated: Vec<usize>,
    log: String,
}

#[tonic::async_trait(?Send)]
impl Fault for Transfer {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        self.terminated = Victims::Leader.reserve(world, "transfer", rng).await;
        for replica in &self.terminated {
            self.log = terminate(world, *replica).await?;
        }
        Ok(names(world, &self.terminated))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.terminated.is_empty() {
            return Ok(none_free());
        }
        restore(world, &self.terminated).await?;
        let in_force = self.log.contains(HANDS_OVER);
        let what = if in_force { "handed over" } else { "found no replica to hand over to" };
        Ok(Evidence {
            in_force,
            text: format!("{} {what}", names(world, &self.terminated).join("")),
        })
    }
}

#[derive(Default)]
struct Rolling {
    replicas: Vec<usize>,
}

#[tonic::async_trait(?Send)]
impl Fault for Rolling {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        self.replicas = Victims::All.reserve(world, "rolling-restart", rng).await;
        Ok(names(world, &self.replicas))
    }

    /// The restarts happen here, between the two events of the history.
    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.replicas.is_empty() {
            return Ok(none_free());
        }
        let mut handed_over = 0;
        for replica in &self.replicas {
            let log = terminate(world, *replica).await?;
            handed_over += usize::from(log.contains(HANDS_OVER));
            world.start(*replica).await?;
        }
        world.free(&self.replicas);
        let text = format!(
            "restarted one after the other: {}; {handed_over} of them handed over the leadership",
            names(world, &self.replicas).join(", ")
        );
        Ok(Evidence { in_force: true, text })
    }
}

/// Terminates a replica, and returns its log since then.
async fn terminate(world: &mut World, replica: usize) -> Result<String> {
    let mark = Mark::end_of(world, replica)?;
    let status = world.cluster.terminate(replica).await?;
    let log = mark.text(world)?;
    ensure!(status.success(), "after SIGTERM, replica {replica} exited with {status}: {log}");
    Ok(log)
}
