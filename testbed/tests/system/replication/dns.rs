//! Replicas that know each other by host name restart while DNS fails (G11, docs/operate/dns.md).
//!
//! The test runs itself again in a network and a mount namespace of its own, with its own `/etc/hosts` and DNS server.

use std::net::UdpSocket;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use quorate_proto::v1::{InitClusterRequest, InitMember, PingRequest};
use quorate_testbed::cluster::location::Location;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::process::tail;
use quorate_testbed::wait::{until, until_contains};

/// Set inside the namespaces.
const INSIDE: &str = "QUORATE_TEST_DNS_INSIDE";
/// Prepares the namespaces, with its files in the folder `$0`.
const PREPARE: &str = r#"set -e
ip link set lo up
echo 'nameserver 127.0.0.1' >"$0/resolv.conf"
echo 'hosts: files dns' >"$0/nsswitch.conf"
: >"$0/hosts"
for file in resolv.conf nsswitch.conf hosts; do mount --bind "$0/$file" "/etc/$file"; done
exec "$@""#;

#[tokio::test]
async fn replicas_restart_while_dns_fails() -> Result<()> {
    if let Some(folder) = std::env::var_os(INSIDE) {
        return inside(Path::new(&folder)).await;
    }
    let folder = tempfile::tempdir()?;
    let output = Command::new("unshare")
        .args(["--map-root-user", "--net", "--mount", "sh", "-c", PREPARE])
        .args([folder.path(), &std::env::current_exe()?])
        .arg("dns::replicas_restart_while_dns_fails")
        .env(INSIDE, folder.path())
        .output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success() && text.contains(" 1 passed"), "{text}");
    Ok(())
}

async fn inside(folder: &Path) -> Result<()> {
    // The name of replica `i` leads to replica `i + shift`.
    let hosts = |shift: Option<usize>| {
        let line = |i| shift.map(|shift| format!("{} {}\n", ip((i + shift) % 3), host(i)));
        std::fs::write(folder.join("hosts"), (0..3).filter_map(line).collect::<String>())
    };
    hosts(Some(0))?;
    let mut cluster = start(folder).await?;

    // No DNS server runs, so lookups are refused.
    hosts(None)?;
    restart_all(&mut cluster)?;
    all_serve(&cluster).await?;
    let log = tail(cluster.log(0), 1_000);
    ensure!(log.contains("the DNS lookup of q1.test:7600 failed"), "{log}");

    hosts(Some(1))?;
    restart_all(&mut cluster)?;
    all_serve(&cluster).await?;

    hosts(None)?;
    let _silent = UdpSocket::bind("127.0.0.1:53")?;
    restart_all(&mut cluster)?;
    all_serve(&cluster).await?;

    cluster.for_all(Cluster::kill)?;
    std::fs::remove_file(cluster.data(0).join("peers"))?;
    std::fs::write(cluster.data(1).join("peers"), "rubbish")?;
    std::fs::write(cluster.data(2).join("peers"), "")?;
    restart_all(&mut cluster)?;
    for i in 0..3 {
        let failed = format!("the DNS lookup of {}:7600 failed", host((i + 1) % 3));
        until_contains(&failed, async || Ok(cluster.status(i).await?.waits_for)).await?;
    }
    hosts(Some(0))?;
    all_serve(&cluster).await
}

fn ip(i: usize) -> String {
    format!("127.0.0.{}", 10 + i)
}

fn host(i: usize) -> String {
    format!("q{i}.test")
}

/// Starts a cluster whose replicas know each other by name, and waits until each has stored the others' addresses.
async fn start(folder: &Path) -> Result<Cluster> {
    let mut locations = Location::on_loopback(3, folder)?;
    for (i, location) in locations.iter_mut().enumerate() {
        location.address = format!("{}:7600", ip(i));
    }
    let config = Config { tls: true, initialize: false, locations, ..Config::default() };
    let mut cluster = Cluster::start(config).await?;
    let member =
        |i| InitMember { name: format!("quorate-{i}"), address: format!("{}:7600", host(i)) };
    let members: Vec<InitMember> = (0..3).map(member).collect();
    let peers: Vec<String> =
        members.iter().map(|member| format!("{}={}", member.name, member.address)).collect();
    for (i, member) in members.iter().enumerate() {
        cluster.restart_with(i, "--advertise", &member.address)?;
        cluster.restart_with(i, "--peer", &peers.join(","))?;
        cluster.wait_for_answer(i).await?;
    }
    let request = InitClusterRequest { members, fresh: true };
    until("the initialization", PATIENCE, async || {
        cluster.client().init_cluster(request.clone(), PATIENCE).await
    })
    .await?;
    all_serve(&cluster).await?;
    for (i, other) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        until_contains(&ip(other), async || Ok(tail(&cluster.data(i).join("peers"), 10))).await?;
    }
    Ok(cluster)
}

fn restart_all(cluster: &mut Cluster) -> Result<()> {
    cluster.running().into_iter().try_for_each(|i| cluster.kill(i))?;
    cluster.for_all(Cluster::restart)
}

/// Waits until each replica answers a call that needs the leader: followers have to pass it on.
async fn all_serve(cluster: &Cluster) -> Result<()> {
    cluster.ready().await?;
    for i in 0..cluster.size() {
        cluster.client_of(i)?.ping(PingRequest::default(), PATIENCE).await?;
    }
    Ok(())
}
