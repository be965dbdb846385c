//! Full disks: a replica without free space does not lead, and reads work even if no replica has free space.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_client::{CallError, Reason};
use quorate_proto::v1::ListAddressesRequest;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_true};

const POOL: &str = "blue";
const CALL: Duration = Duration::from_secs(5);
/// More than any disk has, so that the replica considers its disk full.
const TOO_MUCH: &str = "1000000000";
const FLAG: &str = "--min-free-mib";

async fn with_a_pool() -> Result<Cluster> {
    let cluster = Cluster::start(Config::default()).await?;
    cluster.create_pool(POOL, "10.78.0.0/16").await?;
    Ok(cluster)
}

async fn add(cluster: &Cluster, container: &str) -> Result<(), CallError> {
    cluster.allocate("n", POOL, container).await.map(drop)
}

/// Waits until a write is refused because of full disks, and returns the message.
async fn until_disk_full(cluster: &Cluster) -> Result<String> {
    until("a write to be refused", PATIENCE, async || {
        // The client tries again until its deadline.
        let request = requests::allocate(&requests::attachment("n", POOL, "c2"), POOL);
        let answer = cluster.client().allocate(request, Duration::from_secs(2)).await;
        let refused = answer.err().context("it was written")?;
        ensure!(refused.reason == Some(Reason::DiskFull), "{refused}");
        anyhow::Ok(refused.to_string())
    })
    .await
}

#[tokio::test]
async fn a_replica_without_free_space_does_not_lead() -> Result<()> {
    let mut cluster = with_a_pool().await?;
    let leader = cluster.leader().await?;
    cluster.restart_with(leader, FLAG, TOO_MUCH)?;
    cluster.ready().await?;
    // If it is made the leader, it hands over again.
    let name = cluster.endpoint(leader).name.clone();
    let request = quorate_proto::v1::TransferLeaderRequest { name };
    drop(cluster.client().transfer_leader(request, CALL).await);
    until_true("another one to lead", async || Ok(cluster.leader().await? != leader)).await?;
    add(&cluster, "c1").await?;
    Ok(())
}

#[tokio::test]
async fn without_free_space_on_a_majority_only_reads_work() -> Result<()> {
    let mut cluster = with_a_pool().await?;
    add(&cluster, "c1").await?;
    for i in 0..cluster.size() {
        cluster.restart_with(i, FLAG, TOO_MUCH)?;
        cluster.ready().await?;
    }
    let refused = until_disk_full(&cluster).await?;
    ensure!(refused.contains("nearly full"), "{refused}");
    let request = ListAddressesRequest { page_size: 10, ..ListAddressesRequest::default() };
    let listed = cluster.client().list_addresses(request, CALL).await?.addresses;
    ensure!(listed.len() == 1, "{listed:?}");
    // Free space on one replica is not enough: the others would run full, and reads need a majority too.
    cluster.restart_with(0, FLAG, "0")?;
    until_true("the replica with free space to lead", async || Ok(cluster.leader().await? == 0))
        .await?;
    until_disk_full(&cluster).await?;
    ensure!(cluster.leader().await? == 0, "a replica without free space refused it");
    cluster.restart_with(1, FLAG, "0")?;
    until("a write to succeed", PATIENCE, async || add(&cluster, "c3").await).await
}
