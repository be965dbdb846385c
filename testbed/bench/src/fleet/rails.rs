//! What a subnet for each node costs. Two clusters take turns: in one each rail is a plain pool, in the other a parent. Pods
//! get a gateway in both.
//!
//! The plugin's ADDs show what a pod waits. All others share one connection, so that no handshake hides what the replicas need.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::latency::summary;
use quorate_testbed::plugin::Plugin;
use quorate_testbed::program::check_interrupted;
use quorate_testbed::{http, requests};
use serde::Serialize;
use serde_json::json;

use super::meter::Meter;
use super::nodes::Pod;
use crate::goal::Limit::AtMost;
use crate::goal::{Goal, Spread};

/// Most nodes.
pub(super) const NODES: usize = 1_000;
const RAILS: u64 = 8;
/// In each, every node starts a pod on every rail. The first one makes the subnets.
const ROUNDS: u64 = 8;
/// The clusters take turns after so many ADDs, so that a change of the machine's speed hits both.
const TURN: u64 = 500;
const AT_A_TIME: usize = 32;
/// For every so many nodes, one more is added that runs the plugin.
const NODES_FOR_A_PLUGIN: usize = 20;
/// How often each list and screen is read.
const READS: usize = 9;
/// A list or screen may take so much longer, in milliseconds.
const UNNOTICED_MS: f64 = 10.0;
/// The plugin's times count as the same up to this ratio, since those of the rounds vary by that much.
const SAME: f64 = 1.02;

/// What is read. A screen of the console begins with `/`.
const LISTS: [&str; 13] = [
    "pool list",
    "pool show rail7",
    "pool map rail7",
    "address list --limit 50",
    "node list",
    "node show local/worker-0000",
    "doctor",
    "metrics",
    "/",
    "/?open=rail7",
    "/pool?name=rail7&colour=node",
    "/nodes",
    "/node?cluster=local&name=worker-0000",
];

/// Pairs have the plain pools first.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Rails {
    nodes: usize,
    /// For each round, the processor time of all replicas for an ADD, in milliseconds.
    add_ms: Vec<[f64; 2]>,
    /// For each round, the median time of an ADD of the plugin, in milliseconds.
    plugin_ms: Vec<[f64; 2]>,
    /// The median time of each list and screen, in milliseconds.
    list_ms: Vec<(&'static str, [f64; 2])>,
    /// The time of `pool subnets`, which lists all of them.
    subnets_ms: f64,
}

pub(super) async fn measure(nodes: usize) -> Result<Rails> {
    let both = [
        Side::start(|rail| format!("--gateway 10.{rail}.0.1")).await?,
        Side::start(|_| "--per-node 28 --gateway-index 1".to_owned()).await?,
    ];
    let mut add_ms = Vec::new();
    for round in 0..ROUNDS {
        add_ms.push(start_pods(&both, nodes as u64, round).await?);
    }
    let mut list_ms = Vec::new();
    for list in LISTS {
        let mut times = [Vec::new(), Vec::new()];
        for at in (0..2 * READS).map(|turn| turn % 2) {
            times[at].push(both[at].read(list).await.context(list)?);
        }
        list_ms.push((list, times.map(|all| summary(all).p50_ms)));
    }
    let started = Instant::now();
    let subnets = both[1].cluster.ctl_line("pool subnets -o name")?.lines().count();
    let subnets_ms = 1e3 * started.elapsed().as_secs_f64();
    ensure!(subnets as u64 == nodes as u64 * RAILS, "there are {subnets} subnets");
    let plugin_ms = run_plugins(&both, nodes.div_ceil(NODES_FOR_A_PLUGIN))?;
    Ok(Rails { nodes, add_ms, plugin_ms, list_ms, subnets_ms })
}

/// Starts pods on further nodes, one ADD after the other. Returns the median time of each round.
fn run_plugins(both: &[Side; 2], nodes: usize) -> Result<Vec<[f64; 2]>> {
    let plugins = [both[0].plugins(nodes)?, both[1].plugins(nodes)?];
    let (mut medians, mut order) = (Vec::new(), [0, 1]);
    for _round in 0..ROUNDS {
        let mut times = [Vec::new(), Vec::new()];
        for pair in plugins[0].iter().zip(&plugins[1]).map(<[_; 2]>::from) {
            check_interrupted()?;
            for at in order {
                let outcome = pair[at].run(Pod::random().add())?;
                outcome.succeeded()?;
                times[at].push(outcome.elapsed);
            }
            order.reverse();
        }
        medians.push(times.map(|all| summary(all).p50_ms));
    }
    Ok(medians)
}

/// Starts a pod on each node. Returns the processor time for an ADD.
async fn start_pods(both: &[Side; 2], nodes: u64, round: u64) -> Result<[f64; 2]> {
    let meters = [Meter::start(&both[0].cluster)?, Meter::start(&both[1].cluster)?];
    let (count, mut order) = (nodes * RAILS, [0, 1]);
    for turn in 0..count.div_ceil(TURN) {
        check_interrupted()?;
        let adds = (turn * TURN..count.min((turn + 1) * TURN)).map(|add| {
            let (pod, rail) = (round * nodes + add / RAILS, format!("rail{}", add % RAILS));
            requests::of_numbered_pod(pod, nodes, &rail)
        });
        for at in order {
            let calls = stream::iter(adds.clone())
                .map(|add| both[at].cluster.client().allocate(add, PATIENCE));
            calls.buffer_unordered(AT_A_TIME).map_ok(drop).try_collect::<()>().await?;
        }
        order.reverse();
    }
    // The checkpoint belongs to the work.
    tokio::time::sleep(super::SETTLE).await;
    let mut times = [0.0; 2];
    for ((time, meter), side) in times.iter_mut().zip(meters).zip(both) {
        let used: f64 = meter.finish(&side.cluster)?.iter().map(|used| used.processor_s).sum();
        *time = 1e3 * used / count as f64;
    }
    Ok(times)
}

struct Side {
    console: Console,
    cluster: Cluster,
}

impl Side {
    async fn start(flags: fn(u64) -> String) -> Result<Side> {
        let cluster = Cluster::start(Config { tls: true, ..Config::as_deployed() }).await?;
        for rail in 0..RAILS {
            let flags = flags(rail);
            cluster.ctl_line(&format!("pool create rail{rail} --cidr 10.{rail}.0.0/16 {flags}"))?;
        }
        Ok(Side { console: Console::start(&cluster, &["--no-browser"]).await?, cluster })
    }

    /// The plugin for each rail of some new nodes.
    fn plugins(&self, nodes: usize) -> Result<Vec<Plugin>> {
        let mut all = Vec::new();
        for number in 0..nodes {
            let node = self.cluster.node(&format!("with-plugin-{number}"))?;
            for rail in (0..RAILS).map(|rail| format!("rail{rail}")) {
                let ipam = json!({"pools": [[rail]]});
                all.push(node.plugin_with(self.cluster.binaries().plugin(), &rail, ipam)?);
            }
        }
        Ok(all)
    }

    async fn read(&self, list: &str) -> Result<Duration> {
        let started = Instant::now();
        let text = match list.strip_prefix('/') {
            Some(screen) => self.console.get(screen).await?.1,
            None if list == "metrics" => http::get(self.cluster.http(0), "/metrics").await?.1,
            // `doctor` exits with 1, since no agent runs.
            None => {
                let output = self.cluster.ctl_command().args(list.split(' ')).output()?;
                String::from_utf8(output.stdout)?
            }
        };
        ensure!(["rail", "worker-", "10."].iter().any(|word| text.contains(word)), "{text}");
        Ok(started.elapsed())
    }
}

impl Rails {
    pub(super) fn table(&self) -> String {
        let head = format!("{} nodes with {RAILS} rails, in ms", self.nodes);
        let line = |name: &str, [plain, divided]: [f64; 2]| {
            format!("{name:<44}{plain:>12.3}{divided:>10.3}\n")
        };
        let mut text = format!("\n{head:<44}{:>12}{:>10}\n", "plain pools", "subnets");
        for (what, rounds) in [("processor time", &self.add_ms), ("plugin's time", &self.plugin_ms)]
        {
            let later = |at: usize| Spread::of(rounds.iter().skip(1).map(|it| it[at])).median;
            text.extend(
                rounds.first().map(|it| line(&format!("{what} of a node's first ADD"), *it)),
            );
            text += &line(&format!("{what} of a later ADD"), [later(0), later(1)]);
        }
        text.extend(self.list_ms.iter().map(|(name, times)| line(name, *times)));
        text + &format!("{:<56}{:>10.3}", "pool subnets", self.subnets_ms)
    }

    pub(super) fn goals(&self) -> [Goal; 3] {
        let ratio = |rounds: &[[f64; 2]]| {
            Spread::of(rounds.iter().skip(1).map(|[plain, divided]| divided / plain))
        };
        let more = self.list_ms.iter().map(|(_, [plain, divided])| divided - plain);
        [
            Goal::new(
                "the plugin's time for an ADD in a subnet, to one in a plain pool",
                ratio(&self.plugin_ms),
                AtMost(SAME),
            ),
            Goal::new(
                "the replicas' processor time for it on an open connection",
                ratio(&self.add_ms),
                AtMost(1.0),
            ),
            Goal::new(
                "the most that subnets add to a list or screen, ms",
                more.fold(0.0, f64::max),
                AtMost(UNNOTICED_MS),
            ),
        ]
    }
}
