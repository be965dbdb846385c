//! `quorate-bench` measures the real binaries on this machine. `make bench`, `make bench-million`, `make bench-shim`,
//! `make bench-fleet`, `make bench-enrol` and `make burst` run it.
//!
//! - [`allocation`]: the latency of one allocation and the throughput of many, compared with etcd.
//! - [`fleet`]: what thousands of nodes cost the replicas.
//! - [`million`]: memory, restarts and snapshots with a million allocations.
//! - [`plugin`]: one call of the plugin, compared with host-local, and many in a small [`cgroup`].
//! - [`burst`]: many pods that are created at once, and then deleted, compared with [`host_local`].
//! - [`builds`]: the binaries that take turns; [`zones`]: the delays of a real cluster.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Parser, Subcommand};
use quorate_testbed::applicant::enrol_at_once;
use quorate_testbed::cluster::{Cluster, Config};
use quorate_testbed::program::{Output, print, until_interrupted};

mod allocation;
mod builds;
mod burst;
mod cgroup;
mod fleet;
mod goal;
mod host_local;
mod million;
mod plugin;
mod usage;
mod zones;

/// The load shares the processors with what it measures, so it should need little.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Parses a number within a range.
type Count = clap::builder::RangedU64ValueParser<usize>;

/// Measures real Quorate replicas and plugins on this machine.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    load: Load,
    /// How the result is printed.
    #[arg(short, long, global = true, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Subcommand)]
enum Load {
    /// The latency of one allocation and the throughput of many, compared with etcd.
    Allocation(allocation::Plan),
    /// What thousands of nodes cost the replicas: at rest, in an overload, a cold start, a fail-over, a rolling restart and a
    /// recovery, and with a subnet for each node.
    ///
    /// Exits with 1 if an ADD fails outside the overload, an address is assigned twice or lost, or a phase takes more than
    /// 15 minutes. It needs three open files for each node, 5 KB in /dev/shm for each pod, and root for the overload.
    /// docs/develop/speed.md explains the phases.
    Fleet(fleet::Plan),
    /// Memory, restarts, and ADDs during a snapshot, with a million allocations.
    ///
    /// Exits with 1 unless a replica uses at most 500 MB, serves within 5 s after its start, and ADDs take at
    /// most twice as long during a snapshot as at rest (99th percentile). `quoratectl` must answer within 100 ms,
    /// and export all addresses in 64 MB; the console must serve each screen within 300 ms.
    Million {
        /// The number of allocations.
        #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
        allocations: u32,
        /// How long to measure at rest.
        #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
        seconds: u64,
    },
    /// One call of the plugin, compared with host-local, and many in a small control group.
    ///
    /// Exits with 1 unless an ADD takes at most 5 % longer than host-local's at the first level, hardly longer at the
    /// others, uses at most 8 MiB, and all ADDs in the control group succeed.
    Plugin(plugin::Plan),
    /// Many pods that are created at once, and then deleted, compared with host-local.
    ///
    /// Exits with 1 unless every call succeeds, no address is assigned twice, and none is left.
    Burst(burst::Plan),
    /// Many nodes that enrol at the same moment, from one address.
    ///
    /// Exits with 1 unless each gets its certificate. It needs three open files for each node.
    Enrol {
        /// The number of nodes.
        #[arg(long, default_value_t = 5_000, value_parser = Count::new().range(1..=5_000))]
        nodes: usize,
    },
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    until_interrupted(Box::pin(run(Arguments::parse()))).await
}

async fn run(Arguments { load, output }: Arguments) -> Result<ExitCode> {
    let good = match load {
        Load::Allocation(plan) => {
            let report = allocation::run(&plan).await?;
            print(output, &report, &report.table())?;
            true
        }
        Load::Fleet(plan) => {
            let report = fleet::run(&plan, output).await?;
            print(output, &report, &report.table())?;
            report.clean()
        }
        Load::Million { allocations, seconds } => {
            let report = million::run(allocations as usize, Duration::from_secs(seconds)).await?;
            print(output, &report, &report.table())?;
            report.clean()
        }
        Load::Plugin(mut plan) => {
            plan.taken.sort_unstable();
            ensure!(
                plan.taken.iter().all(|n| (1..=50_000).contains(n)),
                "--taken must be from 1 to 50000"
            );
            let report = plugin::run(&plan).await?;
            print(output, &report, &report.table())?;
            report.clean()
        }
        Load::Enrol { nodes } => {
            let cluster = Cluster::start(Config { tls: true, ..Config::as_deployed() }).await?;
            let seconds = enrol_at_once(&cluster, nodes, nodes).await?.as_secs();
            let report = serde_json::json!({"nodes": nodes, "seconds": seconds});
            print(
                output,
                &report,
                &format!("all {nodes} nodes have enrolled after {seconds} s\n"),
            )?;
            true
        }
        Load::Burst(plan) => {
            let report = burst::run(plan).await?;
            print(output, &report, &report.table())?;
            report.quorate.clean()
        }
    };
    Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
