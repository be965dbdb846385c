//! Real replicas, plugins and agents in one process, on a simulated network, disk and clock. Everything follows from a seed.
//!
//! `docs/develop/testing.md` says what is real and what is simulated. Reading order:
//!
//! - [`plan`], [`run`]: what a run does, drawn from its seed.
//! - [`cluster`]: replicas and operators; [`node`]: machines with the real plugin and agent; [`pods`]: what runs on them.
//! - [`whereabouts`]: a second allocator, from which an operator takes a network over.
//! - [`faults`]: what goes wrong.
//! - [`event`], [`event_log`], [`judge`]: what happens, and whether it is correct.
//! - [`runtime`], [`network`], [`disk`]: the simulated machine below the replicas.
//! - [`program`], [`campaign`], [`saved`], [`shrink`], [`timeline`], [`summary`]: the command line and its output.

pub mod campaign;
pub mod cluster;
pub mod disk;
pub mod event;
pub mod event_log;
pub mod faults;
pub mod judge;
pub mod network;
pub mod node;
pub mod plan;
pub mod pods;
pub mod program;
pub mod run;
pub mod runtime;
pub mod saved;
pub mod shrink;
pub mod summary;
pub mod timeline;
pub mod whereabouts;
mod wire;
