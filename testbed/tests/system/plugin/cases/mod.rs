//! The behaviour of the plugin as a table of cases, `testbed/cases/*.yaml`. Each row runs the real plugin against three
//! real replicas, in an address space and a CNI network of its own.
//!
//! The configuration of every ADD is also passed to `quorate validate`, which has to agree with the ADD
//! (`cases/agree.rs`). `cases/row.rs` describes the fields of a row. To run only some rows, name them in the
//! environment: `ROWS=W1,C19.lenient`.

mod agree;
mod expect;
mod row;
mod run;
mod text;

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use futures::StreamExt as _;
use quorate_testbed::cluster::{Cluster, Config};
use tokio::runtime::Handle;

use row::{Row, Table};

/// Rows that run at a time. Each starts processes, and shares the processors with the replicas.
const CONCURRENCY: usize = 8;

fn table(name: &str) -> Result<Table> {
    Table::read(&Path::new("cases").join(name))
}

/// The rows that `ROWS` selects; all by default.
fn selected(rows: Vec<Row>) -> Vec<Row> {
    let Ok(ids) = std::env::var("ROWS") else { return rows };
    let ids: Vec<&str> = ids.split(',').collect();
    rows.into_iter().filter(|row| ids.contains(&row.id.as_str())).collect()
}

#[expect(clippy::print_stdout, reason = "--nocapture shows how long the rows take")]
async fn run_rows(name: &str) -> Result<()> {
    let rows = selected(table(name)?.rows);
    let rows: Vec<Row> = rows.into_iter().filter(|row| row.not_applicable.is_none()).collect();
    ensure!(!rows.is_empty(), "ROWS selects no row of {name}");
    let cluster = Cluster::start(Config { show_logs: false, ..Config::default() }).await?;
    let site = run::Site {
        folder: cluster.folder().join("rows"),
        plugin: cluster.binaries().plugin(),
        endpoints: cluster.endpoints(),
        client: cluster.client().clone(),
        handle: Handle::current(),
    };
    let (start, count) = (Instant::now(), rows.len());
    let failures: Vec<Vec<String>> = futures::stream::iter(rows)
        .map(|row| {
            let site = site.clone();
            tokio::task::spawn_blocking(move || run::run(&site, &row))
        })
        .buffer_unordered(CONCURRENCY)
        .map(|joined| joined.unwrap_or_else(|panic| vec![panic.to_string()]))
        .collect()
        .await;
    println!("{name}: {count} rows in {:?}", start.elapsed());
    let mut failures = failures.concat();
    failures.sort();
    let failed = failures.len();
    ensure!(failures.is_empty(), "{failed} expectations failed:\n{}", failures.join("\n"));
    cluster.agreement().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn whereabouts() -> Result<()> {
    run_rows("whereabouts.yaml").await
}

#[tokio::test(flavor = "multi_thread")]
async fn cni() -> Result<()> {
    run_rows("cni.yaml").await
}

#[test]
fn every_number_has_a_row() -> Result<()> {
    for name in ["whereabouts.yaml", "cni.yaml"] {
        let gaps = table(name)?.gaps();
        ensure!(gaps.is_empty(), "{name}: {}", gaps.join("\n"));
    }
    Ok(())
}

#[test]
fn a_row_that_checks_nothing_is_an_error() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let path = folder.path().join("x.yaml");
    for (rows, expected) in [
        ("[{id: A1, shows: x, steps: [{run: ADD a}]}]", "A1: checks nothing"),
        ("[{id: A1, shows: x, steps: [{code: 7}]}]", "step 0 expects an outcome and has no call"),
        ("[{id: A1, shows: x, notApplicable: ''}]", "without a reason"),
        ("[{id: A1, shows: x, steps: [{run: ADD a, expects: 7}]}]", "unknown field"),
    ] {
        std::fs::write(&path, format!("{{sequence: {{A: 2}}, rows: {rows}}}"))?;
        let error = format!("{:#}", Table::read(&path).err().ok_or_else(|| anyhow::anyhow!(rows))?);
        assert!(error.contains(expected), "{rows}: {error}");
    }
    std::fs::write(
        &path,
        "{sequence: {A: 2}, rows: [{id: A1, shows: x, notApplicable: y}, {id: A1, shows: x, notApplicable: y}, \
         {id: A3.z, shows: x, notApplicable: y}]}",
    )?;
    let gaps = Table::read(&path)?.gaps();
    assert_eq!(gaps, ["A1 has 2 rows", "A2 has 0 rows", "A3.z belongs to no sequence"]);
    Ok(())
}
