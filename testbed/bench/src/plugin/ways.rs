//! The ways of a call: through the agent, without it, and with another build. The ratios to host-local of two runs differ too
//! much to compare them, so they take turns here.

use anyhow::Result;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::latency::{Summary, summary};
use quorate_testbed::plugin::{Call, Node, Plugin};
use quorate_testbed::program::check_interrupted;
use quorate_testbed::worker::Worker;
use serde::Serialize;

use super::TURN;
use crate::builds::Build;
use crate::goal::{Goal, Limit};
use crate::host_local::{NETWORK, RANGE, install};
use crate::zones::Setting;

/// The interfaces of a large pod, as with eight rails. Its runtime sets them up one after the other.
const INTERFACES: [&str; 8] = ["net1", "net2", "net3", "net4", "net5", "net6", "net7", "net8"];

/// The results. The first way is through the agent.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Ways(Vec<Way>);

#[derive(Clone, Debug, Serialize)]
struct Way {
    name: &'static str,
    add: Summary,
    /// All ADDs of a pod with eight interfaces.
    large_pod: Summary,
}

/// A node for each replica, whose agent is connected to that one. Agents choose at random, so a third have the leader.
pub(super) async fn at_each_replica(cluster: &Cluster) -> Result<Vec<Worker>> {
    let mut workers = Vec::new();
    for endpoint in cluster.endpoints() {
        let mut worker = worker(cluster, &format!("at-{}", endpoint.name)).await?;
        worker.restart(cluster, &[endpoint]).await?;
        workers.push(worker);
    }
    Ok(workers)
}

async fn worker(cluster: &Cluster, name: &str) -> Result<Worker> {
    let flags = ["--no-reconcile", "--deliver-interval=15s", "--status-interval=1m"];
    Worker::start_with(cluster, name, RANGE, flags.map(String::from).into()).await
}

/// The plugin that is installed on a node.
pub(super) fn plugin_of(node: &Node) -> Result<Plugin> {
    node.plugin(node.folder().join("bin/quorate"), NETWORK, RANGE)
}

/// Measures so many ADDs of each way, and an eighth as many large pods.
pub(super) async fn compare(
    build: &Build,
    before: Option<&Build>,
    tls: bool,
    calls: usize,
) -> Result<Ways> {
    let cluster = build.cluster(tls).await?;
    let (workers, alone) = (at_each_replica(&cluster).await?, cluster.node("alone")?);
    install(&cluster.binaries().plugin(), alone.folder())?;
    let relayed = workers.iter().map(|it| plugin_of(&it.node)).collect::<Result<_>>()?;
    let mut ways =
        vec![("through the agent", relayed), ("without the agent", vec![plugin_of(&alone)?])];
    let _other;
    if let Some(before) = before {
        let cluster = before.cluster(tls).await?;
        let worker = worker(&cluster, "before").await?;
        ways.push(("the other build", vec![plugin_of(&worker.node)?]));
        _other = (worker, cluster);
    }
    let mut times = vec![(Vec::new(), Vec::new()); ways.len()];
    for turn in 0..calls.div_ceil(TURN) {
        for ((_, plugins), (adds, large_pods)) in ways.iter().zip(&mut times) {
            let plugin = &plugins[turn % plugins.len()];
            for pod in 0..TURN {
                let container = format!("pod-{turn}-{pod}");
                adds.push(start_pod(plugin, &container, &["eth0"])?);
                if pod % INTERFACES.len() == 0 {
                    large_pods.push(start_pod(plugin, &container, &INTERFACES)?);
                }
            }
        }
    }
    let way = |((name, _), (adds, large_pods))| Way {
        name,
        add: summary(adds),
        large_pod: summary(large_pods),
    };
    Ok(Ways(ways.into_iter().zip(times).map(way).collect()))
}

/// The time of the ADDs of a pod, which is deleted afterwards.
fn start_pod(plugin: &Plugin, container: &str, interfaces: &[&str]) -> Result<std::time::Duration> {
    check_interrupted()?;
    let run = |command| {
        let run = |ifname| {
            let outcome = plugin.run(Call { ifname, ..Call::new(command, container) })?;
            outcome.succeeded().map(|()| outcome.elapsed)
        };
        interfaces.iter().copied().map(run).sum::<Result<_>>()
    };
    let time = run("ADD")?;
    run("DEL").map(|_| time)
}

impl Ways {
    /// Across zones, an ADD should be well ahead of one with a handshake.
    pub(super) fn goals(&self, setting: Setting) -> Vec<Goal> {
        let ([first, .., last], true) = (&self.0[..], setting.zones) else { return Vec::new() };
        let name =
            format!("an ADD across zones, p50 as a multiple of that in the line \"{}\"", last.name);
        vec![Goal::new(&name, first.add.p50_ms / last.add.p50_ms, Limit::AtMost(0.75))]
    }

    pub(super) fn table(&self) -> String {
        let mut text = format!(
            "\n{:<20}{:>12}{:>9}{:>14}{:>20}{:>14}\n",
            "", "an ADD, p50", "p99", "agent / this", "8 interfaces, p50", "agent / this"
        );
        for Way { name, add, large_pod } in &self.0 {
            let first = &self.0[0];
            text += &format!(
                "{name:<20}{:>12.2}{:>9.2}{:>14.2}{:>20.2}{:>14.2}\n",
                add.p50_ms,
                add.p99_ms,
                first.add.p50_ms / add.p50_ms,
                large_pod.p50_ms,
                first.large_pod.p50_ms / large_pod.p50_ms
            );
        }
        text + "\n"
    }
}
