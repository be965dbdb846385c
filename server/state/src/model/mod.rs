//! Data without decisions: keys, records, commands and outcomes.

pub mod access;
pub mod command;
pub(crate) mod conflict;
pub(crate) mod number;
pub mod outcome;
pub mod placement;
pub mod plan;
pub mod range;
pub mod record;
pub(crate) mod replay;
pub mod types;
pub(crate) mod version;
