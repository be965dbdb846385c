//! A run, as the pages of its report see it.

use std::collections::BTreeMap;

use crate::history::event::{Event, Nanos, Process, What};
use crate::history::operation::{Operation, Outcome, Window};
use crate::plan::Plan;

/// Everything that the reports need to know about a run.
#[derive(Clone, Debug)]
pub struct Run {
    /// Plan of the run.
    pub plan: Plan,
    /// Client calls.
    pub operations: Vec<Operation>,
    /// Injected faults.
    pub windows: Vec<Window>,
    /// When the client gave up, for calls with unknown outcome, by index.
    pub given_up: BTreeMap<u64, Nanos>,
    /// End of the run.
    pub ended: Nanos,
}

/// Outcome of a call, without details.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum End {
    /// The call succeeded.
    Ok,
    /// The call certainly had no effect.
    Fail,
    /// The outcome is unknown.
    Info,
}

impl Run {
    /// Combines a history with its paired operations and faults.
    pub fn new(
        plan: &Plan,
        events: &[Event],
        operations: Vec<Operation>,
        windows: Vec<Window>,
    ) -> Run {
        let mut running: BTreeMap<Process, u64> = BTreeMap::new();
        let mut given_up = BTreeMap::new();
        for event in events {
            match &event.what {
                What::Invoke(_) => {
                    running.insert(event.process, event.index);
                }
                What::Info(_) => {
                    if let Some(index) = running.remove(&event.process) {
                        given_up.insert(index, event.time);
                    }
                }
                What::Ok(_) | What::Fail(_) | What::Fault(_) => {}
            }
        }
        let ended = events.last().map_or(0, |event| event.time);
        Run { plan: plan.clone(), operations, windows, given_up, ended }
    }

    /// When the client got the answer or gave up.
    pub fn client_end(&self, operation: &Operation) -> Nanos {
        let given_up = || self.given_up.get(&operation.index).copied();
        operation.ended.or_else(given_up).unwrap_or(self.ended)
    }
}

impl End {
    /// All outcomes, in display order.
    pub const ALL: [End; 3] = [End::Ok, End::Fail, End::Info];

    /// Outcome of a call.
    pub fn of(outcome: &Outcome) -> End {
        match outcome {
            Outcome::Ok(_) => End::Ok,
            Outcome::Fail(_) => End::Fail,
            Outcome::Unknown(_) => End::Info,
        }
    }

    /// Name in histories.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Converts a time to seconds.
pub fn seconds(time: Nanos) -> f64 {
    std::time::Duration::from_nanos(time).as_secs_f64()
}
