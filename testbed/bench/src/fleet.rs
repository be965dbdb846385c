//! What thousands of nodes cost the replicas, in the phases of [`Kind`].

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::FutureExt as _;
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::latency::summary;
use quorate_testbed::program::{Output, check_interrupted, print};
use quorate_testbed::{allocated, requests};
use tokio::time::{sleep, timeout};

use self::meter::Meter;
use self::nodes::{Nodes, Pod};
use self::pods::Add;
use self::report::{Kind, Phase, Report};
use crate::Count;
use crate::builds::Build;
use crate::cgroup::{Cgroup, Limits};
use crate::zones::Setting;

mod meter;
mod nodes;
mod pods;
mod rails;
mod report;
mod reports;

/// The time limit of each phase.
const LONGEST: Duration = Duration::from_secs(900);
/// After this time the last checkpoint is written.
const SETTLE: Duration = Duration::from_secs(3);
/// How often the settings are looked at.
const LOOKS: u32 = 100;
/// Most nodes in an overload.
const OVERLOADING: usize = 100;
/// The limits of a replica then. The period is far shorter than the time between two heartbeats.
const WEAK: Limits = Limits { quota_us: 1_000, period_us: 10_000, memory: 1 << 30 };

/// What to measure.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Plan {
    /// The sizes of the fleets, up to 5000 and separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "50,500,5000", value_parser = Count::new().range(1..=5_000))]
    nodes: Vec<usize>,
    /// The number of pods on each node.
    #[arg(long, default_value_t = 30, value_parser = Count::new().range(1..=110))]
    pods: usize,
    /// How long to measure at rest. An agent makes all its usual calls once in 60 s.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// The number of single ADDs, by the plugin as a program.
    #[arg(long, default_value_t = 1_000, value_parser = Count::new().range(1..=100_000))]
    adds: usize,
    /// Only compare plain pools with a subnet for each node, on 8 rails and up to 1000 nodes.
    #[arg(long)]
    only_rails: bool,
    /// A folder with the binaries of another build. Its replicas get the cold start and the rest of each fleet too, from plugins
    /// that call them without the agent.
    #[arg(long, value_name = "FOLDER")]
    before: Option<PathBuf>,
}

/// Measures rails, a cluster with no or one node, a weak one, and then a new one with each fleet.
///
/// # Errors
/// A phase does not end in time, or an address is assigned twice or lost.
pub(crate) async fn run(plan: &Plan, output: Output) -> Result<Report> {
    let most = plan.nodes.iter().copied().max().unwrap_or(1);
    let rails = Box::pin(rails::measure(most.min(rails::NODES))).await?;
    show(output, &rails.table())?;
    if plan.only_rails {
        return Ok(Report::new(Vec::new(), rails));
    }
    show(output, report::HEAD)?;
    let time = Duration::from_secs(plan.seconds);
    let mut phases = Stage::new(0, output).await?.alone(plan.adds, time).await?;
    phases.extend(overload(most.min(OVERLOADING), time / 3, output).await?);
    for &nodes in &plan.nodes {
        if let Some(folder) = &plan.before {
            let build = Build::before(folder, Setting { zones: false })?;
            let mut stage = Stage::on(build.cluster(true).await?, nodes, output);
            stage.is_before = true;
            Box::pin(stage.start_fleet(plan.pods, time)).await?;
            phases.extend(stage.phases);
        }
        phases
            .extend(Box::pin(Stage::new(nodes, output).await?.with_fleet(plan.pods, time)).await?);
    }
    Ok(Report::new(phases, rails))
}

/// Measures nothing if this system allows no control groups.
async fn overload(count: usize, time: Duration, output: Output) -> Result<Vec<Phase>> {
    // Dropped after the cluster, when the groups are empty.
    let mut groups = Vec::new();
    let mut stage = Stage::new(count, output).await?;
    let nodes = Arc::new(Nodes::start(&stage.cluster, count, Duration::ZERO).await?.with_relays());
    timeout(LONGEST, until_pinned(&stage.cluster, &nodes))
        .await
        .context("nodes have not enrolled")??;
    for i in 0..stage.cluster.size() {
        let Some(group) = Cgroup::create(&format!("quorate-bench-fleet-{i}"), WEAK)? else {
            show(output, "no overload: this system allows no control groups")?;
            return Ok(Vec::new());
        };
        group.take(stage.cluster.pid(i).context("a replica does not run")?)?;
        groups.push(group);
    }
    let load =
        async |_: &mut _, _: &mut _| pods::during(&nodes, 2 * count, sleep(time).map(Ok)).await;
    stage.phase(Kind::Overload, load).await?;
    Ok(stage.phases)
}

fn show(output: Output, line: &str) -> Result<()> {
    if output == Output::Table { print(output, &(), &format!("{line}\n")) } else { Ok(()) }
}

/// A cluster, and what was measured on it.
struct Stage {
    cluster: Cluster,
    /// The replicas are those of `--before`.
    is_before: bool,
    nodes: usize,
    output: Output,
    phases: Vec<Phase>,
    /// The addresses that pods have got.
    given: BTreeSet<String>,
}

impl Stage {
    async fn new(nodes: usize, output: Output) -> Result<Stage> {
        let cluster = Cluster::start(Config { tls: true, ..Config::as_deployed() }).await?;
        Ok(Stage::on(cluster, nodes, output))
    }

    fn on(cluster: Cluster, nodes: usize, output: Output) -> Stage {
        let (phases, given) = Default::default();
        Stage { cluster, is_before: false, nodes, output, phases, given }
    }

    async fn alone(mut self, count: usize, time: Duration) -> Result<Vec<Phase>> {
        self.rest(Kind::Idle, time / 2).await?;
        self.nodes = 1;
        let nodes = Nodes::start(&self.cluster, 1, Duration::ZERO).await?.with_relays();
        timeout(PATIENCE, until_pinned(&self.cluster, &nodes))
            .await
            .context("the node has not enrolled")??;
        let plugin = nodes.all[0].plugin(self.cluster.binaries().plugin())?;
        self.phase(Kind::SingleAdds, async |_, _| {
            let mut adds = Vec::new();
            for _ in 0..count {
                check_interrupted()?;
                let outcome = plugin.run(Pod::random().add())?;
                adds.push(Add {
                    time: outcome.elapsed,
                    address: Ok(outcome.addresses()?.concat()),
                });
            }
            Ok(adds)
        })
        .await?;
        Ok(self.phases)
    }

    async fn start_fleet(&mut self, pods: usize, time: Duration) -> Result<Arc<Nodes>> {
        let nodes = Nodes::start(&self.cluster, self.nodes, time).await?;
        let nodes = &Arc::new(if self.is_before { nodes } else { nodes.with_relays() });
        self.phase(Kind::Enrolment, async |cluster, _| {
            sleep(time).await;
            until_pinned(cluster, nodes).await.map(|()| Vec::new())
        })
        .await?;
        self.phase(Kind::ColdStart, async |_, _| pods::cold_start(nodes, pods).await).await?;
        self.rest(Kind::AllChanged, time).await?;
        self.rest(Kind::AtRest, time).await?;
        Ok(nodes.clone())
    }

    async fn with_fleet(mut self, pods: usize, time: Duration) -> Result<Vec<Phase>> {
        let nodes = &self.start_fleet(pods, time).await?;
        // By default, every agent calls within this time.
        let pause = time / 4;
        self.phase(Kind::FailOver, async |cluster, meter| {
            pods::around(nodes, fail_over(cluster, meter, pause)).await
        })
        .await?;
        self.phase(Kind::RollingRestart, async |cluster, meter| {
            pods::around(nodes, restart_in_turn(cluster, meter, pause)).await
        })
        .await?;
        self.lose_all_volumes(nodes).await?;
        Ok(self.phases)
    }

    async fn lose_all_volumes(&mut self, nodes: &Nodes) -> Result<()> {
        let held = nodes.hold().await;
        self.phase(Kind::Settings, async |cluster, _| {
            look_at_settings(cluster).await.map(|()| Vec::new())
        })
        .await?;
        self.cluster.for_all(Cluster::wipe)?;
        self.cluster.restart_all().await?;
        self.cluster.ctl_line("cluster init")?;
        let prepared = reports::prepare(nodes).await?;
        self.phase(Kind::AllReport, async |_, _| {
            reports::send_at_once(prepared).await.map(|()| Vec::new())
        })
        .await?;
        drop(held);
        self.phase(Kind::Recovery, async |cluster, _| {
            recover(cluster, nodes).await.map(|()| Vec::new())
        })
        .await?;
        let known = allocated::addresses(self.cluster.client()).await?;
        let known = BTreeSet::from_iter(known.into_iter().map(|info| info.address));
        let lost = self.given.difference(&known).count();
        ensure!(lost == 0, "the recovery has lost {lost} of {} addresses", self.given.len());
        Ok(())
    }

    async fn rest(&mut self, kind: Kind, time: Duration) -> Result<()> {
        sleep(SETTLE).await;
        self.phase(kind, async |_, _| {
            sleep(time).await;
            Ok(Vec::new())
        })
        .await
    }

    async fn phase(
        &mut self,
        kind: Kind,
        act: impl AsyncFnOnce(&mut Cluster, &mut Meter) -> Result<Vec<Add>>,
    ) -> Result<()> {
        let cluster = &mut self.cluster;
        let leader = cluster.leader().await?;
        let (first_term, calls) =
            (cluster.status(leader).await?.term, meter::calls(cluster, leader).await?);
        let mut meter = Meter::start(cluster)?;
        let adds = timeout(LONGEST, Box::pin(act(cluster, &mut meter))).await;
        let adds =
            adds.with_context(|| format!("the phase {kind} has not ended within {LONGEST:?}"))??;
        let (seconds, mut replicas) =
            (meter.started.elapsed().as_secs_f64(), meter.finish(cluster)?);
        let leader = cluster.leader().await?;
        replicas.rotate_left(leader);
        for address in adds.iter().flat_map(|add| &add.address) {
            ensure!(self.given.insert(address.clone()), "{address} was assigned twice");
        }
        let failures = || adds.iter().filter_map(|add| add.address.as_ref().err());
        let elections = cluster.status(leader).await?.term - first_term;
        let calls = meter::calls(cluster, leader).await? - calls;
        let phase = Phase {
            kind,
            is_before: self.is_before,
            nodes: self.nodes,
            seconds,
            replicas,
            elections,
            calls_per_s: (elections == 0).then_some(calls / seconds),
            adds: summary(adds.iter().map(|add| add.time)),
            failed_adds: failures().count(),
            first_failure: failures().find(|_| kind != Kind::Overload).map(ToString::to_string),
        };
        show(self.output, &phase.line())?;
        self.phases.push(phase);
        Ok(())
    }
}

/// Waits until the plugin of each node can call the cluster.
async fn until_pinned(cluster: &Cluster, nodes: &Nodes) -> Result<()> {
    let answer = cluster.client().ping(v1::PingRequest::default(), LONGEST).await?;
    let incarnation = answer.header.unwrap_or_default().incarnation;
    for node in &nodes.all {
        while !node.has_pinned(&incarnation) {
            sleep(Duration::from_millis(200)).await;
        }
    }
    Ok(())
}

async fn fail_over(cluster: &mut Cluster, meter: &mut Meter, pause: Duration) -> Result<()> {
    let leader = cluster.leader().await?;
    meter.count(cluster, leader)?;
    cluster.kill(leader)?;
    sleep(pause).await;
    cluster.restart(leader)?;
    cluster.ready().await
}

async fn restart_in_turn(cluster: &mut Cluster, meter: &mut Meter, pause: Duration) -> Result<()> {
    for i in (0..cluster.size()).rev() {
        meter.count(cluster, i)?;
        cluster.restart_gracefully(i).await?;
        cluster.ready().await?;
        sleep(pause / 2).await;
    }
    Ok(())
}

async fn look_at_settings(cluster: &Cluster) -> Result<()> {
    let mut request = v1::BackupSettingsRequest::default();
    for _ in 0..LOOKS {
        let first =
            cluster.client().backup_settings(request.clone(), PATIENCE).await?.message().await?;
        if let Some(v1::backup_part::Part::Head(head)) = first.and_then(|it| it.part) {
            request.known_fingerprint = head.settings.unwrap_or_default().fingerprint;
        }
    }
    Ok(())
}

async fn recover(cluster: &Cluster, nodes: &Nodes) -> Result<()> {
    nodes.wake();
    until_pinned(cluster, nodes).await?;
    let nodes = nodes.all.iter().map(|node| requests::node(&node.name)).collect();
    Ok(cluster
        .client()
        .finish_recovery(v1::FinishRecoveryRequest { nodes, ..Default::default() }, PATIENCE)
        .await
        .map(drop)?)
}
