//! Lost disks, old disks that return, and changes of members. A replica that lost its disk never votes under its old
//! Raft id, and no acknowledged allocation is lost (G1, G9, docs/develop/replication.md#members).

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_client::Reason;
use quorate_proto::v1::{
    AddMemberRequest, InitClusterRequest, InitMember, RemoveMemberRequest, ReplaceMemberRequest,
    TransferLeaderRequest,
};
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::process::tail;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_contains};

mod relay;

use relay::Relay;

const POOL: &str = "blue";
const CALL: Duration = Duration::from_secs(10);

/// Makes snapshots and purges the log often, so that a new member needs a snapshot.
fn config() -> Config {
    Config::with_arguments(
        "--snapshot-after-entries 50 --keep-entries 10 --checkpoint-interval-ms 50",
    )
}

/// The addresses that the cluster has acknowledged.
#[derive(Default)]
struct Held(BTreeSet<String>);

impl Held {
    /// Starts a cluster with a pool, and allocates that many addresses.
    async fn start(config: Config, count: usize) -> Result<(Cluster, Held)> {
        let (cluster, mut held) = (Cluster::start(config).await?, Held::default());
        cluster.create_pool(POOL, "10.77.0.0/16").await?;
        held.allocate(&cluster, count).await?;
        Ok((cluster, held))
    }

    async fn allocate(&mut self, cluster: &Cluster, count: usize) -> Result<()> {
        for _ in 0..count {
            let container = format!("c{}", self.0.len());
            let answer = cluster.allocate("n", POOL, &container).await?;
            for address in answer.allocation.context("no allocation")?.addresses {
                let bare = address.cidr.split('/').next().unwrap_or_default().to_owned();
                ensure!(self.0.insert(bare), "G1: {} twice", address.cidr);
            }
        }
        Ok(())
    }

    /// Checks that the cluster lists exactly these addresses.
    async fn check(&self, cluster: &Cluster) -> Result<()> {
        let listed = allocated::addresses(cluster.client()).await?;
        let listed: BTreeSet<String> = listed.into_iter().map(|info| info.address).collect();
        ensure!(listed == self.0, "G9: listed {listed:?}, acknowledged {:?}", self.0);
        Ok(())
    }

    /// The same, and that all replicas agree.
    async fn check_all(&self, cluster: &Cluster) -> Result<()> {
        self.check(cluster).await?;
        cluster.agreement().await.map(drop)
    }
}

/// A snapshot is sent even if the log is complete, since applying the whole log again would take far longer.
#[tokio::test]
async fn a_replica_that_lost_its_disk_gets_a_snapshot() -> Result<()> {
    let (mut cluster, held) = Held::start(Config::default(), 30).await?;
    let follower = (cluster.leader().await? + 1) % cluster.size();
    cluster.rejoin(follower).await?;
    cluster.ready().await?;
    let log = tail(cluster.log(follower), 1_000);
    ensure!(log.contains("installing a snapshot from the leader"), "{log}");
    held.check(&cluster).await
}

#[tokio::test]
async fn each_replica_that_loses_its_disk_gets_a_new_id() -> Result<()> {
    let (mut cluster, mut held) = Held::start(config(), 50).await?;
    let mut ids = BTreeSet::new();
    for i in 0..cluster.size() {
        ids.insert(cluster.status(i).await?.id);
    }
    for round in 0..6 {
        held.allocate(&cluster, 15).await?;
        // Every other time it is the leader.
        let i = if round % 2 == 0 { cluster.leader().await? } else { round % cluster.size() };
        cluster.wipe(i)?;
        cluster.restart(i)?;
        held.allocate(&cluster, 10).await?;
        let id = cluster.voter_id(i).await?;
        ensure!(ids.insert(id), "{id} was used before");
        cluster.ready().await?;
    }
    ensure!(cluster.members().await?.members.len() == 3);
    held.check_all(&cluster).await
}

/// Its `--peer` flags may name replicas that are no longer members.
#[tokio::test]
async fn a_replica_that_lost_its_disk_finds_a_leader_that_its_flags_do_not_name() -> Result<()> {
    let mut cluster = Cluster::start(config()).await?;
    let leader = cluster.leader().await?;
    let (lost, known) = ((leader + 1) % cluster.size(), (leader + 2) % cluster.size());
    cluster.wipe(lost)?;
    let peers = [lost, known].map(|i| cluster.endpoint(i).to_string());
    cluster.restart_with(lost, "--peer", &peers.join(","))?;
    cluster.ready().await?;
    ensure!(
        cluster.leader().await? == leader,
        "the leader changed, and may be among the named replicas now"
    );
    Ok(())
}

#[tokio::test]
async fn a_replica_that_lost_its_disk_waits_while_another_one_is_down() -> Result<()> {
    let (mut cluster, mut held) = Held::start(config(), 30).await?;
    cluster.kill(1)?;
    cluster.wipe(2)?;
    cluster.restart(2)?;
    let waits = until("its status to name what it waits for", PATIENCE, async || {
        let status = cluster.status(2).await?;
        ensure!(status.role == "joining", "{}", status.role);
        ensure!(!status.waits_for.is_empty());
        anyhow::Ok(status.waits_for)
    });
    let waits = waits.await?;
    ensure!(waits.contains("a leader"), "{waits}");
    // The remaining voter had no majority and could not accept it. That changes when the third replica is back.
    cluster.restart(1)?;
    cluster.voter_id(2).await?;
    cluster.ready().await?;
    held.allocate(&cluster, 30).await?;
    held.check_all(&cluster).await
}

#[tokio::test]
async fn a_replica_that_returns_with_its_replaced_disk_joins_under_a_new_id() -> Result<()> {
    let (mut cluster, mut held) = Held::start(config(), 30).await?;
    let old = cluster.status(1).await?.id;
    cluster.kill(1)?;
    let kept = cluster.copy_disk(1, "kept")?;
    let new = cluster.rejoin(1).await?;
    ensure!(new != old);
    held.allocate(&cluster, 30).await?;

    cluster.restore_disk(1, &kept)?;
    // Only the leader knows that the disk was replaced, and the replica's flags do not name the leader.
    let follower = if cluster.leader().await? == 0 { 2 } else { 0 };
    let peers = [1, follower].map(|i| cluster.endpoint(i).to_string());
    cluster.restart_with(1, "--peer", &peers.join(","))?;
    let newest = cluster.voter_id(1).await?;
    ensure!(newest != old && newest != new, "{old}, {new}, {newest}");
    ensure!(cluster.data(1).join("aside-log").exists());
    held.allocate(&cluster, 30).await?;
    held.check_all(&cluster).await
}

#[tokio::test]
async fn a_disk_that_is_restored_to_an_older_state_is_refused() -> Result<()> {
    let (mut cluster, mut held) = Held::start(config(), 30).await?;
    let leader = cluster.leader().await?;
    // A follower, and then the leader: the others know how much each had on its disk.
    for i in [(leader + 1) % 3, leader] {
        ensure!(cluster.terminate(i).await?.success());
        let kept = cluster.copy_disk(i, &format!("kept-{i}"))?;
        cluster.restart(i)?;
        cluster.ready().await?;
        held.allocate(&cluster, 30).await?;
        cluster.agreement().await?;
        cluster.restore_disk(i, &kept)?;
        cluster.restart(i)?;
        let ended = cluster.wait_for_exit(i).await?;
        ensure!(ended.code() == Some(1), "{ended}");
        let log = tail(cluster.log(i), 5);
        ensure!(log.contains("wipe the data folder"), "{log}");
        // As the message says.
        cluster.rejoin(i).await?;
        cluster.ready().await?;
    }
    held.check_all(&cluster).await
}

/// Such a copy needs only its own vote, and has the incarnation of the cluster. So the replica must not serve until it
/// has asked the other members.
#[tokio::test]
async fn a_disk_from_when_it_was_the_only_member_assigns_no_address() -> Result<()> {
    let (mut cluster, mut held) =
        Held::start(Config { initial_members: Some(1), ..config() }, 5).await?;
    ensure!(cluster.terminate(0).await?.success());
    let kept = cluster.copy_disk(0, "kept")?;
    cluster.restart(0)?;
    for i in 1..3 {
        let request = AddMemberRequest { name: format!("quorate-{i}"), learner: false };
        until("the new member", PATIENCE, async || {
            cluster.client().add_member(request.clone(), PATIENCE).await
        })
        .await?;
    }
    held.allocate(&cluster, 30).await?;
    cluster.for_all(Cluster::kill)?;
    cluster.restore_disk(0, &kept)?;
    cluster.restart_and_wait(0).await?;
    until_contains("quorate-1, quorate-2 to respond", async || {
        Ok(cluster.status(0).await?.waits_for)
    })
    .await?;
    let request = requests::allocate(&requests::attachment("n", POOL, "x"), POOL);
    ensure!(cluster.client().allocate(request, Duration::from_secs(2)).await.is_err(), "G1");
    cluster.restart(1)?;
    cluster.restart(2)?;
    cluster.wait_for_refusal(0, &["wipe the data folder"]).await?;
    cluster.rejoin(0).await?;
    held.allocate(&cluster, 5).await?;
    held.check_all(&cluster).await
}

#[tokio::test]
#[ignore = "takes long"]
async fn a_snapshot_is_sent_again_after_an_interrupted_transfer() -> Result<()> {
    let (mut cluster, mut held) = Held::start(config(), 500).await?;
    let lost = 2;
    let relay = Relay::to(&cluster.endpoint(lost).address).await?;
    let mut peers = cluster.endpoints();
    peers[lost].address.clone_from(&relay.address);
    let peers: Vec<String> = peers.iter().map(ToString::to_string).collect();
    for i in 0..lost {
        cluster.restart_with(i, "--peer", &peers.join(","))?;
        cluster.wait_for_answer(i).await?;
        cluster.ready().await?;
    }
    cluster.wipe(lost)?;
    let (incoming, log) = (cluster.data(lost).join("state/incoming"), cluster.log(lost).to_owned());
    let installed =
        || tail(&log, usize::MAX).matches("installing a snapshot from the leader").count();
    let before = installed();
    // The receiver has a folder for a transfer from its first message to its end.
    let stalled_transfer = async || {
        until("a transfer to stall", PATIENCE, async || {
            let transfer =
                std::fs::read_dir(&incoming)?.next().context("no transfer has begun")??;
            ensure!(relay.is_holding(), "the relay holds nothing back");
            anyhow::Ok(transfer.path())
        })
        .await
    };

    // The sender gives up a stalled transfer after a second, so on a busy machine the kill can come too late.
    until("the receiver to be killed during a transfer", PATIENCE, async || {
        cluster.restart_and_wait(lost).await?;
        let folder = stalled_transfer().await?;
        cluster.kill(lost)?;
        ensure!(folder.exists(), "the transfer had ended");
        anyhow::Ok(())
    })
    .await?;
    cluster.restart_and_wait(lost).await?;

    let folder = until("the sender to be killed during a transfer", PATIENCE, async || {
        let sender = cluster.leader().await?;
        let folder = stalled_transfer().await?;
        cluster.pause(sender)?;
        let is_unfinished = folder.exists();
        cluster.restart(sender)?;
        ensure!(is_unfinished, "the transfer had ended");
        anyhow::Ok(folder)
    })
    .await?;
    until("the receiver to delete what it had received", PATIENCE, async || {
        if folder.exists() { Err("it is still there") } else { Ok(()) }
    })
    .await?;
    ensure!(installed() == before, "a transfer was completed");

    relay.open();
    held.allocate(&cluster, 20).await?;
    cluster.voter_id(lost).await?;
    ensure!(installed() > before, "the replica caught up without a snapshot");
    cluster.agreement().await?;
    held.check(&cluster).await
}

#[tokio::test]
async fn three_become_five_and_three_again() -> Result<()> {
    let (mut cluster, mut held) =
        Held::start(Config { replicas: 5, initial_members: Some(3), ..config() }, 80).await?;
    for (i, name) in [(3, "quorate-3"), (4, "quorate-4")] {
        cluster.wait_for_applicant(i).await?;
        let request = AddMemberRequest { name: name.into(), learner: false };
        cluster.client().add_member(request.clone(), PATIENCE).await?;
        // Repeat the request, as after a lost answer.
        cluster.client().add_member(request, PATIENCE).await?;
        cluster.voter_id(i).await?;
    }
    cluster.ready().await?;
    held.allocate(&cluster, 20).await?;
    // Five members tolerate the loss of two. Then no third one may be removed.
    let leader = cluster.leader().await?;
    let others: Vec<usize> = (0..5).filter(|i| *i != leader).collect();
    cluster.kill(others[0])?;
    cluster.kill(others[1])?;
    held.allocate(&cluster, 20).await?;
    let remove = |i: usize| RemoveMemberRequest { name: format!("quorate-{i}"), id: 0 };
    until("the leader to miss the killed replicas", PATIENCE, async || {
        let silent = cluster.members().await?.members;
        let silent = silent.iter().filter(|member| member.answers == Some(false)).count();
        ensure!(silent == 2, "it misses {silent}");
        anyhow::Ok(())
    })
    .await?;
    let refused = cluster.client().remove_member(remove(others[2]), CALL).await;
    let refused = refused.err().context("it was removed, and the majority is lost")?;
    ensure!(refused.reason == Some(Reason::WouldLoseMajority), "{refused:?}");
    cluster.client().remove_member(remove(others[0]), CALL).await?;
    cluster.client().remove_member(remove(others[1]), CALL).await?;
    ensure!(cluster.members().await?.members.len() == 3);
    held.allocate(&cluster, 20).await?;
    held.check(&cluster).await
}

/// The replica already has the id of the cluster that it applies to. A second cluster with that id would tell the
/// members of the first one that they were removed.
#[tokio::test]
async fn a_replica_that_waits_to_join_cannot_be_initialized() -> Result<()> {
    let (mut cluster, mut held) =
        Held::start(Config { replicas: 4, initial_members: Some(3), ..config() }, 30).await?;
    cluster.wait_for_applicant(3).await?;
    let endpoint = cluster.endpoint(3).clone();
    let member = InitMember { name: endpoint.name, address: endpoint.address };
    let request = InitClusterRequest { members: vec![member], fresh: true };
    let refused = cluster.client_of(3)?.init_cluster(request, CALL).await;
    let refused = refused.err().context("there are two clusters")?;
    ensure!(refused.reason == Some(Reason::AlreadyInitialized), "{refused:?}");
    for i in 0..3 {
        cluster.restart(i)?;
    }
    held.allocate(&cluster, 10).await?;
    held.check(&cluster).await
}

#[tokio::test]
async fn a_leader_can_be_replaced_by_a_replica_with_another_name() -> Result<()> {
    let (mut cluster, mut held) =
        Held::start(Config { replicas: 4, initial_members: Some(3), ..config() }, 80).await?;
    let request = TransferLeaderRequest { name: "quorate-1".into() };
    let leader = cluster.client().transfer_leader(request, CALL).await?.leader;
    ensure!(leader == "quorate-1", "{leader} leads");
    // Replace the leader itself.
    let request = ReplaceMemberRequest { old: "quorate-1".into(), new: "quorate-3".into() };
    until("the new replica to apply to the current leader", PATIENCE, async || {
        cluster.client().replace_member(request.clone(), PATIENCE).await
    })
    .await?;
    cluster.voter_id(3).await?;
    let members = cluster.members().await?.members;
    let names: BTreeSet<&str> = members.iter().map(|member| member.name.as_str()).collect();
    ensure!(names == BTreeSet::from(["quorate-0", "quorate-2", "quorate-3"]), "{names:?}");
    let request = ReplaceMemberRequest { old: "quorate-0".into(), new: "quorate-2".into() };
    let refused = cluster.client().replace_member(request, CALL).await;
    let refused = refused.err().context("it was replaced, and there is one voter less")?;
    ensure!(refused.message.contains("already a voter"), "{refused:?}");
    // The replaced replica exits. When it is started again, it is empty and applies for membership.
    let ended = cluster.wait_for_exit(1).await?;
    ensure!(ended.code() == Some(3), "{ended}");
    cluster.restart(1)?;
    cluster.wait_for_applicant(1).await?;
    held.allocate(&cluster, 20).await?;
    held.check(&cluster).await
}
