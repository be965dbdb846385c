//! The real agent, the plugin that it installs, and real replicas.

use anyhow::{Context, Result, ensure};
use quorate_proto::v1::{InlineRange, pool_choice::Choice};
use quorate_testbed::allocated;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::http;
use quorate_testbed::plugin::Call;
use quorate_testbed::process::{Signal, output_of};
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains, until_true};
use quorate_testbed::worker::{Namespace, Worker};
use serde_json::Value;

const NODE: &str = "worker-7";
const RANGE: &str = "10.20.0.0/24";

async fn taken(cluster: &Cluster) -> Result<usize> {
    Ok(allocated::addresses(cluster.client()).await?.len())
}

/// With certificates, as it is deployed. The agent installs all that the plugin needs; from then on the plugin works
/// without the agent.
#[tokio::test(flavor = "multi_thread")]
async fn the_agent_installs_all_that_the_plugin_needs() -> Result<()> {
    let mut cluster = Cluster::start(Config { tls: true, ..Config::default() }).await?;
    let mut site = Worker::start(&cluster, NODE, RANGE).await?;
    let address = site.plugin.add("web")?;
    until("the call to be counted", PATIENCE, async || {
        let calls = site.metric(r#"calls_total{verb="ADD",code="0",reason=""}"#).await?;
        ensure!(calls == 1.0, "{calls}");
        anyhow::Ok(())
    })
    .await?;

    site.agent.signal(Signal::TERM)?;
    ensure!(site.agent.wait_for_exit(PATIENCE).await?.success(), "{}", site.agent.tail(20));
    assert_eq!(site.plugin.add("web")?, address, "an ADD without an agent");

    // The plugin spools the DELs of an outage. The next plugin call or the agent delivers them.
    site.plugin.add("db")?;
    cluster.for_all(Cluster::kill)?;
    site.plugin.delete("web")?;
    site.plugin.delete("db")?;
    assert_eq!(site.node.files("spool")?.len(), 2);
    let endpoints = cluster.endpoints();
    site.restart(&cluster, &endpoints).await?;
    cluster.restart_all().await?;
    cluster.ready().await?;
    site.empty_spool().await?;
    assert_eq!(taken(&cluster).await?, 0);
    assert_eq!(site.metric(r#"deliveries_total{outcome="set_aside"}"#).await?, 0.0);
    Ok(())
}

/// Plugin and agent deliver the same spool, and the agent is killed again and again. No release is lost, and a release
/// that is delivered twice does not take the address of a container that was created again.
#[tokio::test(flavor = "multi_thread")]
async fn no_release_is_lost_while_the_agent_is_killed() -> Result<()> {
    const PODS: usize = 40;
    let mut cluster = Cluster::start(Config::default()).await?;
    let mut site = Worker::start(&cluster, NODE, RANGE).await?;
    let names: Vec<String> = (0..PODS).map(|i| format!("pod-{i}")).collect();
    for name in &names {
        site.plugin.add(name)?;
    }
    cluster.for_all(Cluster::kill)?;
    for name in &names {
        site.plugin.delete(name)?;
    }
    assert_eq!(site.node.files("spool")?.len(), PODS);
    cluster.restart_all().await?;
    cluster.ready().await?;
    // Create some containers again while their DELs may still be in the spool. Each ADD also delivers other releases.
    let endpoints = cluster.endpoints();
    let mut back = Vec::new();
    for name in names.iter().take(10) {
        site.restart(&cluster, &endpoints).await?;
        back.push(site.plugin.add(name)?);
    }
    site.empty_spool().await?;
    assert_eq!(taken(&cluster).await?, back.len());
    for (name, address) in names.iter().zip(&back) {
        assert_eq!(
            &site.plugin.add(name)?,
            address,
            "{name} keeps the address that it got after its DEL"
        );
        site.plugin.delete(name)?;
    }
    assert_eq!(taken(&cluster).await?, 0);
    Ok(())
}

/// `quorate-agent reconcile` releases the addresses that an earlier boot left behind. With `--dry-run` it only lists
/// them.
#[tokio::test(flavor = "multi_thread")]
async fn addresses_of_an_earlier_boot_are_released_but_not_by_a_dry_run() -> Result<()> {
    let cluster = Cluster::single().await?;
    let mut site = Worker::start(&cluster, NODE, RANGE).await?;
    site.agent.kill()?;
    let file: Value = serde_json::from_slice(&std::fs::read(site.node.node_file())?)?;
    let old = requests::attachment(NODE, "blue", "old");
    let range = InlineRange { cidr: RANGE.to_owned(), ..InlineRange::default() };
    let mut request = requests::allocate(&old, "");
    request.slots[0].choices[0].choice = Some(Choice::Range(range));
    request.boot_id = "long-ago".to_owned();
    request.machine_id = file["machineId"].as_str().context("no machine id")?.to_owned();
    cluster.client().allocate(request, PATIENCE).await?;
    site.plugin.add("web")?;
    let reconcile = |more: &[&str]| -> Result<Value> {
        let mut command = cluster.binaries().agent(site.node.folder())?;
        let printed = output_of(command.args(["reconcile", "-o", "json"]).args(more))?;
        Ok(serde_json::from_str(&printed)?)
    };
    let shown = reconcile(&["--dry-run"])?;
    assert_eq!((&shown["dryRun"], &shown["released"]), (&true.into(), &1.into()), "{shown}");
    assert_eq!(taken(&cluster).await?, 2, "a dry run releases nothing");
    assert_eq!(reconcile(&[])?["released"], 1);
    assert_eq!(taken(&cluster).await?, 1, "the address of a container that may be alive is kept");
    assert_eq!(reconcile(&[])?["released"], 0);
    Ok(())
}

/// The cluster lost its disks and was initialized again. While a running container uses an address that the new cluster
/// does not know, the node does not accept the new cluster: it could assign that address again.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_is_accepted_once_it_contradicts_no_running_container() -> Result<()> {
    let lost = Cluster::single().await?;
    let mut site = Worker::start(&lost, NODE, RANGE).await?;
    let first = site.pinned()?;
    let namespace = Namespace::create()?;
    let netns = namespace.path();
    let call = |command| Call { netns: &netns, ..Call::new(command, "web") };
    site.plugin.run(call("ADD"))?.succeeded()?;

    let new = Cluster::single().await?;
    // The replicas have the names of the old ones.
    site.restart(&new, &new.endpoints()).await?;
    let readiness = async || Ok(http::get(&site.http, "/readyz").await?.1);
    until_contains("does not know 1 addresses that are in use", readiness).await?;
    assert_eq!(site.pinned()?, first);
    assert_eq!(site.metric("incarnation_mismatch").await?, 1.0);
    let refused = site.plugin.run(Call::new("ADD", "db"))?;
    assert_eq!(refused.error_code()?, 11, "{}", refused.stdout);
    assert!(refused.stdout.contains("WRONG_INCARNATION"), "{}", refused.stdout);

    // Once the container is gone, no running container uses an unknown address.
    site.plugin.run(call("DEL"))?.succeeded()?;
    drop(namespace);
    until_true("the agent to pin the new incarnation", async || Ok(site.pinned()? != first))
        .await?;
    site.empty_spool().await?;
    site.plugin.add("db")?;
    assert_eq!(taken(&new).await?, 1);
    Ok(())
}

/// Fails for a new setting whose default is a path of this machine, until `quorate_testbed::agent` moves it.
#[test]
fn an_agent_of_a_test_has_no_socket_or_folder_of_this_machine() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut agent = Binaries::find()?.agent(folder.path())?;
    agent.args(["run", "--cluster=c", "--node-name=n", "--insecure", "--print-config"]);
    let settings: Value =
        serde_json::from_slice(&agent.arg("--endpoint=q=127.0.0.1:1").output()?.stdout)?;
    // An empty list stands for the usual sockets.
    ensure!(settings["runtimeSockets"][0].is_string(), "{settings}");
    let (text, own) = (settings.to_string(), folder.path().display().to_string());
    let outside = text.split('"').filter(|word| word.starts_with('/') && !word.starts_with(&own));
    assert_eq!(outside.collect::<Vec<_>>(), ["/etc/machine-id"]);
    Ok(())
}
