//! A replica does not start on a damaged disk or on that of another replica, and says what to do. A leader that gets
//! SIGTERM hands over without an interruption.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::plugin::files_in;

async fn with_an_address(config: Config) -> Result<Cluster> {
    let cluster = Cluster::start(config).await?;
    cluster.create_pool("blue", "10.20.0.0/16").await?;
    write(&cluster, "first").await?;
    Ok(cluster)
}

async fn write(cluster: &Cluster, container: &str) -> Result<()> {
    Ok(cluster.allocate("node-1", "blue", container).await.map(drop)?)
}

/// Starts the first replica, which has to refuse its disk, and log its data folder and these words.
async fn refuses(cluster: &mut Cluster, words: &[&str]) -> Result<()> {
    fs::write(cluster.log(0), "")?;
    cluster.restart(0)?;
    let data = cluster.data(0).display().to_string();
    cluster.wait_for_refusal(0, &[words, &[&data]].concat()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_of_another_replica_is_refused() -> Result<()> {
    let mut cluster = with_an_address(Config::default()).await?;
    cluster.kill(0)?;
    cluster.kill(1)?;
    fs::rename(cluster.data(0), cluster.folder().join("aside"))?;
    fs::rename(cluster.data(1), cluster.data(0))?;
    refuses(&mut cluster, &["quorate-0", "quorate-1"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_disk_of_another_cluster_is_refused() -> Result<()> {
    let mut cluster = with_an_address(Config::default()).await?;
    let mut other = with_an_address(Config::default()).await?;
    cluster.kill(0)?;
    other.kill(0)?;
    fs::rename(cluster.data(0), cluster.folder().join("aside"))?;
    fs::rename(other.data(0), cluster.data(0))?;
    refuses(&mut cluster, &["cluster"]).await
}

/// The largest file with that extension in a folder and its subfolders.
fn largest(folder: &Path, extension: &str) -> Result<PathBuf> {
    let files = files_in(folder)?.into_iter();
    let files = files.filter(|file| file.extension().is_some_and(|is| is == extension));
    files
        .max_by_key(|file| file.metadata().map_or(0, |of| of.len()))
        .with_context(|| format!("no *.{extension}"))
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
    refuses(&mut cluster, &[]).await?;

    // A truncated log looks like a write that a crash interrupted, but these entries were acknowledged.
    fs::write(&file, &whole[..whole.len() - whole.len() / 4])?;
    refuses(&mut cluster, &[]).await?;

    // The other two still accept writes.
    write(&cluster, "after").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_terminated_hands_over() -> Result<()> {
    // Elections are so slow that the test would notice one.
    let config =
        Config::with_arguments("--heartbeat-ms 500 --election-min-ms 5000 --election-max-ms 7000");
    let mut cluster = with_an_address(config).await?;
    let leader = cluster.leader().await?;
    let start = Instant::now();
    let status = cluster.terminate(leader).await?;
    assert!(status.success(), "{status}: {}", cluster.logs(20));
    write(&cluster, "after").await?;
    println!("from SIGTERM to the next write: {:?}", start.elapsed());
    assert!(start.elapsed() < Duration::from_millis(4000), "{:?}", start.elapsed());
    Ok(())
}
