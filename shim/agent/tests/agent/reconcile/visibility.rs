//! Which folders of network namespaces count as visible, and for how long.

use std::collections::BTreeSet;

use quorate_agent::reconcile::visibility::{CheckedSandbox, Observations, VisibilityError};
use quorate_shim::kernel::{NetnsLocation, NetnsState};

use crate::reconcile::rules::PLACE;

const SET_UP: u64 = 360;

fn running(sandbox: &str, state: NetnsState) -> CheckedSandbox {
    CheckedSandbox {
        sandbox: sandbox.to_owned(),
        path: Some(format!("/run/netns/{sandbox}")),
        state,
        location: Some(PLACE),
    }
}

fn none() -> BTreeSet<NetnsLocation> {
    BTreeSet::new()
}

#[test]
fn an_invisible_sandbox_stops_all_releases_and_is_named() {
    let mut observations = Observations::default();
    let checked = [
        running("a", NetnsState::Alive),
        running("b", NetnsState::Gone),
        running("c", NetnsState::Alive),
    ];
    let visibility = observations.record(&checked, &none(), 1_000, SET_UP);
    assert_eq!((visibility.running, visibility.seen), (3, 2));
    let text = visibility.error.unwrap().to_string();
    assert!(text.contains('b') && text.contains("/run/netns/b"), "{text}");
    for state in [NetnsState::PlainFile, NetnsState::Unknown] {
        assert!(
            observations.record(&[running("a", state)], &none(), 1_000, SET_UP).proves_nothing()
        );
    }
    let unknown = CheckedSandbox {
        path: None,
        state: NetnsState::Unknown,
        ..running("a", NetnsState::Unknown)
    };
    let visibility = observations.record(&[unknown], &none(), 1_000, SET_UP);
    assert_eq!(visibility.error, Some(VisibilityError::NoPath { sandbox: "a".into() }));
}

#[test]
fn a_folder_counts_once_a_live_namespace_was_seen_in_it() {
    let mut observations = Observations::default();
    let nothing = observations.record(&[], &none(), 1_000, SET_UP);
    assert!(
        !nothing.proves_nothing() && nothing.with_live_netns.is_empty(),
        "nothing was seen yet"
    );
    assert!(observations.without_listing().proves_nothing());
    observations.record(&[running("a", NetnsState::Alive)], &none(), 1_001, SET_UP);
    let later = observations.record(&[], &none(), 9_000, SET_UP);
    assert_eq!(later.with_live_netns, [PLACE].into());
    let other = NetnsLocation::Processes;
    let recorded = observations.record(&[], &[other].into(), 9_001, SET_UP);
    assert_eq!(recorded.with_live_netns, [PLACE, other].into());
}

#[test]
fn new_mounts_are_proved_by_a_sandbox_that_started_after_this_process() {
    let mut observations = Observations::default();
    let old = running("old", NetnsState::Alive);
    assert!(
        observations
            .record(std::slice::from_ref(&old), &none(), 1_000, SET_UP)
            .with_new_mounts
            .is_empty()
    );
    // It may have started before this process, without being listed yet.
    let middle = [old, running("middle", NetnsState::Alive)];
    assert!(observations.record(&middle, &none(), 1_360, SET_UP).with_new_mounts.is_empty());
    // So may a sandbox that was listed between the two passes.
    let late = [running("middle", NetnsState::Alive), running("late", NetnsState::Alive)];
    assert!(observations.record(&late, &none(), 9_000, SET_UP).with_new_mounts.is_empty());
    assert!(observations.record(&late, &none(), 9_000, SET_UP).with_new_mounts.is_empty());
    let new = [running("new", NetnsState::PlainFile)];
    assert!(observations.record(&new, &none(), 9_001, SET_UP).with_new_mounts.is_empty());
    let new = [running("new", NetnsState::Alive)];
    assert_eq!(observations.record(&new, &none(), 9_002, SET_UP).with_new_mounts, [PLACE].into());
    assert_eq!(observations.record(&[], &none(), 9_003, SET_UP).with_new_mounts, [PLACE].into());
}
