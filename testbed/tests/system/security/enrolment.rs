//! Enrolment and renewal at real replicas, call by call.

use anyhow::{Context, Result, ensure};
use quorate_client::Reason;
use quorate_proto::v1;
use quorate_testbed::applicant::{Applicant, enrol_at_once};
use quorate_testbed::certificates::{Authority, Issued};
use quorate_testbed::clock::Clock;
use quorate_testbed::cluster::identities::node_authority_files;
use quorate_testbed::cluster::location::Location;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::console::Console;
use quorate_testbed::requests;
use quorate_testbed::wait::{until, until_true};
use tokio::io::AsyncReadExt as _;

use super::support::{refused, register, start};

const WEEK_S: u64 = 7 * 86_400;

#[tokio::test(flavor = "multi_thread")]
async fn a_token_enrols_its_own_node_of_its_own_cluster_and_leaves_no_trace() -> Result<()> {
    let mut cluster = start(3, WEEK_S).await?;
    let (east, west) = (register(&cluster, "east").await?, register(&cluster, "west").await?);
    refused(register(&cluster, "east").await, "belongs to another Kubernetes cluster")?;
    let leader = cluster.leader().await?;
    let mut node = Applicant::new(&cluster, "east", "a")?;
    node.endpoints.remove(leader);
    let invited = cluster.ctl_line("node invite east/b")?;

    let revision =
        async || anyhow::Ok(cluster.status(leader).await?.header.context("no header")?.revision);
    let before = revision().await?;
    refused(node.enrol(&east.token("b")).await, "is for node")?;
    refused(node.enrol(&west.token("a")).await, "not signed by a registered key")?;
    refused(node.enrol(&invited).await, "join token does not work")?;
    refused(node.enrol("").await, "neither a join token")?;
    let other = Applicant::new(&cluster, "east", "b")?;
    refused(other.enrol("quorate-join-0").await, "cut off")?;
    ensure!(!cluster.client().register_cluster(east.registration("east"), PATIENCE).await?.changed);
    ensure!(revision().await? == before, "these calls must not reach the log");

    let token = east.token("a");
    let own = node.enrol(&token).await?;
    ensure!(node.tls(&own)?.identity().to_string() == "quorate://node/east/a");
    other.enrol(&invited).await?;
    cluster.ctl_line("certs revoke viewer/anna --note left")?;
    let own = node.renew(&own).await?;
    // Every kind of record goes through the disk, and the leader changes.
    cluster.restart_gracefully(leader).await?;
    cluster.agreement().await?;
    refused(other.enrol(&invited).await, "join token does not work")?;
    node.client(&own)?.allocate(node.add("web"), PATIENCE).await?;

    let backup = std::fs::read(cluster.backup()?)?;
    let written = [
        String::from_utf8_lossy(&backup).into(),
        cluster.logs(10_000),
        cluster.ctl_line("audit -o json")?,
    ]
    .concat();
    let key = cluster.node_authority()?.own().key;
    for secret in [&token, invited.trim(), key.lines().nth(2).context("a short key")?] {
        ensure!(!written.contains(secret), "{secret} was written");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_cannot_renew_as_its_original() -> Result<()> {
    let mut cluster = start(1, WEEK_S).await?;
    let (east, node) = (register(&cluster, "east").await?, Applicant::new(&cluster, "east", "a")?);
    let copied = node.enrol(&east.token("a")).await?;
    // The certificate itself knows its machine.
    cluster.wipe(0)?;
    cluster.restart_and_wait(0).await?;
    cluster.ctl_line("cluster init")?;
    for machine in [("m2", "h1"), ("m1", "h2"), ("m1", ""), ("m1h", "1")] {
        refused(Applicant { machine, ..node.clone() }.renew(&copied).await, "probably a copy")?;
    }
    // A copy with the same ids loses as soon as the original renews.
    let next = node.renew(&copied).await?;
    refused(node.renew(&copied).await, "was replaced")?;
    node.ping(&copied).await?;
    node.renew(&next).await?;
    refused(node.ping(&copied).await, "was replaced")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_certificate_can_only_be_renewed_and_not_by_a_retired_machine() -> Result<()> {
    let mut cluster = start(1, 3).await?;
    let (east, node) = (register(&cluster, "east").await?, Applicant::new(&cluster, "east", "a")?);
    let old = node.enrol(&east.token("a")).await?;
    until("its end", PATIENCE, async || refused(node.ping(&old).await, "has expired")).await?;
    cluster.restart_with(0, "--node-certificate-s", "3600")?;
    let own = node.renew(&old).await?;
    node.ping(&own).await?;

    cluster.ctl_line("node retire east/a --yes")?;
    refused(node.renew(&own).await, "NODE_RETIRED")?;
    refused(node.enrol(&east.token("a")).await, "NODE_RETIRED")?;
    refused(
        node.client(&own)?.allocate(node.add("without-a-machine-id"), PATIENCE).await,
        "NODE_RETIRED",
    )?;
    cluster.ctl_line("node accept east/a --machine-id m1 --yes")?;
    node.renew(&own).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_clocks_change_nothing_for_an_enrolled_node() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let clock = Clock::create(folder.path().join("clock"))?;
    let set = |offset: &str| quorate_testbed::certificates::replace(clock.file(), offset);
    let mut locations = Location::on_loopback(1, folder.path())?;
    locations[0].environment = clock.environment();
    let cluster =
        Cluster::start(Config { replicas: 1, tls: true, locations, ..Config::default() }).await?;
    let (node, late) =
        (Applicant::new(&cluster, "local", "a")?, cluster.ctl_line("node invite local/b")?);
    let mut own = node.enrol(&cluster.ctl_line("node invite local/a")?).await?;
    let files = cluster.authority()?.files("own");
    files.replace(&own)?;
    let host = quorate_testbed::plugin::Node::create_with(
        folder.path(),
        "a",
        &cluster.endpoints(),
        Some(&files),
    )?;
    let plugin = host.plugin(cluster.binaries().plugin(), "net", "10.20.0.0/24")?;
    // Node and replica are beyond the dates of both certificates.
    for offset in ["+20y", "-20y"] {
        set(offset)?;
        let mut env = std::process::Command::new("/usr/bin/env");
        env.args(clock.environment().iter().map(|(name, value)| format!("{name}={value}")));
        plugin.run_under(env, quorate_testbed::plugin::Call::new("ADD", "web"))?.succeeded()?;
    }
    // What a leader signs with a wrong clock still works when the clock is right again.
    for offset in ["+20y", "-20y"] {
        set(offset)?;
        own = node.renew(&own).await?;
        set("+0")?;
        node.ping(&own).await?;
    }
    set("+61m")?;
    let cut = &late[..late.trim_end().len() - 1];
    refused(Applicant::new(&cluster, "local", "b")?.enrol(cut).await, "cut off")?;
    refused(Applicant::new(&cluster, "local", "b")?.enrol(&late).await, "older than an hour")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_authority_for_nodes_is_replaced_while_the_replicas_run() -> Result<()> {
    let cluster = start(1, WEEK_S).await?;
    let (east, node) = (register(&cluster, "east").await?, Applicant::new(&cluster, "east", "a")?);
    let old = node.enrol(&east.token("a")).await?;
    let due_in_h = async |own| {
        let answer =
            node.client(own)?.check_certificate(v1::CheckCertificateRequest {}, PATIENCE).await?;
        anyhow::Ok(answer.renew_in_ms.div_ceil(3_600_000))
    };
    ensure!(due_in_h(&old).await? == 112);
    let (files, next) = (node_authority_files(cluster.folder()), Authority::new());
    files.replace(&Issued {
        certificate: format!("{}{}", next.pem, cluster.node_authority()?.pem),
        ..next.own()
    })?;
    until_true("the renewal to be due", async || Ok(due_in_h(&old).await? == 0)).await?;
    let new = node.renew(&old).await?;
    // An agent keeps its connection, and the ADDs of its node use it.
    let open = node.client(&old)?;
    open.ping(v1::PingRequest::default(), PATIENCE).await?;
    files.replace(&next.own())?;
    until("the old one to end", PATIENCE, async || {
        refused(open.ping(v1::PingRequest::default(), PATIENCE).await, "does not trust")
    })
    .await?;
    node.ping(&new).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_learns_no_names_of_others_and_lists_work_by_cluster() -> Result<()> {
    let cluster = start(1, WEEK_S).await?;
    let (east, node) = (register(&cluster, "east").await?, Applicant::new(&cluster, "east", "a")?);
    let client = node.client(&node.enrol(&east.token("a")).await?)?;
    cluster.allocate("secret-node", "blue", "secret-pod").await?;
    cluster.ctl_line("reservation create 10.2.0.3-10.2.0.254 --note secret")?;
    client.allocate(node.add("own"), PATIENCE).await?;
    for requested in [vec!["10.2.0.1".into()], vec!["10.2.0.3".into()], vec![]] {
        let add = v1::AllocateRequest { requested, ..node.add("web") };
        refused(cluster.client().allocate(add.clone(), PATIENCE).await, "secret")?;
        let error = client.allocate(add, PATIENCE).await.err().context("it got an address")?;
        ensure!(!format!("{error:?}").contains("secret"), "{error:?}");
    }
    let claim = v1::Claim {
        attachment: node.add("web").attachment,
        addresses: vec!["10.2.0.1/24".into()],
        spaces: vec![String::new()],
        stamp: Some(requests::stamp()),
        ..Default::default()
    };
    let report = v1::ReportRequest {
        node: Some(node.node.clone()),
        claims: vec![claim],
        ..Default::default()
    };
    let differences = client.report(report, PATIENCE).await?.differences;
    ensure!(differences[0].holder == Some(v1::Attachment::default()), "{differences:?}");

    for list in ["node list", "address list", "history --kind allocated", "recovery status"] {
        for (name, other) in [("east", "local"), ("local", "east")] {
            let shown = cluster.ctl_line(&format!("{list} --cluster {name} -o json"))?;
            ensure!(
                shown.contains(&format!("{name:?}")) && !shown.contains(&format!("{other:?}")),
                "{list}: {shown}"
            );
        }
    }
    ensure!(cluster.ctl_line("address list")?.contains("CLUSTER"));
    for list in ["address list", "node list", "history", "leaks", "recovery status"] {
        for name in ["east", "eats"] {
            let said = cluster
                .ctl_command()
                .args(list.split(' '))
                .args(["--cluster", name])
                .output()?
                .stderr;
            ensure!(
                String::from_utf8(said)?.contains("check the name") == (name == "eats"),
                "{list}"
            );
        }
    }
    ensure!(!cluster.ctl_line("address list --cluster east")?.contains("CLUSTER"));
    let console = Console::start(&cluster, &["--no-browser"]).await?;
    for (name, listed) in [("", true), ("local", true), ("east", false)] {
        let (status, page) = console.get(&format!("nodes?cluster={name}")).await?;
        ensure!(status == 200 && page.contains("secret-node") == listed, "{page}");
    }
    let shown = cluster.ctl_line("kubernetes list -o csv")?;
    ensure!(shown.contains("east,yes,1,1,0,1,") && shown.contains("local,no,1,0,0,1,"), "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_without_a_certificate_are_limited_in_rate_and_time() -> Result<()> {
    let cluster = start(1, WEEK_S).await?;
    let node = Applicant::new(&cluster, "east", "a")?;
    let socket = tokio::net::TcpStream::connect(&cluster.endpoint(0).address).await?;
    let mut idle = node.anonymous.connect(socket, quorate_tls::Expect::AnyPeer).await?;
    until_true("the rate limit", async || {
        let client = node.one_attempt()?;
        let calls = (0..200).map(|_| client.enrol(v1::EnrolRequest::default(), PATIENCE));
        let answers = futures::future::join_all(calls).await;
        Ok(answers
            .into_iter()
            .any(|answer| answer.is_err_and(|error| error.reason == Some(Reason::Overloaded))))
    })
    .await?;
    drop(
        tokio::time::timeout(PATIENCE, idle.read_to_end(&mut Vec::new()))
            .await
            .context("it is still open")?,
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn five_thousand_nodes_enrol_at_once() -> Result<()> {
    let cluster = start(3, WEEK_S).await?;
    // With more attempts in flight, a debug build answers too late for any handshake. `make bench-enrol` has no limit.
    enrol_at_once(&cluster, 5_000, 100).await?;
    cluster.agreement().await.map(drop)
}
