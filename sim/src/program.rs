//! The command line of the simulation.

use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use anyhow::Result;
use clap::{ArgGroup, Parser};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use crate::campaign::{self, CampaignReport};
use crate::plan::Plan;
use crate::run::{self, RunVerdict};
use crate::runtime::world;
use crate::{judge, saved, shrink, summary, timeline};

/// Runs real replicas, plugins and agents on a simulated network, disk and clock, and checks what they answer.
///
/// Without --seed or --plan it runs a campaign: many seeds, each with a cluster and faults of its own. A seed that
/// fails once fails every time: --seed shows what happened, --shrink looks for a smaller run that fails in the same
/// way.
#[derive(Debug, Parser)]
#[command(
    name = "quorate-sim", version, after_help = EXIT_CODES,
    group = ArgGroup::new("one").args(["seed", "plan"]).multiple(true)
)]
struct Arguments {
    /// Number of seeds in a campaign.
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    seeds: u64,
    /// First seed of the campaign [default: random, and printed].
    #[arg(long, value_name = "SEED")]
    base: Option<u64>,
    /// Number of seeds that run at the same time [default: one per processor].
    #[arg(long, value_name = "N")]
    threads: Option<usize>,
    /// Run only this seed, and show what happened. With --plan, it replaces the seed of the plan.
    #[arg(long, value_name = "SEED", conflicts_with_all = ["seeds", "base"])]
    seed: Option<u64>,
    /// Run only the plan in this JSON file (`-` for standard input), and show what happened.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "base"])]
    plan: Option<PathBuf>,
    /// Run these saved plans, each until it reaches what it names.
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["one", "seeds", "base"])]
    saved: Vec<PathBuf>,

    /// Look for the smallest plan that fails in the same way, and show that one.
    #[arg(long, requires = "one")]
    shrink: bool,
    /// Print the plan as JSON, as --plan reads it, and do not run it.
    #[arg(long, requires = "one")]
    print_plan: bool,
    /// Show every event, not only those around the first finding.
    #[arg(long, requires = "one")]
    all: bool,
    /// Accept that some kinds of faults never took effect, as happens with few seeds.
    #[arg(long)]
    few: bool,
    /// Stop the campaign at the first seed that breaks a guarantee.
    #[arg(long)]
    first: bool,
}

const EXIT_CODES: &str = "\
Exit codes:
  0  all runs passed
  1  a guarantee was broken, or a saved plan did not reach what it names
  2  all runs passed, but some kind of fault never took effect
  3  a run was aborted, or the command line or a plan is wrong";

/// Exit code of an aborted run or a wrong command line.
const ABORTED: u8 = 3;
/// Exit code of a campaign that has not tested everything.
const UNPROVEN: u8 = 2;

/// Runs what the command line asks for. A campaign leaves out the seeds whose plans are not `wanted`.
pub fn main(wanted: impl Fn(&Plan) -> bool + Send) -> ExitCode {
    let arguments = match parse() {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    tracing_subscriber::fmt()
        .with_env_filter(log_filter())
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        .with_timer(SimulatedTime)
        .init();
    start(&arguments, wanted).unwrap_or_else(|error| {
        drop(writeln!(std::io::stderr(), "Error: {error:#}"));
        ExitCode::from(ABORTED)
    })
}

/// Gives the lines of the log the times of the run's events.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, line: &mut Writer<'_>) -> std::fmt::Result {
        line.write_str(&timeline::clock(if world::is_running() { world::now() } else { 0 }))
    }
}

/// Checks the command line without running anything.
///
/// # Errors
/// The exit code, after the mistake or the help has been printed.
pub fn check_arguments() -> Result<(), ExitCode> {
    parse().map(drop)
}

fn parse() -> Result<Arguments, ExitCode> {
    Arguments::try_parse().map_err(|error| {
        // If this cannot be printed, nothing else can be.
        drop(error.print());
        ExitCode::from(if error.use_stderr() { ABORTED } else { 0 })
    })
}

/// The logs of replicas are off by default: faults make thousands of them fail, as they should.
fn log_filter() -> EnvFilter {
    EnvFilter::try_from_env("QUORATE_LOG").unwrap_or_else(|_unset| EnvFilter::new("off"))
}

fn start(arguments: &Arguments, wanted: impl Fn(&Plan) -> bool + Send) -> Result<ExitCode> {
    match plan(arguments)? {
        Some(plan) if arguments.print_plan => {
            let shrunk = arguments.shrink.then(|| shrink::shrink(&plan, |_| {})).flatten();
            let plan = shrunk.map_or(plan, |report| report.plan);
            writeln!(std::io::stdout(), "{}", serde_json::to_string_pretty(&plan)?)?;
            Ok(ExitCode::SUCCESS)
        }
        Some(plan) => run_one(arguments, &plan),
        None if !arguments.saved.is_empty() => run_saved(&arguments.saved),
        None => run_campaign(arguments, wanted),
    }
}

/// The plan of --seed or --plan.
fn plan(arguments: &Arguments) -> Result<Option<Plan>> {
    let Some(path) = &arguments.plan else { return Ok(arguments.seed.map(Plan::draw)) };
    let plan = saved::read(path)?;
    Ok(Some(Plan { seed: arguments.seed.unwrap_or(plan.seed), ..plan }))
}

fn run_saved(paths: &[PathBuf]) -> Result<ExitCode> {
    let (mut out, mut code) = (std::io::stdout(), ExitCode::SUCCESS);
    // A wrong file is named at once, and not after minutes of other plans.
    let plans: Vec<Plan> = paths.iter().map(|path| saved::read(path)).collect::<Result<_>>()?;
    for (path, plan) in paths.iter().zip(&plans) {
        match saved::replay(plan, saved::MOST_SEEDS) {
            Ok(seed) => writeln!(out, "{}: reached with seed {seed}", path.display())?,
            Err(error) => {
                writeln!(out, "{}: FAILED, {error}", path.display())?;
                code = ExitCode::FAILURE;
            }
        }
    }
    Ok(code)
}

fn run_one(arguments: &Arguments, plan: &Plan) -> Result<ExitCode> {
    let report = if arguments.shrink {
        let progress = |plan: &Plan| {
            let (faults, ms) = (plan.faults.len(), plan.load_ms);
            drop(writeln!(
                std::io::stderr(),
                "still fails with {faults} faults and {ms} ms of load"
            ));
        };
        shrink::shrink(plan, progress).unwrap_or_else(|| {
            drop(writeln!(
                std::io::stderr(),
                "This run does not fail, so there is nothing to shrink."
            ));
            run::run(plan)
        })
    } else {
        run::run(plan)
    };
    let mut out = std::io::stdout().lock();
    write!(out, "{}", timeline::of(&report, arguments.all))?;
    write!(out, "{}", summary::of(&report)?)?;
    Ok(exit_code(report.verdict()))
}

fn exit_code(verdict: RunVerdict) -> ExitCode {
    match verdict {
        RunVerdict::Valid => ExitCode::SUCCESS,
        RunVerdict::Invalid => ExitCode::FAILURE,
        RunVerdict::Aborted => ExitCode::from(ABORTED),
    }
}

fn run_campaign(arguments: &Arguments, wanted: impl Fn(&Plan) -> bool + Send) -> Result<ExitCode> {
    let base = arguments.base.unwrap_or_else(|| u64::from(rand::random::<u32>()) << 16);
    let threads = arguments
        .threads
        .or_else(|| std::thread::available_parallelism().ok().map(usize::from))
        .unwrap_or(1);
    let mut out = std::io::stdout();
    writeln!(out, "Running {} seeds from {base} on {threads} threads", arguments.seeds)?;
    let plans = (base..u64::MAX).map(Plan::draw).filter(wanted).take(arguments.seeds.try_into()?);
    let enough = if arguments.first { 1 } else { campaign::ENOUGH };
    let report = campaign::run(plans, threads, enough, progress(arguments));
    print_campaign(&mut out, arguments, &report)
}

/// Seconds between two lines of progress if stderr is not a terminal. Even a campaign that is killed then leaves in
/// its log how far it got.
const LINE_EVERY_S: u64 = 60;

/// Shows how far a campaign is: every second on a terminal, always on the same line; else a new line every minute.
fn progress(arguments: &Arguments) -> impl Fn(&CampaignReport) + Sync {
    let (seeds, last) = (arguments.seeds, AtomicU64::new(0));
    let terminal = std::io::stderr().is_terminal();
    let every = if terminal { 1 } else { LINE_EVERY_S };
    move |report| {
        let now = report.took.as_secs() / every;
        if last.swap(now, Relaxed) == now {
            return;
        }
        // With the last seed that failed, so that it can be looked at while a long campaign goes on.
        let last = report.failed.last().map(|one| format!(", last seed {}", one.seed));
        let failed = format!("{} failed{}", report.failed.len(), last.unwrap_or_default());
        let runs = report.runs;
        let mut err = std::io::stderr();
        // The campaign goes on without anybody who reads this.
        drop(if !terminal {
            writeln!(err, "{runs} of {seeds} in {} s, {failed}", report.took.as_secs())
        } else if runs == seeds {
            writeln!(err, "\r{runs} of {seeds}, {failed} ")
        } else {
            write!(err, "\r{runs} of {seeds}, {failed} ")
        });
    }
}

fn print_campaign(
    out: &mut impl Write,
    arguments: &Arguments,
    report: &CampaignReport,
) -> Result<ExitCode> {
    let (took, simulated) = (report.took.as_secs_f64(), report.simulated.as_secs());
    writeln!(
        out,
        "{} runs in {took:.1} s: {simulated} s of simulated time, {} events, {} polls",
        report.runs, report.events, report.polls
    )?;
    write!(out, "{}", report.coverage)?;
    for failed in &report.failed {
        let (seed, kind) = (failed.seed, &failed.kind);
        writeln!(out, "seed {seed}: FAILED, {kind}: {}", failed.message)?;
        if failed.verdict == RunVerdict::Invalid {
            writeln!(out, "  this must hold: {}", judge::promise(kind))?;
        }
        writeln!(out, "  to see what happened: make sim SEED={seed}")?;
    }
    if let Some(worst) = report.failed.iter().map(|failed| failed.verdict).min() {
        return Ok(exit_code(worst));
    }
    let missing = report.coverage.missing();
    if missing.is_empty() || arguments.few {
        return Ok(ExitCode::SUCCESS);
    }
    writeln!(
        out,
        "No run failed, but these never happened, so nothing is known about them: {}. \
         Run more seeds, or accept it with --few.",
        missing.join("; ")
    )?;
    Ok(ExitCode::from(UNPROVEN))
}
