//! The schedule of faults. A plan determines it before the run.
//!
//! Faults come in rounds. Those of one round overlap, and between rounds the cluster has time to recover.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_testbed::cluster::Agreement;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::Instant;

use super::fault::{Fault, Kind};
use super::replicas::{check_for_crashes, restore};
use crate::history::event;
use crate::history::event::{Nemesis, Phase, Process, What};
use crate::history::record::Recorder;
use crate::lab::world::World;
use crate::plan::Plan;
use crate::stop::wait_until;

/// The time without faults between two rounds, in milliseconds.
const GAP_MS: std::ops::RangeInclusive<u64> = 500..=3_000;
/// The additional time that beginning and ending a fault takes, for example to restart replicas, in milliseconds.
const UPKEEP_MS: u64 = 1_000;
/// The time without faults at the end, in milliseconds.
const QUIET_MS: u64 = 5_000;
/// Limits of the random part of a fault's duration, in percent. The first limit with which every kind occurs is used.
/// So a short run has all kinds too, but for a shorter time.
const STRETCHES: [u64; 4] = [100, 40, 10, 0];

/// A scheduled fault.
#[derive(Clone, Copy)]
pub struct Entry {
    /// Its number in the run, from 0.
    pub number: u32,
    /// Its kind.
    pub kind: Kind,
    /// When it begins, in milliseconds since the start of the schedule.
    pub at_ms: u64,
    /// How long it lasts, in milliseconds.
    pub lasts_ms: u64,
}

impl Entry {
    /// When it ends, in milliseconds since the start of the schedule.
    pub fn ends_ms(&self) -> u64 {
        self.at_ms + self.lasts_ms
    }
}

/// All faults of a run, in the order in which they begin.
#[derive(Clone)]
pub struct Schedule {
    entries: Vec<Entry>,
    /// After this time there are no faults.
    quiet_from_ms: u64,
}

impl Schedule {
    /// Creates the schedule, which depends only on the plan and the kinds. Each kind occurs at least once if there is
    /// time.
    pub fn new(plan: &Plan, kinds: &[Kind]) -> Schedule {
        let quiet_from_ms = (plan.seconds * 1_000).saturating_sub(QUIET_MS);
        let mut entries = Vec::new();
        for stretch in STRETCHES {
            entries = Builder::new(plan, kinds, quiet_from_ms, stretch).build();
            let scheduled: BTreeSet<&str> = entries.iter().map(|entry| entry.kind.name).collect();
            if kinds.iter().all(|kind| scheduled.contains(kind.name)) {
                break;
            }
        }
        Schedule { entries, quiet_from_ms }
    }

    /// Runs the schedule until its end, or until `stop` is set, and records the beginning and the end of each fault.
    /// When this returns, all faults have ended, even after an error. `seed` determines the random choices of faults.
    ///
    /// # Errors
    /// A fault could not begin, or not end.
    pub async fn run(
        &self,
        world: &mut World,
        recorder: &Recorder,
        seed: u64,
        stop: &AtomicBool,
    ) -> Result<()> {
        let mut nemesis = Running {
            world,
            recorder,
            seed,
            current: Vec::new(),
            postponed: Vec::new(),
            repeated: BTreeSet::new(),
            next_number: self.entries.iter().map(|entry| entry.number + 1).max().unwrap_or(0),
        };
        let outcome = nemesis.run(self, stop).await;
        let ended = nemesis.end_all().await;
        outcome.and(ended)
    }
}

/// Restarts all replicas after the last fault, and waits until they agree. Clients must have stopped.
///
/// # Errors
/// A replica crashed or does not start, or the replicas do not agree.
pub async fn heal(world: &mut World) -> Result<Agreement> {
    check_for_crashes(world)?;
    let all: Vec<usize> = (0..world.cluster.size()).collect();
    restore(world, &all).await?;
    world.cluster.ready().await?;
    world.cluster.agreement().await
}

/// A schedule that is being created.
struct Builder<'a> {
    kinds: &'a [Kind],
    overlap: usize,
    until_ms: u64,
    stretch: u64,
    rng: StdRng,
    /// The kinds that were not used yet in this pass over all kinds.
    unused: Vec<Kind>,
}

impl<'a> Builder<'a> {
    fn new(plan: &Plan, kinds: &'a [Kind], until_ms: u64, stretch: u64) -> Builder<'a> {
        Builder {
            kinds,
            overlap: plan.overlap.max(1),
            until_ms,
            stretch,
            rng: StdRng::seed_from_u64(plan.seed),
            unused: Vec::new(),
        }
    }

    fn build(mut self) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut at_ms = 0;
        loop {
            at_ms += self.duration((*GAP_MS.start(), *GAP_MS.end()));
            let round = self.round(at_ms);
            let Some(ends_ms) = round.iter().map(Entry::ends_ms).max() else { break };
            at_ms = ends_ms + UPKEEP_MS * round.len() as u64;
            entries.extend(round);
        }
        for (number, entry) in (0..).zip(&mut entries) {
            entry.number = number;
        }
        entries
    }

    /// Faults that overlap, of which the first begins at `from_ms`. None if there is not enough time.
    fn round(&mut self, from_ms: u64) -> Vec<Entry> {
        let mut round: Vec<Entry> = Vec::new();
        let size = match self.stretch {
            100 => self.rng.random_range(1..=self.overlap),
            _ => self.overlap,
        };
        for _ in 0..size {
            let Some(kind) = self.next_kind() else { break };
            let at_ms = match round.first() {
                None => from_ms,
                Some(first) => from_ms + self.rng.random_range(0..=first.lasts_ms),
            };
            let duration = self.duration(kind.lasts_ms);
            let lasts_ms = duration.min(self.until_ms.saturating_sub(at_ms));
            let repeated = round.iter().any(|other| other.kind.name == kind.name);
            if repeated || lasts_ms < kind.lasts_ms.0 || at_ms >= self.until_ms {
                self.unused.push(kind);
                break;
            }
            round.push(Entry { number: 0, kind, at_ms, lasts_ms });
        }
        round.sort_by_key(|entry| entry.at_ms);
        round
    }

    fn next_kind(&mut self) -> Option<Kind> {
        if self.unused.is_empty() {
            self.unused = self.kinds.to_vec();
            self.unused.shuffle(&mut self.rng);
        }
        self.unused.pop()
    }

    fn duration(&mut self, (shortest, longest): (u64, u64)) -> u64 {
        shortest + self.rng.random_range(0..=(longest - shortest) * self.stretch / 100)
    }
}

/// A schedule that is running.
struct Running<'a> {
    world: &'a mut World,
    recorder: &'a Recorder,
    seed: u64,
    current: Vec<Current>,
    /// Faults that are repeated when no other is in force. They found no free replica, or had no effect because of
    /// another fault.
    postponed: Vec<Entry>,
    /// The numbers of faults that are not repeated again.
    repeated: BTreeSet<u32>,
    /// The number of the next fault that is repeated.
    next_number: u32,
}

/// A fault that is in force.
struct Current {
    entry: Entry,
    fault: Box<dyn Fault>,
    targets: Vec<String>,
    until: Instant,
}

impl Running<'_> {
    async fn run(&mut self, schedule: &Schedule, stop: &AtomicBool) -> Result<()> {
        let start = Instant::now();
        let quiet_from = start + Duration::from_millis(schedule.quiet_from_ms);
        let mut recovered = start;
        let mut rest: VecDeque<Entry> = schedule.entries.iter().copied().collect();
        loop {
            if self.current.is_empty() {
                for entry in self.postponed.drain(..).rev() {
                    // With a time in the past, so that the next faults wait until it has ended.
                    rest.push_front(Entry { at_ms: 0, ..entry });
                }
            }
            let end = self.current.iter().map(|current| current.until).min();
            let begin = rest.front().filter(|entry| !self.is_before(entry)).map(|entry| {
                let at = start + Duration::from_millis(entry.at_ms);
                if self.current.is_empty() { at.max(recovered) } else { at }
            });
            let Some(next) = end.into_iter().chain(begin).min() else { return Ok(()) };
            if !wait_until(next, stop).await {
                return Ok(());
            }
            if end == Some(next) {
                self.end_due(next).await?;
                recovered = Instant::now() + Duration::from_millis(*GAP_MS.start());
            } else if let Some(entry) = rest.pop_front() {
                // A fault is skipped if there is no time left for it, because others took longer than planned. The
                // history shows that.
                if Instant::now() + Duration::from_millis(entry.kind.lasts_ms.0) <= quiet_from {
                    self.begin(entry, quiet_from).await?;
                }
            }
        }
    }

    /// Whether a current fault has to end before this one begins.
    fn is_before(&self, entry: &Entry) -> bool {
        self.current.iter().any(|Current { entry: current, .. }| {
            current.ends_ms() <= entry.at_ms || current.kind.is_loss() || entry.kind.is_loss()
        })
    }

    async fn begin(&mut self, entry: Entry, quiet_from: Instant) -> Result<()> {
        check_for_crashes(self.world)?;
        let mut fault = (entry.kind.new)();
        // Each fault has its own random numbers, so that none depends on the choices of another.
        let mut rng = StdRng::seed_from_u64(self.seed.wrapping_add(u64::from(entry.number)));
        let targets = match fault.begin(self.world, &mut rng).await {
            Ok(targets) => targets,
            Err(error) => {
                // Undo what was begun. The first error is the one to report.
                drop(fault.end(self.world).await);
                return Err(error.context(format!("beginning {}", entry.kind.name)));
            }
        };
        if targets.is_empty() && self.repeated.insert(entry.number) {
            fault.end(self.world).await?;
            self.postponed.push(entry);
            return Ok(());
        }
        self.record(&entry, Phase::Begin, &targets, String::new(), false);
        let until = Instant::now() + Duration::from_millis(entry.lasts_ms);
        self.current.push(Current { entry, fault, targets, until: until.min(quiet_from) });
        Ok(())
    }

    /// Ends the faults that are due.
    async fn end_due(&mut self, now: Instant) -> Result<()> {
        while let Some(i) = self.current.iter().position(|current| current.until <= now) {
            let current = self.current.remove(i);
            self.end(current).await?;
        }
        Ok(())
    }

    /// Ends all faults, even if one of them cannot be ended.
    async fn end_all(&mut self) -> Result<()> {
        let mut all = Ok(());
        for current in std::mem::take(&mut self.current) {
            let ended = self.end(current).await;
            all = all.and(ended);
        }
        all
    }

    async fn end(&mut self, current: Current) -> Result<()> {
        let Current { entry, mut fault, targets, .. } = current;
        let ended = fault.end(self.world).await;
        let evidence = ended.with_context(|| format!("ending {}", entry.kind.name))?;
        self.record(&entry, Phase::End, &targets, evidence.text, evidence.in_force);
        if !evidence.in_force && self.repeated.insert(entry.number) {
            let number = self.next_number;
            self.next_number += 1;
            self.repeated.insert(number);
            self.postponed.push(Entry { number, ..entry });
        }
        Ok(())
    }

    fn record(
        &self,
        entry: &Entry,
        phase: Phase,
        targets: &[String],
        evidence: String,
        in_force: bool,
    ) {
        let fault = event::Fault {
            fault: entry.kind.name.to_owned(),
            number: entry.number,
            phase,
            targets: targets.to_vec(),
            evidence,
            in_force,
        };
        self.recorder.record(Process::Nemesis(Nemesis::Nemesis), What::Fault(fault));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::all;

    fn plan(seed: u64, seconds: u64, overlap: usize) -> Plan {
        Plan { seed, seconds, overlap, ..Plan::default() }
    }

    fn summary(schedule: &Schedule) -> Vec<(u32, &'static str, u64, u64)> {
        let entries = schedule.entries.iter();
        entries.map(|entry| (entry.number, entry.kind.name, entry.at_ms, entry.lasts_ms)).collect()
    }

    #[test]
    fn the_seed_determines_the_schedule() {
        let of = |seed| summary(&Schedule::new(&plan(seed, 120, 2), &all()));
        assert_eq!(of(7), of(7));
        assert_ne!(of(7), of(8));
    }

    #[test]
    fn a_run_that_is_long_enough_has_every_kind() {
        for (seconds, overlap) in [(600, 1), (180, 2)] {
            for seed in 0..20 {
                let schedule = Schedule::new(&plan(seed, seconds, overlap), &all());
                let scheduled: BTreeSet<_> =
                    summary(&schedule).iter().map(|(_, name, ..)| *name).collect();
                assert_eq!(scheduled, all().iter().map(|kind| kind.name).collect(), "seed {seed}");
            }
        }
    }

    #[test]
    fn the_overlap_is_limited_and_the_end_has_no_faults() {
        for seed in 0..50 {
            for overlap in 1..=3 {
                let schedule = Schedule::new(&plan(seed, 90, overlap), &all());
                let entries = &schedule.entries;
                assert!(entries.len() > 5, "seed {seed}");
                for entry in entries {
                    let at = entry.at_ms;
                    let with = |other: &&Entry| other.at_ms <= at && at <= other.ends_ms();
                    assert!(entries.iter().filter(with).count() <= overlap, "seed {seed}");
                    assert!(entry.ends_ms() <= 85_000, "seed {seed}");
                    assert!(entry.lasts_ms >= entry.kind.lasts_ms.0, "seed {seed}");
                }
                assert!(entries.is_sorted_by_key(|entry| entry.at_ms), "seed {seed}");
            }
        }
    }

    #[test]
    fn there_is_time_to_recover_between_rounds() {
        let schedule = Schedule::new(&plan(3, 300, 1), &all());
        for pair in schedule.entries.windows(2) {
            assert!(pair[1].at_ms >= pair[0].ends_ms() + *GAP_MS.start() + UPKEEP_MS);
        }
    }

    #[test]
    fn without_kinds_or_time_the_schedule_is_empty() {
        assert!(Schedule::new(&plan(1, 60, 2), &[]).entries.is_empty());
        assert!(Schedule::new(&plan(1, 4, 2), &all()).entries.is_empty());
    }
}
