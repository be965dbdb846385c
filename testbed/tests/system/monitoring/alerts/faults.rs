//! The faults. Each one breaks a healthy installation, and records it for as long as its alert needs.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use quorate_proto::v1;
use quorate_testbed::cluster::{Cluster, PATIENCE};
use quorate_testbed::plugin::{CLUSTER, Call};
use quorate_testbed::requests;
use quorate_testbed::wait::until;

use super::installation::{CAPACITY, Installation, NODE};
use super::recording::Scrape;

const MONTH_S: f64 = 30.0 * 86_400.0;

/// The leader stays, and must notice that it is alone.
pub(crate) async fn the_majority_is_lost(quorate: &mut Installation) -> Result<()> {
    let leader = quorate.cluster.leader().await?;
    (0..3).filter(|i| *i != leader).try_for_each(|i| quorate.cluster.kill(i))?;
    quorate.record(20, |_| true).await
}

pub(crate) async fn all_replicas_are_down(quorate: &mut Installation) -> Result<()> {
    quorate.cluster.for_all(Cluster::kill)?;
    quorate.record(20, |_| true).await
}

pub(crate) async fn the_leader_of_five_is_lost(quorate: &mut Installation) -> Result<()> {
    quorate.cluster.kill(quorate.cluster.leader().await?)?;
    quorate.record(20, |_| true).await
}

pub(crate) async fn a_recovery_is_not_finished(quorate: &mut Installation) -> Result<()> {
    lose_all_disks(quorate, "cluster init").await?;
    // The agent reports its pod, and then accepts the new cluster.
    quorate
        .record_two_leaders(|now| {
            let doubts = now.sum("node_incarnation_mismatch") + now.sum("node_ledger_differences");
            now.sum("recovering") == 3.0 && doubts == 0.0
        })
        .await
}

pub(crate) async fn the_controller_finishes_a_recovery(quorate: &mut Installation) -> Result<()> {
    lose_all_disks(quorate, "cluster init").await?;
    let client = quorate.cluster.client();
    until("the node's report", PATIENCE, async || {
        let header =
            client.list_nodes(Default::default(), PATIENCE).await?.header.unwrap_or_default();
        let request = v1::FinishHealingRequest {
            incarnation: header.incarnation,
            nodes: vec![requests::node(NODE)],
        };
        client.finish_healing(request, PATIENCE).await
    })
    .await?;
    let doubts = ["recovering", "node_incarnation_mismatch", "node_ledger_differences"];
    quorate.record_two_leaders(|now| doubts.iter().all(|it| now.sum(it) == 0.0)).await
}

/// The replica asks for more space than a disk has. `full_disks.rs` fills real ones.
pub(crate) async fn a_disk_is_short(quorate: &mut Installation) -> Result<()> {
    let follower = (quorate.cluster.leader().await? + 1) % 3;
    quorate.cluster.restart_with(follower, "--min-free-mib", "1000000000")?;
    quorate.record(20, |now| now.sum("disk_is_short") > 0.0).await
}

pub(crate) async fn no_backup_follows_the_last(quorate: &mut Installation) -> Result<()> {
    let follower = (quorate.cluster.leader().await? + 1) % 3;
    quorate.cluster.restart_with(follower, "--backup-max-age-s", "3600")?;
    quorate.cluster.ctl_line("backup rotate .")?;
    let has_one = |now: &Scrape| {
        now.sum("backup_max_age_seconds") > 0.0 && now.sum("backup_last_timestamp_seconds") != 0.0
    };
    quorate.record(45, has_one).await?;
    quorate.recording.healthy_so_far();
    quorate.record(35, has_one).await
}

pub(crate) async fn a_range_is_full(quorate: &mut Installation) -> Result<()> {
    let binary = quorate.cluster.binaries().plugin();
    let plugin = quorate.node.plugin(binary, "green", "10.8.0.7-10.8.0.7/24")?;
    plugin.run(Call::new("ADD", "only"))?.succeeded()?;
    quorate.record(10, |now| now.sum("range_capacity") == 3.0).await
}

pub(crate) async fn certificates_of_replicas_end(quorate: &mut Installation) -> Result<()> {
    (0..3).try_for_each(|i| issue_for_29_days(quorate, "peer", &format!("quorate-{i}")))?;
    until("the replicas to read their files", PATIENCE, async || {
        // A new connection makes a replica read them.
        quorate.cluster.ctl_line("cluster status")?;
        let left = Scrape::of(&quorate.cluster).await?.sum("certificate_expiry_seconds");
        ensure!(left < 3.0 * MONTH_S, "one still has its old certificate");
        Ok(())
    })
    .await?;
    quorate.record(20, |_| true).await
}

pub(crate) async fn the_certificate_of_nodes_ends(quorate: &mut Installation) -> Result<()> {
    issue_for_29_days(quorate, "node", "*")?;
    let expires = "node_certificate_expires_timestamp_seconds";
    quorate.record_two_leaders(|now| (1.0..MONTH_S).contains(&now.sum(expires))).await
}

pub(crate) async fn a_retired_node_cannot_renew(quorate: &mut Installation) -> Result<()> {
    quorate.call("DEL", 0)?.succeeded()?;
    quorate.token_flag = Some(quorate.cluster.invite(NODE)?);
    quorate.start_agent(NODE, &quorate.cluster.endpoints())?;
    quorate
        .record(20, |now| now.sum("node_enrolled") - now.sum("node_enrolment_failing") == 1.0)
        .await?;
    quorate.recording.healthy_so_far();
    quorate.cluster.ctl_line(&format!("node retire {CLUSTER}/{NODE} --yes"))?;
    // It would notice within ten minutes.
    quorate.start_agent(NODE, &quorate.cluster.endpoints())?;
    quorate.record_two_leaders(|now| now.sum("node_enrolment_failing") == 1.0).await
}

pub(crate) async fn a_node_calls_with_a_foreign_certificate(
    quorate: &mut Installation,
) -> Result<()> {
    let plugin = quorate.foreign_plugin()?;
    for calls in 1..=8 {
        ensure!(!plugin.run(Call::new("ADD", "web"))?.success);
        quorate.record(2, |now| now.sum("tls_handshake_failures_total") >= calls.into()).await?;
    }
    Ok(())
}

/// Twelve of fourteen addresses are 86 %. One reservation makes it 93 %.
pub(crate) async fn a_pool_is_nearly_full(quorate: &mut Installation) -> Result<()> {
    (1..12).try_for_each(|pod| quorate.call("ADD", pod)?.succeeded())?;
    record_free(quorate, 10, 2).await?;
    quorate.recording.healthy_so_far();
    quorate.cluster.ctl_line("reservation create 10.9.0.14")?;
    record_free(quorate, 10, 1).await
}

/// A new pod every half hour, until the pool is half full.
pub(crate) async fn a_pool_fills_steadily(quorate: &mut Installation) -> Result<()> {
    record_free(quorate, 70, CAPACITY - 1).await?;
    quorate.recording.healthy_so_far();
    for pod in 1..CAPACITY / 2 {
        quorate.call("ADD", pod)?.succeeded()?;
        record_free(quorate, 30, CAPACITY - 1 - pod).await?;
    }
    Ok(())
}

pub(crate) async fn nodes_take_all_subnets(quorate: &mut Installation) -> Result<()> {
    quorate.cluster.ctl_line("pool create rail --cidr 10.8.0.0/27 --per-node 28")?;
    for (subnets, network) in [(1.0, "10.8.0.0"), (2.0, "10.8.0.16")] {
        quorate.recording.healthy_so_far();
        let line = format!("pool create {network}/28 --group rail --nodes local/n{subnets}");
        quorate.cluster.ctl_line(&line)?;
        quorate.record(10, |now| now.sum("pool_subnets_assigned") == 3.0 * subnets).await?;
    }
    Ok(())
}

pub(crate) async fn a_subnet_is_full(quorate: &mut Installation) -> Result<()> {
    quorate.cluster.ctl_line("pool create rail --cidr 10.8.0.0/24 --per-node 28")?;
    let binary = quorate.cluster.binaries().plugin();
    let plugin =
        quorate.node.plugin_with(binary, "rail", serde_json::json!({"pools": ["rail"]}))?;
    for (pods, used) in [(0..12, 12.0), (12..13, 13.0)] {
        quorate.recording.healthy_so_far();
        pods.into_iter().try_for_each(|pod| plugin.add(&format!("rail-{pod}")).map(drop))?;
        quorate.record(10, |now| now.sum("pool_fullest_subnet_used") == 3.0 * used).await?;
    }
    Ok(())
}

pub(crate) async fn a_pool_is_exhausted(quorate: &mut Installation) -> Result<()> {
    (1..CAPACITY).try_for_each(|pod| quorate.call("ADD", pod)?.succeeded())?;
    for minute in 0..8 {
        if minute == 4 {
            quorate.change_leader().await?;
        }
        ensure!(!quorate.call("ADD", CAPACITY)?.success);
        record_free(quorate, 1, 0).await?;
    }
    Ok(())
}

/// The test does not wait three minutes for the report to get old. It sees it age, and goes on with a leader that has none.
pub(crate) async fn the_agent_dies(quorate: &mut Installation) -> Result<()> {
    quorate.agent = None;
    quorate.record(1, |now| now.sum("node_report_age_seconds") >= 2.0).await?;
    quorate.change_leader().await?;
    quorate.record_two_leaders(|now| now.sum("node_reported") == 0.0).await
}

/// The test calls in place of a controller. Each leader has to learn of the node.
pub(crate) async fn kubernetes_deletes_the_node(quorate: &mut Installation) -> Result<()> {
    let nodes = vec![v1::DeletedNode { name: NODE.into(), ..Default::default() }];
    let request =
        v1::PublishDeletedNodesRequest { cluster: CLUSTER.into(), nodes, ..Default::default() };
    for _ in 0..2 {
        quorate.change_leader().await?;
        quorate.cluster.client().publish_deleted_nodes(request.clone(), PATIENCE).await?;
        quorate.record(15, |now| now.sum("node_deleted") * now.sum("node_reported") == 1.0).await?;
    }
    Ok(())
}

/// The test calls once in place of a controller.
async fn a_controller_reports(
    quorate: &Installation,
    interval_ms: u64,
    unready_objects: u64,
) -> Result<()> {
    let status = Some(v1::ControllerStatus { interval_ms, unready_objects, problems: Vec::new() });
    let request =
        v1::PublishDeletedNodesRequest { cluster: CLUSTER.into(), status, ..Default::default() };
    quorate.cluster.client().publish_deleted_nodes(request, PATIENCE).await?;
    Ok(())
}

pub(crate) async fn the_controller_dies(quorate: &mut Installation) -> Result<()> {
    a_controller_reports(quorate, 1_000, 0).await?;
    quorate.record(20, |now| now.sum("kubernetes_controller_silent") == 1.0).await
}

pub(crate) async fn an_object_is_refused(quorate: &mut Installation) -> Result<()> {
    a_controller_reports(quorate, 60_000, 1).await?;
    quorate.record(25, |now| now.sum("kubernetes_unready_objects") == 1.0).await
}

/// A DEL is spooled during an outage, and then another process holds the spool's lock.
pub(crate) async fn a_release_waits(quorate: &mut Installation) -> Result<()> {
    let lock = File::create(quorate.node.state().join("spool/.lock"))?;
    lock.lock()?;
    quorate.cluster.for_all(Cluster::kill)?;
    quorate.call("DEL", 0)?.succeeded()?;
    quorate.cluster.restart_all().await?;
    quorate.record(10, |now| now.sum("node_spool_entries") > 0.0).await?;
    quorate.recording.healthy_so_far();
    for entry in quorate.node.files("spool")? {
        File::open(entry)?.set_modified(SystemTime::now() - Duration::from_mins(11))?;
    }
    quorate.record_two_leaders(|now| now.sum("node_spool_oldest_age_seconds") >= 660.0).await
}

pub(crate) async fn a_spool_entry_is_damaged(quorate: &mut Installation) -> Result<()> {
    fs::write(quorate.node.state().join("spool/entry"), "damaged")?;
    quorate.record_two_leaders(|now| now.sum("node_spool_set_aside") > 0.0).await
}

pub(crate) async fn the_address_of_a_running_pod_is_released(
    quorate: &mut Installation,
) -> Result<()> {
    release_by_force(&quorate.cluster)?;
    quorate.record_two_leaders(|now| now.sum("node_ledger_differences") > 0.0).await
}

/// Only the agent knows the first pod, so each leader has to learn of it.
pub(crate) async fn the_address_of_a_running_pod_is_given_again(
    quorate: &mut Installation,
) -> Result<()> {
    release_by_force(&quorate.cluster)?;
    // Without these links, the plugin does not see that the address is in use on their node.
    fs::remove_dir_all(quorate.node.state().join("users"))?;
    let args = "IP=10.9.0.1;K8S_POD_NAMESPACE=shop;K8S_POD_NAME=web";
    quorate.call_with("ADD", 1, args)?.succeeded()?;
    quorate.record_two_leaders(shows_the_duplicate).await
}

/// Both pods are owners.
pub(crate) async fn another_plugin_gives_an_address_in_use(
    quorate: &mut Installation,
) -> Result<()> {
    let pod = Some(requests::pod("shop", "web"));
    let foreign =
        requests::foreign(requests::attachment(NODE, "blue", "foreign"), pod, "10.9.0.1/28");
    let request = requests::handover("10.9.0.0/28", &[]);
    quorate.cluster.client().set_handover(request, PATIENCE).await?;
    let request = v1::ImportRequest { attachments: vec![foreign], dry_run: false };
    quorate.cluster.client().import(request, PATIENCE).await?;
    quorate.record_two_leaders(shows_the_duplicate).await
}

/// Whether there is one duplicate, and no label names the installation's pod.
fn shows_the_duplicate(now: &Scrape) -> bool {
    now.sum("duplicate_addresses") == 1.0
        && now.has_labels("duplicate_address_pods", &[r#"address="10.9.0.1""#])
        && !now.has_labels("duplicate_address_pods", &["pod-0"])
}

pub(crate) async fn the_cluster_is_replaced(quorate: &mut Installation) -> Result<()> {
    // The replicas refuse `--fresh` once a node with pods has called them.
    quorate.agent = None;
    lose_all_disks(quorate, "cluster init --fresh").await?;
    quorate.start_agent(NODE, &quorate.cluster.endpoints())?;
    let signs = ["node_incarnation_mismatch", "node_ledger_differences"];
    quorate.record_two_leaders(|now| signs.iter().all(|sign| now.sum(sign) > 0.0)).await
}

pub(crate) async fn the_agent_lacks_a_replica(quorate: &mut Installation) -> Result<()> {
    // An agent would keep the third replica if it found it in the node file.
    quorate.agent = None;
    fs::remove_file(quorate.node.node_file())?;
    quorate.start_agent(NODE, &quorate.cluster.endpoints()[..2])?;
    quorate.record_two_leaders(|now| now.sum("node_replicas_known") == 2.0).await
}

pub(crate) async fn the_node_is_renamed(quorate: &mut Installation) -> Result<()> {
    quorate.start_agent("renamed", &quorate.cluster.endpoints())?;
    let renamed = "node_earlier_name_attachments";
    quorate.record(1, |now| now.sum(renamed) > 0.0).await?;
    // The old name is silent from now on, which a new leader shows at once.
    quorate.change_leader().await?;
    quorate.record_two_leaders(|now| now.sum(renamed) > 0.0).await
}

/// Records the pool once all three replicas show that many free addresses.
async fn record_free(quorate: &mut Installation, minutes: usize, free: usize) -> Result<()> {
    quorate.record(minutes, |now| now.sum("pool_free") == 3.0 * free as f64).await
}

/// The agent has no container runtime, so its reports do not bring the address back.
fn release_by_force(cluster: &Cluster) -> Result<String> {
    cluster.ctl_line("address release 10.9.0.1 --force --yes")
}

fn issue_for_29_days(quorate: &Installation, role: &str, name: &str) -> Result<()> {
    let issue = "certs issue --dir certificates --days 29 --force";
    quorate.cluster.ctl_line(&format!("{issue} --role {role} --name {name}")).map(drop)
}

async fn lose_all_disks(quorate: &mut Installation, initialization: &str) -> Result<()> {
    quorate.cluster.for_all(Cluster::wipe)?;
    quorate.cluster.restart_all().await?;
    quorate.cluster.ctl_line(initialization).map(drop)
}
