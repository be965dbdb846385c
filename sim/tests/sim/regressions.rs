//! Plans that once failed must pass. Each is a file in `sim/regressions/`, named after what happened in it.

use std::path::Path;

use quorate_sim::plan::Plan;
use quorate_sim::run::{self, RunVerdict};
use quorate_sim::summary;

#[test]
fn plans_that_once_failed_pass() {
    let folder = Path::new("regressions");
    let mut plans = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let plan: Plan = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        let report = run::run(&plan);
        let name = path.display();
        assert_eq!(
            report.verdict(),
            RunVerdict::Valid,
            "{name} fails again; for its timeline run: make sim ARGS='--plan sim/{name}'\n{}",
            summary::of(&report).unwrap()
        );
        plans += 1;
    }
    assert!(plans > 0);
}
