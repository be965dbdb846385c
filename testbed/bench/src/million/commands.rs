//! How fast the real `quoratectl` answers, and the memory that it needs to export all addresses.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::Cluster;
use quorate_testbed::latency::summary;
use serde::Serialize;

/// The longest median time of a command, from the start of its process to the end.
const MOST_MS: f64 = 100.0;
/// The most memory of an export, in MB.
const MOST_EXPORT_MB: f64 = 64.0;
/// How often each command runs.
const RUNS: usize = 9;

/// The median times of three commands, and time and peak memory of a CSV export.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Commands {
    list_50_ms: f64,
    list_pod_ms: f64,
    show_ms: f64,
    export_s: f64,
    export_mb: f64,
}

impl Commands {
    /// Measures a cluster that has exactly so many allocations.
    pub(super) fn measure(cluster: &Cluster, allocations: usize) -> Result<Commands> {
        let pod = super::pod(allocations as u64 - 1).pod.unwrap_or_default();
        let pod = format!("{}/{}", pod.namespace, pod.name);
        let address = cluster.ctl(&["address", "list", "--pod", &pod, "-o", "name"])?;
        let (export_s, export_mb) = export(cluster, allocations)?;
        Ok(Commands {
            list_50_ms: median_ms(cluster, &["address", "list", "--limit", "50"], "10.0.0.50")?,
            list_pod_ms: median_ms(cluster, &["address", "list", "--pod", &pod], address.trim())?,
            show_ms: median_ms(cluster, &["address", "show", address.trim()], &pod)?,
            export_s,
            export_mb,
        })
    }

    /// Whether all results are within their limits.
    pub(super) fn clean(&self) -> bool {
        self.list_50_ms.max(self.list_pod_ms).max(self.show_ms) <= MOST_MS
            && self.export_mb <= MOST_EXPORT_MB
    }

    /// Lines for the table of the report.
    pub(super) fn rows(&self) -> [(&'static str, String); 4] {
        let time = |ms: f64| format!("{ms:.0} ms (at most {MOST_MS:.0})");
        let Commands { export_s, export_mb, .. } = self;
        [
            ("address list --limit 50", time(self.list_50_ms)),
            ("address list --pod", time(self.list_pod_ms)),
            ("address show", time(self.show_ms)),
            (
                "address list -o csv",
                format!("{export_s:.1} s, {export_mb:.0} MB (at most {MOST_EXPORT_MB:.0})"),
            ),
        ]
    }
}

fn median_ms(cluster: &Cluster, arguments: &[&str], expected: &str) -> Result<f64> {
    let runs = (0..RUNS).map(|_| {
        let started = Instant::now();
        ensure!(cluster.ctl(arguments)?.contains(expected), "{arguments:?} lacks {expected}");
        Ok(started.elapsed())
    });
    Ok(summary(runs.collect::<Result<Vec<_>>>()?).p50_ms)
}

/// Seconds and peak memory in MB, with the default time limit.
fn export(cluster: &Cluster, allocations: usize) -> Result<(f64, f64)> {
    let started = Instant::now();
    let mut child = cluster
        .ctl_command()
        .args(["address", "list", "-o", "csv", "--no-headers"])
        .stdout(Stdio::piped())
        .spawn()?;
    let (mut lines, mut peak) = (0, None);
    for line in BufReader::new(child.stdout.take().context("no stdout")?).lines() {
        line?;
        if lines % 1_000 == 0 {
            // The process may have ended before its last lines are read.
            peak = super::memory_of(child.id(), "VmHWM:").ok().or(peak);
        }
        lines += 1;
    }
    ensure!(child.wait()?.success() && lines == allocations, "the export has {lines} lines");
    Ok((started.elapsed().as_secs_f64(), peak.context("the memory of the export is unknown")?))
}
