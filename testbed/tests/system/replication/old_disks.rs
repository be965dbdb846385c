//! A replica starts on an older copy of its disk while others do not answer. No acknowledged address is assigned twice
//! (G1), and replicas with sound disks start without an operator (decision 12).

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_proto::raft::v1 as raft;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::requests;
use quorate_testbed::wait::until_contains;
use quorate_testbed::wait::{until, until_true};

const POOL: &str = "blue";
const CALL: Duration = Duration::from_secs(10);
/// Longer than an election, and longer than a replica asks the others before it opens its log.
const SILENCE: Duration = Duration::from_millis(2_500);

/// The log of a replica that refuses its disk says why, and what to do.
const OLD_COPY: [&str; 2] = ["older copy", "wipe the data folder"];

/// A cluster, and the addresses of its pods.
struct Pods {
    cluster: Cluster,
    given: BTreeSet<String>,
    asked: usize,
}

impl Pods {
    async fn start(replicas: usize) -> Result<Pods> {
        let cluster = Cluster::start(Config { replicas, ..Config::default() }).await?;
        cluster.create_pool(POOL, "10.9.0.0/16").await?;
        let mut pods = Pods { cluster, given: BTreeSet::new(), asked: 0 };
        pods.add(CALL).await?;
        Ok(pods)
    }

    /// Three replicas, and an old copy of replica 1's disk. Only replicas 0 and 1 have the latest pods: 0 leads, and 2 is
    /// paused.
    async fn with_old_copy() -> Result<(Pods, PathBuf)> {
        let mut pods = Pods::start(3).await?;
        pods.cluster.make_leader(0).await?;
        let copy = pods.copy(1).await?;
        pods.cluster.pause(2)?;
        for _ in 0..3 {
            pods.add(CALL).await?;
        }
        Ok((pods, copy))
    }

    /// Requests an address for a new pod, and checks that no other pod has it. False if there is no answer in time.
    async fn try_add(&mut self, time: Duration) -> Result<bool> {
        self.asked += 1;
        let attachment = requests::attachment("n", POOL, &format!("c{}", self.asked));
        let request = requests::allocate(&attachment, POOL);
        let Ok(answer) = self.cluster.client().allocate(request, time).await else {
            return Ok(false);
        };
        for address in answer.allocation.context("no allocation")?.addresses {
            ensure!(self.given.insert(address.cidr.clone()), "G1: {} twice", address.cidr);
        }
        Ok(true)
    }

    async fn add(&mut self, time: Duration) -> Result<()> {
        ensure!(self.try_add(time).await?, "no address");
        Ok(())
    }

    /// Requests addresses for new pods for that long, whether they get one or not.
    async fn add_for(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.try_add(Duration::from_millis(500)).await?;
        }
        Ok(())
    }

    /// Copies the disk of a replica, which then runs on.
    async fn copy(&mut self, i: usize) -> Result<PathBuf> {
        ensure!(self.cluster.terminate(i).await?.success());
        let copy = self.cluster.copy_disk(i, "copy")?;
        self.cluster.restart(i)?;
        self.cluster.ready().await?;
        Ok(copy)
    }
}

/// The leader does not answer while the replica starts, and is killed once it has answered.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_disk_waits_until_a_slow_leader_answers() -> Result<()> {
    let (mut pods, copy) = Pods::with_old_copy().await?;
    pods.cluster.restore_disk(1, &copy)?;
    pods.cluster.pause(0)?;
    pods.cluster.restart(1)?;
    until_contains("answers from quorate-0", async || Ok(pods.cluster.status(1).await?.waits_for))
        .await?;
    pods.cluster.resume(0)?;
    pods.cluster.wait_for_refusal(1, &OLD_COPY).await?;
    pods.cluster.kill(0)?;
    pods.cluster.resume(2)?;
    pods.add_for(SILENCE).await?;
    // Do what the message says, and restart the replica that has everything.
    pods.cluster.wipe(1)?;
    pods.cluster.restart(1)?;
    pods.cluster.restart(0)?;
    pods.cluster.ready().await?;
    pods.add(CALL).await
}

/// The replicas that are up know nothing that was not on their disks before, however often they restart in order.
#[tokio::test(flavor = "multi_thread")]
async fn orderly_restarts_do_not_make_an_old_disk_good() -> Result<()> {
    let (mut pods, copy) = Pods::with_old_copy().await?;
    pods.cluster.restore_disk(1, &copy)?;
    pods.cluster.pause(0)?;
    pods.cluster.resume(2)?;
    pods.cluster.restart(1)?;
    for i in [1, 2] {
        pods.cluster.wait_for_answer(i).await?;
        pods.cluster.restart_gracefully(i).await?;
    }
    pods.add_for(SILENCE).await?;
    pods.cluster.resume(0)?;
    pods.cluster.wait_for_refusal(1, &OLD_COPY).await?;
    // If replica 1 has stopped before replica 2 heard from both, that one waits 15 s for it.
    pods.add(PATIENCE).await
}

/// Only the replica that was paused answers. It has seen nothing of what the other two acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn the_answer_of_a_replica_that_missed_writes_is_not_enough() -> Result<()> {
    // That replica may even be the leader of the copy's term, and have everything that the copy has.
    for paused_one_leads in [false, true] {
        let mut pods = Pods::start(3).await?;
        // The lower id wins the election. Its requests wait for the paused replica, and would give an old disk away.
        let is_first = pods.cluster.voter_id(0).await? < pods.cluster.voter_id(1).await?;
        let (other, old) = if is_first { (0, 1) } else { (1, 0) };
        pods.cluster.make_leader(if paused_one_leads { 2 } else { other }).await?;
        let copy = pods.copy(old).await?;
        pods.cluster.pause(2)?;
        until_true("the others to elect a leader", async || Ok(pods.cluster.leader().await? != 2))
            .await?;
        for _ in 0..3 {
            pods.add(CALL).await?;
        }
        pods.cluster.restore_disk(old, &copy)?;
        pods.cluster.pause(other)?;
        pods.cluster.resume(2)?;
        pods.cluster.restart(old)?;
        pods.add_for(2 * SILENCE).await?;
        let waits_for = pods.cluster.status(old).await?.waits_for;
        ensure!(waits_for.contains(&format!("answers from quorate-{other}")), "{waits_for}");
        pods.cluster.resume(other)?;
        pods.cluster.wait_for_refusal(old, &OLD_COPY).await?;
        pods.add(CALL).await?;
    }
    Ok(())
}

/// All replicas that know more were restarted since. Their logs still prove it.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_disk_is_refused_after_the_others_restarted() -> Result<()> {
    let (mut pods, copy) = Pods::with_old_copy().await?;
    pods.cluster.kill(0)?;
    pods.cluster.restore_disk(1, &copy)?;
    pods.cluster.resume(2)?;
    pods.cluster.restart(2)?;
    pods.cluster.restart(1)?;
    pods.add_for(SILENCE).await?;
    pods.cluster.restart(0)?;
    // This replica has everything.
    pods.cluster.wait_for_answer(0).await?;
    pods.add(PATIENCE).await?;
    pods.add_for(Duration::from_millis(500)).await
}

/// Such a disk has the id of a voter, and no data.
#[tokio::test(flavor = "multi_thread")]
async fn a_disk_from_before_the_initialization_is_refused() -> Result<()> {
    let mut cluster = Cluster::start(Config { initialize: false, ..Config::default() }).await?;
    cluster.kill(1)?;
    let copy = cluster.copy_disk(1, "copy")?;
    cluster.restart_and_wait(1).await?;
    let request = quorate_proto::v1::InitClusterRequest { members: Vec::new(), fresh: true };
    cluster.client().init_cluster(request, PATIENCE).await?;
    cluster.ready().await?;
    cluster.restore_disk(1, &copy)?;
    cluster.restart(1)?;
    cluster.wait_for_refusal(1, &["wipe the data folder"]).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_with_sound_disks_start_without_an_operator() -> Result<()> {
    for replicas in [1, 2, 3, 5] {
        let mut pods = Pods::start(replicas).await?;
        let all: Vec<usize> = (0..replicas).collect();
        // All of them, then all but one.
        for killed in [&all[..], &all[1..]] {
            for i in killed {
                pods.cluster.kill(*i)?;
            }
            for i in killed {
                pods.cluster.restart(*i)?;
            }
            pods.cluster.ready().await?;
            pods.add(CALL).await?;
        }
        pods.cluster.agreement().await?;
    }
    Ok(())
}

/// After a power cut, one machine does not start again.
#[tokio::test(flavor = "multi_thread")]
async fn a_majority_starts_without_a_dead_replica() -> Result<()> {
    let mut pods = Pods::start(3).await?;
    let leader = pods.cluster.leader().await?;
    pods.cluster.for_all(Cluster::kill)?;
    for i in (0..3).filter(|i| *i != leader) {
        pods.cluster.restart(i)?;
    }
    until("the two remaining replicas to serve", 2 * PATIENCE, async || {
        ensure!(pods.try_add(Duration::from_secs(1)).await?, "no address yet");
        anyhow::Ok(())
    })
    .await
}

/// The replica's `--peer` flag names only itself.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_disk_also_asks_the_members_that_it_lists() -> Result<()> {
    let mut pods = Pods::start(3).await?;
    pods.cluster.make_leader(0).await?;
    let copy = pods.copy(1).await?;
    for _ in 0..5 {
        pods.add(CALL).await?;
    }
    // After this, the others have all entries without it.
    pods.cluster.agreement().await?;
    pods.cluster.restore_disk(1, &copy)?;
    let itself = pods.cluster.endpoint(1).to_string();
    pods.cluster.restart_with(1, "--peer", &itself)?;
    pods.cluster.wait_for_refusal(1, &OLD_COPY).await?;
    ensure!(pods.cluster.exit_status(0)?.is_none(), "the leader has exited");
    pods.add(CALL).await
}

/// A machine that is restored from a snapshot with its memory does not start its replica, which so asks no other.
/// The next message of the leader shows that the disk is old.
#[tokio::test(flavor = "multi_thread")]
async fn a_running_replica_stops_if_the_leader_knows_more_of_its_disk() -> Result<()> {
    let mut pods = Pods::start(3).await?;
    pods.cluster.make_leader(0).await?;
    // A replica that does not follow the leader yet would refuse the only message.
    pods.cluster.agreement().await?;
    let (leader, follower) = (pods.cluster.status(0).await?, pods.cluster.status(1).await?);
    let vote = raft::Vote { term: leader.term, leader: leader.id, committed: true };
    let header = leader.header.context("no header")?;
    let more = raft::LogId { term: leader.term, leader: 0, index: leader.last_log_index + 100 };
    let message = raft::AppendRequest {
        envelope: Some(raft::Envelope {
            may_be_old: false,
            cluster_id: header.cluster_id,
            source: leader.id,
            target: follower.id,
            shut_out: Vec::new(),
        }),
        vote: Some(vote),
        seen_term: leader.term,
        seen_last: Some(more),
        ..raft::AppendRequest::default()
    };
    let address = format!("http://{}", pods.cluster.endpoint(1).address);
    let mut client = raft::raft_client::RaftClient::connect(address).await?;
    // The replica may exit before it answers.
    drop(client.append(futures::stream::iter([message])).await);
    pods.cluster.wait_for_refusal(1, &OLD_COPY).await?;
    pods.add(CALL).await
}

/// The disk of the replica lists voters that were removed since, and may lack current ones.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_missed_a_change_of_members_can_form_a_majority() -> Result<()> {
    let mut pods = Pods::start(5).await?;
    pods.cluster.make_leader(0).await?;
    pods.cluster.terminate(1).await?;
    for name in ["quorate-3", "quorate-4"] {
        pods.cluster.ctl(&["member", "remove", name])?;
    }
    for i in [3, 4, 0] {
        pods.cluster.kill(i)?;
    }
    pods.cluster.restart(1)?;
    until("two of three members to elect a leader", PATIENCE, async || {
        let request = quorate_proto::v1::PingRequest::default();
        pods.cluster.client().ping(request, CALL).await.map(drop)
    })
    .await?;
    pods.add(CALL).await
}
