//! Rolling upgrades under load, with a rollback in between.
//!
//! After each restart, pods make requests that depend on many rules. If this build decided one differently
//! before `cluster upgrade`, its state would differ from that of the released replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::{Call, Node, Plugin};
use quorate_testbed::wait::until_true;
use quorate_testbed::{allocated, requests};
use serde_json::{Value, json};
use tokio::sync::RwLock;

/// The address of each running container.
type Running = BTreeMap<String, String>;

/// The range that another plugin still serves.
const HANDOVER: &str = "10.30.0.0/24";

/// What the test shares with the nodes that create and delete pods all the time.
#[derive(Default)]
struct Load {
    stop: AtomicBool,
    pods: AtomicUsize,
    /// Locked for writing while the states of the replicas are compared.
    pause: RwLock<()>,
}

impl Load {
    fn churn(&self, plugin: &Plugin, node: &str) -> Result<Running> {
        let mut running = Running::new();
        for count in (0..).take_while(|_| !self.stop.load(Relaxed)) {
            // Sets the pace, so that the load leaves processor time for the upgrade.
            std::thread::sleep(Duration::from_millis(100));
            let _runs = self.pause.blocking_read();
            let container = format!("{node}-{count}");
            // Every third pod is of a StatefulSet.
            let pod = if count % 3 == 1 {
                format!("{node}-{}", count % 2)
            } else {
                format!("web-{count}x")
            };
            let args = args(&container, &pod);
            let added = plugin.run(Call { args: &args, ..Call::new("ADD", &container) })?;
            let address =
                added.addresses().with_context(|| format!("ADD of {container}"))?.remove(0);
            if count % 9 == 0 {
                running.insert(container, address);
            } else {
                plugin.delete(&container)?;
            }
            self.pods.fetch_add(1, Relaxed);
        }
        Ok(running)
    }

    async fn goes_on(&self) -> Result<()> {
        let before = self.pods.load(Relaxed);
        until_true("further pods", async || Ok(self.pods.load(Relaxed) > before + 10)).await
    }
}

/// Ends the load also if the test fails.
struct Stop(Arc<Load>);

impl Drop for Stop {
    fn drop(&mut self) {
        self.0.stop.store(true, Relaxed);
    }
}

fn args(container: &str, pod: &str) -> String {
    format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod};K8S_POD_UID=of-{container}")
}

/// A node with the released plugin and one with today's, and the pods that the test starts there one by one.
#[derive(Default)]
struct Site {
    nodes: Vec<(Node, Binaries)>,
    round: usize,
    running: Running,
    /// The address that the guest of each running launcher pod had before its migration.
    guests: Running,
}

/// Node, container, pod, interface and `ipam` section.
type Pod<'a> = (usize, &'a str, &'a str, &'a str, &'a Value);

impl Site {
    /// Runs an ADD or a DEL. Only a full pool may refuse.
    fn run(&mut self, verb: &str, (node, container, pod, ifname, ipam): Pod<'_>) -> Result<()> {
        let (node, build) = &self.nodes[node];
        let container = self.container(container);
        let args = args(&container, pod);
        let call = Call { ifname, args: &args, ..Call::new(verb, &container) };
        let outcome = node.plugin_with(build.plugin(), "red", ipam.clone())?.run(call)?;
        if verb == "DEL" {
            self.running.remove(&container);
            outcome.succeeded()?;
        } else if !(container.starts_with("spark") && outcome.stdout.contains("POOL_EXHAUSTED")) {
            let address = outcome.addresses().with_context(|| container.clone())?.remove(0);
            self.running.insert(container, address);
        }
        Ok(())
    }

    fn container(&self, name: &str) -> String {
        format!("{name}-r{}", self.round)
    }

    fn range(&self, number: usize, prefix: u8) -> String {
        format!("10.{}.{number}.0/{prefix}", 100 + self.round)
    }

    /// A StatefulSet's pod returns on another node. Numbered names fill a pool in which a stopped VM had an address.
    fn names(&mut self) -> Result<()> {
        let (ipam, db) = (json!({"range": self.range(0, 29)}), format!("db{}-0", self.round));
        let vm = format!("virt-launcher-stopped{}-aaaaa", self.round);
        for pod in [(0, "stopped", vm.as_str(), "net1", &ipam), (0, "db", &db, "net1", &ipam)] {
            self.run("ADD", pod)?;
            self.run("DEL", pod)?;
        }
        self.run("ADD", (1, "db-again", &db, "net1", &ipam))?;
        for i in 0..6 {
            let name = format!("spark{}-{i}", self.round);
            self.run("ADD", (1, &name, &name, "net1", &ipam))?;
            self.run("DEL", (1, &name, &name, "net1", &ipam))?;
        }
        Ok(())
    }

    /// VMs migrate, also to an interface of another name, and also without `liveMigration`.
    fn migrations(&mut self) -> Result<()> {
        for (vm, ifname, live) in
            [("a", "net1", true), ("b", "pod16477688c0e", true), ("c", "net1", false)]
        {
            let ipam = json!({"range": self.range(1, 24), "liveMigration": live});
            let [from, to] =
                ["aaaaa", "bbbbb"].map(|end| format!("virt-launcher-{vm}{}-{end}", self.round));
            self.run("ADD", (1, &from, &from, "net1", &ipam))?;
            self.run("ADD", (self.round % 2, &to, &to, ifname, &ipam))?;
            let [source, target] = [&from, &to].map(|pod| self.container(pod));
            self.guests.insert(target, self.running[&source].clone());
            self.run("DEL", (1, &from, &from, "net1", &ipam))?;
        }
        Ok(())
    }

    /// One definition of a network names a gateway and a next hop, which are the next addresses of another.
    fn gateways(&mut self) -> Result<()> {
        let host = |last| format!("10.{}.2.{last}", 100 + self.round);
        let routes = json!([{"dst": "192.0.2.0/24", "gw": host(3)}]);
        let routed = json!({"range": self.range(2, 24), "gateway": host(2), "routes": routes});
        let plain = json!({"range": self.range(2, 24)});
        for (node, name, ipam) in
            [(1, "routed", &routed), (0, "plain", &plain), (1, "other", &plain)]
        {
            self.run("ADD", (node, name, name, "net1", ipam))?;
        }
        Ok(())
    }

    /// A wider range reaches the broadcast address of a running pod.
    fn wider_ranges(&mut self) -> Result<()> {
        for (name, prefix) in [("narrow", 30), ("wide", 29), ("wider", 28)] {
            self.run("ADD", (1, name, name, "net1", &json!({"range": self.range(3, prefix)})))?;
        }
        Ok(())
    }

    /// An address is imported into the open handover and confirmed by its node, and a pod gets one of Quorate's part.
    async fn imports(&mut self, cluster: &Cluster) -> Result<()> {
        let (client, container) = (cluster.client(), format!("moved-{}", self.round));
        let address = format!("10.30.0.{}", self.round);
        let attachment = requests::attachment("importer", "green", &container);
        let pod = v1::Pod { uid: container.clone(), ..requests::pod("shop", &container) };
        let foreign = requests::foreign(attachment.clone(), Some(pod), &format!("{address}/24"));
        let import = v1::ImportRequest { attachments: vec![foreign.clone()], ..Default::default() };
        client.import(import, PATIENCE).await?;
        let get = v1::GetAttachmentRequest { attachment: Some(attachment), ..Default::default() };
        let replaces = client.get_attachment(get, PATIENCE).await?.allocation.into_iter().collect();
        client.confirm_imports(requests::confirm(foreign, replaces), PATIENCE).await?;
        self.running.insert(container, address);
        self.run("ADD", (1, "beside", "beside", "net1", &json!({"range": HANDOVER})))
    }

    async fn round(&mut self, cluster: &Cluster) -> Result<()> {
        self.round += 1;
        self.names()?;
        self.migrations()?;
        self.gateways()?;
        self.wider_ranges()?;
        self.imports(cluster).await
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn no_add_fails_in_an_upgrade_and_a_rollback() -> Result<()> {
    let (old, new) = (Binaries::released()?, Binaries::find()?);
    let mut cluster =
        Cluster::start(Config { binaries: Some(old.clone()), ..Config::default() }).await?;
    let request = requests::handover(HANDOVER, &["10.30.0.128/25"]);
    cluster.client().set_handover(request, PATIENCE).await?;
    let load = Arc::new(Load::default());
    let stop = Stop(load.clone());
    let (mut site, mut churning) = (Site::default(), Vec::new());
    // Nodes may be upgraded before or after the cluster, so both plugins call replicas of both builds.
    for (name, build) in [("old", &old), ("new", &new)] {
        let node = cluster.node(name)?;
        let ipam = json!({"range": "10.20.0.0/16", "gateway": "10.20.0.1"});
        let (plugin, load) = (node.plugin_with(build.plugin(), "blue", ipam)?, load.clone());
        churning.push(tokio::task::spawn_blocking(move || load.churn(&plugin, name)));
        site.nodes.push((node, build.clone()));
    }
    for build in [&new, &old, &new] {
        cluster.use_binaries(build);
        // First a replica that is not replaced yet leads, then one that is.
        for (i, leader) in [(0, 2), (1, 0), (2, 0)] {
            cluster.restart_gracefully(i).await?;
            cluster.ready().await?;
            cluster.make_leader(leader).await?;
            site.round(&cluster).await?;
            load.goes_on().await?;
            let _paused = load.pause.write().await;
            cluster.agreement().await.with_context(|| format!("round {}", site.round))?;
            let version = cluster.status(i).await?.cluster_version;
            ensure!(
                version == quorate_state::LOWEST_VERSION,
                "only an operator raises the version"
            );
        }
    }
    cluster.ctl(&["cluster", "upgrade", "--yes"])?;
    site.round(&cluster).await?;
    load.goes_on().await?;
    drop(stop);
    for node in churning {
        site.running.extend(node.await??);
    }
    cluster.agreement().await?;
    ensure!(cluster.status(0).await?.cluster_version == quorate_state::VERSION);
    holds_exactly(&cluster, site).await
}

async fn holds_exactly(cluster: &Cluster, Site { running, guests, .. }: Site) -> Result<()> {
    let distinct: BTreeSet<&String> = running.values().collect();
    ensure!(distinct.len() == running.len(), "two containers have one address: {running:?}");
    let running: BTreeSet<_> = running.into_iter().chain(guests).collect();
    // A DEL that met a change of leader may wait in a spool, but the next calls of its node deliver it.
    let owners = allocated::owners(cluster.client()).await?.into_iter();
    let held: BTreeSet<_> = owners.map(|(address, owner)| (owner.container_id, address)).collect();
    let (lost, leaked) = (&running - &held, &held - &running);
    ensure!(lost.is_empty() && leaked.is_empty(), "lost: {lost:?}, leaked: {leaked:?}");
    Ok(())
}
