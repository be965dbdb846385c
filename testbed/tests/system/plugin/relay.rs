//! The plugin's calls go through the real agent, and never depend on it.

use anyhow::{Result, ensure};
use quorate_testbed::allocated;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::plugin::Call;
use quorate_testbed::process::Signal;
use quorate_testbed::wait::until_true;
use quorate_testbed::worker::Worker;

const DECIDED: &str = "relayed_calls_total{outcome=\"decided\"}";

/// Repeats a call until the agent has decided it. On a busy machine, the plugin may not wait for its greeting.
async fn relayed<T>(worker: &Worker, call: impl Fn() -> Result<T>) -> Result<T> {
    let (before, result) = (worker.metric(DECIDED).await?, std::cell::RefCell::new(None));
    until_true("a call through the agent", async || {
        result.replace(Some(call()));
        Ok(worker.metric(DECIDED).await? > before)
    })
    .await?;
    result.into_inner().transpose()?.ok_or_else(|| anyhow::anyhow!("no call was made"))
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_have_the_same_results_with_an_agent_that_runs_hangs_or_is_gone() -> Result<()> {
    let cluster = Cluster::start(Config { tls: true, ..Config::default() }).await?;
    let mut worker = Worker::start(&cluster, "worker", "10.20.0.0/30").await?;
    let plugin = worker.plugin.clone();
    assert_eq!(relayed(&worker, || plugin.add("a")).await?, "10.20.0.1");
    assert_eq!(relayed(&worker, || plugin.add("b")).await?, "10.20.0.2");
    let refusal = || {
        let outcome = plugin.run(Call::new("ADD", "c"))?;
        ensure!(outcome.stdout.contains("POOL_EXHAUSTED"), "{}", outcome.stdout);
        outcome.error_code()
    };
    let code = relayed(&worker, refusal).await?;

    worker.agent.signal(Signal::STOP)?;
    assert_eq!((plugin.add("a")?, refusal()?), ("10.20.0.1".to_owned(), code));
    assert_eq!(worker.node.files("spool")?.len(), 0, "a refusal needs no abort");
    worker.agent.signal(Signal::CONT)?;
    relayed(&worker, || plugin.delete("a")).await?;

    worker.agent.kill()?;
    plugin.delete("b")?;
    assert_eq!(allocated::addresses(cluster.client()).await?, []);
    Ok(())
}

/// Otherwise a network could act with the node's certificate, although it names another one.
#[tokio::test(flavor = "multi_thread")]
async fn a_network_with_its_own_certificate_does_not_use_the_agents() -> Result<()> {
    let cluster = Cluster::start(Config { replicas: 1, tls: true, ..Config::default() }).await?;
    let worker = Worker::start(&cluster, "worker", "10.20.0.0/24").await?;
    relayed(&worker, || worker.plugin.add("a")).await?;
    let files = cluster.files("quorate://node/other")?;
    let tls = serde_json::json!({"caFile": files.ca, "certificateFile": files.certificate, "keyFile": files.key});
    let ipam = serde_json::json!({"range": "10.21.0.0/24", "tls": tls});
    let plugin = worker.node.plugin_with(cluster.binaries().plugin(), "red", ipam)?;
    let outcome = plugin.run(Call::new("ADD", "b"))?;
    ensure!(outcome.stdout.contains("PERMISSION_DENIED"), "{}", outcome.stdout);
    Ok(())
}
