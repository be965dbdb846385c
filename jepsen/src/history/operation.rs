//! Operations: pairs of a beginning and an end, which checkers work with.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};

use super::call::{Answer, Call, Refused};
use super::event::{Event, Fault, Nanos, Phase, Process, What};

/// The message of a call without an end.
pub const NO_END: &str = "it has no end";

/// A call of a client, with its end if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The index of its first event, which identifies it in findings.
    pub index: u64,
    /// The client.
    pub process: Process,
    /// The call.
    pub call: Call,
    /// When it began.
    pub began: Nanos,
    /// When it ended; `None` if it never did, or if it may still take effect.
    pub ended: Option<Nanos>,
    /// How it ended.
    pub outcome: Outcome,
}

impl Operation {
    /// The answer, if the call succeeded.
    pub fn answer(&self) -> Option<&Answer> {
        match &self.outcome {
            Outcome::Ok(answer) => Some(answer),
            Outcome::Fail(_) | Outcome::Unknown(_) => None,
        }
    }

    /// Whether it may have had an effect, or may still have one.
    pub fn may_count(&self) -> bool {
        !matches!(self.outcome, Outcome::Fail(_))
    }
}

/// How a call ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It succeeded.
    Ok(Answer),
    /// It has had no effect.
    Fail(Refused),
    /// It may or may not have had an effect, or never ended.
    Unknown(String),
}

/// A fault from its beginning to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    /// The fault, as its last event describes it.
    pub fault: Fault,
    /// When it began.
    pub began: Nanos,
    /// When it ended; the end of the run if it never did.
    pub ended: Nanos,
}

/// Converts events to calls, in the order in which they began, and to faults.
///
/// # Errors
/// The events are inconsistent: an end without a beginning, or two calls of one process at a time.
pub fn pair(events: &[Event]) -> Result<(Vec<Operation>, Vec<Window>)> {
    let mut operations: Vec<Operation> = Vec::new();
    let mut pending: BTreeMap<Process, usize> = BTreeMap::new();
    let mut faults: BTreeMap<u32, Window> = BTreeMap::new();
    let last = events.last().map_or(0, |event| event.time);
    for event in events {
        let (outcome, ended) = match &event.what {
            What::Ok(answer) => (Outcome::Ok(answer.clone()), Some(event.time)),
            What::Fail(refused) => (Outcome::Fail(refused.clone()), Some(event.time)),
            What::Info(unknown) => (Outcome::Unknown(unknown.message.clone()), None),
            What::Invoke(call) => {
                if pending.insert(event.process, operations.len()).is_some() {
                    bail!("event {}: {:?} already has a call", event.index, event.process);
                }
                operations.push(Operation {
                    index: event.index,
                    process: event.process,
                    call: call.clone(),
                    began: event.time,
                    ended: None,
                    outcome: Outcome::Unknown(NO_END.to_owned()),
                });
                continue;
            }
            What::Fault(fault) if fault.phase == Phase::Begin => {
                let window = Window { fault: fault.clone(), began: event.time, ended: last };
                faults.insert(fault.number, window);
                continue;
            }
            What::Fault(fault) => {
                let window = faults.get_mut(&fault.number).with_context(|| {
                    format!("event {}: a fault ends that did not begin", event.index)
                })?;
                window.fault = fault.clone();
                window.ended = event.time;
                continue;
            }
        };
        let at = pending
            .remove(&event.process)
            .with_context(|| format!("event {}: an end without a beginning", event.index))?;
        operations[at].outcome = outcome;
        operations[at].ended = ended;
    }
    Ok((operations, faults.into_values().collect()))
}
