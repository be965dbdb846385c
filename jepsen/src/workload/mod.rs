//! Workloads: what clients do in a run. Each workload has a module of its own.

pub mod admin;
pub mod allocate;
pub mod attachment;
pub mod churn;
pub mod deleted;
pub mod deployment;
pub mod exhaust;
pub mod names;
pub mod pools;
pub mod racks;
pub mod reads;
mod recovery;
pub mod skipped;
pub mod takeover;
mod task;
#[cfg(test)]
pub(crate) mod test_answers;

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures::future::BoxFuture;
use rand::rngs::StdRng;

use crate::checker::Checker;
use crate::checker::takeover::RESTORE;
use crate::history::call::Call;
use crate::history::operation::Outcome;
use crate::history::record::Recorder;
use crate::lab::world::Stage;
use crate::nemesis::{self, Kind};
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

impl Workload {
    /// Selects faults as [`nemesis::select`] does. Only `takeover` and `deleted-nodes` can recover from any loss, and
    /// `skipped-node` from a restore. `all` leaves out the losses from which a workload cannot recover.
    ///
    /// # Errors
    /// A name is unknown, or is that of a loss from which this workload cannot recover.
    pub fn faults(&self, names: &[String]) -> Result<Vec<Kind>> {
        let mut kinds = nemesis::select(names)?;
        if ![takeover::WORKLOAD.name, deleted::WORKLOAD.name].contains(&self.name) {
            let survives =
                |kind: &Kind| self.name == skipped::WORKLOAD.name && kind.name == RESTORE;
            for kind in kinds.extract_if(.., |kind| kind.is_loss() && !survives(kind)) {
                ensure!(
                    !names.iter().any(|name| name == kind.name || name == nemesis::loss::GROUP),
                    "the workload {} cannot recover from {}. Use --workload takeover",
                    self.name,
                    kind.name
                );
            }
        }
        Ok(kinds)
    }
}

/// All workloads.
pub fn all() -> Vec<Workload> {
    vec![
        allocate::WORKLOAD,
        churn::WORKLOAD,
        exhaust::WORKLOAD,
        names::WORKLOAD,
        racks::WORKLOAD,
        reads::WORKLOAD,
        admin::WORKLOAD,
        deleted::WORKLOAD,
        skipped::WORKLOAD,
        deployment::WORKLOAD,
        takeover::WORKLOAD,
    ]
}

/// Finds a workload by name.
///
/// # Errors
/// There is no such workload; the message lists all.
pub fn named(name: &str) -> Result<Workload> {
    let all = all();
    let names: Vec<&str> = all.iter().map(|workload| workload.name).collect();
    let found = all.iter().find(|workload| workload.name == name).copied();
    found
        .with_context(|| format!("there is no workload {name}; choose one of {}", names.join(", ")))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_workloads_that_can_recover_have_losses() {
        let losses = |workload: &str, fault: &str| {
            let kinds = named(workload).unwrap().faults(&[fault.to_owned()]).ok()?;
            Some(kinds.iter().filter(|kind| kind.is_loss()).count())
        };
        assert_eq!(losses("takeover", "all"), Some(2));
        assert_eq!(losses("deleted-nodes", "loss"), Some(2));
        assert_eq!(losses("skipped-node", "all"), Some(1));
        assert_eq!(losses("allocate", "all"), Some(0));
        assert_eq!(losses("allocate", "loss"), None);
        assert_eq!(losses("allocate", "old-volumes"), None);
    }
}
