//! Clusters that have lost allocations: restored from a backup, initialized again after all disks were lost, restarted
//! on older copies of their disks, or recovered from a single replica. None assigns an address that a running container
//! uses (G1, docs/develop/semantics.md#recovery).

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1::{self, CreatePoolRequest, PoolSpec};
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::http;
use quorate_testbed::plugin::Call;
use quorate_testbed::process::Process;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains};
use quorate_testbed::worker::{Namespace, Worker};

pub(super) const CALL: Duration = Duration::from_secs(10);
/// It has six addresses.
pub(crate) const RANGE: &str = "10.20.0.0/29";

/// The file `nodes` is in the cluster's folder.
const FINISH: &str = "recovery finish --yes --without-backup --nodes nodes";
const RECOVER: [&str; 4] = ["recover", "--from-single-survivor", "--confirm", "quorate-0"];

/// A running container.
pub(crate) struct Container {
    name: &'static str,
    namespace: Namespace,
    pub(crate) address: String,
}

impl Container {
    pub(crate) fn start(worker: &Worker, name: &'static str) -> Result<Container> {
        let namespace = Namespace::create()?;
        let netns = namespace.path();
        let added = worker.plugin.run(Call { netns: &netns, ..Call::new("ADD", name) })?;
        Ok(Container { name, address: added.addresses()?.remove(0), namespace })
    }

    fn end(self, worker: &Worker) -> Result<()> {
        let netns = self.namespace.path();
        worker.plugin.run(Call { netns: &netns, ..Call::new("DEL", self.name) })?.succeeded()
    }
}

/// A pool whose released addresses can be assigned again at once.
pub(super) async fn pool(cluster: &Cluster) -> Result<()> {
    let (name, cidr) = ("blue".to_owned(), RANGE.to_owned());
    let spec = PoolSpec { name, cidr, cool_down_ms: Some(0), ..PoolSpec::default() };
    cluster.client().create_pool(CreatePoolRequest { spec: Some(spec) }, CALL).await?;
    Ok(())
}

pub(super) async fn with_two_nodes() -> Result<(Cluster, Worker, Worker)> {
    let cluster = Cluster::start(Config::default()).await?;
    pool(&cluster).await?;
    let one = Worker::start(&cluster, "worker-1", RANGE).await?;
    let two = Worker::start(&cluster, "worker-2", RANGE).await?;
    Ok((cluster, one, two))
}

/// Starts replica 0, which has the recovered data, and adds the two others, which are empty.
async fn grow(cluster: &mut Cluster) -> Result<()> {
    cluster.restart_and_wait(0).await?;
    // Both start at the same time: the first replica leads only once one of them answers.
    for i in 1..cluster.size() {
        cluster.restart(i)?;
    }
    for i in 1..cluster.size() {
        cluster.wait_for_answer(i).await?;
    }
    for name in ["quorate-1", "quorate-2"] {
        until(&format!("{name} to apply for membership"), PATIENCE, async || {
            cluster.ctl(&["member", "add", name]).map(drop)
        })
        .await?;
    }
    cluster.ready().await
}

/// Whether the metrics show a recovery, so that an alert can wake an operator.
async fn is_recovering(cluster: &Cluster) -> Result<bool> {
    let leader = cluster.leader().await?;
    let (_, metrics) = http::get(cluster.http(leader), "/metrics").await?;
    Ok(metrics.lines().any(|line| line == "quorate_recovering 1"))
}

/// Finishes the recovery once all nodes have reported, and checks that every address that no running container uses can
/// be assigned then.
async fn finish(cluster: &Cluster, workers: [&Worker; 2], running: &[&Container]) -> Result<()> {
    let refused = workers[0].plugin.run(Call::new("ADD", "too-early"))?;
    ensure!(refused.error_code()? == 11, "{}", refused.stdout);
    ensure!(is_recovering(cluster).await?, "the metrics do not show it");
    // The list makes it wait also for nodes that the cluster has forgotten.
    std::fs::write(cluster.folder().join("nodes"), "local/worker-1\nlocal/worker-2\n")?;
    until("all nodes to report", PATIENCE, async || cluster.ctl_line(FINISH).map(drop)).await?;
    let mut used: BTreeSet<String> = BTreeSet::new();
    for container in running {
        ensure!(used.insert(container.address.clone()), "two containers use {}", container.address);
    }
    until("both nodes to pin the new cluster", PATIENCE, async || {
        let incarnation = cluster.status(0).await?.header.context("no header")?.incarnation;
        for worker in workers {
            ensure!(worker.pinned()? == incarnation, "it has pinned another one");
        }
        anyhow::Ok(())
    })
    .await?;
    let mut given = 0;
    while let Ok(address) = workers[given % 2].plugin.add(&format!("new-{given}")) {
        ensure!(used.insert(address.clone()), "G1: {address} is given to two containers");
        given += 1;
    }
    ensure!(used.len() == 6, "{used:?} of {RANGE}, which has six");
    ensure!(!is_recovering(cluster).await?, "the recovery has ended");
    cluster.agreement().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_assigns_no_address_that_was_assigned_after_the_backup() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    let kept = Container::start(&one, "kept")?;
    let ended = Container::start(&one, "ended")?;
    let address = ended.address.clone();

    let file = &cluster.backup()?;
    ensure!(cluster.ctl(&["backup", "verify", file])?.contains("whole"));
    ensure!(cluster.ctl(&["backup", file]).is_err(), "an existing backup must not be replaced");

    // After the backup, an address moves from one node to the other.
    ended.end(&one)?;
    let moved = Container::start(&two, "moved")?;
    ensure!(moved.address == address, "{} and not {address}", moved.address);
    let later = Container::start(&two, "later")?;

    cluster.for_all(Cluster::wipe)?;
    cluster.run_subcommand(0, &["restore", "--from", file])?;
    ensure!(
        cluster.run_subcommand(0, &["restore", "--from", file]).is_err(),
        "the data folder is not empty any more"
    );
    grow(&mut cluster).await?;
    finish(&cluster, [&one, &two], &[&kept, &moved, &later]).await?;
    let held = allocated::addresses(cluster.client()).await?;
    let owners = held.iter().filter(|info| info.address == address);
    let mut owners = owners.filter_map(|info| info.allocation.as_ref()?.attachment.as_ref());
    ensure!(owners.any(|owner| owner.container_id.contains("moved")), "{held:?}");
    Ok(())
}

/// Waits until the newest backup in the folder `kept` has this text.
async fn until_stored(cluster: &Cluster, text: &str) -> Result<()> {
    let file = cluster.folder().join("newest");
    until_contains(text, async || {
        drop(std::fs::remove_file(&file));
        cluster.ctl_line("backup fetch kept newest --settings")?;
        Ok(String::from_utf8_lossy(&std::fs::read(&file)?).into_owned())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_are_stored_after_each_change_and_are_enough_for_a_restore() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    let running = [Container::start(&one, "a")?, Container::start(&two, "b")?];
    let (kept, mut follow) = (cluster.folder().join("kept"), cluster.ctl_command());
    std::fs::create_dir(&kept)?;
    follow.args(["backup", "rotate", "kept", "--settings", "--follow"]);
    let follow = Process::start(follow, &cluster.folder().join("follow.log"))?;
    until_stored(&cluster, "blue").await?;

    cluster.kill(cluster.leader().await?)?;
    cluster.leader().await?;
    cluster.create_pool("green", "10.21.0.0/24").await?;
    until_stored(&cluster, "green").await?;
    cluster.for_all(Cluster::wipe)?;
    let stored = std::fs::read_dir(&kept)?.count();
    let newest = cluster.folder().join("newest").display().to_string();
    cluster.run_subcommand(0, &["restore", "--from", &newest])?;
    grow(&mut cluster).await?;

    until_contains("the cluster is recovering", async || Ok(follow.tail(5))).await?;
    ensure!(
        std::fs::read_dir(&kept)?.count() == stored,
        "a recovering cluster has stored its settings"
    );
    ensure!(cluster.ctl_line("pool list")?.contains("green"));
    let status = cluster.ctl_line("recovery status")?;
    ensure!(status.contains("The last change that has survived is from"), "{status}");
    finish(&cluster, [&one, &two], &running.iter().collect::<Vec<_>>()).await?;
    until_contains("up to date again", async || Ok(follow.tail(5))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_do_not_change_the_settings() -> Result<()> {
    let cluster = Cluster::single().await?;
    pool(&cluster).await?;
    let ask = async |known: &str| {
        let request =
            v1::BackupSettingsRequest { known_fingerprint: known.to_owned(), ..Default::default() };
        let first = cluster.client().backup_settings(request, CALL).await?.message().await?;
        anyhow::Ok(match first.and_then(|it| it.part) {
            Some(v1::backup_part::Part::Head(head)) => head.settings.map(|it| it.fingerprint),
            _ => None,
        })
    };
    let start = async |container| {
        let request = requests::allocate(&requests::attachment("n", "blue", container), "blue");
        cluster.client().allocate(request, CALL).await
    };
    start("first").await?;
    let known = ask("").await?.context("no fingerprint")?;
    start("second").await?;
    ensure!(ask(&known).await?.is_none());
    cluster.ctl_line("reservation create 10.20.0.6")?;
    ensure!(ask(&known).await?.is_some());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_is_initialized_after_all_disks_were_lost_asks_the_nodes() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    let running = [Container::start(&one, "a")?, Container::start(&two, "b")?];

    cluster.for_all(Cluster::wipe)?;
    cluster.restart_all().await?;
    // Without --fresh, the cluster first asks the nodes what they hold.
    cluster.ctl(&["cluster", "init"])?;
    pool(&cluster).await?;
    std::fs::write(cluster.folder().join("nodes"), "local/worker-1\nlocal/worker-3 # gone\n")?;
    ensure!(cluster.ctl_line(FINISH).is_err(), "worker-3 has not reported");
    finish(&cluster, [&one, &two], &running.iter().collect::<Vec<_>>()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_on_older_copies_of_all_disks_asks_the_nodes() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    let kept = Container::start(&one, "kept")?;

    cluster.for_all(Cluster::kill)?;
    let copies = [0, 1, 2].map(|i| cluster.copy_disk(i, &format!("copy-{i}")));
    cluster.restart_all().await?;
    cluster.ready().await?;
    let later = Container::start(&two, "later")?;

    for (i, copy) in copies.into_iter().enumerate() {
        cluster.restore_disk(i, &copy?)?;
    }
    cluster.restart_all().await?;
    cluster.ready().await?;
    until("a node to report a forgotten allocation", PATIENCE, async || {
        let status = cluster.ctl(&["recovery", "status"])?;
        ensure!(status.starts_with("the cluster is recovering"), "{status}");
        anyhow::Ok(())
    })
    .await?;
    finish(&cluster, [&one, &two], &[&kept, &later]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_surviving_replica_becomes_a_cluster_with_all_its_data() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    pool(&cluster).await?;
    let attachments: Vec<_> =
        (0..5).map(|i| requests::attachment("n", "blue", &format!("c{i}"))).collect();
    for attachment in &attachments {
        cluster.client().allocate(requests::allocate(attachment, "blue"), CALL).await?;
    }
    cluster.agreement().await?;
    cluster.kill(0)?;
    let refused = cluster.run_subcommand(0, &RECOVER).expect_err("the others run").to_string();
    ensure!(refused.contains("3 of 3 voters"), "{refused}");
    // It refuses without `--peer` flags as well, since the disk lists the others.
    let arguments = cluster.arguments(0).iter().filter(|argument| !argument.starts_with("--peer="));
    let unnamed =
        Command::new(cluster.binaries().server()).args(RECOVER).args(arguments).output()?;
    let refused = String::from_utf8_lossy(&unnamed.stderr);
    ensure!(refused.contains("3 of 3 voters"), "{refused}");
    for i in 1..3 {
        cluster.kill(i)?;
        cluster.wipe(i)?;
    }
    // The others are started with empty disks before the recovery, and learn of the old cluster.
    cluster.restart_all().await?;
    until("the others to learn of the old cluster", PATIENCE, async || {
        for i in 1..3 {
            let waits_for = cluster.status(i).await?.waits_for;
            ensure!(waits_for.starts_with("a leader"), "{waits_for}");
        }
        anyhow::Ok(())
    })
    .await?;
    cluster.kill(0)?;
    let unconfirmed = cluster.run_subcommand(0, &["recover", "--from-single-survivor"]);
    let refused = unconfirmed.expect_err("it was not confirmed").to_string();
    // With this, an operator can compare replicas that still have their disks.
    ensure!(refused.contains("the log of this replica ends at index "), "{refused}");
    ensure!(refused.contains("Recover only the replica with the highest term"), "{refused}");
    // A recovery that fails half-way may have applied entries that were never committed. The replica must not start.
    let in_the_way = cluster.data(0).join("survived.partial");
    std::fs::create_dir(&in_the_way)?;
    ensure!(cluster.run_subcommand(0, &RECOVER).is_err(), "it cannot write its state");
    cluster.restart(0)?;
    cluster.wait_for_refusal(0, &["cannot keep the state of the lost cluster"]).await?;
    std::fs::remove_dir(&in_the_way)?;
    cluster.run_subcommand(0, &RECOVER)?;
    ensure!(Path::exists(&cluster.data(0).join("aside-log")));
    grow(&mut cluster).await?;
    ensure!(allocated::addresses(cluster.client()).await?.len() == attachments.len());
    std::fs::write(cluster.folder().join("nodes"), "local/n\n")?;
    ensure!(cluster.ctl_line(FINISH).is_err(), "node n has not reported");
    cluster.ctl(&["recovery", "skip-node", "local/n", "--yes"])?;
    cluster.ctl_line(FINISH)?;
    for attachment in &attachments {
        cluster.client().release(requests::release(attachment), CALL).await?;
    }
    ensure!(allocated::addresses(cluster.client()).await?.is_empty());
    Ok(())
}

/// Neither of them may conclude that it was removed from the cluster.
#[tokio::test(flavor = "multi_thread")]
async fn two_empty_replicas_join_a_recovered_cluster_together() -> Result<()> {
    for restored in [false, true] {
        let mut cluster = Cluster::start(Config::default()).await?;
        pool(&cluster).await?;
        cluster.agreement().await?;
        let file = &cluster.backup()?;
        for i in 0..cluster.size() {
            cluster.kill(i)?;
            if restored || i > 0 {
                cluster.wipe(i)?;
            }
        }
        if restored {
            cluster.run_subcommand(0, &["restore", "--from", file])?;
        } else {
            cluster.run_subcommand(0, &RECOVER)?;
        }
        grow(&mut cluster).await?;
        for i in 0..cluster.size() {
            ensure!(cluster.exit_status(i)?.is_none(), "quorate-{i} has exited");
        }
        ensure!(cluster.ctl(&["pool", "list"])?.contains("blue"), "its pool is lost");
    }
    Ok(())
}

/// The message for a replica that never applied says how to start it. This one was started like that, so repeating the
/// message would not help.
#[tokio::test(flavor = "multi_thread")]
async fn adding_a_replica_that_has_exited_refers_to_its_log() -> Result<()> {
    let mut cluster = Cluster::start(Config::default()).await?;
    cluster.ctl(&["member", "remove", "quorate-2"])?;
    let add = ["member", "add", "quorate-2"];
    cluster.wipe(2)?;
    let never_asked = format!("{:#}", cluster.ctl(&add).expect_err("it does not run"));
    ensure!(never_asked.contains("with an empty data folder"), "{never_asked}");
    cluster.restart(2)?;
    until_contains("asks to be a member", async || cluster.ctl(&["member", "list"])).await?;
    cluster.kill(2)?;
    let ended = format!("{:#}", cluster.ctl(&add).expect_err("it has exited"));
    ensure!(ended.contains("asked to join"), "{ended}");
    ensure!(!ended.contains("empty data folder"), "{ended}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_whose_logs_are_all_damaged_is_recovered_from_the_state() -> Result<()> {
    let (mut cluster, one, two) = with_two_nodes().await?;
    let running = [Container::start(&one, "a")?, Container::start(&two, "b")?];
    let damage = |folder: &Path| std::fs::write(folder.join("log/CURRENT"), "MANIFEST-999999\n");
    // It is terminated and not killed, so that its state is complete. Otherwise the newest entries would be missing.
    cluster.terminate(0).await?;
    // This happens when the log cannot be read, and all other files were copied to another disk.
    std::fs::remove_dir_all(cluster.data(0).join("log"))?;
    cluster.terminate(1).await?;
    damage(cluster.data(1))?;
    let refused = cluster.run_subcommand(0, &RECOVER).expect_err("another voter runs").to_string();
    ensure!(refused.contains("another voter of this cluster runs"), "{refused}");
    cluster.terminate(2).await?;
    damage(cluster.data(2))?;
    cluster.restart(0)?;

    let words = ["its state reaches log index ", "see `quorate-server recover --help`"];
    cluster.wait_for_refusal(0, &words).await?;

    cluster.run_subcommand(0, &RECOVER)?;
    for i in 1..cluster.size() {
        cluster.wipe(i)?;
    }
    grow(&mut cluster).await?;
    ensure!(cluster.ctl(&["pool", "list"])?.contains("blue"), "the state lacks its pool");
    finish(&cluster, [&one, &two], &running.iter().collect::<Vec<_>>()).await
}

/// The node has no container runtime, so only the cluster knows that the container of this record has had its DEL.
#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_a_del_has_left_does_not_keep_a_node_from_the_restored_cluster() -> Result<()>
{
    let mut cluster = Cluster::single().await?;
    let mut worker = Worker::start(&cluster, "worker-1", RANGE).await?;
    worker.agent.kill()?;
    worker.plugin.add("gone")?;
    let record = worker.node.files("ledger")?.remove(0);
    let content = std::fs::read(&record)?;
    worker.plugin.delete("gone")?;
    // Old ledgers have such records, of an ADD that got its answer after the DEL.
    std::fs::write(&record, content)?;

    std::fs::write(cluster.folder().join("nodes"), "local/worker-1")?;
    let backup = cluster.backup()?;
    cluster.restore_backup(&backup)?;
    worker.restart(&cluster, &cluster.endpoints()).await?;
    until("the node to get an address", PATIENCE, async || {
        cluster.ctl_line(FINISH)?;
        worker.plugin.add("new")
    })
    .await?;
    ensure!(!record.exists());
    Ok(())
}

/// A container whose address an operator has released may still run.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_nodes_own_release_shows_that_a_claim_has_ended() -> Result<()> {
    let cluster = Cluster::single().await?;
    pool(&cluster).await?;
    let client = cluster.client();
    for container in ["by-node", "by-operator"] {
        let (attachment, boot_id) =
            (requests::attachment("n", "blue", container), "boot".to_owned());
        let add = v1::AllocateRequest {
            boot_id: boot_id.clone(),
            ..requests::allocate(&attachment, "blue")
        };
        let held = client.allocate(add.clone(), CALL).await?.allocation.context("an address")?;
        let cidr = held.addresses[0].cidr.clone();
        let mut ended_boot_ns = 0;
        if container == "by-node" {
            let del = requests::release(&attachment);
            ended_boot_ns = del.stamp.unwrap_or_default().boot_ns;
            client.release(del, CALL).await?;
        } else {
            let address = cidr.split('/').next().unwrap_or_default();
            cluster.ctl(&["address", "release", address, "--owner", container, "--force"])?;
        }
        let claim = v1::Claim {
            attachment: add.attachment,
            addresses: vec![cidr],
            spaces: vec![String::new()],
            stamp: add.stamp,
            boot_id,
            ..Default::default()
        };
        let report =
            v1::ReportRequest { node: attachment.node, claims: vec![claim], ..Default::default() };
        assert_eq!(client.report(report, CALL).await?.differences[0].ended_boot_ns, ended_boot_ns);
    }
    Ok(())
}

#[tokio::test]
async fn restoring_a_backup_from_an_unfinished_recovery_warns_against_skipping_nodes() -> Result<()>
{
    let mut cluster = Cluster::single().await?;
    for is_recovering in [false, true] {
        let file = cluster.backup()?;
        cluster.wipe(0)?;
        let mut restore = Command::new(cluster.binaries().server());
        let output =
            restore.args(["restore", "--from", &file]).args(cluster.arguments(0)).output()?;
        let log = String::from_utf8([output.stdout, output.stderr].concat())?;
        assert!(output.status.success(), "{log}");
        assert_eq!(log.contains("a recovery that was not finished"), is_recovering, "{log}");
        std::fs::remove_file(file)?;
        cluster.restart_and_wait(0).await?;
        cluster.ready().await?;
    }
    Ok(())
}
