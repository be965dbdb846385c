//! Runs scenarios.
//!
//! Reading order: [`command`], [`words`], [`show`].

mod command;
mod doubt;
mod handover;
mod placement;
mod probe;
mod show;
mod sources;
mod words;

use std::collections::BTreeMap;

use crate::recordings::OnTape as _;
use quorate_state::command::Retirements;
use quorate_state::types::ClusterTime;
use quorate_state::{At, Command, State, VERSION};

/// The state of a scenario, its position in the log, and its clock.
pub(crate) struct Runner {
    state: State,
    index: u64,
    clock_ms: u64,
    /// States by the names under which they were saved.
    saved: BTreeMap<String, State>,
    /// What the nodes keep for a recovery.
    retirements: Retirements,
}

/// An empty state of a cluster with that version.
pub(crate) fn state_of(version: u32) -> State {
    let mut state = State::new();
    drop(state.apply_on_tape(&Command::RaiseVersion(version), At::default()));
    state
}

impl Runner {
    pub(crate) fn new() -> Runner {
        let (saved, retirements) = Default::default();
        Runner { state: state_of(VERSION), index: 0, clock_ms: 0, saved, retirements }
    }

    fn at(&self) -> At {
        let clock = ClusterTime(self.clock_ms * 1_000_000);
        At { wall_ms: self.clock_ms, ..crate::at(self.index, clock) }
    }

    /// The output of a command line. For an invalid line or a broken invariant it is an error
    /// message, which fails the scenario.
    pub(crate) fn run(&mut self, line: &str) -> String {
        words::braces(line)
            .iter()
            .map(|line| {
                let output = self.command(line);
                match self.state.check_invariants() {
                    Ok(()) => output.unwrap_or_else(|what| format!("not understood: {what}")),
                    Err(broken) => format!("BROKEN: {broken:?}"),
                }
            })
            .collect::<Vec<_>>()
            .join("\n")
    }
}
