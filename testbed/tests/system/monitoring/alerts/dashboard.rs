//! The dashboard's queries, in a real Prometheus that scrapes real replicas.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::plugin::Call;
use quorate_testbed::process::Process;
use quorate_testbed::wait::until;
use quorate_testbed::{http, ports};
use serde_json::{Value, json};

use super::installation::{CAPACITY, Installation};
use super::rules::items;

const FILE: &str = "../deploy/chart/files/dashboard.json";

#[tokio::test(flavor = "multi_thread")]
async fn every_query_gives_data() -> Result<()> {
    let dashboard: Value = serde_json::from_slice(&std::fs::read(FILE)?)?;
    let quorate = Installation::start(3).await?;
    let address = ports::reserve()?.to_string();
    let prometheus = start_prometheus(&quorate, &address)?;
    (1..CAPACITY).try_for_each(|pod| quorate.call("ADD", pod)?.succeeded())?;
    let foreign = quorate.foreign_plugin()?;
    until("the first scrapes", PATIENCE, async || gives_data(&address, "sum(up) == 3", &[]).await)
        .await
        .with_context(|| prometheus.tail(10))?;

    for (query, labels) in queries(&dashboard)? {
        until(query, PATIENCE, async || {
            let outcome = gives_data(&address, query, &labels).await;
            if outcome.is_err() {
                // Rates need calls between two scrapes, and some panels show only calls that fail.
                quorate.call("ADD", CAPACITY)?;
                foreign.run(Call::new("ADD", "web"))?;
            }
            outcome
        })
        .await?;
    }
    Ok(())
}

/// The queries of variables and panels, each with the labels that the dashboard shows of it.
fn queries(dashboard: &Value) -> Result<Vec<(&str, Vec<&str>)>> {
    let mut queries = Vec::new();
    for variable in items(&dashboard["templating"]["list"]).filter(|one| one["type"] == "query") {
        let call = variable["query"].as_str().and_then(|text| {
            text.strip_prefix("label_values(")?.strip_suffix(')')?.rsplit_once(", ")
        });
        let (series, label) = call.with_context(|| format!("unknown query in {variable}"))?;
        queries.push((series, vec![label]));
    }
    // A collapsed row contains its panels.
    let panels = items(&dashboard["panels"]).flat_map(|top| items(&top["panels"]).chain([top]));
    for target in panels.flat_map(|panel| items(&panel["targets"])) {
        let legend = target["legendFormat"].as_str().unwrap_or_default();
        let labels = legend.split("{{").filter_map(|part| Some(part.split_once("}}")?.0));
        queries.push((target["expr"].as_str().context("no expression")?, labels.collect()));
    }
    ensure!(queries.len() > 20, "only {} queries were found", queries.len());
    Ok(queries)
}

fn start_prometheus(quorate: &Installation, address: &str) -> Result<Process> {
    let targets = [0, 1, 2].map(|i| {
        let labels = json!({"namespace": "quorate", "pod": quorate.cluster.endpoint(i).name});
        json!({"targets": [quorate.cluster.http(i)], "labels": labels})
    });
    let job = json!({"job_name": "quorate", "scrape_interval": "1s", "static_configs": targets});
    std::fs::write(quorate.file("prometheus.yaml"), json!({"scrape_configs": [job]}).to_string())?;
    let mut command = Command::new("prometheus");
    command.args(["--config.file=prometheus.yaml", "--storage.tsdb.path=samples"]);
    command.args(["--web.listen-address", address]).current_dir(quorate.cluster.folder());
    Process::start(command, &quorate.file("prometheus.log"))
}

/// Checks that a query gives a number, which NaN is not, and that its series has these labels.
async fn gives_data(address: &str, query: &str, labels: &[&str]) -> Result<()> {
    let query = format!("topk(1, ({query}) > -Inf)")
        .replace("$namespace", "quorate")
        .replace("$pool", ".*")
        .replace("$__rate_interval", "1m");
    let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let (_, body) = http::get(address, &format!("/api/v1/query?query={encoded}")).await?;
    let answer: Value = serde_json::from_str(&body)?;
    let series = &answer["data"]["result"][0]["metric"];
    ensure!(series.is_object(), "no data: {body}");
    ensure!(labels.iter().all(|label| series[label].is_string()), "{series} lacks {labels:?}");
    Ok(())
}
