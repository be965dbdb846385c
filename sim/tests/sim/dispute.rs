//! Two of three replicas have different states while the third one is down. No state has a majority, so no replica
//! answers until the third one is back.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use openraft::{EntryPayload, Instant as _};
use quorate_proto::storage::v1::{Command, PoolKey, command};
use quorate_server::codec::batch;
use quorate_server::raft::batcher::ProposeError;
use quorate_server::raft::replica::{ReadError, Replica};
use quorate_server::types::{Batch, Entry, Moment};
use quorate_sim::cluster::{Cluster, Crash};
use quorate_sim::plan::Plan;
use quorate_sim::runtime::{SimRuntime, world};

use crate::{SOON, play_with_three, until};

const LONG: Duration = Duration::from_secs(86_400);

type LeaderAnswers = (Result<(), ProposeError>, Result<(), ReadError>);

const ANSWERED: LeaderAnswers = (Ok(()), Ok(()));
const REFUSED: LeaderAnswers = (Err(ProposeError::Disputed), Err(ReadError::Disputed));

#[test]
fn replicas_with_different_states_answer_nothing_until_a_third_one_decides() {
    play_with_three(plan(), a_third_decides);
}

#[test]
fn a_third_replica_that_needs_a_snapshot_of_one_of_them_cannot_decide() {
    play_with_three(plan(), a_third_is_too_late);
}

fn plan() -> Plan {
    Plan { snapshot_after: 20, keep_entries: 5, ..Plan::draw(1) }
}

/// Ends one replica, writes to the other two, and then makes their states differ.
async fn begin(cluster: &Cluster, writes: usize) -> Result<()> {
    ensure!(answers(cluster).await? == ANSWERED);

    cluster.end(&[2], Crash::Process, LONG);
    for _ in 0..writes {
        ensure!(answers(cluster).await? == ANSWERED);
    }
    let replica = cluster.replica(1).context("the replica has ended")?;
    let pools = || replica.machine.read(|state| state.pools(None, None).count());
    until("the replica to have its pools", || pools() == cluster.pools().len()).await?;
    lose_a_pool(&replica, cluster.pools()[0]).await?;
    ensure!(pools() < cluster.pools().len(), "the pool was not deleted");
    drop(replica);
    until("both replicas to notice that their states differ", || {
        is_disputed(cluster, 0) && is_disputed(cluster, 1)
    })
    .await?;
    ensure!(answers(cluster).await? == REFUSED);
    Ok(())
}

async fn a_third_is_too_late(cluster: Cluster) -> Result<()> {
    // The log is purged by some hundred entries at a time.
    begin(&cluster, 400).await?;
    cluster.start(2);
    world::sleep(SOON).await;
    ensure!(cluster.replica(2).is_some() && answers(&cluster).await? == REFUSED);
    Ok(())
}

async fn a_third_decides(cluster: Cluster) -> Result<()> {
    begin(&cluster, 0).await?;
    cluster.end(&[0, 1], Crash::Process, Duration::ZERO);
    ensure!(answers(&cluster).await? == REFUSED, "a restart must not end the dispute");
    world::sleep(SOON).await;
    ensure!(answers(&cluster).await? == REFUSED);

    cluster.start(2);
    let decided = || !is_disputed(&cluster, 0) && cluster.replica(1).is_none();
    until("the majority to decide", decided).await?;
    ensure!(answers(&cluster).await? == ANSWERED);
    Ok(())
}

/// Deletes a pool in one replica only, as if its memory were damaged.
async fn lose_a_pool(replica: &Replica<SimRuntime>, name: &str) -> Result<()> {
    let clock = replica.machine.read(|state| state.clock());
    let payload = EntryPayload::Normal(Batch(batch::encode(clock, 0, vec![delete(name)])));
    let log_id = replica.machine.applied().context("the replica has applied nothing")?;
    replica.machine.replay(Entry { log_id, payload })?;
    Ok(replica.machine.checkpoint().await?)
}

fn delete(pool: &str) -> Command {
    let key = PoolKey { space: "default".to_owned(), name: pool.to_owned() };
    Command { actor: None, call: None, command: Some(command::Command::DeletePool(key)) }
}

fn is_disputed(cluster: &Cluster, seat: usize) -> bool {
    cluster.replica(seat).is_some_and(|replica| replica.disk.is_disputed())
}

/// The leader's answers to a write and to a read.
async fn answers(cluster: &Cluster) -> Result<LeaderAnswers> {
    let leader = || cluster.leader().and_then(|seat| cluster.replica(seat));
    until("a leader", || leader().is_some_and(|leader| leader.has_majority())).await?;
    let leader = leader().context("there is no leader")?;
    let deadline = || Moment::<SimRuntime>::now() + Duration::from_secs(1);
    let written = leader.propose(delete("none"), deadline()).await;
    Ok((written.map(drop), leader.read_barrier(deadline()).await))
}
