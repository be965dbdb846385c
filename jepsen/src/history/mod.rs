//! The history of a run, in the style of Jepsen: an event for the beginning and one for the end of each operation.
//! Workloads write it. Checkers read it, and nothing else.
//!
//! - [`event`]: one event.
//! - [`call`]: the calls of clients and their answers.
//! - [`site`]: what kubelets, agents and operators do in the workload `takeover`.
//! - [`listing`]: a list of addresses with their owners.
//! - [`record`]: writes a history during the run.
//! - [`operation`]: pairs of a beginning and an end.
//! - [`store`]: the files of a run, `history.jsonl` among them.

pub mod call;
pub mod event;
pub mod listing;
pub mod operation;
pub mod owner;
pub mod record;
pub mod site;
pub mod store;
