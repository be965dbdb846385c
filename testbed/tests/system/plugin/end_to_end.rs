//! The real plugin with three real replicas, as a container runtime sees it.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::{Call, Node, Plugin};
use quorate_testbed::wait::until;

const RANGE: &str = "10.20.0.0/16";
/// The longest time of an ADD without an answer: its budget of 10 s, and the start of the process.
const ADD_ENDS_WITHIN: Duration = Duration::from_secs(12);
/// The same for a DEL, whose budget is 5 s.
const DEL_ENDS_WITHIN: Duration = Duration::from_secs(7);

/// A cluster and one node of it.
struct Site {
    cluster: Cluster,
    node: Node,
    plugin: Plugin,
}

impl Site {
    async fn start() -> Result<Site> {
        let cluster =
            Cluster::start(Config { slow_heartbeats: false, ..Config::default() }).await?;
        let node = cluster.node("node-7")?;
        let plugin = node.plugin(cluster.binaries().plugin(), "blue", RANGE)?;
        Ok(Site { cluster, node, plugin })
    }

    /// The containers that hold an address, with the address.
    async fn taken(&self) -> Result<Vec<(String, String)>> {
        let all = allocated::owners(self.cluster.client()).await?;
        Ok(all.into_iter().map(|(address, owner)| (owner.container_id, address)).collect())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_is_held_from_add_to_del() -> Result<()> {
    let site = Site::start().await?;
    let first = site.plugin.run(Call::new("ADD", "web"))?;
    let address = first.addresses()?.remove(0);
    assert_eq!(site.taken().await?, [("web".to_owned(), address.clone())]);

    assert_eq!(site.plugin.add("web")?, address, "a repeated ADD returns the same address");
    assert_ne!(site.plugin.add("db")?, address);

    let check = site.plugin.with_previous(&first.stdout)?;
    check.run(Call::new("CHECK", "web"))?.succeeded()?;

    site.plugin.delete("web")?;
    site.plugin.delete("db")?;
    assert_eq!(site.taken().await?, []);
    site.plugin.delete("web")?;
    assert!(!check.run(Call::new("CHECK", "web"))?.success, "nothing is left to check");
    assert_eq!(site.node.files("spool")?, Vec::<std::path::PathBuf>::new());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_add_succeeds_right_after_the_leader_was_killed() -> Result<()> {
    let mut site = Site::start().await?;
    let before = site.plugin.add("web")?;
    let leader = site.cluster.leader().await?;
    site.cluster.kill(leader)?;
    let start = Instant::now();
    let after = site.plugin.add("db")?;
    println!("an ADD right after the leader was killed took {:?}", start.elapsed());
    assert_ne!(before, after);

    site.cluster.restart_and_wait(leader).await?;
    site.cluster.agreement().await?;
    assert_eq!(site.taken().await?.len(), 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_replica_accepts_calls() -> Result<()> {
    let site = Site::start().await?;
    for i in 0..site.cluster.size() {
        let name = format!("only-knows-{i}");
        let endpoint = site.cluster.endpoint(i).clone();
        let node = Node::create(site.cluster.folder(), &name, &[endpoint])?;
        let plugin = node.plugin(site.cluster.binaries().plugin(), "blue", RANGE)?;
        plugin.run(Call::new("ADD", &name))?.succeeded()?;
        assert_eq!(site.taken().await?.len(), 1);
        plugin.delete(&name)?;
        assert_eq!(site.taken().await?.len(), 0);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_an_add_fails_in_time_and_is_aborted_later() -> Result<()> {
    let site = Site::start().await?;
    site.plugin.add("web")?;
    // A leader without followers appends the request to its log, and never learns whether it is committed.
    let leader = site.cluster.leader().await?;
    let followers: Vec<usize> = (0..site.cluster.size()).filter(|i| *i != leader).collect();
    for i in &followers {
        site.cluster.pause(*i)?;
    }
    let refused = site.plugin.run(Call::new("ADD", "db"))?;
    assert_eq!(refused.error_code()?, 11, "{}", refused.stdout);
    assert!(refused.elapsed < ADD_ENDS_WITHIN, "{:?}", refused.elapsed);
    let aborts = site.node.files("spool")?;
    assert!(!aborts.is_empty(), "the abort of an ADD with an unknown outcome is spooled");

    let deleted = site.plugin.run(Call::new("DEL", "web"))?;
    deleted.succeeded()?;
    assert!(deleted.elapsed < DEL_ENDS_WITHIN, "{:?}", deleted.elapsed);
    assert!(site.node.files("spool")?.len() > aborts.len(), "the release is spooled");

    for i in &followers {
        site.cluster.resume(*i)?;
    }
    spool_is_delivered(&site).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_del_without_a_majority_is_delivered_later() -> Result<()> {
    let mut site = Site::start().await?;
    site.plugin.add("web")?;
    site.cluster.kill(0)?;
    site.cluster.kill(1)?;
    let refused = site.plugin.run(Call::new("ADD", "db"))?;
    assert_eq!(refused.error_code()?, 11, "{}", refused.stdout);
    assert!(refused.elapsed < ADD_ENDS_WITHIN, "{:?}", refused.elapsed);

    let before = site.node.files("spool")?;
    let deleted = site.plugin.run(Call::new("DEL", "web"))?;
    deleted.succeeded()?;
    assert!(deleted.elapsed < DEL_ENDS_WITHIN, "{:?}", deleted.elapsed);
    assert!(site.node.files("spool")?.len() > before.len(), "the release is spooled");

    for i in [0, 1] {
        site.cluster.restart_and_wait(i).await?;
    }
    spool_is_delivered(&site).await
}

/// Checks that the plugin delivers its spool once there is a majority again. Then only the new ADD holds an address.
async fn spool_is_delivered(site: &Site) -> Result<()> {
    site.cluster.ready().await?;
    // For some seconds the plugin may still assume that the cluster does not answer.
    until("the spool to be delivered", PATIENCE, async || {
        site.plugin.run(Call::new("ADD", "next"))?.succeeded()?;
        let waiting = site.node.files("spool")?;
        ensure!(waiting.is_empty(), "{waiting:?}");
        anyhow::Ok(())
    })
    .await?;
    let taken = site.taken().await?;
    assert!(taken.len() == 1 && taken[0].0 == "next", "{taken:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_add_to_a_full_pool_fails_with_code_101() -> Result<()> {
    let site = Site::start().await?;
    let plugin = site.node.plugin(site.cluster.binaries().plugin(), "small", "10.9.0.0/29")?;
    let mut given = 0;
    let refused = loop {
        let outcome = plugin.run(Call::new("ADD", &format!("c{given}")))?;
        if !outcome.success {
            break outcome;
        }
        given += 1;
        assert!(given <= 6, "a /29 has only six usable addresses");
    };
    assert_eq!(refused.error_code()?, 101, "{}", refused.stdout);
    assert!(given >= 5, "{given} were given");
    assert_eq!(site.taken().await?.len(), given, "the refused ADD holds nothing");
    Ok(())
}
