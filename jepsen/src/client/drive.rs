//! Many clients at a given rate, spread over the hosts for clients.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use quorate_client::Options;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::Client;
use crate::history::event::Process;
use crate::history::record::Recorder;
use crate::stop::wait_until;
use crate::workload::definition::{Generator, Setting};

/// Runs a client for each generator, at the rate of the plan, until the run stops.
///
/// # Errors
/// The harness failed. A failed call is not an error.
pub async fn drive(setting: &Setting, generators: Vec<Box<dyn Generator>>) -> Result<()> {
    let group = Group::new(setting, generators.len())?;
    let hosts = &setting.stage.clients;
    anyhow::ensure!(!hosts.is_empty(), "there is no host for clients");
    let mut shares: Vec<Vec<(u32, Box<dyn Generator>)>> = hosts.iter().map(|_| vec![]).collect();
    let positions = (0..hosts.len()).cycle();
    for ((number, generator), host) in (0..).zip(generators).zip(positions) {
        shares[host].push((number, generator));
    }
    let threads = hosts.iter().zip(shares).map(|(host, share)| {
        let group = group.clone();
        host.run(async move || group.run(share).await)
    });
    try_join_all(threads).await.map(drop)
}

/// Clients that share a rate.
#[derive(Clone)]
pub struct Group {
    /// The recorder of the history.
    pub recorder: Recorder,
    /// The options of their connections.
    pub options: Options,
    /// The seed of all random choices.
    pub seed: u64,
    /// The average time between two calls of a client.
    pub interval: Duration,
    /// Set to stop the clients.
    pub stop: std::sync::Arc<AtomicBool>,
}

impl Group {
    fn new(setting: &Setting, size: usize) -> Result<Group> {
        let size = u32::try_from(size)?;
        let interval = Duration::from_secs(1) * size / setting.plan.rate.max(1);
        let (recorder, stop) = (setting.recorder.clone(), setting.stop.clone());
        let (options, seed) = (setting.stage.options()?, setting.plan.seed);
        Ok(Group { recorder, options, seed, interval, stop })
    }

    /// Runs a client for each generator, with its number, on this thread, until they have to stop.
    ///
    /// # Errors
    /// A client could not be created.
    pub async fn run(&self, generators: Vec<(u32, Box<dyn Generator>)>) -> Result<()> {
        let all =
            generators.into_iter().map(|(number, generator)| self.run_client(number, generator));
        try_join_all(all).await.map(drop)
    }

    /// Makes the calls of one client. Calls that are missed because of a slow one are not made up for, so that there
    /// is no burst at the end of a fault.
    async fn run_client(&self, number: u32, mut generator: Box<dyn Generator>) -> Result<()> {
        let mut client =
            Client::with(self.recorder.clone(), Process::Client(number), &self.options)?;
        let mut times = rng(self.seed, number, Stream::Times);
        let mut choices = rng(self.seed, number, Stream::Choices);
        let mut next = Instant::now() + self.interval.mul_f64(times.random_range(0.0..1.0));
        while wait_until(next, &self.stop).await {
            if let Some(call) = generator.next(&mut choices) {
                let outcome = Box::pin(client.call(call.clone())).await;
                generator.learn(&call, &outcome);
            }
            next = Instant::now() + self.interval.mul_f64(times.random_range(0.5..1.5));
        }
        Ok(())
    }
}

/// Separate random streams, so that the choices of a generator do not change the times of calls.
enum Stream {
    Times,
    Choices,
}

/// A random stream, which the seed and the number of the client determine.
fn rng(seed: u64, number: u32, stream: Stream) -> StdRng {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..12].copy_from_slice(&number.to_le_bytes());
    bytes[12] = match stream {
        Stream::Times => 0,
        Stream::Choices => 1,
    };
    StdRng::from_seed(bytes)
}
