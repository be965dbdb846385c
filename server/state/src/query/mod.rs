//! Answers for people and agents. No rule reads them.

pub(crate) mod availability;
pub(crate) mod duplicates;
pub mod explain;
pub(crate) mod fingerprint;
pub mod invariants;
pub(crate) mod lists;
pub mod search;
pub(crate) mod settings;
pub(crate) mod shortage;
pub(crate) mod subnets;
pub mod usage;
