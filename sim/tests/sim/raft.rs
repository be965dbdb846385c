//! Orders of events that random faults hardly ever reach, and which earlier versions of openraft got wrong
//! (docs/develop/replication.md#what-we-rely-on-in-openraft).
//!
//! A replica is cut off, and the test hands it real messages of its leader, as if the network had delayed them.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::join;
use futures::{StreamExt as _, stream};
use openraft::raft::AppendEntriesRequest;
use openraft::{ChangeMembers, Instant as _, RaftLogReader};
use quorate_proto::storage::v1::{Command, PoolKey, command};
use quorate_server::raft::batcher::ProposeError;
use quorate_server::types::{LogId, Member, Moment, TypeConfig};
use quorate_sim::cluster::Cluster;
use quorate_sim::plan::Plan;
use quorate_sim::runtime::{SimRuntime, world};

use crate::{SOON, play_with_three, until};

type Replica = quorate_server::raft::replica::Replica<SimRuntime>;
type Snapshot = openraft::alias::SnapshotOf<TypeConfig, quorate_server::storage::Snapshot>;

const MS: Duration = Duration::from_millis(1);
/// A sync of a slow disk: long enough for several messages to arrive during one installation.
const SLOW: Duration = Duration::from_millis(100);

#[test]
fn a_snapshot_that_ends_inside_the_log_does_not_move_progress_back() {
    in_a_cluster(async |cluster| {
        let (leader, seat) = (leader(&cluster).await?, follower(&cluster)?);
        let late = cut_off(&cluster, seat)?;
        let had = last(&late)?;
        write(&leader, 5).await?;
        let snapshot = snapshot(&leader, &late).await?;
        let end = write(&leader, 3).await?;
        append(&leader, &late, had, end, None).await?;
        install(&leader, &late, snapshot).await?;
        append(&leader, &late, end, end, Some(end)).await?;
        until("all entries to be applied", || late.machine.applied() == Some(end)).await?;
        heal(&cluster, seat).await
    });
}

#[test]
fn entries_that_arrive_together_with_a_snapshot_do_not_move_progress_back() {
    for turns in 0..12 {
        in_a_cluster(async move |cluster| {
            let (leader, seat) = (leader(&cluster).await?, follower(&cluster)?);
            let late = cut_off(&cluster, seat)?;
            let had = last(&late)?;
            write(&leader, 5).await?;
            let snapshot = snapshot(&leader, &late).await?;
            let end = write(&leader, 3).await?;
            let entries = async {
                for _ in 0..turns {
                    tokio::task::yield_now().await;
                }
                append(&leader, &late, had, end, None).await
            };
            let (installed, appended) = join(install(&leader, &late, snapshot), entries).await;
            installed.and(appended)?;
            heal(&cluster, seat).await
        });
    }
}

#[test]
fn entries_are_not_applied_ahead_of_a_queued_snapshot() {
    in_a_cluster(async |cluster| {
        let (old, seat) = (leader(&cluster).await?, follower(&cluster)?);
        let late = cut_off(&cluster, seat)?;
        let had = last(&late)?;
        write(&old, 3).await?;
        let first = snapshot(&old, &late).await?;
        let (one, two) = (write(&old, 1).await?, write(&old, 1).await?);
        append(&old, &late, had, two, None).await?;
        old.hand_over().await;
        let new = leader(&cluster).await?;
        ensure!(new.identity.id != old.identity.id, "the leader has not changed");
        write(&new, 3).await?;
        let second = snapshot(&new, &late).await?;

        // The new leader finds out how much of its log is there. That is queued behind the first snapshot, and the
        // second snapshot behind that.
        cluster.disk(seat).set_latency(SLOW..=SLOW);
        let results = futures::join!(
            install(&new, &late, first),
            after(MS, append(&new, &late, one, one, None)),
            after(2 * MS, append(&new, &late, two, two, None)),
            after(SLOW + 3 * MS, install(&new, &late, second)),
        );
        results.0.and(results.1).and(results.2).and(results.3)?;
        heal(&cluster, seat).await
    });
}

#[test]
fn writes_of_a_replaced_leader_are_answered_when_a_snapshot_covers_them() {
    for is_inside_the_log in [false, true] {
        in_a_cluster(async move |cluster| {
            let old = leader(&cluster).await?;
            let seat = cluster.leader().context("there is no leader")?;
            let had = last(&old)?;
            cut_off(&cluster, seat)?;
            let deposed = async {
                // The followers get three writes, and the leader never hears of it.
                let end = had.index + 3;
                until("the writes", || last(&old).is_ok_and(|last| last.index == end)).await?;
                let written = last(&old)?;
                let mut snapshots = Vec::new();
                for other in (0..3).filter(|other| *other != seat) {
                    let other = cluster.replica(other).context("a replica has ended")?;
                    let first = LogId::new_term_index(written.leader_id.term, had.index + 1);
                    append(&old, &other, had, written, Some(first)).await?;
                    until("the first write", || other.machine.applied() == Some(first)).await?;
                    snapshots.push(snapshot(&other, &old).await?);
                }
                until("a new leader", || cluster.leader() != Some(seat)).await?;
                let new = leader(&cluster).await?;
                let (covering, from) = if is_inside_the_log {
                    (snapshots.remove(0), written)
                } else {
                    let covered = write(&new, 1).await?;
                    (snapshot(&new, &old).await?, covered)
                };
                let end = write(&new, 2).await?;
                cluster.disk(seat).set_latency(SLOW..=SLOW);
                let entries = after(MS, append(&new, &old, from, end, Some(end)));
                let (installed, _may_conflict) = join(install(&new, &old, covering), entries).await;
                installed.and(append(&new, &old, from, end, Some(end)).await)
            };
            let pending = (0..3_u32).map(|n| after(n * MS, propose(&old)));
            let (answers, deposed) = join(futures::future::join_all(pending), deposed).await;
            deposed?;
            ensure!(!answers.contains(&Err(ProposeError::NoMajority)), "stranded: {answers:?}");
            heal(&cluster, seat).await
        });
    }
}

#[test]
fn a_follower_whose_disk_hangs_still_gets_heartbeats() {
    in_a_cluster(async |cluster| {
        let (leader, seat) = (leader(&cluster).await?, follower(&cluster)?);
        let slow = cluster.replica(seat).context("the replica has ended")?;
        cluster.disk(seat).set_latency(3_000 * MS..=3_000 * MS);
        // Without this entry it does not become the next leader.
        write(&leader, 1).await?;
        // It answers no heartbeat of that leader until it has synced the new vote.
        leader.hand_over().await;
        ensure!(self::leader(&cluster).await?.identity.id != leader.identity.id, "no new leader");
        let before = slow.peer_progress.appends();
        world::sleep(2_000 * MS).await;
        let heartbeats = slow.peer_progress.appends() - before;
        // One in every 300 ms, so it never starts an election.
        ensure!(heartbeats >= 6, "{heartbeats} heartbeats in 2 s");
        heal(&cluster, seat).await
    });
}

#[test]
fn a_leader_cleans_up_only_after_a_majority_has_confirmed_it() {
    const LEARNER: u64 = 7;
    in_a_cluster(async |cluster| {
        let leader = leader(&cluster).await?;
        let seat = cluster.leader().context("there is no leader")?;
        // A learner that never answers, beside a voter of its name: the leader removes it.
        let member = Member { name: cluster.name(follower(&cluster)?), address: "gone:1".into() };
        let add = || {
            let change = ChangeMembers::AddNodes([(LEARNER, member.clone())].into());
            leader.raft.change_membership(change, false)
        };
        let is_member = || leader.membership().get_node(&LEARNER).is_some();
        add().await?;
        until("the learner to be added", is_member).await?;
        until("the first clean-up", || !is_member()).await?;
        // The next one is a second later. Just before it the leader is cut off, too late to notice.
        world::sleep(900 * MS).await;
        add().await?;
        cut_off(&cluster, seat)?;
        world::sleep(3_000 * MS).await;
        ensure!(is_member(), "a leader without a majority has changed the members");
        heal(&cluster, seat).await?;
        until("the next leader to clean up", || !is_member()).await
    });
}

fn in_a_cluster(play: impl AsyncFnOnce(Cluster) -> Result<()> + 'static) {
    // Replicas make no snapshots and purge nothing by themselves.
    let (snapshot_after, keep_entries) = (10_000, 10_000);
    let (sync_us, delay_us) = ((100, 400), (50, 300));
    let plan = Plan { snapshot_after, keep_entries, sync_us, delay_us, ..Plan::draw(1) };
    play_with_three(plan, async |cluster| {
        agree(&cluster).await?;
        let processes = || [0, 1, 2].map(|seat| cluster.process(seat));
        let before = processes();
        play(cluster.clone()).await?;
        ensure!(processes() == before, "a replica had to stop");
        Ok(())
    });
}

async fn leader(cluster: &Cluster) -> Result<Replica> {
    let leader = || cluster.leader().and_then(|seat| cluster.replica(seat));
    until("a leader", || leader().is_some_and(|leader| leader.has_majority())).await?;
    leader().context("there is no leader")
}

fn follower(cluster: &Cluster) -> Result<usize> {
    Ok((cluster.leader().context("there is no leader")? + 1) % 3)
}

fn set_links(cluster: &Cluster, seat: usize, cut: bool) {
    for other in (0..3).filter(|other| *other != seat) {
        cluster.net().cut(&cluster.address(seat), &cluster.address(other), cut);
        cluster.net().cut(&cluster.address(other), &cluster.address(seat), cut);
    }
}

fn cut_off(cluster: &Cluster, seat: usize) -> Result<Replica> {
    set_links(cluster, seat, true);
    cluster.replica(seat).context("the replica has ended")
}

/// Ends the faults of a replica, and checks that it takes part in the next write.
async fn heal(cluster: &Cluster, seat: usize) -> Result<()> {
    cluster.disk(seat).set_latency(cluster.sync_time());
    set_links(cluster, seat, false);
    write(&leader(cluster).await?, 1).await?;
    agree(cluster).await
}

async fn agree(cluster: &Cluster) -> Result<()> {
    let is_alike =
        |seat| cluster.applied(seat).is_some() && cluster.applied(seat) == cluster.applied(0);
    until("the same state on all replicas", || (0..3).all(is_alike)).await
}

fn last(replica: &Replica) -> Result<LogId> {
    replica.log.position().1.context("the log is empty")
}

async fn propose(leader: &Replica) -> Result<(), ProposeError> {
    let key = PoolKey { space: "default".to_owned(), name: "none".to_owned() };
    let command =
        Command { command: Some(command::Command::DeletePool(key)), ..Command::default() };
    leader.propose(command, Moment::<SimRuntime>::now() + SOON).await.map(drop)
}

/// Commits so many entries, and returns the last one.
async fn write(leader: &Replica, entries: usize) -> Result<LogId> {
    for _ in 0..entries {
        propose(leader).await?;
    }
    last(leader)
}

/// Makes a snapshot, and copies it to the disk of another replica.
async fn snapshot(from: &Replica, to: &Replica) -> Result<Snapshot> {
    let covers = from.machine.applied().context("nothing is applied")?;
    from.raft.trigger().snapshot().await?;
    from.raft.wait(Some(SOON)).snapshot(covers, "the snapshot").await?;
    let made = from.raft.get_snapshot().await?.context("there is no snapshot")?;
    let mut incoming = to.machine.receive_snapshot(made.snapshot.manifest().clone())?;
    let mut reader = made.snapshot.reader();
    while let Some(chunk) = reader.next_chunk(1 << 20)? {
        incoming.write(&chunk)?;
    }
    Ok(Snapshot { meta: made.meta, snapshot: incoming.finish()? })
}

async fn install(from: &Replica, to: &Replica, snapshot: Snapshot) -> Result<()> {
    let vote = from.log.position().0.context("there is no vote")?;
    let answer = world::timeout(SOON, to.raft.install_full_snapshot(vote, snapshot)).await??;
    ensure!(answer.vote == vote, "the snapshot was refused");
    Ok(())
}

/// Sends the entries after `prev`, up to `end`.
async fn append(
    from: &Replica,
    to: &Replica,
    prev: LogId,
    end: LogId,
    leader_commit: Option<LogId>,
) -> Result<()> {
    let vote = from.log.position().0.context("there is no vote")?;
    let (mut log, range) = (from.log.clone(), prev.index + 1..end.index + 1);
    let entries = RaftLogReader::<TypeConfig>::try_get_log_entries(&mut log, range).await?;
    let request = AppendEntriesRequest { vote, prev_log_id: Some(prev), entries, leader_commit };
    let mut answers = Box::pin(to.raft.stream_append(stream::iter([request])));
    let answer = world::timeout(SOON, answers.next()).await?.context("there is no answer")??;
    ensure!(answer == Ok(Some(end)), "the entries were refused: {answer:?}");
    Ok(())
}

async fn after<T>(time: Duration, work: impl Future<Output = T>) -> T {
    world::sleep(time).await;
    work.await
}
