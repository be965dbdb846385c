//! The pure state machine of Quorate. It alone decides who gets an address.
//!
//! [`State::apply`] takes a [`Command`] with its position and time in the log ([`At`]), and returns
//! an [`Outcome`] and the [`Changes`]. There is deliberately no I/O, clock, randomness or async
//! here: the same commands produce the same state on every replica. Replicas compare their states
//! by [`State::digest`].
//!
//! It has four layers, and each uses only those before it:
//! - `model`: keys, records, commands and outcomes.
//! - `index`: the [`State`], and what makes its lookups fast.
//! - `rules`: the decisions, with one module for each subject.
//! - `query`: lists, search, usage, explanations and duplicates.

mod index;
mod model;
mod query;
mod rules;

pub use index::hold::Hold;
pub use index::load::{Corrupt, Loading};
pub use index::lookup::PoolCounters;
pub use index::packed::Packed;
pub use index::state::State;
pub use index::stored::{Changes, Record};
pub use model::command::{At, Command, INLINE_COOL_DOWN_MS};
pub use model::outcome::{Done, ImportConflict, ImportResult, Outcome, Refusal};
pub use model::record::Key;
pub use model::version::{LOWEST_VERSION, VERSION};
pub use model::{access, command, outcome, placement, plan, range, record, types};
pub use query::availability::Full;
pub use query::duplicates::AddressUser;
pub use query::fingerprint::Difference;
pub use query::invariants::Broken;
pub use query::lists::NodeSummary;
pub use query::settings::Settings;
pub use query::shortage::Shortage;
pub use query::subnets::SubnetCounts;
pub use query::usage::{PoolUsage, RangeUsage};
pub use query::{explain, invariants, search, usage};
pub use rules::doubt::Rival;
pub use rules::imports::handover::Service;
pub use rules::recovery::certainty::Certainty;
pub use rules::recovery::sources::OtherSources;
pub use rules::recovery::status::ReportStatus;
pub use rules::release::cooling::{FORCED_REUSE_AFTER_MS, MAX_COOLING, WAIT_MS};
pub use rules::release::fences::{FENCE_LIFE_MS, MAX_FENCES_OF_NODE};
