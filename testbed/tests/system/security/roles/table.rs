//! Every RPC with every kind of caller, at the leader and through a follower. Requests that name a
//! node are about `local/a`, and those that name a cluster about `local`.

use anyhow::{Context, Result, ensure};
use prost::Message as _;
use quorate_proto::v1;
use quorate_testbed::applicant::Applicant;
use quorate_testbed::certificates::{Authority, DAY, Leaf, replace};
use quorate_testbed::clock::Clock;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::http;
use quorate_testbed::kubernetes::tokens::TokenSigner;
use quorate_testbed::process::output_of;
use quorate_tls::Client;
use tonic::Code;

use super::about;
use super::kit::{Connection, denied, rpcs};
use crate::security::support::{refused, register, start};

/// The groups of RPCs, as the manual describes them.
fn group(service: &str, method: &str) -> &'static str {
    let reads =
        ["Get", "List", "Map", "Explain", "Watch"].iter().any(|verb| method.starts_with(verb));
    match (service.rsplit('.').next().unwrap_or_default(), method) {
        ("Raft", _) => "raft",
        ("Health", _) => "health",
        (_, "Ping") => "ping",
        // The calls in it are checked with those that come alone.
        ("Streams", _) => "stream",
        ("Ipam", _) => "addresses",
        (_, "Enrol") => "enrol",
        (_, "CheckCertificate" | "RenewCertificate") => "renew",
        (_, "RegisterCluster") => "register",
        (_, "ListNodes") => "nodes",
        (_, "Backup" | "RecordBackup") => "backup",
        (_, "BackupSettings") => "settings",
        (_, "ListPools") => "pools",
        (_, "ListLabels") => "labels",
        (_, "ListAddresses" | "ListReservations" | "Watch") => "holders",
        (_, "ApplyPools" | "DeletePool" | "DeleteReservation") => "declare",
        ("Controller", _) | (_, "LabelNode" | "PublishNodeList") => "control",
        ("Recovery", _) => "heal",
        ("ServerReflection", _) => "read",
        _ if reads => "read",
        _ => "change",
    }
}

/// Each caller, with the groups that it may call.
const CALLERS: [(&str, &str); 25] = [
    ("peer/quorate-9", "enrol health ping stream raft"),
    (
        "admin/otto",
        "enrol health ping stream addresses nodes read pools labels holders declare control change register backup settings heal",
    ),
    ("viewer/anna", "enrol health nodes read pools labels holders"),
    ("backup/backup", "enrol backup settings"),
    ("cluster/local", "enrol nodes register"),
    ("cluster/west", "enrol"),
    (
        "controller/local",
        "enrol health nodes read pools labels holders declare control settings heal",
    ),
    ("controller/west", "enrol pools"),
    ("node/*", "enrol health ping stream addresses"),
    ("node/a", "enrol health ping stream addresses"),
    ("node/b", "enrol health ping stream"),
    ("node/local/*", "enrol health ping stream addresses"),
    ("node/west/*", "enrol health ping stream"),
    ("expired local/a", "enrol renew stream"),
    ("replaced local/a", "stream"),
    ("enrolled local/a", "enrol health ping stream addresses renew"),
    ("enrolled local/b", "enrol health ping stream renew"),
    ("enrolled west/a", "enrol health ping stream renew"),
    ("revoked node/local/a", ""),
    ("revoked admin/otto", ""),
    ("revoked viewer/anna", ""),
    ("revoked backup/backup", ""),
    ("revoked controller/local", ""),
    ("revoked cluster/local", ""),
    ("none", "enrol"),
];

async fn certificate(cluster: &Cluster, caller: &str) -> Result<Client> {
    let anybody = Applicant::new(cluster, "local", "a")?;
    let enrol = async |node: &str| {
        let (kubernetes, name) = node.split_once('/').context("not a node")?;
        anybody.tls(
            &Applicant::new(cluster, kubernetes, name)?
                .enrol(&cluster.ctl(&["node", "invite", node])?)
                .await?,
        )
    };
    let by_hand = |holder| cluster.files(&format!("quorate://{holder}"))?.client();
    match caller.split_once(' ').unwrap_or((caller, "")) {
        ("none", _) => Ok(anybody.anonymous.clone()),
        ("enrolled", node) => enrol(node).await,
        ("replaced", node) => {
            let old = enrol(node).await;
            enrol(node).await.and(old)
        }
        ("expired", node) => anybody.tls(
            &cluster
                .node_authority()?
                .enrolled(&format!("quorate://node/{node}"), (-30 * DAY, -23 * DAY)),
        ),
        ("revoked", holder) => {
            let tls = match holder.strip_prefix("node/") {
                Some(node) => enrol(node).await,
                None => by_hand(holder),
            };
            cluster.ctl(&["certs", "revoke", holder]).and(tls)
        }
        (holder, _) => by_hand(holder),
    }
}

fn message(method: &str, local: &TokenSigner) -> Vec<u8> {
    let node = Some(v1::Node { cluster: "local".into(), name: "a".into() });
    match method {
        "LabelNode" => v1::LabelNodeRequest { node, ..Default::default() }.encode_to_vec(),
        "ListLabels" => v1::ListLabelsRequest { node, ..Default::default() }.encode_to_vec(),
        "RetireDeletedNode" => {
            v1::RetireDeletedNodeRequest { node, ..Default::default() }.encode_to_vec()
        }
        "ReleaseSubnets" => {
            v1::ReleaseSubnetsRequest { node, ..Default::default() }.encode_to_vec()
        }
        "ReleaseNode" => v1::ReleaseNodeRequest { node }.encode_to_vec(),
        "ListWorkloads" | "SetWorkloads" | "ListNamespaces" | "SetNamespaces" => {
            v1::ListWorkloadsRequest { cluster: "local".into(), after: String::new() }
                .encode_to_vec()
        }
        "AskAboutNodes" => {
            let cluster = "local".into();
            v1::AskAboutNodesRequest { cluster, ..Default::default() }.encode_to_vec()
        }
        "PublishDeletedNodes" => {
            let cluster = "local".into();
            v1::PublishDeletedNodesRequest { cluster, ..Default::default() }.encode_to_vec()
        }
        "PublishNodeList" => {
            let list = Some(v1::NodeList { cluster: "local".into(), ..Default::default() });
            v1::PublishNodeListRequest { list }.encode_to_vec()
        }
        "ListNodes" => {
            v1::ListNodesRequest { cluster: "local".into(), ..Default::default() }.encode_to_vec()
        }
        "ListAddresses" => v1::ListAddressesRequest { node, ..Default::default() }.encode_to_vec(),
        "Watch" => {
            let kinds = v1::EventKind::OF_OWNERS.map(i32::from).into();
            let filter = Some(v1::EventFilter { node, kinds, ..Default::default() });
            v1::WatchRequest { filter, ..Default::default() }.encode_to_vec()
        }
        "RegisterCluster" => local.registration("local").encode_to_vec(),
        // An empty request would move the leader.
        "TransferLeader" => v1::TransferLeaderRequest { name: "nobody".into() }.encode_to_vec(),
        _ => about("a").into_iter().find(|(name, _)| *name == method).unwrap_or_default().1,
    }
}

/// Whether the call is allowed. It is repeated while there is no leader, or the connection has had its time.
async fn is_allowed(connection: &Connection, path: &str, message: Vec<u8>) -> Result<bool> {
    let ask = async || match connection.call(path, message.clone(), &[]).await {
        Err(status) if status.code() == Code::PermissionDenied => denied(&status).map(|()| false),
        Err(status)
            if matches!(status.code(), Code::Unavailable | Code::Unknown | Code::Cancelled)
                && !path.contains("Raft") =>
        {
            Err(status.into())
        }
        _ => Ok(true),
    };
    quorate_testbed::wait::until(path, quorate_testbed::cluster::PATIENCE, ask).await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_caller_may_call_exactly_its_rpcs() -> Result<()> {
    let (cluster, rpcs) = (start(3, 3_600).await?, rpcs()?);
    let (local, leader) = (register(&cluster, "local").await?, cluster.leader().await?);
    ensure!(rpcs.len() > 60, "{rpcs:?}");
    for (caller, groups) in CALLERS {
        let tls = certificate(&cluster, caller).await?;
        cluster.agreement().await?;
        for replica in [leader, (leader + 1) % 3] {
            let connection = Connection::with(&cluster, replica, tls.clone()).await?;
            for (service, method) in &rpcs {
                let may = groups.split(' ').any(|one| one == group(service, method));
                let can = is_allowed(
                    &connection,
                    &format!("/{service}/{method}"),
                    message(method, &local),
                )
                .await?;
                ensure!(
                    can == may,
                    "{caller} at replica {replica}: {service}/{method} allowed: {can}"
                );
            }
        }
    }
    strangers_get_no_connection(&cluster).await
}

/// These callers can call nothing.
async fn strangers_get_no_connection(cluster: &Cluster) -> Result<()> {
    let (foreign, ours) = (Authority::new(), cluster.authority()?);
    let trusted = [&foreign, ours, cluster.node_authority()?].map(|one| one.pem.as_str()).concat();
    for issued in [
        foreign.named("quorate://admin/root"),
        foreign.enrolled("quorate://node/west/c", (0, DAY)),
        cluster.node_authority()?.named("quorate://admin/root"),
        cluster.node_authority()?.enrolled("quorate://admin/root", (0, DAY)),
    ] {
        for replica in 0..3 {
            let tls = Client::new(&issued.inline(&trusted))?;
            refused(
                Connection::with(cluster, replica, tls).await,
                "the other side refused the certificate",
            )?;
        }
    }
    // A client sends an expired certificate only if its own clock is behind.
    let (files, clock) = (ours.files("late"), Clock::create(cluster.folder().join("clock"))?);
    files.replace(&ours.sign(&Leaf {
        uris: &["quorate://admin/late"],
        valid: (-DAY, -60),
        ..Leaf::default()
    }))?;
    replace(clock.file(), "-30m")?;
    cluster.endpoints().iter().try_for_each(|replica| {
        let mut ctl = std::process::Command::new(cluster.binaries().ctl());
        ctl.envs(clock.environment()).args(files.arguments()).args([
            &format!("--endpoints={replica}"),
            "pool",
            "list",
        ]);
        refused(output_of(&mut ctl), "by its clock, the certificate has expired")
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_is_explained_and_counted() -> Result<()> {
    let cluster = start(1, 3_600).await?;
    let viewer = Connection::open(&cluster, 0, "quorate://viewer/anna").await?;
    let path = "/quorate.v1.Admin/CreatePool";
    refused(
        viewer.call(path, Vec::new(), &[]).await,
        "quorate://viewer/anna may not call quorate.v1.Admin/CreatePool",
    )?;
    let unknown = viewer.call("/quorate.v1.Admin/Nothing", Vec::new(), &[]).await;
    ensure!(unknown.is_err_and(|status| status.code() == Code::Unimplemented));
    let unproved = Connection::with(&cluster, 0, certificate(&cluster, "none").await?).await?;
    refused(unproved.call(path, Vec::new(), &[]).await, "needs a client certificate")?;
    let (_, metrics) = http::get(cluster.http(0), "/metrics").await?;
    for series in [
        "denied_calls_total{role=\"viewer\"} 1\n",
        "denied_calls_total{role=\"none\"} 1\n",
        "certificate_expiry_seconds ",
    ] {
        ensure!(metrics.contains(&format!("\nquorate_{series}")), "no {series} in {metrics}");
    }
    Ok(())
}
