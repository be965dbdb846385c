//! Adds up what the replicas use during a phase, also across their restarts.

use std::time::Instant;

use anyhow::Result;
use quorate_testbed::cluster::Cluster;
use quorate_testbed::http;
use quorate_testbed::wait::{PATIENCE, until};
use serde::Serialize;

use crate::usage::{bytes_written, memory_of, processor_time};

/// What a replica has used during a phase.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Used {
    pub(super) processor_s: f64,
    pub(super) peak_memory_mb: f64,
    pub(super) written_bytes: f64,
}

pub(super) struct Meter {
    pub(super) started: Instant,
    replicas: Vec<Used>,
}

impl Meter {
    pub(super) fn start(cluster: &Cluster) -> Result<Meter> {
        let mut replicas = vec![Used::default(); cluster.size()];
        for (i, used) in replicas.iter_mut().enumerate() {
            let Some(pid) = cluster.pid(i) else { continue };
            used.processor_s -= processor_time(pid)?.as_secs_f64();
            used.written_bytes -= bytes_written(pid)?;
            // Resets the peak of its memory.
            std::fs::write(format!("/proc/{pid}/clear_refs"), "5")?;
        }
        Ok(Meter { started: Instant::now(), replicas })
    }

    /// Counts the process of a replica. Call it before that process is ended.
    pub(super) fn count(&mut self, cluster: &Cluster, i: usize) -> Result<()> {
        let (Some(pid), used) = (cluster.pid(i), &mut self.replicas[i]) else { return Ok(()) };
        used.processor_s += processor_time(pid)?.as_secs_f64();
        used.written_bytes += bytes_written(pid)?;
        used.peak_memory_mb = used.peak_memory_mb.max(memory_of(pid, "VmHWM:")?);
        Ok(())
    }

    pub(super) fn finish(mut self, cluster: &Cluster) -> Result<Vec<Used>> {
        (0..cluster.size()).try_for_each(|i| self.count(cluster, i))?;
        Ok(self.replicas)
    }
}

/// The number of calls that a replica has answered since its start.
pub(super) async fn calls(cluster: &Cluster, i: usize) -> Result<f64> {
    let (_, text) =
        until("the metrics", PATIENCE, async || http::get(cluster.http(i), "/metrics").await)
            .await?;
    let counters =
        text.lines().filter_map(|line| line.strip_prefix("quorate_calls_total")?.rsplit_once(' '));
    counters.map(|(_, count)| Ok(count.parse::<f64>()?)).sum()
}
