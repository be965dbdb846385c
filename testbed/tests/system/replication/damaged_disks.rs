//! A replica does not start on a damaged disk or on that of another replica, and says what to do. A leader that gets
//! SIGTERM hands over without an interruption.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_proto::v1::{CreatePoolRequest, PoolSpec};
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::process::tail;
use quorate_testbed::requests;

const CALL: Duration = Duration::from_secs(10);

async fn with_an_address(config: Config) -> Result<Cluster> {
    let cluster = Cluster::start(config).await?;
    let spec = PoolSpec { cidr: "10.20.0.0/16".to_owned(), ..PoolSpec::default() };
    cluster.client().create_pool(CreatePoolRequest { spec: Some(spec) }, CALL).await?;
    write(&cluster, "first").await?;
    Ok(cluster)
}

async fn write(cluster: &Cluster, container: &str) -> Result<()> {
    let attachment = requests::attachment("node-1", "blue", container);
    cluster.client().allocate(requests::allocate(&attachment, "10.20.0.0/16"), CALL).await?;
    Ok(())
}

/// Starts a replica that has to refuse its disk, and returns the end of its log.
async fn refusal(cluster: &mut Cluster, i: usize) -> Result<String> {
    fs::write(cluster.log(i), "")?;
    cluster.restart(i)?;
    let status = cluster.wait_for_exit(i).await?;
    let log = tail(cluster.log(i), 20);
    ensure!(!status.success(), "{status}: {log}");
    ensure!(status.code().is_some(), "it has to exit, and not to crash: {status}: {log}");
    Ok(log)
}

fn contains(log: &str, words: &[&str]) {
    for word in words {
        assert!(log.contains(word), "{word:?} is not in: {log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_of_another_replica_is_refused() -> Result<()> {
    let mut cluster = with_an_address(Config::default()).await?;
    cluster.kill(0)?;
    cluster.kill(1)?;
    fs::rename(cluster.data(0), cluster.folder().join("aside"))?;
    fs::rename(cluster.data(1), cluster.data(0))?;
    let log = refusal(&mut cluster, 0).await?;
    contains(&log, &["quorate-0", "quorate-1", cluster.data(0).to_str().context("a path")?]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_of_another_cluster_is_refused() -> Result<()> {
    let mut cluster = with_an_address(Config::default()).await?;
    let mut other = with_an_address(Config::default()).await?;
    cluster.kill(0)?;
    other.kill(0)?;
    fs::rename(cluster.data(0), cluster.folder().join("aside"))?;
    fs::rename(other.data(0), cluster.data(0))?;
    let log = refusal(&mut cluster, 0).await?;
    contains(&log, &["cluster", cluster.data(0).to_str().context("a path")?]);
    Ok(())
}

/// The largest file with that extension in a folder and its subfolders.
fn largest(folder: &Path, extension: &str) -> Result<PathBuf> {
    let mut folders = vec![folder.to_owned()];
    let mut found: Option<(u64, PathBuf)> = None;
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                folders.push(entry.path());
            } else if entry.path().extension().is_some_and(|is| is == extension) {
                found = found.max(Some((entry.metadata()?.len(), entry.path())));
            }
        }
    }
    Ok(found.with_context(|| format!("no *.{extension}"))?.1)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_log_is_refused() -> Result<()> {
    let mut cluster = with_an_address(Config::default()).await?;
    for n in 0..50 {
        write(&cluster, &format!("c{n}")).await?;
    }
    cluster.agreement().await?;
    cluster.kill(0)?;
    let file = largest(cluster.data(0), "log")?;
    let whole = fs::read(&file)?;

    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 0x10;
    fs::write(&file, flipped)?;
    let log = refusal(&mut cluster, 0).await?;
    contains(&log, &[cluster.data(0).to_str().context("a path")?]);

    // A truncated log looks like a write that a crash interrupted, but these entries were acknowledged.
    fs::write(&file, &whole[..whole.len() - whole.len() / 4])?;
    let log = refusal(&mut cluster, 0).await?;
    contains(&log, &[cluster.data(0).to_str().context("a path")?]);

    // The other two still accept writes.
    write(&cluster, "after").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_terminated_hands_over() -> Result<()> {
    // Elections are so slow that the test would notice one.
    let flags = ["--heartbeat-ms", "500", "--election-min-ms", "5000", "--election-max-ms", "7000"];
    let arguments = flags.map(str::to_owned).to_vec();
    let mut cluster = with_an_address(Config { arguments, ..Config::default() }).await?;
    let leader = cluster.leader().await?;
    let start = Instant::now();
    let status = cluster.terminate(leader).await?;
    assert!(status.success(), "{status}: {}", cluster.logs(20));
    write(&cluster, "after").await?;
    println!("from SIGTERM to the next write: {:?}", start.elapsed());
    assert!(start.elapsed() < Duration::from_millis(4000), "{:?}", start.elapsed());
    Ok(())
}
