//! Runs the benchmarks at a tiny size, so that they keep working. Their times are not judged.

use std::process::Command;

use quorate_testbed::binaries::Binaries;
use serde_json::{Value, json};

fn report(arguments: &str) -> Value {
    let mut bench = Command::new(env!("CARGO_BIN_EXE_quorate-bench"));
    let output = bench.args(arguments.split(' ')).arg("--output=json").output().expect("it starts");
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

fn each(list: &Value, key: &str) -> Value {
    list.as_array().into_iter().flatten().map(|one| one[key].clone()).collect()
}

#[test]
fn quorate_and_etcd_take_turns() {
    let report = report("allocation --clients=1 --rounds=1 --seconds=1");
    for store in ["quorate", "etcd"] {
        let turn = &report["steps"][0]["turns"][store][0];
        assert!(turn["allocate"]["count"].as_u64() > Some(0), "{report}");
    }
    assert!(report["goals"][0]["measured"]["median"].as_f64() > Some(0.0), "{report}");
}

#[test]
#[ignore = "needs root"]
fn across_zones_an_allocation_waits_for_two_round_trips_and_a_sync() {
    let report = report("allocation --clients=1 --rounds=1 --seconds=1 --zones");
    for store in ["quorate", "etcd"] {
        let turn = &report["steps"][0]["turns"][store][0];
        assert!(turn["allocate"]["p50_ms"].as_f64() > Some(5.5), "{report}");
    }
}

#[test]
#[ignore = "takes long"]
fn a_fleet_goes_through_all_phases_without_a_failed_add() {
    let mut phases = report("fleet --nodes=3 --pods=2 --seconds=1 --adds=4")["phases"].take();
    // Only systems with control groups have this one.
    phases.as_array_mut().unwrap().retain(|phase| phase["kind"] != "overload");
    let phases = &phases;
    let kinds = "idle single-adds enrolment cold-start all-changed at-rest fail-over rolling-restart settings all-report recovery";
    assert_eq!(each(phases, "kind"), Value::from_iter(kinds.split(' ')));
    assert_eq!(each(phases, "failed_adds"), json!(vec![0; 11]), "{phases}");
    assert_eq!([&phases[1]["adds"]["count"], &phases[3]["adds"]["count"]], [4, 6]);
    assert!(phases[6]["elections"].as_u64() > Some(0), "{phases}");
}

#[test]
fn the_plugin_is_compared_with_host_local_and_another_build() {
    let other = Binaries::find().unwrap().folder().to_owned();
    let report =
        report(&format!("plugin --taken=100 --calls=10 --confined=1 --before={}", other.display()));
    let ways = &report["ways"];
    assert_eq!(
        each(ways, "name"),
        json!(["through the agent", "without the agent", "the other build"])
    );
    assert_eq!(each(&each(ways, "large_pod"), "count"), json!([3, 3, 3]));
    let level = &report["levels"][0];
    assert_eq!([&level["quorate"]["count"], &level["host_local"]["count"]], [10, 10]);
    assert_eq!(report["goals"][0]["measured"]["median"], level["p50_ratio"]);
}
