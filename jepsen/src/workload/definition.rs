//! What a workload is, and what it gets from a run.

use std::sync::Arc;

use anyhow::Result;
use futures::future::BoxFuture;
use rand::rngs::StdRng;

use crate::checker::Checker;
use crate::history::call::Call;
use crate::history::operation::Outcome;
use crate::history::record::Recorder;
use crate::lab::world::Stage;
use crate::plan::Plan;

/// Decides what one client calls next. Deterministic: depends only on `rng` and on the outcomes of earlier calls.
pub trait Generator: Send {
    /// The next call; `None` if there is nothing to do now.
    fn next(&mut self, rng: &mut StdRng) -> Option<Call>;

    /// Takes the outcome of a call of [`Generator::next`].
    fn learn(&mut self, call: &Call, outcome: &Outcome);
}

/// A workload.
#[derive(Clone, Copy)]
pub struct Workload {
    /// Name for `--workload`.
    pub name: &'static str,
    /// One-line description.
    pub about: &'static str,
    /// Default number of calls per second.
    pub rate: u32,
    /// Creates pools and whatever else the workload needs. Called once, before the first fault.
    pub prepare: for<'a> fn(&'a Setting) -> BoxFuture<'a, Result<()>>,
    /// Makes calls until `setting.stop` is set.
    pub drive: for<'a> fn(&'a Setting) -> BoxFuture<'a, Result<()>>,
    /// Makes the final calls, such as listings, after all faults have ended and all replicas agree.
    pub finish: for<'a> fn(&'a Setting) -> BoxFuture<'a, Result<()>>,
    /// Checkers of the history.
    pub checkers: &'static [Checker],
}

/// The environment of a workload.
pub struct Setting {
    /// Plan of the run.
    pub plan: Plan,
    /// Hosts of replicas and clients.
    pub stage: Arc<Stage>,
    /// Writes the history.
    pub recorder: Recorder,
    /// Set when clients must stop.
    pub stop: Arc<std::sync::atomic::AtomicBool>,
    /// Data that the workload keeps between its functions.
    pub kept: Kept,
}

/// A value of any type that a workload stores between its functions. Dropped with the setting.
#[derive(Default)]
pub struct Kept(parking_lot::Mutex<Option<Box<dyn std::any::Any + Send>>>);

impl Kept {
    /// Stores a value.
    pub fn put<T: Send + 'static>(&self, value: T) {
        *self.0.lock() = Some(Box::new(value));
    }

    /// Removes and returns the value; `None` if there is none of this type.
    pub fn take<T: 'static>(&self) -> Option<T> {
        let value = self.0.lock().take()?;
        value.downcast().ok().map(|value| *value)
    }
}
