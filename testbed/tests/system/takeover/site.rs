//! Everything that a rehearsal runs, and what its operator does and sees.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::api::{Api, Kind};
use quorate_testbed::kubernetes::kubectl::Kubectl;
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::process::Process;
use quorate_testbed::wait::until;
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::json;

use super::Scale;
use super::kubelet::Kubelets;
use super::life::{Churn, Population};
use super::node::Node;
use super::pod::{Workload, ipam};
use super::wire::{Owners, Tally};

pub(crate) const QUORATE: &str = "quorate";
pub(crate) const WHEREABOUTS: &str = "whereabouts";

pub(crate) struct Site {
    pub(crate) kubelets: Arc<Kubelets>,
    pub(crate) pods: Population,
    kubectl: Kubectl,
    random: StdRng,
    runs: usize,
    // Dropped last, because the agents write into its folder.
    cluster: Cluster,
}

impl Site {
    /// A cluster whose pods have addresses from whereabouts, with Quorate installed beside it.
    pub(crate) async fn start(scale: Scale, seed: u64) -> Result<Site> {
        // The replicas are debug builds, and share the processors with all nodes.
        let config = Config::with_arguments(
            "--heartbeat-ms=500 --election-min-ms=1500 --election-max-ms=3000",
        );
        let cluster = Cluster::start(Config { show_logs: false, ..config }).await?;
        let nodes = (0..scale.nodes).map(|number| Node::start(&cluster, number, scale));
        let kubelets = Arc::new(Kubelets::new(scale, futures::future::try_join_all(nodes).await?));
        define(&mut kubelets.api.lock(), WHEREABOUTS, scale)?;
        let pods = Population::create(&kubelets)?;
        kubelets.wire.lock().tally = Tally::default();
        let kubectl = Kubectl::serve(kubelets.api.clone()).await?;
        Ok(Site { kubelets, pods, kubectl, random: StdRng::seed_from_u64(seed), runs: 0, cluster })
    }

    fn patience(&self) -> Duration {
        PATIENCE * 2 + self.kubelets.scale.wait * 30
    }

    /// Lets pods come and go during `work`, and until some more have started after it.
    pub(crate) async fn living(
        &mut self,
        work: impl AsyncFnOnce(&mut Site) -> Result<()>,
    ) -> Result<()> {
        let mut churn = Churn::start(&self.kubelets, &self.pods.changing, &mut self.random);
        work(self).await?;
        let more = self.more_pods().await;
        self.pods.changing = churn.finish()?;
        more
    }

    /// Waits until some more pods have started.
    pub(crate) async fn more_pods(&self) -> Result<()> {
        let started = || {
            let tally = &self.kubelets.wire.lock().tally;
            tally.by_quorate + tally.by_whereabouts
        };
        let goal = started() + 4 * self.kubelets.scale.at_once;
        let enough = async || (started() >= goal).then_some(()).ok_or("too few have started");
        until("new pods", self.patience(), enough).await
    }

    pub(crate) fn ctl(&mut self, arguments: &[&str]) -> Result<Process> {
        let mut command = self.cluster.ctl_command();
        self.kubectl.offer_to(command.arg("--timeout=30s").args(arguments));
        self.runs += 1;
        let log = self.cluster.folder().join(format!("quoratectl-{}.log", self.runs));
        Process::start(command, &log)
    }

    /// Starts or continues the move to a plugin.
    pub(crate) fn takeover(&mut self, to: &str) -> Result<Process> {
        let wait = format!("--wait={}s", self.kubelets.scale.wait.as_secs());
        let network = Workload::Deployment.definition();
        let mut arguments =
            vec!["takeover", network, "--cluster", CLUSTER, "--patch", "--yes", &wait];
        arguments.extend((to == WHEREABOUTS).then_some("--back"));
        self.ctl(&arguments)
    }

    /// Waits until `quoratectl` has succeeded.
    pub(crate) async fn complete(&self, ctl: Process) -> Result<()> {
        self.kill_when(ctl, |_| false).await
    }

    /// Kills `quoratectl` as soon as a condition holds, unless it has succeeded by then.
    pub(crate) async fn kill_when(
        &self,
        mut ctl: Process,
        now: impl Fn(&Process) -> bool,
    ) -> Result<()> {
        let status = until("quoratectl", self.patience(), async || {
            let status = ctl.exit_status()?;
            ensure!(status.is_some() || now(&ctl), "{}", ctl.tail(40));
            Ok(status)
        });
        ensure!(status.await?.is_none_or(|status| status.success()), "{}", ctl.tail(40));
        Ok(())
    }

    /// Whether any definition uses the plugin.
    pub(crate) fn uses(&self, plugin: &str) -> bool {
        let api = self.kubelets.api.lock();
        let configs = Workload::ALL.map(|workload| api.config(workload.definition()));
        configs.iter().flatten().any(|config| ipam(config)["type"] == plugin)
    }

    /// Checks that the definitions are as at the start, but for the plugin.
    pub(crate) fn check_definitions(&self, plugin: &str) -> Result<()> {
        for workload in Workload::ALL {
            let config = self.kubelets.api.lock().config(workload.definition())?;
            ensure!(
                config == workload.config(plugin, self.kubelets.scale.range),
                "left as {config}"
            );
        }
        Ok(())
    }

    /// What Quorate has recorded.
    pub(crate) async fn allocated(&self) -> Result<Owners> {
        let mut owners = Owners::new();
        for info in allocated::addresses(self.cluster.client()).await? {
            let allocation = info.allocation.unwrap_or_default();
            // It is not on the interface, and ends with the launcher pod's own address, which is compared.
            if allocation.kept.iter().any(|kept| kept.cidr.split('/').next() == Some(&info.address))
            {
                continue;
            }
            let pod = allocation.pod.unwrap_or_default();
            owners.insert((info.address.parse()?, format!("{}/{}", pod.namespace, pod.name)));
        }
        Ok(owners)
    }

    /// Waits until the agents have released all that no running pod has.
    pub(crate) async fn settle(&self) -> Result<()> {
        let real = self.kubelets.wire.lock().owners();
        until("the agents to release addresses", self.patience(), async || {
            // A listing is expensive.
            tokio::time::sleep(self.kubelets.scale.wait / 8).await;
            let allocated = self.allocated().await?;
            let leaked: Vec<_> = allocated.difference(&real).take(10).collect();
            ensure!(leaked.is_empty(), "still allocated: {leaked:?}");
            Ok(())
        })
        .await
    }
}

/// Writes all definitions with this plugin.
pub(crate) fn define(api: &mut Api, plugin: &str, scale: Scale) -> Result<()> {
    Workload::ALL.iter().try_for_each(|workload| {
        let config = format!("{:#}", workload.config(plugin, scale.range));
        api.delete(Kind::Definition, workload.definition());
        api.create(Kind::Definition, workload.definition(), &json!({"spec": {"config": config}}))
    })
}
