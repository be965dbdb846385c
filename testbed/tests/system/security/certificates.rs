//! Certificates of replicas: wrong ones at start, replacement while the cluster runs, and replicas that show each
//! other's.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_client::Client;
use quorate_proto::v1;
use quorate_testbed::certificates::{Authority, Files, Leaf, replace};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::process::tail;
use quorate_testbed::requests::{allocate, attachment};
use quorate_testbed::wait::{until, until_contains, until_true};

use super::connect;

const BUDGET: Duration = Duration::from_secs(10);

async fn secure(replicas: usize, initialize: bool) -> Result<Cluster> {
    Cluster::start(Config { replicas, initialize, tls: true, ..Config::default() }).await
}

async fn answered(cluster: &Cluster, files: &Files) -> Result<()> {
    connect(cluster.endpoints(), files)?.get_status(v1::GetStatusRequest {}, BUDGET).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_their_ca_are_replaced_without_a_restart() -> Result<()> {
    let mut cluster = secure(3, true).await?;
    let old_admin = cluster.files("quorate://admin/old")?;
    cluster.create_pool("blue", "10.2.0.0/24").await?;
    cluster.allocate("worker-7", "blue", "before").await?;
    cluster.agreement().await?;
    let new = Authority::new();
    let new_admin = new.issue("quorate://admin/new", "admin")?;
    ensure!(answered(&cluster, &new_admin).await.is_err(), "its CA is not trusted yet");

    // First all replicas trust both CAs, then the certificates are replaced, then the old CA is removed.
    let both = [cluster.authority()?.pem.as_str(), &new.pem].concat();
    let files: Vec<Files> =
        (0..cluster.size()).map(|i| cluster.replica_files(i)).collect::<Result<_>>()?;
    for files in &files {
        replace(&files.ca, &both)?;
    }
    replace(&new_admin.ca, &both)?;
    until("the new CA to be trusted", PATIENCE, async || answered(&cluster, &new_admin).await)
        .await?;

    for (i, files) in files.iter().enumerate() {
        files.replace(&new.named(&format!("quorate://peer/{}", cluster.endpoint(i).name)))?;
    }
    replace(&new_admin.ca, &new.pem)?;
    until("the new certificates to be shown", PATIENCE, async || {
        for i in 0..cluster.size() {
            let client = connect(vec![cluster.endpoint(i).clone()], &new_admin)?;
            client.get_status(v1::GetStatusRequest {}, BUDGET).await?;
        }
        anyhow::Ok(())
    })
    .await?;

    for files in &files {
        replace(&files.ca, &new.pem)?;
    }
    until_true("the old CA to be forgotten", async || {
        Ok(answered(&cluster, &old_admin).await.is_err())
    })
    .await?;
    // Restarted replicas connect to the others with the new certificates.
    let client = connect(cluster.endpoints(), &new_admin)?;
    for i in 0..cluster.size() {
        cluster.kill(i)?;
        cluster.restart(i)?;
        let ping = async || client.ping(v1::PingRequest::default(), BUDGET).await.map(drop);
        until("a majority", PATIENCE, ping).await?;
    }
    let web = attachment("worker-7", "blue", "after");
    client.allocate(allocate(&web, "blue"), BUDGET).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_certificate_that_is_not_valid_is_not_used() -> Result<()> {
    let cluster = secure(1, true).await?;
    let files = cluster.replica_files(0)?;
    let admin = cluster.files("quorate://admin/otto")?;
    files.replace(&cluster.authority()?.expired("quorate://peer/quorate-0"))?;
    until("the replica to complain", PATIENCE, async || {
        answered(&cluster, &admin).await?;
        let said = tail(cluster.log(0), 20);
        ensure!(said.contains("stays in use") && said.contains("expired at 2020-02-01"), "{said}");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_are_closed_at_their_age_and_no_call_fails() -> Result<()> {
    let arguments = ["--tls-connection-age-s", "1"].map(str::to_owned).to_vec();
    let cluster = Cluster::start(Config { tls: true, arguments, ..Config::default() }).await?;
    let client = connect(cluster.endpoints(), &cluster.authority()?.files("admin"))?;
    cluster.create_pool("blue", "10.2.0.0/16").await?;
    let end = Instant::now() + Duration::from_secs(3);
    let mut made = 0;
    while Instant::now() < end {
        made += 1;
        let web = attachment("worker-7", "blue", &format!("web-{made}"));
        client.allocate(allocate(&web, "blue"), BUDGET).await?;
    }
    let all = quorate_testbed::allocated::addresses(cluster.client()).await?;
    ensure!(all.len() == made, "{} of {made}", all.len());

    cluster.agreement().await?;
    Ok(())
}

/// Waits until a client that has a connection is no longer served, and checks that the others are.
async fn ends(cluster: &Cluster, client: &Client) -> Result<()> {
    until("the connection to end", PATIENCE, async || {
        let again = client.ping(v1::PingRequest::default(), BUDGET).await;
        ensure!(again.is_err(), "it is still served");
        Ok(())
    })
    .await?;
    cluster.client().ping(v1::PingRequest::default(), BUDGET).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_ends_when_its_authority_is_removed() -> Result<()> {
    let (cluster, new) = (secure(1, true).await?, Authority::new());
    let (shared, own) = (cluster.replica_files(0)?.ca, cluster.authority()?.pem.as_str());
    replace(&shared, &[own, &new.pem].concat())?;
    let files = new.issue("quorate://admin/otto", "otto")?;
    replace(&files.ca, &[own, &new.pem].concat())?;
    let client = connect(cluster.endpoints(), &files)?;
    let ping = async || client.ping(v1::PingRequest::default(), BUDGET).await.map(drop);
    until("the new CA to be trusted", PATIENCE, ping).await?;
    replace(&shared, own)?;
    ends(&cluster, &client).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_ends_when_its_certificate_expires() -> Result<()> {
    let cluster = secure(1, true).await?;
    let authority = cluster.authority()?;
    let files = authority.issue("quorate://admin/otto", "otto")?;
    let leaf = Leaf { uris: &["quorate://admin/otto"], valid: (-60, 8), ..Leaf::default() };
    files.replace(&authority.sign(&leaf))?;
    let client = connect(cluster.endpoints(), &files)?;
    client.ping(v1::PingRequest::default(), BUDGET).await?;
    ends(&cluster, &client).await
}

/// Its agent keeps a connection, and the ADDs of the node use it.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_disconnected_as_soon_as_its_ca_is_removed() -> Result<()> {
    let (cluster, new) = (secure(1, true).await?, Authority::new());
    let (shared, own) = (cluster.replica_files(0)?.ca, cluster.authority()?.pem.as_str());
    replace(&shared, &[own, &new.pem].concat())?;
    let files = Files { ca: shared.clone(), ..new.issue("quorate://node/*", "node")? };
    let client = connect(cluster.endpoints(), &files)?;
    let ping = async || client.ping(v1::PingRequest::default(), BUDGET).await.map(drop);
    until("the new CA to be trusted", PATIENCE, ping).await?;
    replace(&shared, own)?;
    until_true("the connection to end", async || Ok(ping().await.is_err())).await
}

/// Starts a replica that has to refuse its settings, and returns the end of its log.
async fn refusal(cluster: &mut Cluster, i: usize) -> Result<String> {
    fs::write(cluster.log(i), "")?;
    cluster.restart(i)?;
    let status = cluster.wait_for_exit(i).await?;
    let said = tail(cluster.log(i), 20);
    ensure!(status.code() == Some(1), "{status}: {said}");
    Ok(said)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_does_not_start_with_a_wrong_certificate_and_names_the_right_one() -> Result<()> {
    let mut cluster = secure(1, true).await?;
    let files = cluster.replica_files(0)?;
    cluster.kill(0)?;
    let authority = cluster.authority()?;
    let own = "quorate://peer/quorate-0";
    let cases = [
        (authority.expired(own), ["expired at 2020-02-01", "quoratectl certs renew"]),
        (authority.named("quorate://peer/quorate-1"), ["quorate-1", "peer/quorate-0"]),
        (authority.named("quorate://node/*"), ["quorate://node/*", "peer"]),
        (Authority::new().named(own), ["not signed by a CA in", "issue a new certificate"]),
    ];
    for (issued, parts) in cases {
        files.replace(&issued)?;
        let said = refusal(&mut cluster, 0).await?;
        let file = files.certificate.display().to_string();
        for part in parts.iter().copied().chain([file.as_str()]) {
            ensure!(said.contains(part), "no {part:?} in {said}");
        }
    }
    fs::remove_file(&files.key)?;
    let said = refusal(&mut cluster, 0).await?;
    ensure!(said.contains(&files.key.display().to_string()), "{said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_verify_the_names_of_others_and_not_their_addresses() -> Result<()> {
    let cluster = secure(3, false).await?;
    let member = |name: usize, address: usize| v1::InitMember {
        name: cluster.endpoint(name).name.clone(),
        address: cluster.endpoint(address).address.clone(),
    };
    let swapped = vec![member(0, 0), member(1, 2), member(2, 1)];
    let client = cluster.client_of(0)?;
    let request = v1::InitClusterRequest { members: swapped, fresh: true };
    let error = client.init_cluster(request, BUDGET).await.err().context("it was initialized")?;
    for part in ["is quorate://peer/quorate-2, and not quorate://peer/quorate-1", "quorate-1"] {
        ensure!(error.message.contains(part), "{error:?}");
    }
    let members = vec![member(0, 0), member(1, 1), member(2, 2)];
    let request = v1::InitClusterRequest { members, fresh: true };
    client.init_cluster(request, BUDGET).await?;
    cluster.ready().await
}

#[tokio::test(flavor = "multi_thread")]
async fn print_config_shows_refused_settings_and_the_reason() -> Result<()> {
    let cluster = secure(1, false).await?;
    let show = |arguments: &[String]| {
        Command::new(cluster.binaries().server()).arg("--print-config").args(arguments).output()
    };
    let good = show(cluster.arguments(0))?;
    ensure!(good.status.success(), "{good:?}");
    let plain = ["--name", "q", "--data-dir", "/d"].map(str::to_owned);
    let renamed: Vec<String> =
        cluster.arguments(0).iter().map(|a| a.replace("quorate-0", "quorate-5")).collect();
    let gone: Vec<String> =
        cluster.arguments(0).iter().map(|a| a.replace("quorate-0.key", "gone.key")).collect();
    let elsewhere = [cluster.arguments(0), &["--advertise".into(), "q0:1".into()][..]].concat();
    // Only the replica is renamed, and not the files of its certificate.
    let renamed: Vec<String> = renamed
        .iter()
        .map(|a| a.replace("certificates/quorate-5", "certificates/quorate-0"))
        .collect();
    for (arguments, part) in [
        (&plain[..], "or --insecure"),
        (&renamed, "Give it a certificate for quorate://peer/quorate-5"),
        (&gone, "gone.key"),
        (&elsewhere, "but it advertises q0:1"),
    ] {
        let output = show(arguments)?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(1) && said.contains(part), "{part}: {output:?}");
    }
    let refused = show(&plain)?;
    let shown: serde_json::Value = serde_json::from_slice(&refused.stdout)?;
    ensure!(shown["name"] == "q", "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_blames_a_certificate_that_it_cannot_accept() -> Result<()> {
    let (cluster, other) = (secure(1, true).await?, Authority::new());
    let mut doctor = Command::new(cluster.binaries().ctl());
    doctor.args(cluster.endpoints().iter().map(|endpoint| format!("--endpoints={endpoint}")));
    doctor.args(other.issue_named("quorate://admin/otto")?.arguments()).arg("doctor");
    let said = String::from_utf8(doctor.output()?.stdout)?;
    ensure!(said.contains("fail because of a certificate"), "{said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_of_doctor_ends_an_outage_by_expired_certificates() -> Result<()> {
    let cluster = secure(1, true).await?;
    let (files, folder) = (cluster.replica_files(0)?, cluster.folder().join("certificates"));
    // A replica loads only valid certificates, so this one has to expire while it is in use.
    files.replace(&cluster.authority()?.sign(&Leaf {
        uris: &["quorate://peer/quorate-0"],
        valid: (-60, 8),
        ..Leaf::default()
    }))?;
    let doctor =
        || anyhow::Ok(String::from_utf8(cluster.ctl_command().arg("doctor").output()?.stdout)?);
    let finding = "renewed files to their machines.\n  - quorate-0\n  run: quoratectl certs renew";
    until_contains(finding, async || doctor()).await?;
    let plugin = cluster.node("a")?.plugin(cluster.binaries().plugin(), "blue", "10.2.0.0/24")?;
    let advice = "For the admin: run `quoratectl certs renew`";
    until("the plugin's advice", PATIENCE, async || {
        super::support::refused(plugin.add("web"), advice)
    })
    .await?;
    cluster.ctl_line(&format!("certs renew --days 100 --dir {}", folder.display()))?;
    until("an address", PATIENCE, async || plugin.add("web")).await?;
    until_contains("the first expires in 99d", async || doctor()).await
}
