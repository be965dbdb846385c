//! Coverage counts only faults that took effect, and names the answers that are missing.

use super::*;
use crate::event::FaultStage;
use crate::judge::coverage::Coverage;

#[test]
fn a_fault_counts_only_if_it_took_effect() {
    let kind = "kill-leader";
    let fault = |stage| {
        let detail = String::new();
        Event { at: 0, kind: RunEvent::Fault { kind, stage, detail } }
    };
    let mut coverage = Coverage::default();
    coverage.add(&[fault(FaultStage::Began), fault(FaultStage::Ended)]);
    assert!(coverage.missing().contains(&kind.to_owned()));
    coverage.add(&[fault(FaultStage::TookEffect)]);
    assert!(!coverage.missing().contains(&kind.to_owned()));
}

#[test]
fn missing_answers_are_named() {
    let (a, b) = (container("a"), container("b"));
    let missing = |run: &ScriptedRun, name: &str| {
        let mut coverage = Coverage::default();
        coverage.add(&run.events);
        coverage.missing().iter().any(|missing| missing.starts_with(name))
    };
    let mut run = ScriptedRun::new();
    run.call(add(&a, "u", 5), allocated(&[1], 3));
    assert!(missing(&run, "ADD: address inherited"));
    run.call(add(&b, "u", 6), allocated(&[1], 4));
    assert!(!missing(&run, "ADD: address inherited"));
    assert!(!missing(&run, "ADD: new address"));
    assert!(missing(&run, "ADD: outcome unknown"));
}
