//! The costs of one call of the plugin, compared with host-local: the start of the process, an ADD while more and more
//! addresses are allocated, memory and processor time. It also checks that the plugin works in a control group as small
//! as that in which thick Multus runs it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use futures::future::OptionFuture;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::latency::{Summary, ms, summary};
use quorate_testbed::plugin::{Call, Outcome, Plugin};
use quorate_testbed::program::check_interrupted;
use serde::Serialize;
use serde_json::json;

use self::macvlan::Macvlan;
use self::ways::Ways;
use crate::builds::Build;
use crate::cgroup::{Cgroup, Limits};
use crate::goal::{Goal, Limit, verdicts};
use crate::host_local::{HostLocal, NETWORK, RANGE};
use crate::usage::time_of_children;
use crate::zones::Setting;
use crate::{Count, burst};

mod macvlan;
mod ways;

/// The number of calls at a time while the pool is filled.
const FILLERS: usize = 64;
/// The most memory that the plugin may use.
const MOST_RSS_KIB: u64 = 8 << 10;
/// GNU time, which measures the peak memory of a child process without that of its parent.
const TIME: &str = "/usr/bin/time";
/// The number of ADDs of one plugin before those of the other.
const TURN: usize = 20;
/// Medians of the same run differ by so much without a cause, since the machine also does other things.
const NOISE: f64 = 0.05;
/// The default limits of thick Multus' container.
const MULTUS: Limits = Limits { quota_us: 10_000, period_us: 100_000, memory: 50 << 20 };

/// What to measure.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Plan {
    /// The numbers of allocated addresses at which ADDs are measured, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "100,1000,10000")]
    pub(crate) taken: Vec<usize>,
    /// The number of ADDs of each plugin at each level, at least 10.
    #[arg(long, default_value_t = 200, value_parser = Count::new().range(10..=10_000))]
    calls: usize,
    /// The number of ADDs in a control group with 0.1 processors and 50 MiB.
    #[arg(long, default_value_t = 440, value_parser = Count::new().range(1..=10_000))]
    confined: usize,
    /// The number of plugin processes at a time there.
    #[arg(long, default_value_t = 8, value_parser = Count::new().range(1..=100))]
    concurrency: usize,
    /// Measure without TLS, which only replicas on loopback allow.
    #[arg(long)]
    insecure: bool,
    /// The plugin to measure, instead of the one beside the other binaries.
    #[arg(long, value_name = "FILE")]
    plugin: Option<PathBuf>,
    /// A folder with the binaries of another build, which takes turns too.
    #[arg(long, value_name = "FOLDER")]
    before: Option<PathBuf>,
    #[command(flatten)]
    setting: Setting,
}

/// The results of `make bench-shim`.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// Where replicas and nodes are.
    setting: String,
    /// The time to run `/bin/true`.
    pub(crate) floor_true: Summary,
    /// The time of a VERSION call of Quorate.
    pub(crate) floor: Summary,
    /// The same of host-local; zeros if it is not installed.
    pub(crate) floor_host_local: Summary,
    /// The results of ADDs at each level.
    pub(crate) levels: Vec<Level>,
    /// An ADD and a pod with eight interfaces: through the agent, without it, and with the build in `--before`.
    ways: Ways,
    /// ADDs through the real `macvlan`; `None` if that is not installed.
    macvlan: Option<Macvlan>,
    /// The peak memory of an ADD; `None` if GNU time is not installed.
    pub(crate) peak_rss_kib: Option<u64>,
    /// The processor time of an ADD, including the start of the process.
    pub(crate) cpu_ms: f64,
    /// The same of host-local, at the first level.
    pub(crate) cpu_ms_host_local: Option<f64>,
    /// The results in the small control group; `None` if this system does not allow one.
    pub(crate) confined: Option<burst::Phase>,
    /// The verdicts.
    goals: Vec<Goal>,
}

/// The latency of ADDs at one level.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Level {
    /// The number of allocated addresses.
    pub(crate) taken: usize,
    /// Quorate.
    pub(crate) quorate: Summary,
    /// host-local; zeros if it is not installed.
    pub(crate) host_local: Summary,
    /// The median of Quorate, divided by that of host-local.
    pub(crate) p50_ratio: Option<f64>,
    /// The same for the 99th percentiles.
    pub(crate) p99_ratio: Option<f64>,
}

/// Starts a cluster, and measures.
///
/// # Errors
/// The cluster does not start, a plugin cannot be run, or a call fails.
pub(crate) async fn run(plan: &Plan) -> Result<Report> {
    let setting = plan.setting.enter()?;
    let build = Build::this(plan.plugin.as_deref(), plan.setting)?;
    let before = plan.before.as_deref().map(|it| Build::before(it, plan.setting)).transpose()?;
    let ways = Box::pin(ways::compare(&build, before.as_ref(), !plan.insecure, plan.calls)).await?;
    let cluster = build.cluster(!plan.insecure).await?;
    let workers = ways::at_each_replica(&cluster).await?;
    let plugins = workers.iter().map(|it| ways::plugin_of(&it.node)).collect::<Result<Vec<_>>>()?;
    let (node, ours) = (&workers[0].node, &plugins[0]);
    // It calls no other machine.
    let peer = HostLocal::find(cluster.folder())?.filter(|_| !plan.setting.zones);
    let floor = |plugin: &Plugin| {
        let outcomes: Vec<Outcome> =
            (0..plan.calls).map(|_| plugin.run(Call::new("VERSION", ""))).collect::<Result<_>>()?;
        timed(&outcomes)
    };
    let nothing = Plugin::new("/bin/true".into(), cluster.folder().join("true.json"), &json!({}))?;
    let mut report = Report {
        setting,
        floor_true: floor(&nothing)?,
        floor: floor(ours)?,
        floor_host_local: peer
            .as_ref()
            .map_or(Ok(Summary::default()), |peer| floor(&peer.plugin))?,
        levels: Vec::new(),
        goals: ways.goals(plan.setting),
        ways,
        macvlan: None,
        peak_rss_kib: None,
        cpu_ms: 0.0,
        cpu_ms_host_local: None,
        confined: None,
    };
    let mut taken = 0;
    for level in &plan.taken {
        fill(&cluster, taken, *level).await?;
        if let Some(peer) = &peer {
            peer.fill(taken, *level)?;
        }
        taken = *level;
        report.levels.push(measure(plan.calls, taken, &plugins, peer.as_ref())?);
    }
    let ratio =
        report.levels.iter().find(|level| level.taken == 100).and_then(|level| level.p50_ratio);
    let name = "an ADD with 100 taken, p50 as a multiple of host-local's";
    report.goals.extend(ratio.map(|ratio| Goal::new(name, ratio, Limit::AtMost(0.65))));
    let other = OptionFuture::from(before.as_ref().map(|it| it.cluster(!plan.insecure)))
        .await
        .transpose()?;
    report.macvlan = Box::pin(macvlan::measure(&cluster, node, other.as_ref(), plan.calls)).await?;
    drop(other);
    report.goals.extend(report.macvlan.iter().flat_map(Macvlan::goals));
    report.cpu_ms = cpu_of(plan.calls, ours)?;
    if let Some(fresh) = HostLocal::find(node.folder())? {
        fresh.fill(0, plan.taken.first().copied().unwrap_or_default())?;
        report.cpu_ms_host_local = Some(cpu_of(plan.calls, &fresh.plugin)?);
    }
    report.peak_rss_kib = peak_rss(ours)?;
    if let Some(cgroup) = Cgroup::create("quorate-bench-shim", MULTUS)? {
        report.confined = Some(confined(plan, ours, &cgroup)?);
    }
    Ok(report)
}

/// Allocates addresses for another node, without the plugin.
async fn fill(cluster: &Cluster, from: usize, to: usize) -> Result<()> {
    cluster.create_pool(NETWORK, RANGE).await?;
    stream::iter(from..to)
        .map(async |number| cluster.allocate("filler", NETWORK, &format!("fill-{number}")).await)
        .buffer_unordered(FILLERS)
        .try_for_each(|_taken| std::future::ready(Ok(())))
        .await?;
    Ok(())
}

/// Measures ADDs, each followed by its DEL, so that the level stays the same. The plugins take turns, so that changes
/// in the machine's load affect both. Each turn has several ADDs, since the first ones run with cold caches.
fn measure(calls: usize, taken: usize, ours: &[Plugin], peer: Option<&HostLocal>) -> Result<Level> {
    let (mut quorate, mut reference) = (Vec::new(), Vec::new());
    let containers: Vec<String> = (0..calls).map(|i| format!("bench-{taken}-{i}")).collect();
    for (turn, ours) in containers.chunks(TURN).zip(ours.iter().cycle()) {
        for container in turn {
            quorate.push(add_and_delete(ours, container)?);
        }
        if let Some(peer) = peer {
            for container in turn {
                reference.push(add_and_delete(&peer.plugin, container)?);
            }
        }
    }
    let (quorate, host_local) = (timed(&quorate)?, timed(&reference)?);
    let ratio = |of: fn(&Summary) -> f64| peer.map(|_| of(&quorate) / of(&host_local));
    let (p50_ratio, p99_ratio) = (ratio(|s| s.p50_ms), ratio(|s| s.p99_ms));
    Ok(Level { taken, quorate, host_local, p50_ratio, p99_ratio })
}

fn add_and_delete(plugin: &Plugin, container: &str) -> Result<Outcome> {
    check_interrupted()?;
    let add = plugin.run(Call::new("ADD", container))?;
    add.succeeded()?;
    plugin.delete(container)?;
    Ok(add)
}

fn timed(outcomes: &[Outcome]) -> Result<Summary> {
    for outcome in outcomes {
        outcome.succeeded()?;
    }
    Ok(summary(outcomes.iter().map(|outcome| outcome.elapsed)))
}

/// The processor time of an ADD in milliseconds, from the kernel's account of child processes that have exited.
fn cpu_of(calls: usize, plugin: &Plugin) -> Result<f64> {
    let containers: Vec<String> = (0..calls).map(|i| format!("cpu-{i}")).collect();
    let before = time_of_children()?;
    for container in &containers {
        check_interrupted()?;
        plugin.run(Call::new("ADD", container))?.succeeded()?;
    }
    let time = time_of_children()? - before;
    for container in &containers {
        plugin.delete(container)?;
    }
    Ok(ms(time) / calls as f64)
}

fn peak_rss(plugin: &Plugin) -> Result<Option<u64>> {
    if !Path::new(TIME).is_file() {
        return Ok(None);
    }
    let mut peak = 0;
    for i in 0..20 {
        let container = format!("rss-{i}");
        let mut command = Command::new(TIME);
        command.args(["--quiet", "-f", "%M"]);
        let outcome = plugin.run_under(command, Call::new("ADD", &container))?;
        outcome.succeeded()?;
        // GNU time prints the last line. The plugin may have printed others before.
        let line = outcome.stderr.lines().last().context("GNU time printed nothing")?;
        peak = peak.max(line.trim().parse().with_context(|| outcome.stderr.clone())?);
        plugin.delete(&container)?;
    }
    Ok(Some(peak))
}

fn confined(plan: &Plan, plugin: &Plugin, cgroup: &Cgroup) -> Result<burst::Phase> {
    let size = burst::Plan { adds: plan.confined, concurrency: plan.concurrency, nodes: 1 };
    let container = |i: usize| format!("confined-{i}");
    let (add, _) =
        burst::drive(size, |i| plugin.run_under(cgroup.enter(), Call::new("ADD", &container(i))))?;
    let (del, _) = burst::drive(size, |i| plugin.run(Call::new("DEL", &container(i))))?;
    ensure!(del.failures == 0, "a DEL failed: {:?}", del.first_failure);
    Ok(add)
}

impl Report {
    /// Whether all results are good enough: see [`Report::faults`].
    pub(crate) fn clean(&self) -> bool {
        self.faults().is_empty()
    }

    /// Describes the results that are not good enough.
    pub(crate) fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        if let Some(first) = self.levels.first() {
            if first.p50_ratio.is_some_and(|ratio| ratio > 1.0 + NOISE) {
                faults.push(format!(
                    "with {} allocated addresses, an ADD is slower than host-local's",
                    first.taken
                ));
            }
            for level in &self.levels[1..] {
                // host-local takes twenty times as long at the last level.
                if level.quorate.p50_ms > 1.5 * first.quorate.p50_ms {
                    faults
                        .push(format!("an ADD is slower with {} allocated addresses", level.taken));
                }
            }
        }
        if let Some(peak) = self.peak_rss_kib.filter(|peak| *peak > MOST_RSS_KIB) {
            faults.push(format!("an ADD uses {peak} KiB of memory, more than {MOST_RSS_KIB}"));
        }
        if let Some(phase) = self.confined.as_ref().filter(|phase| phase.failures > 0) {
            faults.push(format!("{} ADDs failed in the small control group", phase.failures));
        }
        faults
    }

    /// A table for people.
    pub(crate) fn table(&self) -> String {
        let ms = |ms: f64| if ms == 0.0 { "-".to_owned() } else { format!("{ms:.2}") };
        let ratio =
            |ratio: Option<f64>| ratio.map_or("-".to_owned(), |ratio| format!("{ratio:.2}"));
        let mut text = format!("{} The plugin calls through its agent.\n", self.setting);
        text += &row(["", "quorate p50", "p99", "host-local p50", "p99", "p50 ratio", "p99"]);
        let floors = [("run /bin/true", &self.floor_true), ("VERSION", &self.floor)];
        for (name, floor) in floors {
            let peer = if name == "VERSION" { &self.floor_host_local } else { floor };
            let cells = [floor.p50_ms, floor.p99_ms, peer.p50_ms, peer.p99_ms].map(ms);
            text += &row([name, &cells[0], &cells[1], &cells[2], &cells[3], "", ""]);
        }
        for level in &self.levels {
            let (own, peer) = (&level.quorate, &level.host_local);
            let cells = [own.p50_ms, own.p99_ms, peer.p50_ms, peer.p99_ms].map(ms);
            let name = format!("ADD, {} taken", level.taken);
            let (p50, p99) = (ratio(level.p50_ratio), ratio(level.p99_ratio));
            text += &row([&name, &cells[0], &cells[1], &cells[2], &cells[3], &p50, &p99]);
        }
        text += &self.ways.table();
        text.extend(self.macvlan.as_ref().map(Macvlan::table));
        let peer = self.cpu_ms_host_local.map_or("-".to_owned(), ms);
        text += &format!("processor time an ADD: {} ms, host-local {peer} ms\n", ms(self.cpu_ms));
        text += &match self.peak_rss_kib {
            Some(peak) => format!("peak memory of an ADD: {peak} KiB\n"),
            None => format!("peak memory of an ADD: not measured, since {TIME} is not installed\n"),
        };
        text += &match &self.confined {
            Some(phase) => format!(
                "{} ADDs in {} processors and {} MiB: {:.1} s, p99 {} ms, {} failed{}\n",
                phase.latency.count,
                f64::from(MULTUS.quota_us) / f64::from(MULTUS.period_us),
                MULTUS.memory >> 20,
                phase.total_s,
                ms(phase.latency.p99_ms),
                phase.failures,
                phase
                    .first_failure
                    .as_ref()
                    .map_or(String::new(), |failure| format!(": {failure}")),
            ),
            None => {
                "in a small control group: not measured, since this system does not allow one\n"
                    .to_owned()
            }
        };
        text += &verdicts(&self.goals);
        for fault in self.faults() {
            text += &format!("FAULT: {fault}\n");
        }
        text
    }
}

fn row(cells: [&str; 7]) -> String {
    let [name, a, b, c, d, e, f] = cells;
    format!("{name:<20}{a:>12}{b:>9}{c:>16}{d:>9}{e:>11}{f:>8}\n")
}
