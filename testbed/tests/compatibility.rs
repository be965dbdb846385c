//! Compatibility with the released build (0.1.0): this build opens its data, replaces its replicas one by one under
//! load, and works with its plugin, agent and `quoratectl`.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use quorate_testbed::binaries::{Binaries, Release};
use quorate_testbed::cluster::location::Location;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::{Call, Node, Plugin};
use quorate_testbed::process::tail;
use quorate_testbed::wait::until;
use quorate_testbed::worker::Worker;
use serde_json::{Value, json};

/// Files of a cluster that ran 0.1.0: the data folders of three replicas, a backup, the files of a node, and the last
/// lists that `quoratectl -o json` printed.
const FORMAT_1: &[u8] = include_bytes!("compatibility/format-1.tar.gz");
const LISTS: [&str; 3] = ["addresses", "pools", "reservations"];

struct Sample {
    folder: tempfile::TempDir,
}

impl Sample {
    fn unpack() -> Result<Sample> {
        let folder = tempfile::tempdir()?;
        let archive = folder.path().join("format-1.tar.gz");
        std::fs::write(&archive, FORMAT_1)?;
        let unpacked =
            Command::new("tar").arg("-xzf").arg(&archive).arg("-C").arg(folder.path()).status()?;
        ensure!(unpacked.success(), "the sample could not be unpacked");
        Ok(Sample { folder })
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        self.folder.path().join("format-1").join(name)
    }

    /// Starts a cluster on the data folders of the three replicas.
    async fn cluster(&self) -> Result<Cluster> {
        let mut locations = Location::on_loopback(3, self.folder.path())?;
        for (i, location) in locations.iter_mut().enumerate() {
            location.data = self.path(&format!("replica-{i}"));
        }
        let cluster =
            Cluster::start(Config { locations, initialize: false, ..Config::default() }).await?;
        cluster.ready().await?;
        Ok(cluster)
    }

    fn printed(&self, list: &str) -> Result<Value> {
        Ok(serde_json::from_slice(&std::fs::read(self.path(&format!("{list}.json")))?)?)
    }

    /// The plugin of this build with the files of the node, for its network `blue`.
    fn plugin(&self, cluster: &Cluster) -> Result<Plugin> {
        let file = self.path("node/node.json");
        let mut node: Value = serde_json::from_slice(&std::fs::read(&file)?)?;
        node["endpoints"] = json!(cluster.endpoints());
        node["stateDir"] = json!(self.path("node/state"));
        std::fs::write(&file, node.to_string())?;
        let ipam = json!({"type": "quorate", "pools": ["blue"], "nodeFile": file});
        let network =
            json!({"cniVersion": "1.0.0", "name": "blue", "type": "bridge", "ipam": ipam});
        Plugin::new(cluster.binaries().plugin(), self.path("node/blue.json"), &network)
    }
}

fn list(cluster: &Cluster, list: &str) -> Result<Value> {
    let verb = match list {
        "addresses" => "address",
        "pools" => "pool",
        _ => "reservation",
    };
    Ok(serde_json::from_str(&cluster.ctl(&["-o", "json", verb, "list"])?)?)
}

/// Describes the first value of `then` that `now` lacks or has changed. Additional keys in `now` are fine.
fn lost(then: &Value, now: &Value, at: &str) -> Option<String> {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => then.iter().find_map(|(key, then)| {
            let at = format!("{at}.{key}");
            match now.get(key) {
                None => Some(format!("{at} is missing")),
                Some(now) => lost(then, now, &at),
            }
        }),
        (Value::Array(then), Value::Array(now)) if then.len() == now.len() => {
            let mut pairs = then.iter().zip(now).enumerate();
            pairs.find_map(|(i, (then, now))| lost(then, now, &format!("{at}[{i}]")))
        }
        _ => (then != now).then(|| format!("{at}: {then} has become {now}")),
    }
}

fn nothing_is_lost(sample: &Sample, cluster: &Cluster) -> Result<()> {
    for name in LISTS {
        let lost = lost(&sample.printed(name)?, &list(cluster, name)?, name);
        ensure!(lost.is_none(), "{}", lost.unwrap_or_default());
    }
    Ok(())
}

fn containers(cluster: &Cluster) -> Result<BTreeSet<String>> {
    let addresses = list(cluster, "addresses")?;
    let addresses = addresses["addresses"].as_array().context("no list")?;
    let ids = addresses.iter().filter_map(|address| address["containerId"].as_str());
    Ok(ids.map(str::to_owned).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_released_replicas_is_complete() -> Result<()> {
    let sample = Sample::unpack()?;
    let mut cluster = sample.cluster().await?;
    nothing_is_lost(&sample, &cluster)?;
    cluster.agreement().await?;

    // The node continues where it stopped: the spooled release is delivered, and nothing else is released.
    let before = containers(&cluster)?;
    ensure!(before.contains("web-7"));
    let plugin = sample.plugin(&cluster)?;
    let address = plugin.run(Call::new("ADD", "new"))?.addresses()?.remove(0);
    let then = sample.printed("addresses")?.to_string();
    ensure!(!then.contains(&format!("\"{address}\"")), "{address} was given to two containers");
    until("the spooled release to be delivered", PATIENCE, async || {
        plugin.run(Call::new("DEL", "nobody"))?.succeeded()?;
        ensure!(!containers(&cluster)?.contains("web-7"), "web-7 still has its address");
        anyhow::Ok(())
    })
    .await?;
    // The released plugin has written it into its ledger.
    plugin.run(Call::new("DEL", "web-1"))?.succeeded()?;
    let mut expected = before;
    expected.retain(|id| id != "web-7" && id != "web-1");
    expected.insert("new".to_owned());
    ensure!(containers(&cluster)? == expected, "{:?}", containers(&cluster)?);

    // The same data is there after a restart on what this build has written, also in the next cluster version.
    let raised = cluster.ctl(&["cluster", "upgrade", "--yes"])?;
    // A follower learns of it a little later.
    until("the new cluster version", PATIENCE, async || {
        ensure!(cluster.status(0).await?.cluster_version == quorate_state::VERSION, "{raised}");
        anyhow::Ok(())
    })
    .await?;
    for i in 0..cluster.size() {
        ensure!(cluster.terminate(i).await?.success());
        cluster.restart(i)?;
    }
    cluster.ready().await?;
    ensure!(containers(&cluster)? == expected, "{:?}", containers(&cluster)?);
    cluster.agreement().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_the_released_build_can_be_restored() -> Result<()> {
    let sample = Sample::unpack()?;
    let config = Config { replicas: 1, initialize: false, ..Config::default() };
    let mut cluster = Cluster::start(config).await?;
    cluster.kill(0)?;
    cluster.wipe(0)?;
    let backup = sample.path("quorate.backup");
    cluster.run_subcommand(0, &["restore", "--from", backup.to_str().context("a path")?])?;
    cluster.restart(0)?;
    cluster.ready().await?;
    nothing_is_lost(&sample, &cluster)
}

/// Creates and deletes pods on one node until `stop`, and returns those that still run, with their addresses.
fn churn(
    plugin: &Plugin,
    name: &str,
    (stop, done): (&AtomicBool, &AtomicUsize),
) -> Result<BTreeSet<(String, String)>> {
    let mut running = BTreeSet::new();
    for count in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let container = format!("{name}-{count}");
        let added = plugin.run(Call::new("ADD", &container))?;
        let address = added.addresses().with_context(|| format!("ADD of {container}"))?.remove(0);
        if count % 10 == 0 {
            running.insert((address, container));
        } else {
            plugin.run(Call::new("DEL", &container))?.succeeded()?;
        }
        done.fetch_add(1, Ordering::Relaxed);
    }
    Ok(running)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn no_add_fails_while_released_replicas_are_replaced_one_by_one() -> Result<()> {
    let released = Release::V0_1.binaries()?;
    let binaries = Some(released.clone());
    let mut cluster = Cluster::start(Config { binaries, ..Config::default() }).await?;
    let today = Binaries::find()?;
    let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    // Nodes may be upgraded before or after the cluster, so both plugins call replicas of both builds.
    let mut nodes = Vec::new();
    for (name, binaries) in [("old", &released), ("new", &today)] {
        let node = Node::create(cluster.folder(), name, &cluster.endpoints())?;
        let plugin = node.plugin(binaries.plugin(), "blue", "10.20.0.0/16")?;
        let (stop, done) = (stop.clone(), done.clone());
        nodes.push(tokio::task::spawn_blocking(move || churn(&plugin, name, (&stop, &done))));
    }
    cluster.use_binaries(&today);
    for i in 0..cluster.size() {
        let before = done.load(Ordering::Relaxed);
        let ended = cluster.terminate(i).await?;
        ensure!(ended.success(), "{ended}: {}", tail(cluster.log(i), 5));
        cluster.restart(i)?;
        cluster.ready().await?;
        until("further pods", PATIENCE, async || {
            ensure!(done.load(Ordering::Relaxed) > before + 20, "replica {i}");
            anyhow::Ok(())
        })
        .await?;
        ensure!(
            cluster.status(i).await?.cluster_version == 1,
            "the version is raised by an operator only"
        );
        // If the builds decided differently about the same entries, this would fail.
        if i + 1 < cluster.size() {
            continue;
        }
        cluster.ctl(&["cluster", "upgrade", "--yes"])?;
        ensure!(cluster.status(i).await?.cluster_version == quorate_state::VERSION);
    }
    stop.store(true, Ordering::Relaxed);
    let mut running = BTreeSet::new();
    for node in nodes {
        for (address, container) in node.await?? {
            ensure!(running.insert((address, container.clone())), "{container}");
        }
    }
    let held = list(&cluster, "addresses")?;
    let held = held["addresses"].as_array().context("no list")?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let held: BTreeSet<(String, String)> =
        held.iter().map(|row| (text(&row["address"]), text(&row["containerId"]))).collect();
    ensure!(held == running, "held: {held:?}, running: {running:?}");
    cluster.agreement().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn the_released_plugin_agent_and_command_line_work_with_todays_replicas() -> Result<()> {
    let released = Release::V0_1.binaries()?;
    let mut cluster = Cluster::start(Config::default()).await?;
    cluster.use_binaries(&released);
    let pool = ["pool", "create", "blue", "--cidr", "10.20.0.0/24", "--gateway", "10.20.0.1"];
    cluster.ctl(&pool)?;
    // The released agent installs its plugin, pins the cluster, and delivers the spool.
    let worker = Worker::start(&cluster, "worker-7", "10.20.0.0/24").await?;
    let address = worker.add("web")?;
    ensure!(worker.add("web")? == address, "a repeated ADD");
    ensure!(cluster.ctl(&["address", "list"])?.contains(&address));
    ensure!(cluster.ctl(&["address", "show", &address])?.contains("web"));
    let status: Value = serde_json::from_str(&cluster.ctl(&["-o", "json", "cluster", "status"])?)?;
    ensure!(status.to_string().contains("leader"), "{status}");
    worker.delete("web")?;
    worker.empty_spool().await?;
    ensure!(!cluster.ctl(&["address", "list"])?.contains(&address));
    let backup = cluster.folder().join("quorate.backup");
    let backup = backup.to_str().context("a path")?;
    cluster.ctl(&["backup", backup])?;
    cluster.ctl(&["backup", "verify", backup])?;
    ensure!(Path::new(backup).exists());
    Ok(())
}
