//! Many calls in one stream, from a long-lived client to a follower, and from there to the leader.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use futures::future::join_all;
use quorate_client::{Client, Effect, Options, Reason};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::{http, requests};

/// The calls of a method that a replica has counted in a metric.
async fn counted(cluster: &Cluster, i: usize, metric: &str, method: &str) -> Result<f64> {
    let (_, text) = http::get(cluster.http(i), "/metrics").await?;
    let start = format!("quorate_{metric}_total{{method=\"{method}\"");
    let lines = text.lines().filter(|line| line.starts_with(&start));
    lines.filter_map(|line| line.rsplit(' ').next()).map(|count| Ok(count.parse::<f64>()?)).sum()
}

/// Asks one replica for 40 addresses of a pool that has 30, all at once.
async fn fill_pool(cluster: &Cluster, i: usize) -> Result<()> {
    cluster.create_pool("blue", "10.1.0.0/27").await?;
    let tls = cluster.files("quorate://node/worker")?.client()?;
    let client = Client::long_lived(Options {
        tls: Some(tls),
        ..Options::new(vec![cluster.endpoint(i).clone()])
    })?;
    let attachments = Vec::from_iter(
        (0..40).map(|it| requests::attachment("worker", "blue", &format!("pod-{it}"))),
    );
    let calls =
        attachments.iter().map(|it| client.allocate(requests::allocate(it, "blue"), PATIENCE));
    let mut given = BTreeSet::new();
    for (attachment, answer) in attachments.iter().zip(join_all(calls).await) {
        match answer.map(|it| it.allocation.unwrap_or_default()) {
            Ok(allocation) => {
                assert_eq!(allocation.attachment.as_ref(), Some(attachment));
                given.insert(allocation.addresses[0].cidr.clone());
            }
            Err(error) => {
                assert_eq!(
                    (error.reason, error.effect),
                    (Some(Reason::PoolExhausted), Effect::Refused)
                );
                ensure!(!error.metadata.is_empty(), "{error:?}");
            }
        }
    }
    assert_eq!(given.len(), 30);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_in_streams_are_answered_and_counted_like_others() -> Result<()> {
    let cluster = Cluster::start(Config { tls: true, ..Config::default() }).await?;
    let leader = cluster.leader().await?;
    let follower = (leader + 1) % cluster.size();
    fill_pool(&cluster, follower).await?;
    for (i, requests) in [(follower, 40.0), (leader, 0.0)] {
        ensure!(counted(&cluster, i, "calls", "Streams/Exchange").await? > 0.0, "replica {i}");
        assert_eq!(counted(&cluster, i, "requests", "Streams/Exchange").await?, 0.0);
        assert_eq!(counted(&cluster, i, "calls", "Ipam/Allocate").await?, 40.0);
        assert_eq!(counted(&cluster, i, "requests", "Ipam/Allocate").await?, requests);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn streams_work_with_a_leader_or_a_follower_of_the_last_release() -> Result<()> {
    for is_follower_new in [false, true] {
        let config = Config { tls: true, ..Config::default() };
        let mut cluster = Cluster::of_release(config).await?;
        let follower = (cluster.leader().await? + 1) % cluster.size();
        if is_follower_new {
            cluster.restart_gracefully(follower).await?;
            cluster.ready().await?;
        }
        fill_pool(&cluster, follower).await?;
    }
    Ok(())
}
