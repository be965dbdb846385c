//! Runs many seeds on several threads, until all are done or enough have failed.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::event::Moment;
use crate::judge::coverage::Coverage;
use crate::plan::Plan;
use crate::run::{self, RunReport, RunVerdict};

/// A campaign ends after this many seeds that broke a guarantee: more of them add little.
pub const ENOUGH: usize = 5;
/// A campaign ends after this many failed seeds of any kind.
const MOST_FAILED: usize = 50;

/// The result of a campaign.
#[derive(Debug, Default)]
pub struct CampaignReport {
    /// Seeds that were run.
    pub runs: u64,
    /// Events of all runs.
    pub events: u64,
    /// Polls of tasks in all runs.
    pub polls: u64,
    /// Sum of the simulated time of all runs.
    pub simulated: Duration,
    /// Real time that the campaign took.
    pub took: Duration,
    /// Faults that took effect, and answers that were given.
    pub coverage: Coverage,
    /// Seeds that failed.
    pub failed: Vec<FailedSeed>,
}

/// A seed that failed.
#[derive(Clone, Debug)]
pub struct FailedSeed {
    /// The seed.
    pub seed: u64,
    /// Whether a guarantee was broken or the run was aborted.
    pub verdict: RunVerdict,
    /// The guarantee that was broken first, as in [`crate::judge::Finding`]; `aborted` if the run was aborted.
    pub kind: String,
    /// What happened.
    pub message: String,
}

/// Runs the plans until all are done or `enough` have broken a guarantee. Calls `progress` after each of them.
pub fn run(
    plans: impl Iterator<Item = Plan> + Send,
    threads: usize,
    enough: usize,
    progress: impl Fn(&CampaignReport) + Sync,
) -> CampaignReport {
    let started = Instant::now();
    let next = Mutex::new(plans);
    let report = Mutex::new(CampaignReport::default());
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                loop {
                    let plan = next.lock().next();
                    let Some(plan) = plan.filter(|_| !report.lock().has_enough(enough)) else {
                        return;
                    };
                    let run = run::run(&plan);
                    let mut report = report.lock();
                    report.took = started.elapsed();
                    report.add(plan.seed, run);
                    progress(&report);
                }
            });
        }
    });
    report.into_inner()
}

impl CampaignReport {
    /// Have enough seeds failed? Aborted runs count less, since they are often a consequence of something else.
    fn has_enough(&self, enough: usize) -> bool {
        let invalid = |failed: &&FailedSeed| failed.verdict == RunVerdict::Invalid;
        self.failed.iter().filter(invalid).count() >= enough || self.failed.len() >= MOST_FAILED
    }

    fn add(&mut self, seed: u64, run: RunReport) {
        self.runs += 1;
        self.events += run.events.len() as u64;
        self.polls += run.polls;
        let last: Moment = run.events.last().map_or(0, |event| event.at);
        self.simulated += Duration::from_nanos(last);
        self.coverage.add(&run.events);
        if let Some((kind, message)) = run.failure() {
            let (kind, message) = (kind.to_owned(), message.to_owned());
            self.failed.push(FailedSeed { seed, verdict: run.verdict(), kind, message });
        }
    }
}
