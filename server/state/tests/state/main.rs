//! The tests of the state machine.
//!
//! - `scenarios`: prose with commands and their output; `scenario` runs the commands.
//! - `properties`: random commands from `sequence`, compared with a naive `model`.
//! - `guarantees`: one module for each guarantee.
//! - `site`: the state beside whereabouts, with agents, virtual machines and recoveries.
//! - `recordings`: what the releases decided for such commands.

mod guarantees;
mod model;
mod properties;
mod recordings;
mod scenario;
mod scenarios;
mod sequence;
mod site;

use quorate_state::types::{ClusterTime, Revision};
use quorate_state::{At, State};

/// The first command of a log entry.
fn at(index: u64, clock: ClusterTime) -> At {
    At { revision: Revision { index, position: 0 }, clock, wall_ms: 0 }
}

/// The state in a settings backup.
fn settings_of(state: &State) -> State {
    State::from_records(state.settings().into_records()).expect("settings are a valid state")
}
