//! Runs the checkers on simulated histories. They must never report a correct service, and nearly always one with a bug.
//!
//! - `service`: a simple model of the service, and its bugs.
//! - `simulation`: clients call it over a network that delays and loses messages.
//! - `rivals`: clients that compete for a small pool. The workload `churn` provides clients with pods.

mod rivals;
mod service;
mod simulation;

use self::service::{Bug, Service};
use self::simulation::Simulation;
use super::history::History;
use crate::checker::{Checker, Outcome};
use crate::workload::{allocate, churn};

/// Competing clients make the kinds of calls of the workload `allocate`, so its checkers apply.
const OF_RIVALS: &[Checker] = allocate::WORKLOAD.checkers;
const OF_CHURN: &[Checker] = churn::WORKLOAD.checkers;

fn with_rivals(seed: u64, bug: Option<(Bug, f64)>, clients: usize, calls: usize) -> History {
    let service = Service::new(vec![rivals::pool()], bug);
    Simulation::run(seed, service, rivals::generators(clients), calls)
}

fn with_churn(seed: u64, bug: Option<(Bug, f64)>) -> History {
    Simulation::run(seed, Service::new(churn::all_pools(), bug), churn::generators(6, 4), 900)
}

#[track_caller]
fn assert_valid(history: History, checkers: &[Checker], seed: u64) {
    for checker in checkers {
        let verdict = history.check(*checker);
        assert_eq!(verdict.outcome, Outcome::Valid, "seed {seed}: {verdict:#?}");
    }
}

fn is_reported(history: History, checkers: &[Checker]) -> bool {
    checkers.iter().any(|checker| history.check(*checker).outcome == Outcome::Invalid)
}

#[test]
fn a_correct_service_is_never_reported() {
    for seed in 0..100 {
        let clients = 3 + (seed % 10) as usize;
        assert_valid(with_rivals(seed, None, clients, 150), OF_RIVALS, seed);
    }
}

#[test]
fn a_correct_service_is_never_reported_under_churn() {
    for seed in 0..30 {
        assert_valid(with_churn(seed, None), OF_CHURN, seed);
    }
}

#[test]
#[ignore = "takes long"]
fn a_long_history_is_checked_completely() {
    assert_valid(with_rivals(7, None, 14, 2_000), OF_RIVALS, 7);
}

#[test]
#[ignore = "takes long"]
fn a_service_with_an_injected_fault_is_reported_without_churn() {
    use Bug::{Duplicate, LostAnswer, NoFence, StaleRead};
    for bug in [(Duplicate, 0.1), (LostAnswer, 0.05), (NoFence, 1.0), (StaleRead, 0.5)] {
        let is_found = |seed: &u64| is_reported(with_rivals(*seed, Some(bug), 8, 300), OF_RIVALS);
        let found = (0..10).filter(is_found).count();
        assert!(found >= 9, "{bug:?}: {found} of 10");
    }
}

#[test]
fn a_service_with_an_injected_fault_is_reported_under_churn() {
    use Bug::{EmptyAnswer, Leak, NoFence, OneAddress, OtherAddress, Outside};
    for bug in [OneAddress, NoFence, Leak, OtherAddress, EmptyAnswer, Outside] {
        let is_found = |seed: &u64| is_reported(with_churn(*seed, Some((bug, 0.2))), OF_CHURN);
        let found = (0..10).filter(is_found).count();
        assert!(found >= 9, "{bug:?}: {found} of 10");
    }
}
