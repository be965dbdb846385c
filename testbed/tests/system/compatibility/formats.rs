//! The files that a cluster of each release left: the data folders of three replicas, a backup, the files of a node,
//! and what `quoratectl -o json` printed last. The release of `web-7` waits in the node's spool.
//!
//! The replicas in `killed-N.tar.gz` were killed right after their last answer, one of them three ADDs before the others. No
//! checkpoint has these ADDs, and the cluster versions decide them differently. So a replay by the wrong rules shows.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1;
use quorate_state::LOWEST_VERSION;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::location::Location;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::{Call, Plugin};
use quorate_testbed::process::output_of;
use quorate_testbed::requests;
use quorate_testbed::wait::until;
use serde_json::{Value, json};

/// The JSON files that a sample may have, and the commands that printed them.
const LISTS: [(&str, &str); 7] = [
    ("addresses", "address list"),
    ("pools", "pool list"),
    ("reservations", "reservation list"),
    ("resting", "address list --cooling"),
    ("history", "history"),
    ("audit", "audit"),
    ("subnets", "pool subnets"),
];

#[derive(Clone, Copy)]
struct Format {
    name: &'static str,
    archive: &'static [u8],
    /// How many of [`LISTS`] it has.
    lists: usize,
    /// Network and interface of the node's containers.
    attachment: (&'static str, &'static str),
}

const FORMATS: [Format; 4] = [
    Format {
        name: "format-1",
        archive: include_bytes!("format-1.tar.gz"),
        lists: 3,
        attachment: ("blue", "eth0"),
    },
    Format {
        name: "format-2",
        archive: include_bytes!("format-2.tar.gz"),
        lists: 6,
        attachment: ("net", "net1"),
    },
    Format {
        name: "format-3",
        archive: include_bytes!("format-3.tar.gz"),
        lists: 7,
        attachment: ("net", "net1"),
    },
    FORMAT_4,
];

const FORMAT_4: Format = Format {
    name: "format-4",
    archive: include_bytes!("format-4.tar.gz"),
    lists: 7,
    attachment: ("net", "net1"),
};

const KILLED: [Format; 4] = [
    killed("killed-1", include_bytes!("killed-1.tar.gz")),
    killed("killed-2", include_bytes!("killed-2.tar.gz")),
    killed("killed-3", include_bytes!("killed-3.tar.gz")),
    killed("killed-4", include_bytes!("killed-4.tar.gz")),
];

/// Such a sample has only the replicas and the list of addresses.
const fn killed(name: &'static str, archive: &'static [u8]) -> Format {
    Format { name, archive, lists: 1, attachment: ("", "") }
}

struct Sample {
    format: Format,
    folder: tempfile::TempDir,
}

/// The events of the samples must not become too old for the log of changes.
fn config() -> Config {
    Config { initialize: false, ..Config::with_arguments("--history-days=36500") }
}

impl Sample {
    fn unpack(format: Format) -> Result<Sample> {
        let folder = tempfile::tempdir()?;
        let archive = folder.path().join("sample.tar.gz");
        std::fs::write(&archive, format.archive)?;
        output_of(Command::new("tar").arg("-xzf").arg(&archive).arg("-C").arg(folder.path()))?;
        Ok(Sample { format, folder })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(self.format.name).join(name)
    }

    /// Starts a cluster on the data folders of the three replicas.
    async fn cluster(&self) -> Result<Cluster> {
        let cluster = self.start(Binaries::find()?).await?;
        cluster.ready().await?;
        Ok(cluster)
    }

    /// The same with these binaries, and without waiting for a leader.
    async fn start(&self, binaries: Binaries) -> Result<Cluster> {
        let mut locations = Location::on_loopback(3, self.folder.path())?;
        for (i, location) in locations.iter_mut().enumerate() {
            location.data = self.path(&format!("replica-{i}"));
        }
        Cluster::start(Config { locations, binaries: Some(binaries), ..config() }).await
    }

    /// Starts one replica from a backup.
    async fn restored(&self, backup: &str) -> Result<Cluster> {
        let mut cluster = Cluster::start(Config { replicas: 1, ..config() }).await?;
        cluster.restore_backup(self.path(backup).to_str().context("a path")?)?;
        cluster.ready().await?;
        Ok(cluster)
    }

    /// All JSON files, by name.
    fn printed(&self) -> Result<Value> {
        let read = |name| anyhow::Ok(std::fs::read(self.path(&format!("{name}.json")))?);
        let lists = LISTS[..self.format.lists].iter();
        lists.map(|(name, _)| Ok((*name, serde_json::from_slice::<Value>(&read(name)?)?))).collect()
    }

    /// Checks that the cluster prints the rows of `then`.
    async fn is_in(&self, cluster: &Cluster, then: &Value) -> Result<()> {
        // A cool-down may end between two of the commands.
        until(&format!("the rows of {}", self.format.name), PATIENCE, async || {
            let lists = LISTS[..self.format.lists].iter();
            let now: Result<Value> =
                lists.map(|(name, line)| Ok((*name, list(cluster, line)?))).collect();
            let (mut then, mut now) = (then.clone(), now?);
            let_time_pass(&mut then, &mut now)?;
            let lost = lost(&then, &now, "");
            ensure!(lost.is_none(), "{}", lost.unwrap_or_default());
            Ok(())
        })
        .await
    }

    /// The plugin of this build with the files of the node.
    fn plugin(&self, cluster: &Cluster) -> Result<Plugin> {
        let file = self.path("node/node.json");
        let mut node: Value = serde_json::from_slice(&std::fs::read(&file)?)?;
        node["endpoints"] = json!(cluster.endpoints());
        node["stateDir"] = json!(self.path("node/state"));
        std::fs::write(&file, node.to_string())?;
        let ipam = json!({"type": "quorate", "pools": ["blue"], "nodeFile": file});
        let name = self.format.attachment.0;
        let network = json!({"cniVersion": "1.0.0", "name": name, "type": "bridge", "ipam": ipam});
        Plugin::new(cluster.binaries().plugin(), self.path("node/network.json"), &network)
    }

    /// The node continues where it stopped: the spooled release is delivered, and nothing else is released. Returns the
    /// containers that have addresses then.
    async fn continues(&self, cluster: &Cluster) -> Result<BTreeSet<String>> {
        let mut expected = containers(cluster)?;
        ensure!(expected.remove("web-7") && expected.remove("web-1"));
        let plugin = self.plugin(cluster)?;
        let ifname = self.format.attachment.1;
        let run = |verb, container| plugin.run(Call { ifname, ..Call::new(verb, container) });
        let address = run("ADD", "new")?.addresses()?.remove(0);
        let then = self.printed()?["addresses"].to_string();
        ensure!(!then.contains(&format!("\"{address}\"")), "{address} was given to two containers");
        expected.insert("new".to_owned());
        until("the spooled release to be delivered", PATIENCE, async || {
            run("DEL", "unknown")?.succeeded()?;
            ensure!(!containers(cluster)?.contains("web-7"), "web-7 still has its address");
            anyhow::Ok(())
        })
        .await?;
        // The released plugin has written it into its ledger.
        run("DEL", "web-1")?.succeeded()?;
        ensure!(containers(cluster)? == expected, "{:?}", containers(cluster)?);
        Ok(expected)
    }
}

fn list(cluster: &Cluster, line: &str) -> Result<Value> {
    Ok(serde_json::from_str(&cluster.ctl_line(&format!("{line} -o json"))?)?)
}

fn containers(cluster: &Cluster) -> Result<BTreeSet<String>> {
    let addresses = list(cluster, "address list")?;
    let addresses = addresses["addresses"].as_array().context("no list")?;
    let ids = addresses.iter().filter_map(|address| address["containerId"].as_str());
    Ok(ids.map(str::to_owned).collect())
}

/// Moves the rests in `then` to the cluster time of `now`, and drops the changes from `now` that were made since.
fn let_time_pass(then: &mut Value, now: &mut Value) -> Result<()> {
    if then.get("resting").is_none() {
        return Ok(());
    }
    let rows = |all: &Value, list: &str| all[list].as_array().cloned().unwrap_or_default();
    for log in ["history", "audit"] {
        let mut changes = rows(&now[log], "changes");
        changes.drain(..changes.len().saturating_sub(rows(&then[log], "changes").len()));
        now[log]["changes"] = changes.into();
    }
    // The last address waits for `db-2`, for 30 days.
    let ms = |row: &Value, key: &str| row["rest"][key].as_i64().unwrap_or_default();
    let rested =
        |all: &Value| rows(&all["resting"], "addresses").last().map(|row| ms(row, "restedMs"));
    let passed = rested(now).context("no address rests")? - rested(then).unwrap_or_default();
    ensure!((-1_000..3_600_000).contains(&passed), "cluster time has moved by {passed} ms");
    let mut resting = rows(&then["resting"], "addresses");
    for row in &mut resting {
        let (rested, left) = (ms(row, "restedMs") + passed, ms(row, "leftMs") - passed);
        (row["rest"]["restedMs"], row["rest"]["leftMs"]) = (rested.into(), left.into());
    }
    // On a busy machine, the 30 seconds of the first address run out.
    if ms(&resting[0], "leftMs") <= 0 {
        resting.remove(0);
        let mut pools = then["pools"]["pools"].as_array_mut().into_iter().flatten();
        let blue = pools.find(|pool| pool["name"] == "blue").context("no pool")?;
        let free = blue["free"].as_u64().context("no count")? + 1;
        (blue["cooling"], blue["resting"]) = (1.into(), 1.into());
        (blue["free"], blue["freeText"]) = (free.into(), free.to_string().into());
    }
    then["resting"]["addresses"] = resting.into();
    Ok(())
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

/// Raises the cluster version, and restarts all replicas on what this build has written.
async fn upgrade(cluster: &mut Cluster) -> Result<()> {
    let raised = cluster.ctl(&["cluster", "upgrade", "--yes"])?;
    cluster.agreement().await?;
    ensure!(cluster.status(0).await?.cluster_version == quorate_state::VERSION, "{raised}");
    for i in 0..cluster.size() {
        cluster.restart_gracefully(i).await?;
    }
    cluster.ready().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_released_replicas_is_complete() -> Result<()> {
    for format in FORMATS {
        let sample = Sample::unpack(format)?;
        let mut cluster = sample.cluster().await?;
        sample.is_in(&cluster, &sample.printed()?).await?;
        let expected = sample.continues(&cluster).await?;
        upgrade(&mut cluster).await?;
        ensure!(containers(&cluster)? == expected, "{:?}", containers(&cluster)?);
        cluster.agreement().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_released_replicas_is_complete_after_the_upgrade() -> Result<()> {
    for format in FORMATS {
        let sample = Sample::unpack(format)?;
        let mut cluster = sample.cluster().await?;
        upgrade(&mut cluster).await?;
        sample.is_in(&cluster, &sample.printed()?).await?;
        sample.continues(&cluster).await?;
        cluster.agreement().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_of_the_releases_can_be_restored_and_upgraded() -> Result<()> {
    for format in FORMATS {
        let sample = Sample::unpack(format)?;
        let mut then = sample.printed()?;
        for log in ["history", "audit"] {
            // A backup cannot contain the record of its own call.
            if let Some(Value::Array(changes)) = then.pointer_mut(&format!("/{log}/changes")) {
                ensure!(changes.remove(0)["method"] == "Backup");
            }
        }
        let mut cluster = sample.restored("quorate.backup").await?;
        ensure!(cluster.status(0).await?.cluster_version == LOWEST_VERSION, "it was not raised");
        sample.is_in(&cluster, &then).await?;
        upgrade(&mut cluster).await?;
        sample.is_in(&cluster, &then).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_settings_backup_can_be_restored() -> Result<()> {
    let sample = Sample::unpack(FORMAT_4)?;
    let (cluster, then) = (sample.restored("quorate.settings.backup").await?, sample.printed()?);
    let mut pools = then["pools"].clone();
    // The pools of ranges, and all counts, come back with the reports of the nodes.
    let settings = ["name", "space", "cidr", "gateway", "disabled", "group", "priority"];
    let declared = pools["pools"].as_array_mut().context("no pools")?;
    declared.retain(|pool| pool["inline"] != true);
    for pool in declared {
        pool.as_object_mut().context("no pool")?.retain(|key, _| settings.contains(&key.as_str()));
    }
    for (then, line) in [(&pools, "pool list"), (&then["reservations"], "reservation list")] {
        let lost = lost(then, &list(&cluster, line)?, line);
        ensure!(lost.is_none(), "{lost:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_killed_replicas_is_replayed_by_the_rules_of_its_time() -> Result<()> {
    let started = std::time::UNIX_EPOCH.elapsed()?;
    for format in KILLED {
        let sample = Sample::unpack(format)?;
        let mut cluster = sample.cluster().await?;
        sample.is_in(&cluster, &sample.printed()?).await?;
        ensure!(list(&cluster, "cluster version")?["clusterVersion"] == LOWEST_VERSION);
        // A recovery would show the time of the last event as that of the last change that has survived.
        let events = cluster.client().list_events(Default::default(), PATIENCE).await?.events;
        let newest_ms =
            events.iter().map(|event| u128::from(event.wall_ms)).max().context("no events")?;
        ensure!(newest_ms < started.as_millis(), "the raise has left an event");
        upgrade(&mut cluster).await?;
        sample.is_in(&cluster, &sample.printed()?).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_disk_of_killed_replicas_is_enough_for_a_recovery() -> Result<()> {
    for format in KILLED {
        let sample = Sample::unpack(format)?;
        // One of these two lacks the last ADDs.
        (0..2).try_for_each(|i| std::fs::remove_dir_all(sample.path(&format!("replica-{i}"))))?;
        let cluster = sample.start(Binaries::find()?).await?;
        let then = sample.printed()?;
        let rows = then["addresses"]["addresses"].as_array().context("no list")?;
        let name = |row: &Value| {
            Some(format!("{}/{}", row["node"]["cluster"].as_str()?, row["node"]["name"].as_str()?))
        };
        let nodes = BTreeSet::from_iter(rows.iter().filter_map(name));
        std::fs::write(cluster.folder().join("nodes"), Vec::from_iter(nodes).join("\n"))?;
        cluster.ctl_line(
            "recover --yes --nodes nodes --skip-silent --agents-call-within 0s --wait 0s",
        )?;
        ensure!(list(&cluster, "cluster version")?["clusterVersion"] == LOWEST_VERSION);
        let places = |all: &Value| {
            let rows = all["addresses"].as_array().into_iter().flatten();
            Vec::from_iter(rows.map(|row| format!("{} {}", row["address"], row["containerId"])))
        };
        assert_eq!(places(&list(&cluster, "address list")?), places(&then["addresses"]));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_keeps_its_old_order_until_the_operator_agrees() -> Result<()> {
    let sample = Sample::unpack(KILLED[2])?;
    let cluster = sample.cluster().await?;
    let node = cluster.node("new")?;
    let plugin = node.plugin_with(cluster.binaries().plugin(), "net", json!({"pools": ["g"]}))?;
    let add = |container| {
        let args = "K8S_POD_NAMESPACE=shop;K8S_POD_NAME=web-abcde";
        plugin.run(Call { args, ..Call::new("ADD", container) })?.addresses()
    };
    let doctor =
        || anyhow::Ok(String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?);
    assert_eq!(add("a")?, ["10.6.0.2"]);
    ensure!(doctor()?.contains("default:g"), "{}", doctor()?);
    cluster.ctl_line("pool update shop-east --priority 0")?;
    assert_eq!(add("b")?, ["10.7.0.1"]);
    ensure!(!doctor()?.contains("default:g"));
    Ok(())
}

/// The recovery of an early release can leave a running pod unrecorded, and leaves no mark of itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_pod_of_an_earlier_incarnation_is_recorded_without_a_recovery() -> Result<()> {
    let sample = Sample::unpack(KILLED[2])?;
    let cluster = sample.cluster().await?;
    let attachment = requests::attachment("skipped", "blue", "unrecorded");
    let record = v1::Claim {
        attachment: Some(attachment.clone()),
        addresses: vec!["10.9.0.77/24".into()],
        spaces: vec!["default".into()],
        stamp: Some(requests::stamp()),
        incarnation: "0123456789abcdef".into(),
        running: true,
        ..Default::default()
    };
    let report =
        v1::ReportRequest { node: attachment.node, claims: vec![record], ..Default::default() };
    cluster.client().report(report, PATIENCE).await?;
    ensure!(cluster.ctl_line("recovery status")?.contains("is not recovering"));
    ensure!(containers(&cluster)?.contains("unrecorded"));
    Ok(())
}

/// The last release shows the lines of 0.1.0 without converting them, also after an upgrade.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn the_history_of_the_first_release_is_converted_whole() -> Result<()> {
    let sample = Sample::unpack(FORMATS[0])?;
    let mut cluster = sample.start(Binaries::released()?).await?;
    cluster.ready().await?;
    let history = |cluster: &Cluster| {
        let mut changes = list(cluster, "history --limit 0")?["changes"].take();
        changes.as_array_mut().context("no list")?.retain(|it| it["kind"] != "operation");
        anyhow::Ok(changes)
    };
    let then = history(&cluster)?;
    ensure!(then.as_array().is_some_and(|all| all.len() > 10), "{then}");
    let untouched = Sample::unpack(FORMATS[0])?;
    assert_eq!(history(&untouched.cluster().await?)?, then);

    cluster.ctl_line("cluster upgrade --yes")?;
    cluster.use_binaries(&Binaries::find()?);
    // One replica gets the lines in a snapshot of the released leader, and one has them on its disk.
    cluster.make_leader(0).await?;
    cluster.rejoin(2).await?;
    cluster.restart_gracefully(1).await?;
    for i in [1, 2] {
        cluster.ready().await?;
        cluster.make_leader(i).await?;
        assert_eq!(history(&cluster)?, then);
    }
    Ok(())
}
