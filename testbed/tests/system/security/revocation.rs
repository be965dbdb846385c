//! `quoratectl certs revoke`, and the setting `--refuse`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_proto::v1;
use quorate_testbed::applicant::Applicant;
use quorate_testbed::certificates::{Files, Leaf};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::wait;

use super::connect;
use super::support::{refused, register, start};

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_ends_open_streams_on_every_replica() -> Result<()> {
    let cluster = start(3, 3_600).await?;
    let (anna, otto) =
        (cluster.files("quorate://viewer/anna")?, cluster.files("quorate://admin/otto")?);
    let mut streams = Vec::new();
    for endpoint in cluster.endpoints() {
        for files in [&anna, &otto] {
            let client = connect(vec![endpoint.clone()], files)?;
            streams.push((client.watch(v1::WatchRequest::default(), PATIENCE).await?, client));
        }
    }
    cluster.ctl_line("certs revoke viewer/anna")?;
    cluster.ctl_line(&format!("certs revoke --file {}", otto.certificate.display()))?;
    for (mut stream, client) in streams {
        let end = async { while let Ok(Some(_)) = stream.message().await {} };
        tokio::time::timeout(Duration::from_secs(10), end).await.context("the stream goes on")?;
        refused(client.get_status(v1::GetStatusRequest {}, PATIENCE).await, "is revoked")?;
    }
    // A name stays revoked, and a key does not take its name along.
    let with_new_key = async |identity| {
        anyhow::Ok(
            connect(cluster.endpoints(), &cluster.files(identity)?)?
                .list_pools(Default::default(), PATIENCE)
                .await?,
        )
    };
    with_new_key("quorate://admin/otto").await?;
    refused(with_new_key("quorate://viewer/anna").await, "is revoked")?;
    cluster.ctl_line("certs revoke --undo viewer/anna")?;
    cluster.agreement().await?;
    with_new_key("quorate://viewer/anna").await?;
    let both = [std::fs::read(&anna.certificate)?, std::fs::read(&otto.certificate)?];
    std::fs::write(cluster.folder().join("both"), both.concat())?;
    refused(cluster.ctl_line("certs revoke --file both"), "several holders")?;
    let said = cluster.ctl_command().args(["certs", "revoke", "node/east/*"]).output()?.stderr;
    assert!(String::from_utf8(said)?.contains("revoke cluster/east"));
    let said = cluster.ctl_command().args(["certs", "revoke", "cluster/wset"]).output()?.stderr;
    assert!(String::from_utf8(said)?.contains("check the name"));
    refused(cluster.ctl_line("certs revoke admin/admin"), "lock yourself out")?;
    refused(cluster.ctl_line("certs revoke peer/quorate-0"), "replace the authority")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_node_stays_out_although_it_has_a_token() -> Result<()> {
    let mut cluster = start(1, 3_600).await?;
    let (east, node) = (register(&cluster, "east").await?, Applicant::new(&cluster, "east", "a")?);
    let stolen = node.enrol(&east.token("a")).await?;
    for subject in ["cluster/east", "node/east/a"] {
        node.ping(&stolen).await?;
        cluster.ctl(&["certs", "revoke", subject])?;
        refused(node.ping(&stolen).await, "is revoked")?;
        refused(node.renew(&stolen).await, "is revoked")?;
        refused(node.enrol(&east.token("a")).await, "is revoked")?;
        refused(cluster.ctl_line("node invite east/a"), "is revoked")?;
        cluster.ctl(&["certs", "revoke", "--undo", subject])?;
    }
    refused(node.renew(&stolen).await, "was replaced or revoked")?;
    let own = node.enrol(&east.token("a")).await?;

    // A backup has its revocations, and the setting outlasts the loss of later ones.
    cluster.ctl_line("certs revoke viewer/anna")?;
    cluster.restore_backup(&cluster.backup()?)?;
    cluster.restart_with(0, "--refuse", " quorate://node/east/a,")?;
    refused(node.ping(&own).await, "--refuse has node/east/a")?;
    refused(node.enrol(&east.token("a")).await, "--refuse has node/east/a")?;
    let listed = cluster.ctl_line("certs revoked -o name")?;
    ensure!(listed.lines().eq(["viewer/anna", "node/east/a"]), "{listed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_restore_other_people_and_tools_wait_until_the_admin_confirms_them() -> Result<()> {
    let mut cluster = start(1, 3_600).await?;
    let node = Applicant::new(&cluster, "east", "a")?;
    let enrolled = node.enrol(&cluster.ctl_line("node invite east/a")?).await?;
    let (backup, endpoints) = (cluster.backup()?, cluster.endpoints());
    let files = |holder| cluster.files(&format!("quorate://{holder}"));
    let (alice, next) = (files("admin/alice")?, files("admin/next")?);
    let (anna, job) = (files("viewer/anna")?, files("backup/nightly")?);
    let call = async |files: &Files| {
        let client = connect(endpoints.clone(), files)?;
        anyhow::Ok(client.backup_settings(Default::default(), PATIENCE).await.map(drop)?)
    };
    let read = async |files: &Files| {
        anyhow::Ok(
            connect(endpoints.clone(), files)?.list_pools(Default::default(), PATIENCE).await?,
        )
    };
    cluster.ctl_line("certs revoke admin/alice")?;
    cluster.restore_backup(&backup)?;
    cluster.ready().await?;
    std::fs::write(cluster.folder().join("nodes"), "east/a")?;
    cluster.ctl_line("recovery skip-node east/a --yes")?;
    let finish = ["recovery", "finish", "--yes", "--nodes", "nodes"];
    let said = String::from_utf8(cluster.ctl_command().args(finish).output()?.stderr)?;
    ensure!(said.contains("run `quoratectl certs confirm`"), "{said}");

    cluster.kill(0)?;
    cluster.restart(0)?;
    cluster.ready().await?;
    refused(read(&alice).await, "this certificate waits")?;
    refused(read(&anna).await, "this certificate waits")?;
    refused(call(&job).await, "this certificate waits")?;
    node.ping(&enrolled).await?;
    // An admin who has lost the key must not be locked out for good.
    let later = Leaf { uris: &["quorate://admin/next"], valid: (1, 3_600), ..Leaf::default() };
    next.replace(&cluster.authority()?.sign(&later))?;
    wait::until("a newer certificate works", PATIENCE, async || read(&next).await).await?;

    cluster.ctl_line("certs revoke admin/alice")?;
    let is_advised = || {
        let said = String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?;
        anyhow::Ok(said.contains("quoratectl certs confirm"))
    };
    ensure!(is_advised()?);
    cluster.ctl_line("certs confirm")?;
    ensure!(!is_advised()?);
    cluster.ctl_line("certs confirm")?;
    read(&anna).await?;
    call(&job).await?;
    refused(read(&alice).await, "is revoked")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_admin_stays_out_while_a_silent_node_holds_up_the_recovery() -> Result<()> {
    let mut cluster = start(1, 3_600).await?;
    let (alice, bob) =
        (cluster.files("quorate://admin/alice")?, cluster.files("quorate://admin/bob")?);
    let endpoints = cluster.endpoints();
    let read = async |files: &Files| {
        anyhow::Ok(
            connect(endpoints.clone(), files)?.list_pools(Default::default(), PATIENCE).await?,
        )
    };
    std::fs::write(cluster.folder().join("nodes"), "east/a")?;
    let backup = cluster.backup()?;
    cluster.ctl_line("certs revoke admin/alice")?;
    cluster.restore_backup(&backup)?;
    cluster.ready().await?;
    let recover = "recover --yes --nodes nodes --agents-call-within 1s --wait 1s";
    let stopped = cluster.ctl_line(recover).unwrap_err().to_string();
    ensure!(stopped.contains("have not reported"), "{stopped}");
    refused(read(&alice).await, "this certificate waits")?;

    // Another admin can recover from a backup that is made during the wait.
    cluster.ctl_line(&format!("{recover} --skip-silent"))?;
    std::fs::remove_file(backup)?;
    let backup = cluster.backup()?;
    refused(read(&bob).await, "this certificate waits")?;
    cluster.restore_backup(&backup)?;
    cluster.ready().await?;
    read(&bob).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_a_node_whatever_certificate_of_it_is_revoked() -> Result<()> {
    let cluster = start(1, 3_600).await?;
    let node = Applicant::new(&cluster, "east", "a")?;
    let doctor =
        || anyhow::Ok(String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?);
    for (holder, by_key) in [("node/*", false), ("node/a", false), ("node/east/*", true)] {
        let files = cluster.files(&format!("quorate://{holder}"))?;
        connect(cluster.endpoints(), &files)?.allocate(node.add("web"), PATIENCE).await?;
        ensure!(!doctor()?.contains("Nodes are revoked"), "{holder}");
        let file = format!("--file={}", files.certificate.display());
        cluster.ctl(&["certs", "revoke", if by_key { &file } else { holder }])?;
        ensure!(doctor()?.contains("Nodes are revoked"), "{holder}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_warns_of_a_mistyped_cluster_and_of_retiring_a_successor_too() -> Result<()> {
    let mut cluster = start(1, 3_600).await?;
    Applicant::new(&cluster, "east", "a")?.enrol(&cluster.ctl_line("node invite east/a")?).await?;
    cluster.restore_backup(&cluster.backup()?)?;
    cluster.ready().await?;
    std::fs::write(cluster.folder().join("nodes"), "eats/a")?;
    refused(cluster.ctl_line("recovery finish --yes --nodes nodes"), "check the name")?;
    let said = cluster.ctl_command().args(["node", "retire", "east/a", "--yes"]).output()?.stderr;
    ensure!(String::from_utf8(said)?.contains("With --machine-id"));
    std::fs::remove_file(cluster.folder().join("quorate.backup"))?;
    cluster.restore_backup(&cluster.backup()?)?;
    cluster.ready().await?;
    let again = cluster.ctl_line("node retire east/a --machine-id m1 --yes")?;
    ensure!(again.starts_with("machine m1 of node east/a retired"), "{again}");
    ensure!(cluster.ctl_line("recovery status")?.contains("Only retired nodes"));
    Ok(())
}
