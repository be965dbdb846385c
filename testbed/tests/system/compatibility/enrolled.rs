//! Rolling upgrades from the last release with certificates. One node has the released agent and plugin, and one has today's.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use quorate_testbed::allocated;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::Call;
use quorate_testbed::wait::{until, until_true};
use quorate_testbed::worker::{Namespace, Worker};

struct Site {
    workers: Vec<Worker>,
    cluster: Cluster,
    namespace: Namespace,
    /// Address and container of each pod.
    running: BTreeSet<(String, String)>,
}

impl Site {
    async fn start() -> Result<Site> {
        let old = Binaries::released()?;
        let config = Config::with_arguments("--node-certificate-s=20");
        let mut cluster =
            Cluster::start(Config { tls: true, binaries: Some(old.clone()), ..config }).await?;
        let mut workers = Vec::new();
        for (name, build) in [("new", Binaries::find()?), ("old", old)] {
            cluster.use_binaries(&build);
            let token = cluster.invite(name)?;
            let flags = [
                "--no-reconcile",
                "--refresh-interval=200ms",
                "--reconcile-interval=500ms",
                &token,
            ];
            workers.push(
                Worker::start_with(&cluster, name, "10.20.0.0/24", flags.map(String::from).into())
                    .await?,
            );
        }
        Ok(Site { workers, cluster, namespace: Namespace::create()?, running: BTreeSet::new() })
    }

    fn start_pods(&mut self) -> Result<()> {
        for worker in &self.workers {
            let (container, netns) =
                (format!("pod-{}", self.running.len()), &self.namespace.path());
            let added = worker.plugin.run(Call { netns, ..Call::new("ADD", &container) })?;
            self.running.insert((added.addresses()?.remove(0), container));
        }
        Ok(())
    }

    /// Replaces one replica, which then leads the others.
    async fn replace(&mut self, i: usize, build: &Binaries) -> Result<()> {
        self.cluster.use_binaries(build);
        self.cluster.restart_gracefully(i).await?;
        self.cluster.ready().await?;
        self.cluster.make_leader(i).await
    }

    async fn has_lost_nothing(&mut self) -> Result<()> {
        let renewals = self.workers.iter().map(|worker| worker.node.next_certificate());
        futures::future::try_join_all(renewals).await?;
        self.start_pods()?;
        self.cluster.agreement().await?;
        let owners = allocated::owners(self.cluster.client()).await?.into_iter();
        let held = BTreeSet::from_iter(owners.map(|(address, it)| (address, it.container_id)));
        ensure!(held == self.running, "{held:?} instead of {:?}", self.running);
        ensure!(self.cluster.status(0).await?.cluster_version == quorate_state::VERSION);
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn enrolled_nodes_work_through_an_upgrade_and_a_rollback() -> Result<()> {
    let mut site = Site::start().await?;
    for build in [Binaries::find()?, Binaries::released()?, Binaries::find()?] {
        for i in 0..3 {
            site.replace(i, &build).await?;
            site.start_pods()?;
            site.cluster.agreement().await?;
        }
    }
    site.cluster.ctl_line("cluster upgrade --yes")?;
    site.has_lost_nothing().await
}

/// One node reports to released replicas, the other one to a mixed cluster.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn a_recovery_goes_on_through_an_upgrade() -> Result<()> {
    let mut site = Site::start().await?;
    site.start_pods()?;
    let backup = site.cluster.backup()?;
    site.start_pods()?;
    let lost = site.workers[0].pinned()?;
    site.workers[0].agent.kill()?;
    (1..3).try_for_each(|i| site.cluster.wipe(i))?;
    site.cluster.restore_backup(&backup)?;
    (1..3).try_for_each(|i| site.cluster.restart(i))?;
    for i in 1..3 {
        site.cluster.wait_for_applicant(i).await?;
        site.cluster.ctl_line(&format!("member add quorate-{i}"))?;
    }
    until_true("the first report", async || Ok(site.workers[1].pinned()? != lost)).await?;

    std::fs::write(site.cluster.folder().join("nodes"), "local/new\nlocal/old")?;
    let finish = "recovery finish --yes --nodes nodes";
    site.replace(0, &Binaries::find()?).await?;
    ensure!(site.cluster.ctl_line(finish).is_err(), "a node has not reported");
    site.workers[0].restart(&site.cluster, &site.cluster.endpoints()).await?;
    until_true("the second report", async || Ok(site.workers[0].pinned()? != lost)).await?;
    for i in 1..3 {
        site.cluster.agreement().await?;
        site.replace(i, &Binaries::find()?).await?;
    }
    site.cluster.ctl_line("cluster upgrade --yes")?;
    ensure!(site.workers[1].plugin.add("early").is_err(), "the recovery is not finished");
    until("all reports", PATIENCE, async || site.cluster.ctl_line(finish)).await?;
    site.has_lost_nothing().await
}
