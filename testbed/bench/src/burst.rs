//! Many pods that are created at once, and then deleted, through the real plugin: the load of a big deployment, or of a
//! drained node. The same run measures host-local in the same way.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::latency::{Summary, summary};
use quorate_testbed::plugin::{Call, Outcome, Plugin};
use quorate_testbed::program::check_interrupted;
use serde::Serialize;

use crate::Count;
use crate::host_local::{HOST_LOCAL, HostLocal, NETWORK, RANGE, install};

/// The size of a burst.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Plan {
    /// The number of pods, each with one ADD and one DEL.
    #[arg(long, default_value_t = 500, value_parser = Count::new().range(1..=50_000))]
    pub(crate) adds: usize,
    /// The number of plugin processes at a time.
    #[arg(long, default_value_t = 100, value_parser = Count::new().range(1..=1_000))]
    pub(crate) concurrency: usize,
    /// The number of nodes that the pods are spread over.
    #[arg(long, default_value_t = 70, value_parser = Count::new().range(1..=10_000))]
    pub(crate) nodes: usize,
}

/// The results of one plugin.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Side {
    /// The name of the plugin.
    pub(crate) plugin: String,
    /// The ADDs.
    pub(crate) add: Phase,
    /// The DELs, after the last ADD.
    pub(crate) del: Phase,
    /// The number of addresses that two pods got.
    pub(crate) duplicates: usize,
    /// The number of addresses that are still allocated after the last DEL.
    pub(crate) left: usize,
}

/// The results of one verb.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Phase {
    /// The time from the first start to the last end, in seconds.
    pub(crate) total_s: f64,
    /// Calls a second.
    pub(crate) rate: f64,
    /// The latency of the calls, including failed ones.
    pub(crate) latency: Summary,
    /// The number of failed calls.
    pub(crate) failures: usize,
    /// The output of the first failed call.
    pub(crate) first_failure: Option<String>,
}

/// The results of `make burst`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// host-local; `None` if it is not installed.
    pub(crate) host_local: Option<Side>,
    /// Quorate, with three replicas.
    pub(crate) quorate: Side,
    /// The total time of host-local's ADDs, divided by that of Quorate's.
    pub(crate) add_speedup: Option<f64>,
    /// The same for DELs.
    pub(crate) del_speedup: Option<f64>,
    /// The number of elections during the burst. There should be none, since no replica fails.
    pub(crate) elections: u64,
}

impl Side {
    /// Whether every call succeeded, no address was assigned twice, and none is left.
    pub(crate) fn clean(&self) -> bool {
        self.add.failures == 0 && self.del.failures == 0 && self.duplicates == 0 && self.left == 0
    }
}

/// Measures host-local, if it is installed, and then Quorate.
///
/// # Errors
/// The cluster does not start, or a plugin cannot be run.
pub(crate) async fn run(plan: Plan) -> Result<Report> {
    // One after the other, so that each has the machine for itself.
    let host_local = host_local(plan)?;
    let cluster = Cluster::start(Config::as_deployed()).await?;
    let before = term(&cluster).await?;
    let quorate = quorate(&cluster, plan).await?;
    let elections = term(&cluster).await?.saturating_sub(before);
    let speedup = |phase: fn(&Side) -> &Phase| {
        host_local.as_ref().map(|reference| phase(reference).total_s / phase(&quorate).total_s)
    };
    let (add_speedup, del_speedup) = (speedup(|side| &side.add), speedup(|side| &side.del));
    Ok(Report { host_local, quorate, add_speedup, del_speedup, elections })
}

async fn term(cluster: &Cluster) -> Result<u64> {
    Ok(cluster.status(cluster.leader().await?).await?.term)
}

/// Measures Quorate on a running cluster.
///
/// # Errors
/// The plugin cannot be run, or the cluster does not answer.
pub(crate) async fn quorate(cluster: &Cluster, plan: Plan) -> Result<Side> {
    let binary = install(&cluster.binaries().plugin(), cluster.folder())?;
    let plugin = |n| cluster.node(&format!("node-{n}"))?.plugin(binary.clone(), NETWORK, RANGE);
    let plugins = (0..plan.nodes).map(plugin).collect::<Result<Vec<Plugin>>>()?;
    let left = async || anyhow::Ok(allocated::addresses(cluster.client()).await?.len());
    let before = left().await?;
    let (add, del, duplicates) = up_and_down(&plugins, plan)?;
    let left = left().await?.saturating_sub(before);
    Ok(Side { plugin: "quorate, three replicas".to_owned(), add, del, duplicates, left })
}

fn host_local(plan: Plan) -> Result<Option<Side>> {
    let folder = tempfile::Builder::new().prefix("quorate-host-local-").tempdir()?;
    let Some(peer) = HostLocal::find(folder.path())? else { return Ok(None) };
    let (add, del, duplicates) = up_and_down(std::slice::from_ref(&peer.plugin), plan)?;
    let (plugin, left) = ("host-local, files of one node".to_owned(), peer.allocated()?);
    Ok(Some(Side { plugin, add, del, duplicates, left }))
}

fn up_and_down(plugins: &[Plugin], plan: Plan) -> Result<(Phase, Phase, usize)> {
    let containers: Vec<String> = (0..plan.adds).map(|i| format!("container-{i:05}")).collect();
    let run = |command: &str, i: usize| {
        plugins[i % plugins.len()].run(Call::new(command, &containers[i]))
    };
    let (add, outcomes) = drive(plan, |i| run("ADD", i))?;
    let mut owners: BTreeMap<String, usize> = BTreeMap::new();
    for outcome in outcomes.iter().filter(|outcome| outcome.success) {
        let addresses = outcome.addresses()?;
        ensure!(addresses.len() == 1, "one range must give one address: {}", outcome.stdout);
        for address in addresses {
            *owners.entry(address).or_default() += 1;
        }
    }
    let duplicates = owners.values().filter(|owners| **owners > 1).count();
    let (del, _) = drive(plan, |i| run("DEL", i))?;
    Ok((add, del, duplicates))
}

/// Calls `call` with the number of each pod, `concurrency` at a time, in order.
pub(crate) fn drive(
    plan: Plan,
    call: impl Fn(usize) -> Result<Outcome> + Sync,
) -> Result<(Phase, Vec<Outcome>)> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut outcomes = Vec::new();
        loop {
            let i = next.fetch_add(1, Ordering::Relaxed);
            if i >= plan.adds {
                return anyhow::Ok(outcomes);
            }
            check_interrupted()?;
            outcomes.push(call(i)?);
        }
    };
    let start = Instant::now();
    let outcomes = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..plan.concurrency).map(|_| scope.spawn(work)).collect();
        let mut all = Vec::new();
        for worker in workers {
            all.extend(worker.join().ok().context("a worker panicked")??);
        }
        anyhow::Ok(all)
    })?;
    Ok((phase(start.elapsed(), &outcomes), outcomes))
}

fn phase(total: Duration, outcomes: &[Outcome]) -> Phase {
    let failed = |outcome: &&Outcome| !outcome.success;
    let first = outcomes.iter().find(failed);
    let calls = f64::from(u32::try_from(outcomes.len()).unwrap_or(u32::MAX));
    Phase {
        total_s: total.as_secs_f64(),
        rate: calls / total.as_secs_f64(),
        latency: summary(outcomes.iter().map(|outcome| outcome.elapsed)),
        failures: outcomes.iter().filter(failed).count(),
        first_failure: first
            .map(|outcome| format!("{} {}", outcome.stdout.trim(), outcome.stderr.trim())),
    }
}

impl Report {
    /// A table for people.
    pub(crate) fn table(&self) -> String {
        let mut text = format!(
            "{:<34}{:>5}{:>9}{:>9}{:>9}{:>9}{:>9}{:>7}{:>6}\n",
            "", "verb", "total s", "calls/s", "p50 ms", "p99 ms", "failed", "twice", "left"
        );
        for side in self.host_local.iter().chain([&self.quorate]) {
            for (verb, phase) in [("ADD", &side.add), ("DEL", &side.del)] {
                let latency = &phase.latency;
                let (twice, left) = match verb {
                    "ADD" => (side.duplicates.to_string(), String::new()),
                    _ => (String::new(), side.left.to_string()),
                };
                text += &format!(
                    "{:<34}{verb:>5}{:>9.2}{:>9.0}{:>9.0}{:>9.0}{:>9}{twice:>7}{left:>6}\n",
                    side.plugin,
                    phase.total_s,
                    phase.rate,
                    latency.p50_ms,
                    latency.p99_ms,
                    phase.failures,
                );
                if let Some(failure) = &phase.first_failure {
                    text += &format!("  first failure: {failure}\n");
                }
            }
        }
        match (self.add_speedup, self.del_speedup) {
            (Some(add), Some(del)) => {
                text += &format!("quorate is {add:.1} (ADD), {del:.1} (DEL) times as fast\n");
            }
            _ => text += &format!("{HOST_LOCAL} is not installed: no comparison\n"),
        }
        text += &format!("{} elections, though no replica failed\n", self.elections);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_burst_of_pods_leaves_nothing() -> Result<()> {
        let cluster = Cluster::start(Config::default()).await?;
        let side = quorate(&cluster, Plan { adds: 60, concurrency: 20, nodes: 7 }).await?;
        println!("{side:?}");
        assert!(side.clean(), "{side:?}");
        cluster.agreement().await?;
        Ok(())
    }
}
