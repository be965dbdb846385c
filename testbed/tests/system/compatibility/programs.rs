//! Plugin, agent and `quoratectl` of one build, with replicas of another.

use anyhow::{Context, Result, ensure};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::plugin::Call;
use quorate_testbed::worker::Worker;
use serde_json::{Value, json};

const RANGE: &str = "10.20.0.0/24";

const COMMANDS: [&str; 19] = [
    "reservation create 10.20.0.200",
    "reservation list",
    "pool list",
    "pool show blue",
    "node list",
    "member list",
    "cluster status",
    "history",
    "audit",
    "leaks",
    "address list --cooling",
    "explain shop/db-0",
    "cluster version",
    "recovery status",
    "node label local/worker-7 rack=r1",
    "pool create mine --cidr 10.21.0.0/24 --group racks --nodes worker-7",
    "pool subnets",
    "certs revoked",
    "kubernetes list",
];

/// Uses `programs` with a replica of `replicas`.
async fn work_together(programs: &Binaries, replicas: &Binaries) -> Result<()> {
    let config = Config { replicas: 1, binaries: Some(replicas.clone()), ..Config::default() };
    let mut cluster = Cluster::start(config).await?;
    cluster.use_binaries(programs);
    cluster.ctl(&["pool", "create", "blue", "--cidr", RANGE, "--gateway", "10.20.0.1"])?;
    // The agent installs its plugin, and pins the cluster.
    let worker = Worker::start(&cluster, "worker-7", RANGE).await?;
    let args = "K8S_POD_NAMESPACE=shop;K8S_POD_NAME=db-0;K8S_POD_UID=1";
    let add = || worker.plugin.run(Call { args, ..Call::new("ADD", "web") })?.addresses();
    let address = add()?.remove(0);
    ensure!(add()? == [address.as_str()], "a repeated ADD");
    ensure!(cluster.ctl(&["address", "list"])?.contains(&address));
    ensure!(cluster.ctl(&["address", "show", &address])?.contains("web"));
    for line in COMMANDS {
        serde_json::from_str::<Value>(&cluster.ctl_line(&format!("{line} -o json"))?)
            .context(line)?;
    }
    let backup = &cluster.backup()?;
    cluster.ctl(&["backup", "verify", backup])?;

    // The plugin of the other build finds this one's ledger, and the agent delivers that plugin's spool.
    let ipam = json!({"delTimeoutMs": 300});
    let other = worker.node.plugin_with(replicas.plugin(), "blue", ipam)?;
    cluster.kill(0)?;
    other.delete("web")?;
    ensure!(worker.node.files("spool")?.len() == 1 && worker.node.files("ledger")?.is_empty());
    cluster.use_binaries(replicas);
    cluster.restart(0)?;
    worker.empty_spool().await?;
    ensure!(!cluster.ctl(&["address", "list"])?.contains(&address));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn released_programs_work_with_todays_replicas() -> Result<()> {
    work_together(&Binaries::released()?, &Binaries::find()?).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn todays_programs_work_with_released_replicas() -> Result<()> {
    work_together(&Binaries::find()?, &Binaries::released()?).await
}
