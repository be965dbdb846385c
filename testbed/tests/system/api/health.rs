//! Health and reflection, as load balancers, probes and standard tools use them.

use anyhow::{Result, bail, ensure};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::http;
use quorate_testbed::wait::until_true;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1alpha::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1alpha::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1alpha::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1alpha::{ServerReflectionRequest, ServerReflectionResponse};

pub(super) async fn connect(cluster: &Cluster, i: usize) -> Result<Channel> {
    let address = format!("http://{}", cluster.endpoint(i).address);
    Ok(Endpoint::from_shared(address)?.connect().await?)
}

pub(super) async fn check(channel: &Channel, service: &str) -> Result<ServingStatus> {
    let request = HealthCheckRequest { service: service.to_owned() };
    Ok(HealthClient::new(channel.clone()).check(request).await?.into_inner().status())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_without_a_majority_is_alive_and_not_serving() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    let channel = connect(&cluster, 0).await?;
    let services = ["", "readiness", "quorate.v1.Ipam", "quorate.v1.Admin"];
    for service in services {
        ensure!(check(&channel, service).await? == ServingStatus::Serving, "{service:?}");
    }
    let request = HealthCheckRequest { service: "quorate.v1.Ipam".to_owned() };
    let mut watched = HealthClient::new(channel.clone()).watch(request).await?.into_inner();
    let mut next = async || {
        let next = tokio::time::timeout(PATIENCE, watched.message()).await??;
        anyhow::Ok(next.map(|answer| answer.status()))
    };
    ensure!(next().await? == Some(ServingStatus::Serving));

    cluster.kill(1)?;
    cluster.kill(2)?;
    ensure!(next().await? == Some(ServingStatus::NotServing));
    for service in services {
        ensure!(check(&channel, service).await? == ServingStatus::NotServing, "{service:?}");
    }
    // It stays alive: restarting it would not bring the majority back.
    ensure!(check(&channel, "liveness").await? == ServingStatus::Serving);

    cluster.restart(1)?;
    ensure!(next().await? == Some(ServingStatus::Serving));
    until_true("the replica to serve", async || {
        Ok(check(&channel, "").await? == ServingStatus::Serving)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_that_only_know_the_old_reflection_find_the_services() -> Result<()> {
    let cluster = Cluster::single().await?;
    let list = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut client = ServerReflectionClient::new(connect(&cluster, 0).await?);
    let answers = client.server_reflection_info(futures::stream::iter([list])).await?;
    let mut answers = answers.into_inner();
    let answer: Option<ServerReflectionResponse> =
        tokio::time::timeout(PATIENCE, answers.message()).await??;
    let Some(MessageResponse::ListServicesResponse(services)) =
        answer.and_then(|answer| answer.message_response)
    else {
        bail!("no list of services");
    };
    let names: Vec<String> = services.service.into_iter().map(|service| service.name).collect();
    ensure!(names.iter().any(|name| name == "quorate.v1.Ipam"), "{names:?}");
    Ok(())
}

/// The status codes of `/readyz` without and with `?or=uninitialized`.
async fn probes(cluster: &Cluster, i: usize) -> Result<(u16, u16)> {
    let lenient = http::get(cluster.http(i), "/readyz?or=uninitialized").await?.0;
    Ok((http::get(cluster.http(i), "/readyz").await?.0, lenient))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_probe_can_accept_a_replica_that_only_waits_for_initialization() -> Result<()> {
    let mut cluster = Cluster::start(Config { initialize: false, ..Config::default() }).await?;
    assert_eq!(probes(&cluster, 0).await?, (503, 200));
    cluster.kill(1)?;
    cluster.pause(2)?;
    assert_eq!(probes(&cluster, 0).await?, (503, 200), "without peers");
    cluster.resume(2)?;
    cluster.restart_and_wait(1).await?;
    cluster.ctl(&["cluster", "init", "--fresh"])?;
    cluster.ready().await?;
    assert_eq!(probes(&cluster, 0).await?, (200, 200));

    // Without a majority, the wiped replica cannot finish rejoining.
    cluster.kill(1)?;
    cluster.wipe(0)?;
    cluster.restart_and_wait(0).await?;
    assert_eq!(probes(&cluster, 0).await?, (503, 503), "wiped");
    assert_eq!(probes(&cluster, 2).await?, (503, 503), "without a majority");
    until_true("the replica to ask to join", async || {
        Ok(cluster.status(0).await?.role == "joining")
    })
    .await?;
    cluster.kill(2)?;
    assert_eq!(probes(&cluster, 0).await?, (503, 503), "it has seen a cluster");
    Ok(())
}

/// Paused peers make its first round of questions last until its timeout.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_cannot_trust_its_disk_says_so_in_its_first_answer() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    cluster.make_leader(1).await?;
    cluster.kill(0)?;
    cluster.pause(1)?;
    cluster.pause(2)?;
    cluster.restart_and_wait(0).await?;
    let status = cluster.status(0).await?;
    assert_eq!((status.role.as_str(), probes(&cluster, 0).await?), ("joining", (503, 503)));
    assert!(status.waits_for.starts_with("answers from"), "{}", status.waits_for);
    cluster.resume(1)?;
    cluster.resume(2)?;
    cluster.ready().await?;
    Ok(())
}
