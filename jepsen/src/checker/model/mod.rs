//! What several checkers derive from a history.
//!
//! - [`pools`]: the addresses that a pool may assign.
//! - [`revisions`]: the lowest log position that an operation can have.
//! - [`facts`]: a history prepared for replay; [`ledger`]: the sequential model that replays it.

pub(super) mod facts;
pub(super) mod ledger;
pub(super) mod pools;
pub(super) mod revisions;
