//! Plans that once failed are files in `sim/regressions/`, named after what happened in them. `make sim` runs them.

use quorate_sim::plan::Plan;

#[test]
fn plans_that_once_failed_can_still_be_read() {
    for entry in std::fs::read_dir("regressions").unwrap() {
        let path = entry.unwrap().path();
        let plan = serde_json::from_slice::<Plan>(&std::fs::read(&path).unwrap());
        let checked = plan.map(|plan| plan.check());
        assert!(matches!(checked, Ok(Ok(()))), "{}: {checked:?}", path.display());
    }
}
