//! Plugin, agent and `quoratectl` of one build, with replicas of another.

use anyhow::{Context, Result, ensure};
use quorate_testbed::binaries::{Binaries, Release};
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::plugin::Call;
use quorate_testbed::worker::Worker;
use serde_json::{Value, json};

const RANGE: &str = "10.20.0.0/24";

/// Commands of every release.
const COMMANDS: [&str; 7] = [
    "reservation create 10.20.0.200",
    "reservation list",
    "pool list",
    "pool show blue",
    "node list",
    "member list",
    "cluster status",
];

/// Commands since 0.2.0.
const LATER_COMMANDS: [&str; 5] =
    ["history", "audit", "leaks", "address list --resting", "explain shop/db-0"];

/// Commands since 0.3.0.
const COMMANDS_OF_0_3: [&str; 5] = [
    "node label local/worker-7 rack=r1",
    "pool create mine --cidr 10.21.0.0/24 --group racks --nodes worker-7",
    "pool subnets",
    "certs revoked",
    "kubernetes list",
];

/// Uses `programs` with a replica of `replicas`. One of the two is `release`.
async fn work_together(programs: &Binaries, replicas: &Binaries, release: Release) -> Result<()> {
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
    let later = LATER_COMMANDS.iter().filter(|_| release != Release::V0_1);
    let latest = COMMANDS_OF_0_3.iter().filter(|_| release.cluster_version() >= 3);
    for line in COMMANDS.iter().chain(later).chain(latest) {
        serde_json::from_str::<Value>(&cluster.ctl_line(&format!("{line} -o json"))?)
            .context(*line)?;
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
    for release in Release::ALL {
        let worked = work_together(&release.binaries()?, &Binaries::find()?, release).await;
        worked.with_context(|| format!("{release:?}"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released binaries"]
async fn todays_programs_work_with_released_replicas() -> Result<()> {
    for release in Release::ALL {
        let worked = work_together(&Binaries::find()?, &release.binaries()?, release).await;
        worked.with_context(|| format!("{release:?}"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_of_the_0_2_0_client_runs() -> Result<()> {
    let cluster = Cluster::single().await?;
    let printed = super::client_0_2::main(&cluster.endpoint(0).to_string()).await?;
    assert_eq!(
        printed,
        ["10.9.0.2/30 via 10.9.0.1", "full: 1 of 1", "10.9.0.2 of web-0", "released 10.9.0.2"]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_of_the_0_3_0_client_runs() -> Result<()> {
    let cluster = Cluster::single().await?;
    let printed = super::client_0_3::main(cluster.options()?).await?;
    assert_eq!(printed, ["NO_POOL_FITS", "10.9.0.2/28 for claim nics", "WRONG_INCARNATION"]);
    Ok(())
}
