//! `--stop-wait-s`: a replica delays its stop while the majority needs it.

use anyhow::{Result, ensure};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::wait::{until, until_true};

const WAITS: &str = "not stopping yet";
const RELIEVED: &str = "the others are a majority";

/// The limit is far above [`PATIENCE`], so that it never ends a wait.
async fn patient(config: Config) -> Result<Cluster> {
    Cluster::start(Config { arguments: vec!["--stop-wait-s=600".to_owned()], ..config }).await
}

fn has_logged(cluster: &Cluster, i: usize, text: &str) -> Result<bool> {
    Ok(std::fs::read_to_string(cluster.log(i))?.contains(text))
}

async fn stays(cluster: &Cluster, i: usize) -> Result<()> {
    cluster.ask_to_stop(i)?;
    until_true("the replica to delay its stop", async || Ok(has_logged(cluster, i, WAITS)?)).await
}

async fn leaves(cluster: &mut Cluster, i: usize, why: &str) -> Result<()> {
    ensure!(cluster.wait_for_exit(i).await?.success());
    ensure!(has_logged(cluster, i, why)?, "replica {i} did not log {why:?}");
    Ok(())
}

fn write(cluster: &Cluster, pool: u8) -> Result<()> {
    let (name, cidr) = (format!("pool-{pool}"), format!("10.{pool}.0.0/24"));
    cluster.ctl(&["pool", "create", &name, "--cidr", &cidr]).map(drop)
}

/// A wiped replica answers at once, but can only become a voter with the help of the one that waits.
#[tokio::test(flavor = "multi_thread")]
async fn a_needed_replica_serves_until_the_missing_one_votes_again() -> Result<()> {
    for (leader, is_wiped) in [(0, false), (1, false), (0, true), (1, true)] {
        let mut cluster = patient(Config::default()).await?;
        cluster.make_leader(leader).await?;
        if is_wiped {
            cluster.wipe(2)?
        } else {
            cluster.kill(2)?
        }
        stays(&cluster, 0).await?;
        write(&cluster, 1)?;
        ensure!(cluster.exit_status(0)?.is_none());
        cluster.restart(2)?;
        leaves(&mut cluster, 0, RELIEVED).await?;
        write(&cluster, 2)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn all_replicas_stop_together_or_one_after_another() -> Result<()> {
    let mut cluster = patient(Config { tls: true, ..Config::default() }).await?;
    ensure!(cluster.terminate(0).await?.success());
    stays(&cluster, 1).await?;
    cluster.ask_to_stop(2)?;
    for i in [1, 2] {
        leaves(&mut cluster, i, "no majority with it either").await?;
    }
    cluster.for_all(Cluster::restart)?;
    cluster.ready().await?;
    (0..3).try_for_each(|i| cluster.ask_to_stop(i))?;
    for i in 0..3 {
        ensure!(cluster.wait_for_exit(i).await?.success());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn two_replicas_that_stop_together_take_turns() -> Result<()> {
    let mut cluster = patient(Config::default()).await?;
    (0..2).try_for_each(|i| cluster.ask_to_stop(i))?;
    let first = until("one of them to stop", PATIENCE, async || {
        (0..2).find(|i| matches!(cluster.exit_status(*i), Ok(Some(_)))).ok_or("both run")
    })
    .await?;
    write(&cluster, 1)?;
    cluster.restart(first)?;
    leaves(&mut cluster, 1 - first, RELIEVED).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_signal_or_the_limit_ends_the_wait() -> Result<()> {
    let mut cluster = patient(Config { replicas: 2, ..Config::default() }).await?;
    stays(&cluster, 0).await?;
    cluster.ask_to_stop(0)?;
    leaves(&mut cluster, 0, "asked to stop again").await?;
    cluster.restart_with(0, "--stop-wait-s", "1")?;
    cluster.ready().await?;
    write(&cluster, 1)?;
    cluster.ask_to_stop(0)?;
    leaves(&mut cluster, 0, "--stop-wait-s has passed").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_an_applicant_and_a_sole_voter_do_not_wait() -> Result<()> {
    let mut cluster = patient(Config { initial_members: Some(1), ..Config::default() }).await?;
    until("the learner to be added", PATIENCE, async || {
        cluster.ctl(&["member", "add", "quorate-1", "--learner"])
    })
    .await?;
    for (i, why) in [(2, "does not vote"), (1, "does not vote"), (0, "the only voter")] {
        cluster.ask_to_stop(i)?;
        leaves(&mut cluster, i, why).await?;
    }
    Ok(())
}
