//! The situations in which the pages about lost data and lost releases begin.

use anyhow::{Context, Result};
use quorate_testbed::agent::SOCKETS_VARIABLE;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::cri::Runtime;
use quorate_testbed::plugin::Call;
use quorate_testbed::wait::until;
use quorate_testbed::worker::{Namespace, Worker};

use super::desk::Desk;

const RANGE: &str = "10.0.0.0/24";

async fn single() -> Result<Cluster> {
    Cluster::start(Config { replicas: 1, tls: true, ..Config::default() }).await
}

/// A node has a subnet. The backup is older than its parent.
pub(super) async fn rails(desk: &mut Desk) -> Result<()> {
    let cluster = single().await?;
    cluster.ctl_line("backup early.backup")?;
    let pools = "{version: 1, pools: [{name: rail0, cidr: 172.16.0.0/16, perNode: {prefix: 28}}]}";
    std::fs::write(cluster.folder().join("pools.yaml"), pools)?;
    cluster.ctl_line("apply -f pools.yaml")?;
    cluster.allocate("gpu-1", "rail0", "train").await?;
    desk.connect(cluster)
}

/// Restores the backup of [`rails`].
pub(super) async fn restore(desk: &mut Desk) -> Result<()> {
    let cluster = desk.cluster.as_mut().context("no cluster runs")?;
    cluster.restore_backup(&cluster.folder().join("early.backup").to_string_lossy())?;
    cluster.ready().await
}

/// The backup has 10.0.0.7 for `shop/old` on a skipped node. `shop/new` has reported that address.
pub(super) async fn conflict(desk: &mut Desk) -> Result<()> {
    let mut cluster = single().await?;
    let silent = cluster.node("silent")?.plugin(cluster.binaries().plugin(), "blue", RANGE)?;
    let (worker, namespace) =
        (Worker::start(&cluster, "worker-7", RANGE).await?, Namespace::create()?);
    let args = |pod| format!("K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod};IP=10.0.0.7");
    silent.run(Call { args: &args("old"), ..Call::new("ADD", "old") })?.succeeded()?;
    let backup = cluster.backup()?;
    silent.delete("old")?;
    worker
        .plugin
        .run(Call { args: &args("new"), netns: &namespace.path(), ..Call::new("ADD", "new") })?
        .succeeded()?;
    cluster.restore_backup(&backup)?;
    cluster.ready().await?;
    cluster.ctl_line("recovery skip-node local/silent --yes")?;
    std::fs::write(cluster.folder().join("nodes"), "local/silent\nlocal/worker-7")?;
    until("the report", PATIENCE, async || cluster.ctl_line("recovery finish --yes --nodes nodes"))
        .await?;
    desk.connect(cluster)?;
    desk.set_agent(worker)
}

/// A claim without a pod, as DRANET 1.4.0 sends it, still has its address.
pub(super) async fn lost_release(desk: &mut Desk, claim: &str) -> Result<()> {
    let cluster = single().await?;
    let socket = cluster.folder().join("cri.sock");
    desk.runtime = Some(Runtime::serve(socket.clone())?);
    let worker = Worker::start(&cluster, "worker-7", RANGE).await?;
    worker
        .plugin
        .run(Call { args: "", netns: "claim:", ..Call::new("ADD", claim) })?
        .succeeded()?;
    desk.connect(cluster)?;
    desk.set_agent(worker)?;
    desk.run(&format!("export {SOCKETS_VARIABLE}={}", socket.display()))?;
    desk.run("export QUORATE_AGENT_MIN_AGE=50ms QUORATE_AGENT_LISTINGS_APART=50ms")
}
