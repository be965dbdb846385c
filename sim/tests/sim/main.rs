//! The tests that run whole simulations.

mod determinism;
mod dispute;
mod raft;
mod regressions;
