//! Saved plans. `make sim` runs those in `sim/regressions/` and `sim/known-faults/`.

use std::path::Path;

use quorate_sim::plan::Plan;
use quorate_sim::saved;

#[test]
fn each_saved_plan_says_what_it_must_reach() {
    for (folder, fails) in [("regressions", false), ("known-faults", true)] {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let plan = saved::read(&path).unwrap();
            assert!(!plan.reaches.is_empty(), "{path:?}");
            assert_eq!(plan.fails_with.is_some(), fails, "{path:?}");
        }
    }
}

#[test]
fn a_plan_that_is_stale_or_fails_is_reported() {
    let known = saved::read(Path::new("known-faults/renamed-node-loses-its-ledger.json")).unwrap();
    let known = Plan { seed: saved::replay(&known, saved::MOST_SEEDS).unwrap(), ..known };
    let error = |plan: Plan| saved::replay(&plan, 1).unwrap_err().to_string();

    let fails = error(Plan { fails_with: None, ..known.clone() });
    assert!(fails.starts_with(&format!("with seed {}, G", known.seed)), "{fails}");
    let stale = error(Plan { faults: Vec::new(), ..known });
    assert!(
        stale.contains(r#"reach ["node-renamed", "node-files", "has got other addresses"#),
        "{stale}"
    );
}

#[test]
fn what_a_plan_names_twice_must_happen_twice() {
    let plan =
        saved::read(Path::new("regressions/node-is-reinstalled-before-a-restore.json")).unwrap();
    let twice = Plan { reaches: vec!["all disks lost".to_owned(); 2], ..plan.clone() };
    assert!(saved::replay(&twice, 1).unwrap_err().to_string().contains("all disks lost"));
    saved::replay(&Plan { reaches: vec!["all disks lost".to_owned()], ..plan }, 1).unwrap();
}

#[test]
fn a_misspelled_step_is_refused_even_after_a_byte_order_mark() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let plan = Plan { reaches: vec!["old-volumes".to_owned()], ..Plan::draw(1) };
    std::fs::write(&file, format!("\u{feff}{}", serde_json::to_string(&plan).unwrap())).unwrap();
    let error = saved::read(file.path()).unwrap_err().to_string();
    assert!(error.contains(r#"no run reaches "old-volumes""#), "{error}");
}
