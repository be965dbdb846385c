//! When the leader lets a controller retire a node. Each test lists a dead node beside the one that it is about: once that
//! is due, the wait is over.

use anyhow::{Context, Result, ensure};
use quorate_client::Reason;
use quorate_proto::v1;
use quorate_testbed::applicant::Applicant;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::plugin::CLUSTER;
use quorate_testbed::requests;
use quorate_testbed::wait::until;
use quorate_testbed::worker::Worker;

/// It asks for less than the replicas allow.
const RULE: Option<v1::RetirementRule> = Some(v1::RetirementRule { after_ms: 0, apart_ms: 0 });

async fn start(replicas: usize, nodes: &[&str]) -> Result<Cluster> {
    let config = Config { replicas, tls: true, ..Config::with_arguments("--min-silence-s=5") };
    let cluster = Cluster::start(config).await?;
    cluster.create_pool("blue", "10.1.0.0/24").await?;
    for node in nodes {
        cluster.allocate(node, "blue", "web").await?;
    }
    Ok(cluster)
}

/// Publishes the nodes, each as `NAME` or `NAME:MACHINE`, and returns the names of those that are due.
async fn due(cluster: &Cluster, nodes: &[&str]) -> Result<Vec<String>> {
    let node = |text: &&str| {
        let (name, machine) = text.split_once(':').unwrap_or((text, ""));
        v1::DeletedNode { name: name.into(), machine_id: machine.into(), ..Default::default() }
    };
    let nodes = nodes.iter().map(node).collect();
    let request = v1::PublishDeletedNodesRequest {
        cluster: CLUSTER.into(),
        nodes,
        rule: RULE,
        ..Default::default()
    };
    let answer = cluster.client().publish_deleted_nodes(request, PATIENCE).await?;
    Ok(answer.due.into_iter().map(|node| node.name).collect())
}

/// Publishes until any node is due, and does something else in between.
async fn first_due(
    cluster: &Cluster,
    nodes: &[&str],
    meanwhile: impl AsyncFn(),
) -> Result<Vec<String>> {
    until("a node to be due", PATIENCE * 2, async || {
        meanwhile().await;
        Some(due(cluster, nodes).await?).filter(|due| !due.is_empty()).context("none is")
    })
    .await
}

/// The number of released attachments, or the reason of the refusal.
async fn retire(cluster: &Cluster, node: &str) -> Result<usize, Option<Reason>> {
    let node = Some(requests::node(node));
    let request = v1::RetireDeletedNodeRequest { node, rule: RULE, ..Default::default() };
    let answer = cluster.client().retire_deleted_node(request, PATIENCE).await;
    answer.map(|answer| answer.released.len()).map_err(|error| error.reason)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_real_agent_keeps_its_node_from_being_retired() -> Result<()> {
    let cluster = start(1, &["dead"]).await?;
    let worker = Worker::start(&cluster, "alive", "10.1.0.0/24").await?;
    worker.plugin.add("web")?;
    assert_eq!(retire(&cluster, "dead").await, Err(Some(Reason::RevisionMismatch)));
    assert_eq!(first_due(&cluster, &["alive", "dead", "unknown"], async || ()).await?, ["dead"]);
    assert_eq!(retire(&cluster, "alive").await, Err(Some(Reason::RevisionMismatch)));
    until("the retirement", PATIENCE, async || {
        due(&cluster, &["dead"]).await?;
        ensure!(retire(&cluster, "dead").await == Ok(1));
        Ok(())
    })
    .await?;
    let nodes = cluster.client().list_nodes(Default::default(), PATIENCE).await?.nodes;
    assert_eq!(Vec::from_iter(nodes.iter().map(|node| node.retired)), [false, true]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_name_and_a_replaced_certificate_are_signs_of_life() -> Result<()> {
    let cluster = start(1, &["dead", "earlier", "reused"]).await?;
    let machine = Applicant::new(&cluster, CLUSTER, "reused")?;
    let enrol = async || machine.enrol(&cluster.ctl_line("node invite local/reused")?).await;
    let (replaced, _successor) = (enrol().await?, enrol().await?);
    let (node, earlier_names) = (Some(requests::node("later")), vec![requests::node("earlier")]);
    let status = v1::PublishStatusRequest { node, earlier_names, ..Default::default() };
    let call = async || {
        cluster.client().publish_status(status.clone(), PATIENCE).await.unwrap();
        assert!(machine.renew(&replaced).await.is_err());
    };
    assert_eq!(first_due(&cluster, &["dead", "earlier", "reused:old"], call).await?, ["dead"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_begins_the_wait_again() -> Result<()> {
    let cluster = start(3, &["dead"]).await?;
    first_due(&cluster, &["dead"], async || ()).await?;
    let leader = cluster.leader().await?;
    for next in [(leader + 1) % 3, leader] {
        cluster.make_leader(next).await?;
        assert_eq!(retire(&cluster, "dead").await, Err(Some(Reason::RevisionMismatch)));
        assert!(due(&cluster, &["dead"]).await?.is_empty());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_is_due_during_a_recovery() -> Result<()> {
    let mut cluster = start(1, &["dead"]).await?;
    let backup = cluster.backup()?;
    cluster.restore_backup(&backup)?;
    cluster.leader().await?;
    let began = std::time::Instant::now();
    until("more than the silence to pass", PATIENCE, async || {
        assert!(due(&cluster, &["dead"]).await?.is_empty());
        (began.elapsed().as_secs() > 7).then_some(()).context("not yet")
    })
    .await?;
    assert_eq!(retire(&cluster, "dead").await, Err(Some(Reason::Recovering)));
    Ok(())
}
