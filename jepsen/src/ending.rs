//! What the harness itself saw of the replicas, in addition to the history of the clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::checker::{Finding, Verdict};
use crate::history::event::Nanos;

/// A replica with more log entries than this must have made a snapshot, since it makes one every few hundred entries.
const LONG: u64 = 2_000;

/// The contents of `ending.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Ending {
    /// The error of the harness, if it failed.
    pub failed: Option<String>,
    /// The number of recorded events. A history that has lost some proves nothing.
    #[serde(default)]
    pub events: u64,
    /// The state of the replicas after all faults had ended.
    pub replicas: Vec<Replica>,
    /// Errors of replicas that the harness saw, even if no client noticed them.
    #[serde(default)]
    pub incidents: Vec<Incident>,
}

/// An error of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Incident {
    /// When the harness saw it.
    pub time: Nanos,
    /// The guarantee that it breaks, or `crash`.
    pub guarantee: String,
    /// A description, with the end of the replica's log.
    pub what: String,
}

/// Collects the errors of replicas during a run. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Incidents(Arc<Mutex<Vec<Seen>>>);

/// The time, the guarantee and the description.
type Seen = (Instant, &'static str, String);

impl Incidents {
    /// Adds an error that was seen now.
    pub fn add(&self, guarantee: &'static str, what: String) {
        self.0.lock().push((Instant::now(), guarantee, what));
    }

    /// All errors, with times by the clock of the run.
    pub fn all(&self, time: impl Fn(Instant) -> Nanos) -> Vec<Incident> {
        let seen = self.0.lock();
        let incident = |(at, guarantee, what): &Seen| Incident {
            time: time(*at),
            guarantee: (*guarantee).to_owned(),
            what: what.clone(),
        };
        seen.iter().map(incident).collect()
    }
}

/// The final state of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Replica {
    /// Its name.
    pub name: String,
    /// The last log entry that it had applied.
    pub applied_index: u64,
    /// The digest of its state.
    pub digest: String,
    /// The last log entry that it had purged, because a snapshot contains it.
    #[serde(default)]
    pub purged_index: u64,
}

impl Ending {
    /// Checks that replicas with the same applied index have the same state: otherwise the answer of a read would
    /// depend on the replica. Also reports the errors of replicas. `None` if there is nothing to check.
    pub fn verdict(&self, ended: Nanos) -> Option<Verdict> {
        if self.replicas.is_empty() && self.incidents.is_empty() {
            return None;
        }
        let mut by_index: BTreeMap<u64, &Replica> = BTreeMap::new();
        let mut findings: Vec<Finding> = self.incidents.iter().map(Incident::finding).collect();
        for replica in &self.replicas {
            let other = by_index.entry(replica.applied_index).or_insert(replica);
            if other.digest != replica.digest {
                findings.push(Finding {
                    guarantee: "G8".to_owned(),
                    what: format!(
                        "at log index {} the state of {} is {} and that of {} is {}",
                        replica.applied_index,
                        other.name,
                        other.digest,
                        replica.name,
                        replica.digest
                    ),
                    operations: Vec::new(),
                    window: (ended, ended),
                });
            }
        }
        let compacted = self.replicas.iter().map(|replica| replica.purged_index).max();
        let first = self.replicas.first().map(|first| first.applied_index);
        let same = self.replicas.iter().filter(|other| Some(other.applied_index) == first);
        let counts = BTreeMap::from([
            ("replicas at one index".to_owned(), same.count() as u64),
            ("entries behind snapshots".to_owned(), compacted.unwrap_or(0)),
        ]);
        let mut verdict = Verdict::of("replicas", findings, counts);
        let long = self.replicas.iter().any(|replica| replica.applied_index >= LONG);
        if long && compacted == Some(0) {
            verdict.mark_unproven("no replica made a snapshot, though every run forces some");
        }
        Some(verdict)
    }
}

impl Incident {
    fn finding(&self) -> Finding {
        Finding {
            guarantee: self.guarantee.clone(),
            what: self.what.clone(),
            operations: Vec::new(),
            window: (self.time, self.time),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Outcome;

    fn ending(digests: [(u64, &str); 3]) -> Ending {
        let replicas = digests.into_iter().zip(["quorate-0", "quorate-1", "quorate-2"]);
        let replicas = replicas.map(|((applied_index, digest), name)| Replica {
            name: name.to_owned(),
            applied_index,
            digest: digest.to_owned(),
            purged_index: 0,
        });
        Ending { replicas: replicas.collect(), ..Ending::default() }
    }

    #[test]
    fn different_states_at_one_index_are_a_finding() {
        assert_eq!(Ending::default().verdict(7), None);
        let same = ending([(5, "a"), (5, "a"), (5, "a")]).verdict(7).unwrap();
        assert_eq!(same.outcome, Outcome::Valid);
        assert_eq!(same.counts["replicas at one index"], 3);
        let verdict = ending([(5, "a"), (6, "b"), (5, "c")]).verdict(7).unwrap();
        assert_eq!(verdict.outcome, Outcome::Invalid);
        let [finding] = &verdict.findings[..] else { panic!("{verdict:?}") };
        assert!(finding.what.contains("quorate-0 is a") && finding.what.contains("quorate-2 is c"));
    }

    #[test]
    fn a_long_run_without_a_snapshot_proves_nothing() {
        let mut ending = ending([(LONG, "a"), (LONG, "a"), (LONG, "a")]);
        assert_eq!(ending.verdict(7).unwrap().outcome, Outcome::Unknown);
        ending.replicas[1].purged_index = 1_800;
        assert_eq!(ending.verdict(7).unwrap().outcome, Outcome::Valid);
    }

    #[test]
    fn an_error_of_a_replica_is_a_finding_even_if_no_final_state_is_known() {
        let incidents = Incidents::default();
        incidents.add("G9", "quorate-1 still runs after a failed sync".to_owned());
        let incidents = incidents.all(|_now| 5);
        let ending = Ending { incidents, ..Ending::default() };
        let stored = serde_json::to_string(&ending).unwrap();
        assert_eq!(serde_json::from_str::<Ending>(&stored).unwrap(), ending);
        let verdict = ending.verdict(7).unwrap();
        assert_eq!(verdict.outcome, Outcome::Invalid);
        let [finding] = &verdict.findings[..] else { panic!("{verdict:?}") };
        assert_eq!((finding.guarantee.as_str(), finding.window), ("G9", (5, 5)));
        assert!(finding.what.contains("quorate-1"));
    }
}
