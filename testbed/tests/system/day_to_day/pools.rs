//! Pools: declared, shrunk, widened and drained.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use quorate_proto::v1;
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::requests;
use serde_json::{Value, json};

/// `quoratectl` of a build, in the cluster's folder.
pub(super) fn command(cluster: &Cluster, build: &Binaries, line: &str) -> Command {
    let mut command = Command::new(build.ctl());
    command.args(["--insecure", "--timeout=30s", "--endpoints", &cluster.endpoint(0).to_string()]);
    command.args(line.split(' ')).current_dir(cluster.folder());
    command
}

/// The stdout and stderr of a command that succeeds.
pub(super) fn run(cluster: &Cluster, line: &str) -> Result<(String, String)> {
    let output = command(cluster, cluster.binaries(), line).output()?;
    let notes = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "{line}: {notes}");
    Ok((String::from_utf8(output.stdout)?, notes))
}

pub(super) fn values(cluster: &Cluster, line: &str, keys: &str) -> Result<Value> {
    let all: Value = serde_json::from_str(&run(cluster, &format!("{line} -o json"))?.0)?;
    Ok(keys.split(' ').map(|key| all.pointer(&format!("/{key}")).cloned()).collect())
}

pub(super) fn refused(cluster: &Cluster, line: &str, why: &str) -> Result<()> {
    let error = run(cluster, line).err().with_context(|| format!("{line} succeeded"))?;
    ensure!(error.to_string().contains(why), "{error}");
    Ok(())
}

pub(super) fn save(cluster: &Cluster, text: &str) -> Result<()> {
    Ok(std::fs::write(cluster.folder().join("f.yaml"), text)?)
}

async fn add(cluster: &Cluster, container: &str) -> Result<v1::Attachment> {
    let attachment = requests::attachment("n", "net", container);
    cluster.client().allocate(requests::allocate(&attachment, "p"), PATIENCE).await?;
    Ok(attachment)
}

async fn with_pool(binaries: Option<Binaries>) -> Result<Cluster> {
    let cluster = Cluster::start(Config { replicas: 1, binaries, ..Config::default() }).await?;
    run(&cluster, "pool create p --cidr 10.1.0.0/24")?;
    Ok(cluster)
}

pub(super) const COUNTS: &str = "created changed deleted unchanged";

#[tokio::test(flavor = "multi_thread")]
async fn what_is_shown_can_be_applied_again() -> Result<()> {
    let cluster = with_pool(None).await?;
    run(
        &cluster,
        "pool create 007 --space lab --cidr fd00::/48 --first fd00::9 --last fd00:0:0:9:: --gateway fe80::1 \
         --exclude fd00::77 --route ::/0,fd00::2 --dns-nameserver fd00::53 --dns-domain no --dns-search a.b \
         --dns-option ndots:2 --order sequential --cool-down 0s --whole-prefix --allocate-gateway",
    )?;
    run(&cluster, "reservation create 10.1.0.5-10.1.0.6 --identity shop/db-0 --note null")?;
    for (line, count) in
        [("pool show 007 --space lab", 1), ("pool list", 2), ("reservation list", 1)]
    {
        for format in ["yaml", "json"] {
            save(&cluster, &run(&cluster, &format!("{line} -o {format}"))?.0)?;
            assert_eq!(
                values(&cluster, "apply -f f.yaml", COUNTS)?,
                json!([0, 0, 0, count]),
                "{line}"
            );
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_diff_holds_while_pods_start_and_not_after_a_change_of_its_pool() -> Result<()> {
    let cluster = with_pool(None).await?;
    save(
        &cluster,
        "version: 1\npools: [{name: p, cidr: 10.1.0.0/24, first: 10.1.0.2}, {cidr: 10.2.0.0/24}]",
    )?;
    let reviewed = || {
        let id = values(&cluster, "apply -f f.yaml --dry-run", "diff")?;
        anyhow::Ok(format!("apply -f f.yaml --if-diff {}", id[0].as_str().context("no id")?))
    };
    let apply = reviewed()?;
    run(&cluster, "pool update p --cool-down 1m")?;
    refused(&cluster, &apply, "changed since the diff")?;
    refused(&cluster, "pool show 10.2.0.0/24", "does not exist")?;
    let apply = reviewed()?;
    add(&cluster, "a").await?;
    add(&cluster, "b").await?;
    assert_eq!(values(&cluster, &apply, "created changed pools/1/leftOutside")?, json!([1, 1, 1]));
    let changed = values(&cluster, "pool show p", "changedAt changedBy")?;
    ensure!(changed[0].is_string() && changed[1].is_string(), "{changed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long"]
async fn ten_thousand_reservations_are_applied_and_pruned_through_a_follower() -> Result<()> {
    let cluster = Cluster::start(Config::default()).await?;
    cluster.make_leader(1).await?;
    let file = |count: u32, note: &str| {
        let lines =
            (0..count).map(|n| format!("- {{first: 10.1.{}.{}, note: {note}}}", n / 256, n % 256));
        save(
            &cluster,
            &format!("version: 1\nreservations:\n{}", lines.collect::<Vec<_>>().join("\n")),
        )
    };
    file(10_000, "printer")?;
    assert_eq!(values(&cluster, "apply -f f.yaml", COUNTS)?, json!([10_000, 0, 0, 0]));
    // This diff is larger than a response.
    file(10_000, &"x".repeat(360))?;
    let large = values(&cluster, "apply -f f.yaml --dry-run", "changed omitted")?;
    ensure!(large[0] == 10_000 && large[1] != 0, "{large}");
    file(20_001, "printer")?;
    refused(&cluster, "apply -f f.yaml", "at most 20000")?;
    file(1, "printer")?;
    assert_eq!(values(&cluster, "apply -f f.yaml --prune", COUNTS)?, json!([0, 0, 9_999, 1]));
    cluster.agreement().await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_warned_of_reservations_that_protect_nothing() -> Result<()> {
    let cluster = with_pool(None).await?;
    save(
        &cluster,
        "version: 1\npools: [{name: lab, space: lab, cidr: 10.7.0.0/24}]\n\
         reservations: [{first: 10.7.0.1}, {first: 10.7.0.2, space: lab}, {first: 10.1.0.1}]",
    )?;
    for (flags, count) in [(" --dry-run", 1), ("", 1), (" --prune --dry-run", 2)] {
        let (_, notes) = run(&cluster, &format!("apply -f f.yaml{flags}"))?;
        ensure!(notes.contains("no pool of space default has 10.7.0.1,"), "{notes}");
        ensure!(
            notes.contains("other spaces do: lab") && notes.lines().count() == count,
            "{notes}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_counts_addresses_that_another_pool_gave() -> Result<()> {
    let cluster = with_pool(None).await?;
    for container in ["a", "b", "c", "d"] {
        add(&cluster, container).await?;
    }
    run(&cluster, "pool create twin --cidr 10.1.0.0/24 --first 10.1.0.2 --exclude 10.1.0.3")?;
    assert_eq!(run(&cluster, "pool drain twin -o name")?.0, "b\nd\n");
    run(&cluster, "pool update p --first 10.1.0.9")?;
    assert_eq!(run(&cluster, "pool drain p -o name")?.0, "a\nb\nc\nd\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_shrinks_widens_and_is_drained() -> Result<()> {
    let mut cluster = with_pool(None).await?;
    let held = [add(&cluster, "a").await?, add(&cluster, "b").await?];
    run(&cluster, "reservation create 10.1.0.2-10.1.0.4")?;
    let (_, warning) = run(&cluster, "pool update p --exclude 10.1.0.1")?;
    ensure!(warning.contains("10.1.0.1 of a") && !warning.contains("10.1.0.2"), "{warning}");
    let numbers = values(
        &cluster,
        "pool update p --cidr 10.1.0.0/23",
        "capacity allocated reserved free outside",
    )?;
    // The broadcast address of the running pods is kept back.
    assert_eq!(numbers, json!([508, 1, 2, 505, 1]));

    assert_eq!(run(&cluster, "pool drain p -o name")?.0, "a\nb\n");
    cluster.terminate(0).await?;
    cluster.restart(0)?;
    cluster.ready().await?;
    let error = add(&cluster, "c").await.err().context("the pool is enabled")?;
    ensure!(error.to_string().contains("is disabled"), "{error}");

    let mut drain = command(&cluster, cluster.binaries(), "pool drain p --wait")
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let (mut notes, mut text) = (BufReader::new(drain.stderr.take().unwrap()), String::new());
    for attachment in &held {
        notes.read_line(&mut text)?;
        cluster.client().release(requests::release(attachment), PATIENCE).await?;
    }
    notes.read_to_string(&mut text)?;
    ensure!(
        drain.wait()?.success() && text.contains("1 of 2 released") && text.contains("is drained"),
        "{text}"
    );
    run(&cluster, "pool enable p")?;
    add(&cluster, "c").await.map(drop)
}
