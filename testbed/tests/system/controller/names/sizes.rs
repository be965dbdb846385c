//! Thousands of pods. The test checks memory and writes, and prints how long a change takes.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::kubernetes::api::items;
use quorate_testbed::wait::until;
use serde_json::{Value, json};

use super::super::site::Site;
use super::shop::{WRITES, pod, service};

/// The memory that the chart allows the controller.
const CHART_LIMIT_MIB: u64 = 256;

/// A pod of about 8 kB, as real ones are. It is in one of 199 small groups too.
fn real_pod(number: u32) -> Value {
    let mut pod = pod(&format!("worker-{number}"), "worker");
    pod["metadata"]["labels"]["group"] = json!(format!("g{}", number % 199));
    let variable =
        |it| json!({"name": format!("SETTING_{it}"), "value": "some value of a usual length"});
    pod["spec"]["containers"][0]["env"] = (0..50).map(variable).collect();
    pod
}

/// Waits until the controller has written so many slices in all.
async fn until_written(site: &Site, count: f64) -> Result<()> {
    let has_written = async || {
        let now = site.metric(WRITES).await?;
        ensure!(now >= count, "{now} of {count}");
        Ok(())
    };
    until("the slices", PATIENCE * 10, has_written).await
}

/// The longest of ten times from the deletion of a pod until so many slices are written.
async fn slowest_change(site: &Site, first: u32, writes: f64) -> Result<Duration> {
    let mut slowest = Duration::ZERO;
    for number in first..first + 10 {
        let (before, began) = (site.metric(WRITES).await?, Instant::now());
        site.remove_pod(&format!("worker-{number}")).await?;
        until_written(site, before + writes).await?;
        slowest = slowest.max(began.elapsed());
        assert_eq!(site.metric(WRITES).await?, before + writes);
    }
    Ok(slowest)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kubernetes, and takes long"]
async fn five_thousand_pods_have_names_within_100_mib() -> Result<()> {
    let mut site = Site::shop().await?;
    let pods = stream::iter(0..5_000).map(|number| site.run_pod(real_pod(number), &["v4", "v6"]));
    pods.buffer_unordered(8).try_for_each(async |_| Ok(())).await?;
    site.create_service(service("all", "app=worker")).await?;
    site.start_controller("--names")?;
    let began = Instant::now();
    until_written(&site, 10.0).await?;
    println!("5,000 pods with two addresses had their names after {:.1?}", began.elapsed());
    let sizes = site.slices("all").await?.into_iter().map(|it| items(&it["endpoints"]).len());
    assert_eq!(Vec::from_iter(sizes), [1_000; 10]);
    let slowest = slowest_change(&site, 0, 2.0).await?;
    println!("a change took at most {slowest:.1?}, and the controller {} MiB", site.peak_mib()?);
    ensure!(site.peak_mib()? < 100);

    for group in 0..199 {
        site.create_service(service(&format!("group-{group}"), &format!("group=g{group}"))).await?;
    }
    until_written(&site, 30.0 + 2.0 * 199.0).await?;
    let slowest = slowest_change(&site, 10, 4.0).await?;
    println!("with 199 more Services, {slowest:.1?} and {} MiB", site.peak_mib()?);
    ensure!(site.peak_mib()? < CHART_LIMIT_MIB);

    // Ten Services with all pods fit the limit, and eleven do not.
    site.controllers.clear();
    site.api.kubectl("-n shop label services --all ipam.quorate.io/network-")?;
    for rail in 10..21 {
        site.create_service(service(&format!("rail-{rail}"), "app=worker")).await?;
    }
    site.start_controller("--names")?;
    until_written(&site, 100.0 + 10.0 + 2.0 * 199.0).await?;
    site.until_notice("rail-20", "Warning Refused", "more than 50000 pods").await?;
    assert_eq!([site.slices("rail-19").await?.len(), site.slices("rail-20").await?.len()], [10, 0]);
    println!("at the limit of pods, {} MiB", site.peak_mib()?);
    ensure!(site.peak_mib()? < CHART_LIMIT_MIB);
    Ok(())
}
