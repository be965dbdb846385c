//! The stage of a scenario: a cluster, and nodes with container runtimes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_proto::v1::AddressInfo;
use quorate_testbed::allocated;
use quorate_testbed::certificates::Files;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::wait::until;
use tokio::task::JoinHandle;
use tonic::Status;

use super::addresses::{self, Dead};
use super::node::Node;
use crate::runtime::agent::{Agent, Visible};
use crate::runtime::cgroups;
use crate::runtime::containerd::Containerd;
use crate::runtime::images::Images;
use crate::runtime::interfaces::{self, Real};
use crate::runtime::machine::Machine;
use crate::runtime::network::Network;
use crate::runtime::pod::{Cri, Pod};

/// How many sandboxes are created at a time: more than there are processors, but so few that no call misses its
/// deadline because of the others.
const AT_A_TIME: usize = 8;

/// A cluster and its nodes. Dropping it ends everything that runs on them.
pub(crate) struct Stage {
    // Dropped before the cluster, whose folder contains their disks.
    nodes: Vec<Node>,
    /// The replicas.
    pub(crate) cluster: Cluster,
    tls: bool,
    images: Images,
    tally: Tally,
}

/// Sandboxes that are being created.
pub(crate) type Pending = JoinHandle<Result<Vec<String>>>;

/// What a scenario did and found, for its line of output.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    /// Sandboxes that were created.
    pub(crate) sandboxes: usize,
    /// Addresses on interfaces, summed over all checks.
    pub(crate) addresses: usize,
    /// Checks of all interfaces.
    pub(crate) checks: usize,
    /// The faults that happened, in words.
    pub(crate) exercised: Vec<String>,
}

impl Stage {
    /// Starts a cluster of three replicas, with or without TLS.
    ///
    /// # Errors
    /// It does not start.
    pub(crate) async fn start(images: Images, tls: bool) -> Result<Stage> {
        // A controller need not wait for five minutes.
        let config =
            Config { tls, arguments: vec!["--min-silence-s=3".into()], ..Config::as_deployed() };
        let cluster = Cluster::start(config).await?;
        Ok(Stage { nodes: Vec::new(), cluster, tls, images, tally: Tally::default() })
    }

    /// Adds a machine with containerd, which attaches every pod to all these networks. Returns its position.
    ///
    /// # Errors
    /// See [`Machine::start`] and [`Containerd::start`].
    pub(crate) async fn node(&mut self, name: &str, networks: &[Network]) -> Result<usize> {
        let plugin = self.cluster.binaries().plugin();
        let (parent, endpoints) = (self.cluster.folder(), self.cluster.endpoints());
        let machine = Machine::start(parent, name, &plugin, endpoints)?;
        if !self.tls {
            machine.write_node_file()?;
        }
        let at = self.nodes.len();
        self.nodes.push(Node {
            agent: None,
            containerd: None,
            machine,
            networks: networks.to_vec(),
        });
        self.start_runtime(at).await?;
        Ok(at)
    }

    /// Starts a node's containerd.
    ///
    /// # Errors
    /// See [`Containerd::start`].
    pub(crate) async fn start_runtime(&mut self, at: usize) -> Result<()> {
        let Node { machine, networks, containerd, .. } = &mut self.nodes[at];
        *containerd = Some(Containerd::start(machine, &self.images, networks).await?);
        Ok(())
    }

    /// Kills a node's containerd. Its containers and the running calls of the plugin continue.
    ///
    /// # Errors
    /// It has none.
    pub(crate) async fn kill_runtime(&mut self, at: usize) -> Result<()> {
        self.nodes[at].containerd.take().context("no runtime runs")?.kill().await
    }

    /// Starts a node's agent.
    ///
    /// # Errors
    /// See [`Agent::start`].
    pub(crate) async fn start_agent(&mut self, at: usize, namespaces: Visible) -> Result<()> {
        self.start_agent_as(at, namespaces, None).await
    }

    /// Starts a node's agent with a certificate.
    ///
    /// # Errors
    /// See [`Agent::start`].
    pub(crate) async fn start_agent_as(
        &mut self,
        at: usize,
        namespaces: Visible,
        certificate: Option<&Files>,
    ) -> Result<()> {
        let (binary, endpoints) =
            (self.cluster.binaries().unconfined_agent(), self.cluster.endpoints());
        let node = &mut self.nodes[at];
        let agent =
            Agent::start(&node.machine, &binary, &endpoints, certificate, namespaces).await?;
        node.agent = Some(agent);
        Ok(())
    }

    /// Kills a node's agent.
    ///
    /// # Errors
    /// It has none.
    pub(crate) async fn kill_agent(&mut self, at: usize) -> Result<()> {
        self.nodes[at].agent.take().context("no agent runs")?.end("KILL").await
    }

    /// Stops a node's agent with SIGTERM.
    ///
    /// # Errors
    /// It has none, or it does not exit.
    pub(crate) async fn stop_agent(&mut self, at: usize) -> Result<()> {
        self.nodes[at].agent.take().context("no agent runs")?.end("TERM").await
    }

    /// The archives of container images, for other runtimes.
    pub(crate) fn images(&self) -> &Images {
        &self.images
    }

    /// The node at a position.
    pub(crate) fn at(&self, at: usize) -> &Node {
        &self.nodes[at]
    }

    /// The node at a position, to change it.
    pub(crate) fn at_mut(&mut self, at: usize) -> &mut Node {
        &mut self.nodes[at]
    }

    /// Records that the scenario's fault happened.
    pub(crate) fn exercised(&mut self, what: impl Into<String>) {
        self.tally.exercised.push(what.into());
    }

    /// What the scenario did and found so far.
    pub(crate) fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Creates sandboxes on a node, several at a time, and returns their ids.
    ///
    /// # Errors
    /// One could not be created.
    pub(crate) async fn run(&mut self, at: usize, pods: &[Pod]) -> Result<Vec<String>> {
        let ids = run(self.at(at).cri()?, pods.to_vec()).await?;
        self.tally.sandboxes += ids.len();
        Ok(ids)
    }

    /// Starts to create sandboxes, so that a fault can happen meanwhile. [`created`](Stage::created) waits for them.
    ///
    /// # Errors
    /// The node has no runtime.
    pub(crate) fn begin(&self, at: usize, pods: &[Pod]) -> Result<Pending> {
        Ok(tokio::spawn(run(self.at(at).cri()?, pods.to_vec())))
    }

    /// Waits for sandboxes that are being created, and returns their ids.
    ///
    /// # Errors
    /// One could not be created.
    pub(crate) async fn created(&mut self, pending: Pending) -> Result<Vec<String>> {
        let ids = pending.await??;
        self.tally.sandboxes += ids.len();
        Ok(ids)
    }

    /// Makes one attempt to create a sandbox, as kubelet does.
    ///
    /// # Errors
    /// The node has no runtime. The error of the runtime is in the inner result.
    pub(crate) async fn try_run(&mut self, at: usize, pod: &Pod) -> Result<Result<String, Status>> {
        let tried = self.at(at).cri()?.run(pod).await;
        self.tally.sandboxes += usize::from(tried.is_ok());
        Ok(tried)
    }

    /// Restarts all replicas, and waits until the cluster accepts writes.
    ///
    /// # Errors
    /// It does not.
    pub(crate) async fn restart_replicas(&mut self) -> Result<()> {
        self.cluster.for_all(Cluster::restart)?;
        self.cluster.ready().await
    }

    /// Stops and removes sandboxes of a node, several at a time.
    ///
    /// # Errors
    /// The runtime refuses one.
    pub(crate) async fn remove(&self, at: usize, ids: &[String]) -> Result<()> {
        let cri = &self.at(at).cri()?;
        stream::iter(ids)
            .map(|id| async move { cri.remove(id).await.with_context(|| id.clone()) })
            .buffer_unordered(AT_A_TIME)
            .try_collect()
            .await
    }

    /// The addresses that are allocated in the default space.
    ///
    /// # Errors
    /// It does not answer.
    pub(crate) async fn held(&self) -> Result<Vec<AddressInfo>> {
        allocated::addresses(self.cluster.client()).await
    }

    /// Finds the addresses on the interfaces of all containers on all running machines, and checks that each is on one
    /// interface, which is the one that the cluster has allocated it to.
    ///
    /// A pod has only one live sandbox. So an interface of a sandbox that is not ready does not count if a newer
    /// sandbox of the same pod has its address.
    ///
    /// # Errors
    /// An address is on two interfaces, or on another than it is allocated to.
    pub(crate) async fn check(&mut self) -> Result<Vec<Real>> {
        let (mut all, mut dead) = (Vec::new(), Dead::new());
        for node in self.nodes.iter().filter(|node| node.machine.is_on()) {
            all.extend(interfaces::addresses(&node.machine)?);
            dead.extend(node.dead().await?);
        }
        let held = self.held().await?;
        let live = addresses::check(all, &held, &dead)?;
        self.tally.checks += 1;
        self.tally.addresses += live.len();
        Ok(live)
    }

    /// Does the same as [`check`](Stage::check), and also checks the number of addresses.
    ///
    /// # Errors
    /// There are more or fewer.
    pub(crate) async fn check_count(&mut self, addresses: usize) -> Result<Vec<Real>> {
        let all = self.check().await?;
        ensure!(
            all.len() == addresses,
            "expected {addresses} addresses on interfaces, found {all:#?}"
        );
        Ok(all)
    }

    /// Waits until that many addresses are allocated.
    ///
    /// # Errors
    /// That takes too long; the message lists the allocations.
    pub(crate) async fn until_held(
        &self,
        count: usize,
        within: Duration,
    ) -> Result<Vec<AddressInfo>> {
        until(&format!("{count} allocated addresses"), within, async || {
            let held = self.held().await?;
            ensure!(held.len() == count, "there are {}: {}", held.len(), describe(&held));
            anyhow::Ok(held)
        })
        .await
    }

    /// Checks that there is no sandbox, no address on an interface and no allocation. Every scenario ends like this.
    ///
    /// # Errors
    /// Something is left; the message says what.
    pub(crate) async fn nothing_left(&mut self) -> Result<()> {
        for node in self.nodes.iter().filter(|node| node.machine.is_on()) {
            let Ok(cri) = node.cri() else { continue };
            let sandboxes = cri.sandboxes().await?;
            ensure!(sandboxes.is_empty(), "sandboxes are left: {sandboxes:?}");
        }
        let all = self.check().await?;
        ensure!(all.is_empty(), "addresses are still on interfaces: {all:?}");
        let held = self.held().await?;
        ensure!(
            held.is_empty(),
            "{} addresses are still allocated: {}",
            held.len(),
            describe(&held)
        );
        Ok(())
    }

    /// The last lines of all logs.
    pub(crate) fn logs(&self) -> String {
        let mut logs = self.cluster.logs(8);
        for node in &self.nodes {
            logs += &node.logs();
        }
        logs
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        self.nodes.clear();
        cgroups::remove();
    }
}

async fn run(cri: Cri, pods: Vec<Pod>) -> Result<Vec<String>> {
    let cri = &cri;
    stream::iter(pods)
        .map(|pod| async move {
            cri.run(&pod).await.with_context(|| format!("RunPodSandbox of {}", pod.name))
        })
        .buffer_unordered(AT_A_TIME)
        .try_collect()
        .await
}

fn describe(held: &[AddressInfo]) -> String {
    let one = |info: &AddressInfo| {
        let allocation = info.allocation.clone().unwrap_or_default();
        let attachment = allocation.attachment.unwrap_or_default();
        let pod = allocation.pod.unwrap_or_default().name;
        format!("{} by {} of {pod}", info.address, attachment.container_id)
    };
    held.iter().map(one).collect::<Vec<_>>().join(", ")
}
