//! The results of `make bench`.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_testbed::latency::Summary;
use serde::Serialize;

use super::ENTRY_BYTES;
use crate::goal::{Goal, Limit, Spread, verdicts};

/// All turns, and the verdicts.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    /// Where replicas and clients are.
    setting: String,
    /// The version of etcd.
    etcd: String,
    /// The time to append 256 bytes and call `fdatasync`, on the file system of the replicas.
    fdatasync: Summary,
    steps: Vec<Step>,
    goals: Vec<Goal>,
}

/// What takes turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub(super) enum Store {
    Quorate,
    Etcd,
    /// Another build of Quorate.
    Before,
}

/// The results with one number of clients.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Step {
    pub(super) clients: usize,
    /// The turns of each store, in the order of the rounds.
    pub(super) turns: BTreeMap<Store, Vec<Turn>>,
}

/// Some seconds during which each client allocates and releases in turn.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Turn {
    /// Allocations and releases a second.
    pub(super) ops_per_s: f64,
    /// The latency of an allocation.
    pub(super) allocate: Summary,
}

type Measure = fn(&Turn) -> f64;

const THROUGHPUT: Measure = |turn| turn.ops_per_s;
const P50: Measure = |turn| turn.allocate.p50_ms;
const P99: Measure = |turn| turn.allocate.p99_ms;

const GOALS: [(usize, &str, Measure, Limit); 3] = [
    (1, "one client, p50 as a multiple of etcd's", P50, Limit::AtMost(0.8)),
    (256, "256 clients, throughput as a multiple of etcd's", THROUGHPUT, Limit::AtLeast(2.0)),
    (256, "256 clients, p99 as a multiple of etcd's", P99, Limit::AtMost(0.5)),
];

impl Step {
    fn values(&self, store: Store, measure: Measure) -> impl Iterator<Item = f64> {
        self.turns.get(&store).into_iter().flatten().map(measure)
    }

    /// Quorate's values, each divided by that of the other store in the same round.
    fn ratio(&self, other: Store, measure: Measure) -> Spread {
        let pairs = self.values(Store::Quorate, measure).zip(self.values(other, measure));
        Spread::of(pairs.map(|(ours, theirs)| ours / theirs))
    }
}

impl Report {
    pub(super) fn new(
        (setting, etcd): (String, String),
        fdatasync: Summary,
        steps: Vec<Step>,
        has_goals: bool,
    ) -> Report {
        let goals = GOALS.into_iter().filter(|_| has_goals).filter_map(
            |(clients, name, measure, limit)| {
                let step = steps.iter().find(|step| step.clients == clients)?;
                Some(Goal::new(name, step.ratio(Store::Etcd, measure), limit))
            },
        );
        Report { setting, etcd, fdatasync, goals: goals.collect(), steps }
    }

    /// A table for people.
    pub(crate) fn table(&self) -> String {
        let (setting, etcd, disk) = (&self.setting, &self.etcd, self.fdatasync.p50_ms);
        let mut text = format!(
            "{setting} Quorate is called as an agent does it: in a stream, unless its release has none.\n\
             {etcd}; fdatasync of {ENTRY_BYTES} bytes: {disk:.3} ms. Medians of the rounds, and the range of their ratios.\n"
        );
        for step in &self.steps {
            text += "\n";
            text += &row(format!("clients: {}", step.clients), ["ops/s", "p50 ms", "p99 ms"]);
            for &store in step.turns.keys() {
                let [ops, p50, p99] = [THROUGHPUT, P50, P99]
                    .map(|measure| Spread::of(step.values(store, measure)).median);
                text +=
                    &row(store, [format!("{ops:.0}"), format!("{p50:.2}"), format!("{p99:.2}")]);
            }
            for &other in step.turns.keys().filter(|store| **store != Store::Quorate) {
                let ratios = [THROUGHPUT, P50, P99].map(|measure| step.ratio(other, measure));
                text += &row(format!("quorate / {other}"), ratios);
            }
        }
        text + &verdicts(&self.goals)
    }
}

fn row(name: impl Display, [a, b, c]: [impl Display; 3]) -> String {
    format!("{name:<18}{a:>22}{b:>22}{c:>22}\n")
}
