//! `quoratectl recover` when its backups and disks are misleading, or go away while it runs.

use std::fs;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1::DiskContent;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::process::Process;
use quorate_testbed::wait::{until, until_contains};

use super::recover::{back_up, inspect, lose, recover};
use super::recovery::pool;

/// No node reports in these tests.
const SKIP: &str = "--wait 1s --skip-silent";

fn refusal(cluster: &Cluster, flags: &str) -> Result<String> {
    Ok(format!("{:#}", recover(cluster, &["a"], flags).err().context("it has recovered")?))
}

/// Starts the command without backups.
fn start_recover(cluster: &Cluster, flags: &str) -> Result<Process> {
    fs::write(cluster.folder().join("nodes"), "local/a\n")?;
    let mut command = cluster.ctl_command();
    command.args(format!("recover --yes --nodes nodes --agents-call-within 1s {flags}").split(' '));
    Process::start(command, &cluster.folder().join("recover.log"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_outdated_peers_forms_no_second_cluster() -> Result<()> {
    for kind in ["", "--settings"] {
        let cluster = &mut Cluster::start(Config::default()).await?;
        back_up(cluster, kind)?;
        cluster.wipe(0)?;
        let alone = cluster.endpoint(0).to_string();
        cluster.restart_with(0, "--peer", &alone)?;
        cluster.wait_for_answer(0).await?;
        // The other two are a majority, but the command does not reach them.
        cluster.kill(1)?;
        cluster.kill(2)?;

        let flags = format!("--backups kept {SKIP}");
        let refused = refusal(cluster, &flags)?;
        ensure!(refused.contains("They are a majority"), "{refused}");
        ensure!(inspect(cluster, 0).await?.disk() == DiskContent::Empty);
        recover(cluster, &["a"], &format!("{flags} --without-old-replicas"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn new_replicas_do_not_replace_the_only_voter_while_it_is_down() -> Result<()> {
    let config = Config { initial_members: Some(1), ..Config::default() };
    let cluster = &mut Cluster::start(config).await?;
    pool(cluster).await?;
    back_up(cluster, "")?;
    cluster.kill(0)?;

    let flags = format!("--backups kept {SKIP}");
    let refused = refusal(cluster, &flags)?;
    ensure!(refused.contains("do not answer: quorate-0. They are a majority"), "{refused}");
    cluster.restart(0)?;
    until_contains("nothing to recover", async || recover(cluster, &["a"], &flags)).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_chooses_between_the_data_of_two_clusters() -> Result<()> {
    let cluster = &mut Cluster::start(Config::default()).await?;
    pool(cluster).await?;
    cluster.agreement().await?;
    let own = cluster.backup()?;
    let younger = Cluster::single().await?;
    let foreign = younger.backup()?;
    lose(cluster, &[1, 2]).await?;

    let refused = refusal(cluster, &format!("--backups {foreign} {SKIP}"))?;
    ensure!(
        refused.contains("the data of quorate-0") && refused.contains("several clusters"),
        "{refused}"
    );
    lose(cluster, &[0]).await?;
    let refused = refusal(cluster, &format!("--backups {foreign} --backups {own} {SKIP}"))?;
    ensure!(refused.contains("several clusters"), "{refused}");
    recover(cluster, &["a"], &format!("--backups {own} {SKIP}"))?;
    ensure!(cluster.ctl_line("pool list")?.contains("blue"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_loaded_once_the_data_of_another_cluster_is_moved_away() -> Result<()> {
    let lost = Cluster::single().await?;
    lost.create_pool("green", "10.21.0.0/24").await?;
    let flags = format!("--backups {} {SKIP}", lost.backup()?);
    let cluster = &mut Cluster::start(Config::default()).await?;
    pool(cluster).await?;
    cluster.agreement().await?;
    lose(cluster, &[1, 2]).await?;

    let refused = refusal(cluster, &flags)?;
    ensure!(refused.contains("move its data folder away"), "{refused}");
    cluster.kill(0)?;
    fs::rename(cluster.data(0), cluster.folder().join("wrong"))?;
    cluster.restart(0)?;
    cluster.wait_for_answer(0).await?;
    recover(cluster, &["a"], &flags)?;
    let pools = cluster.ctl_line("pool list")?;
    ensure!(pools.contains("green") && !pools.contains("blue"), "{pools}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn old_volumes_do_not_hide_the_newest_backup_of_the_settings() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    cluster.kill(0)?;
    let old = cluster.copy_disk(0, "old")?;
    cluster.restart_all().await?;
    for number in 0..5 {
        cluster.create_pool(&format!("p{number}"), &format!("10.9.{number}.0/24")).await?;
    }
    back_up(cluster, "--settings")?;
    cluster.restore_disk(0, &old)?;
    cluster.restart_all().await?;

    let refused = back_up(cluster, "--settings").err().context("old settings were stored")?;
    ensure!(format!("{refused:#}").contains("old copies of its volumes"), "{refused:#}");
    ensure!(recover(cluster, &["a"], "--backups kept")?.contains("nothing to recover"));
    lose(cluster, &[0]).await?;
    recover(cluster, &["a"], &format!("--backups kept {SKIP}"))?;
    ensure!(cluster.ctl_line("pool list")?.contains("p4"));
    back_up(cluster, "--settings")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_recovery_does_not_make_the_settings_look_newer() -> Result<()> {
    let cluster = &mut Cluster::single().await?;
    pool(cluster).await?;
    let whole = cluster.backup()?;
    cluster.create_pool("green", "10.21.0.0/24").await?;
    back_up(cluster, "--settings")?;
    let field = |json: String, key: &str| {
        anyhow::Ok(serde_json::from_str::<serde_json::Value>(&json)?[key].take())
    };
    let made = field(cluster.ctl_line("backup fetch kept settings --settings -o json")?, "madeAt")?;
    lose(cluster, &[0]).await?;
    refusal(cluster, &format!("--backups {whole} --wait 1s"))?;
    cluster.create_pool("red", "10.22.0.0/24").await?;

    let done = recover(cluster, &["a"], &format!("--backups kept {SKIP} -o json"))?;
    let survived = field(done, "lastSurvivingChange")?;
    ensure!(made.is_string() && survived == made, "{survived}, but the backup is from {made}");
    Ok(())
}

/// A cluster whose replica 1 has the only disk, with the pool `green`. That replica fails to start when it has set its data aside.
async fn with_failing_survivor() -> Result<(Cluster, String)> {
    let mut cluster = Cluster::start(Config::default()).await?;
    let older = cluster.backup()?;
    cluster.create_pool("green", "10.21.0.0/24").await?;
    cluster.agreement().await?;
    fs::create_dir(cluster.data(1).join("survived.partial"))?;
    lose(&mut cluster, &[0, 2]).await?;
    Ok((cluster, older))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_survivor_that_is_slow_to_start_again_is_waited_for() -> Result<()> {
    let (mut cluster, older) = with_failing_survivor().await?;
    cluster.kill(1)?;
    cluster.restore_backup(&older)?;
    until_contains("the cluster is recovering", async || cluster.ctl_line("recovery status"))
        .await?;
    cluster.restart(1)?;
    cluster.wait_for_answer(1).await?;

    let command = start_recover(&cluster, SKIP)?;
    cluster.wait_for_exit(1).await?;
    until_contains("for quorate-1 to start again", async || Ok(command.tail(20))).await?;
    fs::remove_dir(cluster.data(1).join("survived.partial"))?;
    cluster.restart(1)?;
    until_contains("assigns new addresses again", async || Ok(command.tail(30))).await?;
    until_contains("green", async || cluster.ctl_line("pool list")).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_loss_does_not_lead_to_an_empty_cluster_without_a_question() -> Result<()> {
    let (mut cluster, _) = with_failing_survivor().await?;
    let mut command = start_recover(&cluster, SKIP)?;
    cluster.wait_for_exit(1).await?;
    lose(&mut cluster, &[1]).await?;

    let status =
        until("its end", PATIENCE, async || command.exit_status()?.context("it runs")).await?;
    ensure!(
        !status.success() && command.tail(20).contains("add --without-backup"),
        "{}",
        command.tail(20)
    );
    Ok(())
}
