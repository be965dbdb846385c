//! Real agents and plugins with certificates from enrolment.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_proto::v1;
use quorate_testbed::applicant::Applicant;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::kubernetes::tokens::TokenSigner;
use quorate_testbed::plugin::Call;
use quorate_testbed::requests::{allocate, attachment};
use quorate_testbed::wait::{until, until_contains, until_true};
use quorate_testbed::worker::Worker;
use quorate_testbed::{allocated, http};

use super::support::{refused, start};

const RANGE: &str = "10.20.0.0/16";
const MACHINE: &str = "9a41c6b2d7e84a31b0c5e6f7a8b9c007";

fn flags(more: impl IntoIterator<Item = String>) -> Vec<String> {
    let usual = ["--no-reconcile", "--refresh-interval=200ms", "--reconcile-interval=500ms"];
    usual.map(String::from).into_iter().chain(more).collect()
}

fn token_flag(cluster: &Cluster, signer: &TokenSigner) -> Result<String> {
    let file = cluster.folder().join("token");
    fs::write(&file, signer.token("a"))?;
    Ok(format!("--token-file={}", file.display()))
}

fn machine_flag(cluster: &Cluster) -> Result<String> {
    let file = cluster.folder().join("machine-id");
    fs::write(&file, MACHINE)?;
    Ok(format!("--machine-id-file={}", file.display()))
}

async fn says(worker: &Worker, words: &str) -> Result<()> {
    until_contains(words, async || Ok(http::get(&worker.http, "/readyz").await?.1)).await
}

async fn gets_an_address(worker: &Worker, container: &str) -> Result<String> {
    until("an address", PATIENCE, async || worker.plugin.add(container)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_needs_no_step_after_a_restore_old_volumes_or_the_loss_of_all() -> Result<()> {
    let mut cluster = start(1, 3).await?;
    let worker = Worker::start_with(&cluster, "a", RANGE, flags([cluster.invite("a")?])).await?;
    fs::remove_file(cluster.folder().join("a.token"))?;
    fs::write(cluster.folder().join("nodes"), "local/a")?;
    let backup = cluster.backup()?;
    cluster.kill(0)?;
    let volume = cluster.copy_disk(0, "old")?;
    cluster.restart(0)?;
    for loss in ["volume", "backup", "all"] {
        worker.node.next_certificate().await?;
        match loss {
            "volume" => cluster.restore_disk(0, &volume).and_then(|()| cluster.restart(0))?,
            "backup" => cluster.restore_backup(&backup)?,
            _ => {
                cluster.wipe(0)?;
                cluster.restart_and_wait(0).await?;
                cluster.ctl_line("cluster init")?;
            }
        }
        // On old volumes, a recovery begins only with one of the node's calls, which can come after the command.
        until("an address", PATIENCE, async || {
            cluster.ctl_line("recovery finish --yes --without-backup --nodes nodes")?;
            worker.plugin.add(loss)
        })
        .await?;
    }
    worker.node.next_certificate().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_that_a_restore_has_lost_is_renewed_at_once() -> Result<()> {
    let mut cluster = start(1, 3_600).await?;
    let backup = cluster.backup()?;
    let worker = Worker::start_with(&cluster, "a", RANGE, flags([cluster.invite("a")?])).await?;
    gets_an_address(&worker, "web").await?;
    tokio::try_join!(worker.node.next_certificate(), async { cluster.restore_backup(&backup) })
        .map(drop)
}

async fn restore_while_retired(cluster: &mut Cluster, worker: &Worker) -> Result<()> {
    let mark = || fs::read(worker.node.folder().join("state/retired"));
    let before = mark()?;
    cluster.restore_backup(&cluster.backup()?)?;
    until_true("a refused report", async || Ok(mark()? != before)).await
}

async fn is_marked_retired(worker: &Worker, expected: bool) -> Result<()> {
    let file = worker.node.folder().join("state/retired");
    until_true("the mark to change", async || Ok(file.exists() == expected)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_report_of_a_retired_or_replaced_machine_does_not_count_for_its_successor() -> Result<()>
{
    for is_enrolled in [false, true] {
        let mut cluster = start(1, 3_600).await?;
        let backup = cluster.folder().join("early").display().to_string();
        fs::rename(cluster.backup()?, &backup)?;
        let token = is_enrolled.then(|| cluster.invite("a")).transpose()?;
        let old = Worker::start_with(
            &cluster,
            "a",
            RANGE,
            flags(token.into_iter().chain([machine_flag(&cluster)?])),
        )
        .await?;
        gets_an_address(&old, "web").await?;
        if !is_enrolled {
            cluster.ctl_line("node retire local/a --yes")?;
        }
        let new = Applicant::new(&cluster, "local", "a")?;
        let own = new.enrol(&cluster.ctl_line("node invite local/a")?).await?;
        is_marked_retired(&old, true).await?;

        if !is_enrolled {
            // The operator first restores a backup that has the retirement.
            restore_while_retired(&mut cluster, &old).await?;
        }
        let pinned = old.pinned()?;
        cluster.restore_backup(&backup)?;
        until_true("the old machine to report", async || Ok(old.pinned()? != pinned)).await?;
        fs::write(cluster.folder().join("nodes"), "local/a")?;
        let finish = || cluster.ctl_line("recovery finish --yes --nodes nodes");
        refused(finish(), "not finished reporting")?;
        let report = v1::ReportRequest { node: Some(new.node.clone()), ..Default::default() };
        // Like an agent, it repeats its report: one that comes before the retirement is back does not count.
        until("the end of the recovery", PATIENCE, async || {
            new.client(&own)?.report(report.clone(), PATIENCE).await?;
            finish()
        })
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_machine_loses_its_mark_when_it_enrols_again() -> Result<()> {
    let cluster = start(1, 3_600).await?;
    let worker = Worker::start_with(&cluster, "a", RANGE, flags([cluster.invite("a")?])).await?;
    Applicant::new(&cluster, "local", "a")?
        .enrol(&cluster.ctl_line("node invite local/a")?)
        .await?;
    is_marked_retired(&worker, true).await?;
    cluster.invite("a")?;
    is_marked_retired(&worker, false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retired_machine_that_is_accepted_again_needs_no_other_step_in_a_recovery() -> Result<()>
{
    let mut cluster = start(1, 3_600).await?;
    let worker = Worker::start_with(
        &cluster,
        "a",
        RANGE,
        flags([cluster.invite("a")?, machine_flag(&cluster)?]),
    )
    .await?;
    for restores in [false, true] {
        cluster.ctl_line("node retire local/a --yes")?;
        is_marked_retired(&worker, true).await?;
        says(&worker, "node accept").await?;
        if restores {
            restore_while_retired(&mut cluster, &worker).await?;
        }
        cluster.ctl_line(&format!("node accept local/a --machine-id {MACHINE} --yes"))?;
        is_marked_retired(&worker, restores).await?;
    }
    fs::write(cluster.folder().join("nodes"), "local/a")?;
    until("its report", PATIENCE, async || cluster.ctl_line("recovery finish --yes --nodes nodes"))
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_certificate_has_expired_comes_back_and_loses_no_release() -> Result<()> {
    let cluster = start(1, 3).await?;
    let mut worker =
        Worker::start_with(&cluster, "a", RANGE, flags([cluster.invite("a")?])).await?;
    gets_an_address(&worker, "web").await?;
    worker.agent.kill()?;
    until("its end", PATIENCE, async || {
        refused(worker.plugin.add("web"), "this node's certificate has expired")
    })
    .await?;
    ensure!(worker.plugin.run(Call::new("ADD", "late"))?.error_code()? == 11);
    worker.plugin.delete("web")?;
    ensure!(allocated::addresses(cluster.client()).await?.len() == 1);
    worker.restart(&cluster, &cluster.endpoints()).await?;
    until_true("the release", async || Ok(allocated::addresses(cluster.client()).await?.is_empty()))
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_waits_for_its_cluster_and_enrols_again_after_a_revocation() -> Result<()> {
    let (cluster, signer) = (start(1, 3_600).await?, TokenSigner::default());
    let worker = Worker::spawn(&cluster, "a", RANGE, flags([token_flag(&cluster, &signer)?]))?;
    says(&worker, "is not registered").await?;
    ensure!(http::get(&worker.http, "/readyz").await?.0 == 503);
    until_true("Helm to go on", async || {
        Ok(http::get(&worker.http, "/readyz?or=uninitialized").await?.0 == 200)
    })
    .await?;
    cluster.client().register_cluster(signer.registration("local"), PATIENCE).await?;
    gets_an_address(&worker, "web").await?;

    cluster.ctl_line("certs revoke node/local/a")?;
    refused(worker.plugin.add("db"), "certificate is revoked")?;
    says(&worker, "certs revoke --undo node/local/a").await?;
    let doctor = String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?;
    ensure!(doctor.contains("Nodes are revoked"), "{doctor}");
    cluster.ctl_line("certs revoke --undo node/local/a")?;
    gets_an_address(&worker, "db").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_asks_for_a_new_token_after_a_revocation_is_undone() -> Result<()> {
    let cluster = start(1, 3_600).await?;
    let worker = Worker::start_with(&cluster, "a", RANGE, flags([cluster.invite("a")?])).await?;
    gets_an_address(&worker, "web").await?;
    cluster.ctl_line("certs revoke node/local/a")?;
    cluster.ctl_line("certs revoke --undo node/local/a")?;
    let asks = || {
        let report = cluster.ctl_command().arg("doctor").output()?.stdout;
        anyhow::Ok(String::from_utf8(report)?.contains("nodes must enrol again"))
    };
    ensure!(asks()?);
    // This replaces the agent's token file.
    cluster.invite("a")?;
    gets_an_address(&worker, "db").await?;
    ensure!(!asks()?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_agent_on_a_copied_disk_does_not_use_the_certificate_of_its_original() -> Result<()> {
    let cluster = start(1, 3_600).await?;
    let token = cluster.invite("a")?;
    let mut original = Worker::start_with(&cluster, "a", RANGE, flags([token.clone()])).await?;
    let copy = Worker::spawn(&cluster, "b", RANGE, flags([token]))?;
    says(&copy, "join token does not work").await?;
    for file in ["state/certificate", "node.json"] {
        fs::copy(original.node.folder().join(file), copy.node.folder().join(file))?;
    }
    until_true("the node file to be removed", async || Ok(!copy.node.node_file().exists())).await?;
    original.plugin.add("web")?;
    // The other name may be a typing error, so the file must stay of use to the right one.
    let [own, copied] = [&original, &copy].map(|one| one.node.folder().join("state/certificate"));
    until_true("an attempt to enrol", async || Ok(fs::read(&copied)? != fs::read(&own)?)).await?;
    original.agent.kill()?;
    fs::copy(copied, own)?;
    fs::remove_file(original.node.node_file())?;
    original.restart(&cluster, &cluster.endpoints()).await?;
    gets_an_address(&original, "db").await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_moves_over_from_the_shared_certificate_without_a_failed_add() -> Result<()> {
    let mut cluster = Cluster::start(Config { tls: true, ..Config::default() }).await?;
    let (signer, shared) = (TokenSigner::default(), cluster.authority()?.files("node"));
    let both = shared.arguments().into_iter().skip(2).chain([token_flag(&cluster, &signer)?]);
    let worker = Worker::start_with(&cluster, "a", RANGE, flags(both)).await?;
    let doctor =
        || anyhow::Ok(String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?);
    until_contains("Nodes use the shared certificate", async || doctor()).await?;
    cluster.client().register_cluster(signer.registration("local"), PATIENCE).await?;
    let mut adds = Vec::new();
    until("the node to enrol", 2 * PATIENCE, async || {
        adds.push(worker.plugin.add(&format!("web-{}", adds.len())));
        ensure!(
            cluster.ctl_line("node show a")?.contains("enrolled")
                && !doctor()?.contains("shared certificate")
        );
        Ok(())
    })
    .await?;
    adds.into_iter().try_for_each(|added| added.map(drop))?;
    for i in 0..3 {
        cluster.restart_with(i, "--refuse", "node/*")?;
        cluster.ready().await?;
    }
    refused(
        super::connect(cluster.endpoints(), &shared)?.ping(Default::default(), PATIENCE).await,
        "--refuse has node/*",
    )?;
    worker.plugin.add("last").map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shared_certificate_ends_once_all_nodes_with_addresses_have_enrolled() -> Result<()> {
    const SETTING: &str = "--end-shared-certificate-s";
    let mut cluster = start(1, 3_600).await?;
    let signer = super::support::register(&cluster, "local").await?;
    let shared = super::connect(cluster.endpoints(), &cluster.authority()?.files("node"))?;
    let add = async |node, pod| {
        shared.allocate(allocate(&attachment(node, "blue", pod), "blue"), PATIENCE).await
    };
    let [a, b] = ["a", "b"].map(|name| Applicant::new(&cluster, "local", name));
    a?.enrol(&signer.token("a")).await?;
    add("b", "old").await?;

    // The new leader has not heard b, which may still need the certificate.
    cluster.restart_with(0, SETTING, "1")?;
    cluster.ready().await?;
    let is_revoked =
        |cluster: &Cluster| anyhow::Ok(cluster.ctl_line("certs revoked")?.contains("node/*"));
    let early = until("an early end", Duration::from_secs(4), async || {
        ensure!(is_revoked(&cluster)?);
        Ok(())
    });
    ensure!(early.await.is_err(), "it has ended before b has enrolled");

    b?.enrol(&signer.token("b")).await?;
    until_true("the shared certificate to end", async || is_revoked(&cluster)).await?;
    refused(add("c", "stolen").await, "the shared certificate node/* is revoked")?;
    let undone = cluster.ctl_line("certs revoke --undo node/*").unwrap_err().to_string();
    ensure!(undone.contains(&format!("{SETTING} 0")), "{undone}");

    cluster.restart_with(0, SETTING, "0")?;
    until("the shared certificate to work again", PATIENCE, async || add("c", "new").await)
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_loses_its_key_enrols_again_at_once() -> Result<()> {
    let cluster = start(1, 3_600).await?;
    let signer = super::support::register(&cluster, "local").await?;
    let worker =
        Worker::start_with(&cluster, "a", RANGE, flags([token_flag(&cluster, &signer)?])).await?;
    gets_an_address(&worker, "before").await?;
    fs::rename(worker.node.folder().join("state"), worker.node.folder().join("lost"))?;
    fs::remove_file(worker.node.node_file())?;
    gets_an_address(&worker, "after").await.map(drop)
}
