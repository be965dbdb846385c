//! Authorization over TLS with real replicas: every role with every RPC, nodes that act for other nodes, and forged
//! headers.

mod kit;
mod table;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use kit::{BUDGET, Connection, denied, rpcs};
use quorate_client::Effect;
use quorate_proto::v1;
use quorate_testbed::allocated;
use quorate_testbed::certificates::{Authority, replace};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::http;
use quorate_testbed::plugin::Call;
use quorate_testbed::requests::{allocate, attachment, release, stamp};
use quorate_testbed::wait::until;
use tonic::Code;

use super::connect;

async fn secure(replicas: usize) -> Result<Cluster> {
    let cluster = Cluster::start(Config { replicas, tls: true, ..Config::default() }).await?;
    cluster.create_pool("blue", "10.2.0.0/24").await?;
    Ok(cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_gets_addresses_through_any_replica() -> Result<()> {
    let cluster = secure(3).await?;
    for i in 0..cluster.size() {
        // A follower is ready only if it can call the leader with its own certificate.
        let (code, why) = http::get(cluster.http(i), "/readyz").await?;
        ensure!(code == 200, "replica {i} is not ready: {why}");
        for identity in ["quorate://node/worker-7", "quorate://node/*"] {
            let node = connect(vec![cluster.endpoint(i).clone()], &cluster.files(identity)?)?;
            let web = attachment("worker-7", "blue", &format!("web-{i}-{}", identity.len()));
            node.allocate(allocate(&web, "blue"), BUDGET).await.context("ADD")?;
            let request = v1::GetAttachmentRequest { attachment: Some(web), caller: None };
            let found = node.get_attachment(request, BUDGET).await?;
            ensure!(found.allocation.is_some(), "through replica {i}: {found:?}");
        }
    }
    let all = allocated::addresses(cluster.client()).await?;
    ensure!(all.len() == 6, "{all:?}");
    cluster.agreement().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_works_with_tls_when_the_leader_is_killed() -> Result<()> {
    let mut cluster = secure(3).await?;
    let node = cluster.node("worker-7")?;
    let plugin = node.plugin(cluster.binaries().plugin(), "net", "10.20.0.0/24")?;
    let addresses = plugin.run(Call::new("ADD", "c1"))?.addresses()?;
    let held = allocated::addresses(cluster.client()).await?;
    ensure!(held.len() == 1 && held[0].address == addresses[0], "{addresses:?} {held:?}");
    // The replicas and the node open new connections.
    let leader = cluster.leader().await?;
    cluster.kill(leader)?;
    plugin.run(Call::new("ADD", "c2"))?.succeeded()?;
    cluster.restart(leader)?;
    cluster.ready().await?;
    cluster.agreement().await?;
    for container in ["c1", "c2"] {
        plugin.delete(container)?;
    }
    ensure!(allocated::addresses(cluster.client()).await?.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn quoratectl_uses_the_certificate_of_its_user() -> Result<()> {
    let cluster = secure(3).await?;
    let viewer = cluster.authority()?.files("viewer").arguments();
    let ctl = |identity: &[String], arguments: &[&str]| {
        let mut ctl = Command::new(cluster.binaries().ctl());
        ctl.args(cluster.endpoints().iter().map(|endpoint| format!("--endpoints={endpoint}")));
        ctl.args(identity).args(["-o", "json"]).args(arguments).output()
    };
    let create = ["pool", "create", "red", "--cidr", "10.3.0.0/24"];
    let denied = ctl(&viewer, &create)?;
    let message = String::from_utf8_lossy(&denied.stderr);
    ensure!(!denied.status.success(), "{denied:?}");
    ensure!(message.contains("quorate://viewer/viewer may not"), "{message}");
    cluster.ctl(&create)?;
    let seen = ctl(&viewer, &["pool", "list"])?;
    ensure!(String::from_utf8_lossy(&seen.stdout).contains("10.3.0.0/24"), "{seen:?}");
    let insecure = ctl(&["--insecure".into()], &["cluster", "status"])?;
    ensure!(!insecure.status.success(), "{insecure:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_has_the_calls_that_a_follower_did_not_allow() -> Result<()> {
    let cluster = secure(3).await?;
    let follower = (cluster.leader().await? + 1) % 3;
    let client =
        |identity| connect(vec![cluster.endpoint(follower).clone()], &cluster.files(identity)?);
    let delete = v1::DeletePoolRequest { name: "blue".into(), ..Default::default() };
    ensure!(client("quorate://viewer/anna")?.delete_pool(delete, BUDGET).await.is_err());
    let for_another = allocate(&attachment("worker-8", "blue", "web"), "blue");
    ensure!(client("quorate://node/worker-7")?.allocate(for_another, BUDGET).await.is_err());
    until("the entries", PATIENCE, async || {
        let request = v1::ListEventsRequest::default();
        let events = cluster.client().list_events(request, BUDGET).await?.events;
        let calls = events.into_iter().filter_map(|event| event.actor.zip(event.operation));
        let denied = calls.filter(|(_, call)| call.reason == "PERMISSION_DENIED");
        let denied: Vec<_> =
            denied.map(|(by, call)| format!("{} {}", by.name, call.method)).collect();
        ensure!(denied == ["node/worker-7 Allocate", "viewer/anna DeletePool"], "{denied:?}");
        let log = std::fs::read_to_string(cluster.log(follower))?;
        ensure!(log.contains(r#"audit actor="viewer/anna""#), "{log}");
        Ok(())
    })
    .await
}

/// All requests that a node sends, with `node` as their subject.
fn about(node: &str) -> Vec<(&'static str, Vec<u8>)> {
    use prost::Message;
    let web = attachment(node, "blue", "web");
    let who = web.node.clone();
    let at = || Some(stamp());
    let abort =
        v1::AbortRequest { attachment: Some(web.clone()), stamp: at(), ..Default::default() };
    let collect = v1::CollectRequest {
        node: who.clone(),
        stamp: at(),
        machine_id: "m".into(),
        boot_id: "b".into(),
        ..Default::default()
    };
    let list = v1::ListAttachmentsRequest { node: who.clone(), ..Default::default() };
    let get = v1::GetAttachmentRequest { attachment: Some(web.clone()), ..Default::default() };
    let status = v1::PublishStatusRequest { node: who.clone(), status: None, ..Default::default() };
    let confirm =
        v1::ConfirmImportsRequest { node: who.clone(), stamp: at(), ..Default::default() };
    let report = v1::ReportRequest {
        node: who,
        machine_id: "m".into(),
        boot_id: "b".into(),
        ..Default::default()
    };
    vec![
        ("Allocate", allocate(&web, "blue").encode_to_vec()),
        ("GetAttachment", get.encode_to_vec()),
        ("ListAttachments", list.encode_to_vec()),
        ("Report", report.encode_to_vec()),
        ("PublishStatus", status.encode_to_vec()),
        ("ConfirmImports", confirm.encode_to_vec()),
        ("Abort", abort.encode_to_vec()),
        ("Collect", collect.encode_to_vec()),
        ("Release", release(&web).encode_to_vec()),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_cannot_act_for_another_node() -> Result<()> {
    let cluster = secure(3).await?;
    cluster.allocate("worker-9", "blue", "web").await?;
    let before = allocated::addresses(cluster.client()).await?;
    let methods: Vec<&str> = about("x").iter().map(|(method, _)| *method).collect();
    for (service, method) in rpcs()? {
        let covered = methods.contains(&method.as_str()) || method == "Ping";
        ensure!(service != "quorate.v1.Ipam" || covered, "{method} is not in this test");
    }
    let forgeries: [&[(&'static str, &str)]; 4] = [
        &[],
        &[("quorate-caller", "quorate://node/worker-9")],
        &[("quorate-caller", "quorate://admin/otto"), ("quorate-forwarded-by", "quorate-1")],
        &[("quorate-forwarded-by", "quorate-1")],
    ];
    for i in 0..cluster.size() {
        let worker = Connection::open(&cluster, i, "quorate://node/worker-7").await?;
        for forged in forgeries {
            for (method, message) in about("worker-9") {
                let path = format!("/quorate.v1.Ipam/{method}");
                let what = format!("{method} at replica {i} with {forged:?}");
                let Err(status) = worker.call(&path, message, forged).await else {
                    bail!("{what}: accepted")
                };
                denied(&status).context(what)?;
            }
        }
        // The forged headers are refused even if the request is about the node itself.
        for forged in &forgeries[1..] {
            let (method, message) = about("worker-7").remove(0);
            let path = format!("/quorate.v1.Ipam/{method}");
            let status = worker.call(&path, message, forged).await.err();
            let status = status.with_context(|| format!("{forged:?} was ignored"))?;
            denied(&status)?;
            ensure!(status.message().contains(forged[0].0), "{status}");
        }
    }
    ensure!(allocated::addresses(cluster.client()).await? == before);
    // Requests about itself are allowed, through each replica.
    for i in 0..cluster.size() {
        let worker = Connection::open(&cluster, i, "quorate://node/worker-7").await?;
        for (method, message) in about("worker-7") {
            let path = format!("/quorate.v1.Ipam/{method}");
            if let Err(status) = worker.call(&path, message, &[]).await {
                ensure!(status.code() != Code::PermissionDenied, "{method} at {i}: {status}");
                ensure!(method != "Allocate" && method != "Release", "{method} at {i}: {status}");
            }
        }
    }
    ensure!(allocated::addresses(cluster.client()).await? == before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_checks_the_caller_of_a_forwarded_request() -> Result<()> {
    let cluster = secure(1).await?;
    let peer = Connection::open(&cluster, 0, "quorate://peer/quorate-9").await?;
    let call = async |message: Vec<u8>, caller: &str| {
        let headers = [("quorate-caller", caller), ("quorate-forwarded-by", "quorate-9")];
        peer.call("/quorate.v1.Ipam/Allocate", message, &headers).await
    };
    let of = |node: &str| about(node).remove(0).1;
    for (caller, node) in [
        ("quorate://node/worker-7", "worker-9"),
        ("quorate://viewer/anna", "worker-9"),
        ("quorate://peer/quorate-9", "worker-9"),
        ("admin", "worker-9"),
        ("", "worker-9"),
    ] {
        let status = call(of(node), caller).await.err().context("accepted")?;
        denied(&status).with_context(|| format!("{caller:?} for {node}"))?;
    }
    let status = peer.call("/quorate.v1.Ipam/Allocate", of("worker-9"), &[]).await;
    denied(&status.err().context("accepted on its own behalf")?)?;
    ensure!(allocated::addresses(cluster.client()).await?.is_empty());
    call(of("worker-9"), "quorate://node/worker-9").await?;
    ensure!(allocated::addresses(cluster.client()).await?.len() == 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_in_plain_text_are_closed() -> Result<()> {
    let cluster = secure(1).await?;
    let address = cluster.endpoint(0).address.clone();
    for hello in [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], b"GET / HTTP/1.1\r\n\r\n", &[0; 600]] {
        let mut stream = TcpStream::connect(&address)?;
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.write_all(hello)?;
        let mut answer = Vec::new();
        // The connection must be closed, with an alert or a reset. A time-out means that it was left open.
        if let Err(error) = stream.read_to_end(&mut answer) {
            ensure!(error.kind() == std::io::ErrorKind::ConnectionReset, "{error}");
        }
        ensure!(answer.len() < 100, "{answer:?}");
    }
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{address}"))?;
    let client = channel.connect().await;
    if let Ok(channel) = client {
        let mut client = v1::admin_client::AdminClient::new(channel);
        ensure!(client.get_status(v1::GetStatusRequest {}).await.is_err());
    }
    // The replica closes a connection before it counts the failure.
    until("all failures to be counted", PATIENCE, async || {
        let (_, metrics) = http::get(cluster.http(0), "/metrics").await?;
        let failure = "quorate_tls_handshake_failures_total{reason=\"not_tls\"} ";
        let counted =
            metrics.lines().find_map(|line| line.strip_prefix(failure)?.parse::<u32>().ok());
        ensure!(counted.is_some_and(|counted| counted >= 4), "{metrics}");
        anyhow::Ok(())
    })
    .await?;
    ensure!(http::get(cluster.http(0), "/readyz").await?.0 == 200);
    cluster.client().ping(v1::PingRequest::default(), BUDGET).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_another_ca_are_refused_with_the_reason() -> Result<()> {
    let cluster = secure(1).await?;
    let stranger = Authority::new();
    let files = stranger.issue("quorate://admin/otto", "otto")?;
    let ask = async || {
        let client = connect(cluster.endpoints(), &files)?;
        let answer = client.get_status(v1::GetStatusRequest {}, BUDGET).await;
        answer.err().context("a stranger was answered")
    };
    // The client does not trust the replica, and ends the handshake first.
    let error = ask().await?;
    ensure!(error.message.contains("certificate is signed by another CA"), "{error:?}");
    // The client trusts the replica, which does not trust the client.
    replace(&files.ca, &[stranger.pem.as_str(), &cluster.authority()?.pem].concat())?;
    let error = ask().await?;
    ensure!(error.message.contains("does not trust the CA that signed it"), "{error:?}");
    ensure!(error.effect == Effect::NotProposed, "{error:?}");
    // The replica has counted both.
    let (_, metrics) = http::get(cluster.http(0), "/metrics").await?;
    for reason in ["certificate", "own_certificate"] {
        let line = format!("quorate_tls_handshake_failures_total{{reason=\"{reason}\"}}");
        ensure!(metrics.contains(&line), "no {line} in {metrics}");
    }
    Ok(())
}
