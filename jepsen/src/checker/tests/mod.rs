//! Support for the tests of checkers, and the tests that involve several checkers.
//!
//! - `history`: builds histories by hand.
//! - `allocation`: such histories for `linear`, `witness` and `ownership`, which must agree.
//! - `simulated`: histories of a simulated service, with and without bugs.

mod allocation;
pub(super) mod history;
mod simulated;
