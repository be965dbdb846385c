//! What every fault can do, and what shows that it had an effect.

use anyhow::Result;
use rand::rngs::StdRng;

use crate::lab::world::World;

/// A fault, which begins once and ends once.
#[tonic::async_trait(?Send)]
pub trait Fault: Send {
    /// Begins the fault, and returns what it affects; nothing if no replica is free for it.
    ///
    /// # Errors
    /// It could not begin. That is a failure of the harness, and ends the run.
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>>;

    /// Ends the fault, restores everything that it changed, and returns the evidence of it.
    ///
    /// # Errors
    /// It could not be ended.
    async fn end(&mut self, world: &mut World) -> Result<Evidence>;
}

/// What the harness saw of a fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// Whether it was in force: packets were dropped, a process was stopped, or a log has an error.
    pub in_force: bool,
    /// A description.
    pub text: String,
}

/// A kind of fault, as `--nemesis` names it.
#[derive(Clone, Copy)]
pub struct Kind {
    /// The name, such as `partition-leader`.
    pub name: &'static str,
    /// The groups that it belongs to. `--nemesis` accepts them too, for example `partition`.
    pub groups: &'static [&'static str],
    /// What happens, in one sentence.
    pub about: &'static str,
    /// The shortest and the longest duration, in milliseconds.
    pub lasts_ms: (u64, u64),
    /// Creates a fault of this kind.
    pub new: fn() -> Box<dyn Fault>,
}
