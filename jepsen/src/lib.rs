//! Runs under faults: real replicas on hosts, disks, links and clocks that fail, and checkers of what their
//! clients saw. `make jepsen` runs them.
//!
//! In reading order:
//! - [`cli`]: the command line.
//! - [`plan`], [`run`]: what a run is to do, and one run from hosts to verdict; [`suite`]: which are made.
//! - [`lab`]: hosts with networks, disks and clocks that can fail; [`nemesis`]: what makes them fail, and when.
//! - [`workload`], [`client`]: what is asked; [`history`]: what was asked and answered.
//! - [`checker`]: the checkers; [`ending`], [`analyze`]: from a stored history to a verdict.
//! - [`progress`], [`report`]: what people see of a run.

pub mod analyze;
pub mod checker;
pub mod cli;
pub mod client;
pub mod ending;
pub mod history;
pub mod lab;
pub mod nemesis;
pub mod plan;
pub mod progress;
pub mod report;
pub mod run;
mod stop;
pub mod suite;
pub mod workload;
