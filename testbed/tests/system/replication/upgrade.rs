//! Cluster versions (docs/develop/replication.md#versions) and rolling restarts under load.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_client::Reason;
use quorate_proto::v1::UpgradeClusterRequest;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::process::tail;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains};

const CALL: Duration = Duration::from_secs(10);
/// With this flag a replica supports one version more than this build has.
const NEWER: (&str, &str) = ("--rehearse-upgrade", "1");

async fn upgrade(cluster: &Cluster, version: u32) -> Result<u32, quorate_client::CallError> {
    let request = UpgradeClusterRequest { version };
    cluster.client().upgrade_cluster(request, CALL).await.map(|answer| answer.version)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_version_needs_all_members_and_excludes_older_builds() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    cluster.create_pool("blue", "10.7.0.0/16").await?;
    let old = cluster.status(0).await?.cluster_version;
    ensure!(old >= 1 && cluster.status(0).await?.supports == old);

    for i in 0..2 {
        cluster.restart_with(i, NEWER.0, NEWER.1)?;
        cluster.ready().await?;
    }
    let refused = upgrade(&cluster, old + 1).await.err().context("one is older")?;
    ensure!(refused.reason == Some(Reason::VersionUnsupported), "{refused:?}");
    ensure!(refused.message.contains("quorate-2"), "{}", refused.message);
    ensure!(upgrade(&cluster, 0).await? == old, "the highest version that all members support");

    cluster.restart_with(2, NEWER.0, NEWER.1)?;
    cluster.ready().await?;
    ensure!(upgrade(&cluster, 0).await? == old + 1);
    ensure!(upgrade(&cluster, 0).await? == old + 1, "an upgrade can be repeated");
    cluster.agreement().await?;

    // An older build refuses a disk of a newer version, and does not change it.
    cluster.restart_with(0, NEWER.0, "0")?;
    ensure!(!cluster.wait_for_exit(0).await?.success());
    let log = tail(cluster.log(0), 5);
    ensure!(log.contains("newer build") || log.contains("upgrade this replica"), "{log}");
    // With an empty disk, it is not accepted as a member.
    cluster.wipe(0)?;
    cluster.restart(0)?;
    until_contains("a newer build", async || Ok(cluster.status(0).await?.waits_for)).await?;
    cluster.restart_with(0, NEWER.0, NEWER.1)?;
    cluster.voter_id(0).await?;
    cluster.ready().await?;
    cluster.agreement().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_add_fails_during_a_rolling_restart() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    cluster.create_pool("blue", "10.7.0.0/16").await?;
    let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let callers: Vec<_> = (0..8)
        .map(|caller| {
            let (client, stop, done) = (cluster.new_client()?, stop.clone(), done.clone());
            anyhow::Ok(tokio::spawn(async move {
                let mut count = 0;
                while !stop.load(Ordering::Relaxed) {
                    let container = format!("c{caller}-{count}");
                    let attachment = requests::attachment("n", "blue", &container);
                    client.allocate(requests::allocate(&attachment, "blue"), CALL).await?;
                    client.release(requests::release(&attachment), CALL).await?;
                    done.fetch_add(1, Ordering::Relaxed);
                    count += 1;
                }
                anyhow::Ok(())
            }))
        })
        .collect::<Result<_>>()?;
    for round in 0..2 {
        for i in 0..cluster.size() {
            let before = done.load(Ordering::Relaxed);
            if round == 0 {
                // As the preStop hook does. It can be repeated.
                cluster.run_subcommand(i, &["stop"])?;
                cluster.run_subcommand(i, &["stop"])?;
            }
            cluster.restart_gracefully(i).await?;
            cluster.ready().await?;
            until("further calls", PATIENCE, async || {
                ensure!(done.load(Ordering::Relaxed) > before + 20, "round {round}");
                anyhow::Ok(())
            })
            .await?;
        }
    }
    stop.store(true, Ordering::Relaxed);
    for caller in callers {
        caller.await?.context("a call failed")?;
    }
    cluster.agreement().await.map(drop)
}
