//! A partition that appears and disappears faster than elections finish.

use std::time::Duration;

use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::shape::{Shape, replicas};
use crate::lab::rules::{Act, Rules};
use crate::lab::world::World;
use crate::nemesis::fault::{Evidence, Fault};
use crate::nemesis::network::{Hosts, described, links, partitioned};

/// How long it is present or absent, in milliseconds: about as long as an election.
const STAYS_MS: std::ops::RangeInclusive<u64> = 100..=600;

/// How often it appears at most.
const MOST: u32 = 1_000;

/// The fault.
#[derive(Default)]
pub(super) struct Flapping {
    running: Option<Running>,
}

struct Running {
    /// When this is dropped, the task ends.
    go_on: oneshot::Sender<()>,
    task: JoinHandle<Result<(Rules, u32)>>,
}

#[tonic::async_trait(?Send)]
impl Fault for Flapping {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let cut = Shape::Majority.cut(Hosts::of(world).await, rng);
        let links = links(world, &cut);
        let concerned = described(&links);
        let rng = StdRng::seed_from_u64(rng.random());
        let rules = Rules::begin(links, Act::Drop).await?;
        let (go_on, stop) = oneshot::channel();
        self.running = Some(Running { go_on, task: tokio::spawn(flap(rules, rng, stop)) });
        Ok(concerned)
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        let Running { go_on, task } = self.running.take().context("it has not begun")?;
        drop(go_on);
        let (rules, times) = task.await??;
        let mut evidence = partitioned(&rules.end().await?, &replicas(world));
        evidence.text += &format!(", partitioned {times} times");
        Ok(evidence)
    }
}

/// Suspends and applies the rules until `stop` is closed. Returns how often they were applied.
async fn flap(
    rules: Rules,
    mut rng: StdRng,
    mut stop: oneshot::Receiver<()>,
) -> Result<(Rules, u32)> {
    for times in 1..=MOST {
        if stopped(&mut rng, &mut stop).await {
            return Ok((rules, times));
        }
        rules.lift().await?;
        if stopped(&mut rng, &mut stop).await || times == MOST {
            return Ok((rules, times));
        }
        rules.apply().await?;
    }
    Ok((rules, MOST))
}

/// Waits for a random time, or until `stop` is closed. Returns whether it was closed.
async fn stopped(rng: &mut StdRng, stop: &mut oneshot::Receiver<()>) -> bool {
    let time = Duration::from_millis(rng.random_range(STAYS_MS));
    tokio::select! {
        _ = stop => true,
        () = sleep(time) => false,
    }
}
