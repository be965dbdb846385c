//! G12: a pod whose identity returns gets the address that its interface released last, and a
//! virtual machine keeps its addresses when it migrates.

use std::assert_matches;
use std::net::IpAddr;

use proptest::prelude::*;
use quorate_state::command::{Allocate, Command, InlineRange, PoolChoice, Release, Slot};
use quorate_state::types::{Pod, Stamp};
use quorate_state::{At, Done, Hold, MAX_COOLING, State, VERSION, WAIT_MS};

use super::{CASES, Scene, has_placed_pools, is_router_in_use, judge_each, may_belong_to_network};
use crate::properties::config;
use crate::sequence::names::{UNKNOWN, are_one_vm, returns_as};
use crate::sequence::sequences;

/// Applies a command so many milliseconds after the last one. Returns the addresses of an ADD.
fn after(ms: u64, state: &mut State, command: &Command) -> Vec<IpAddr> {
    let mut revision = state.cluster().revision;
    revision.index += 1;
    let at = At { revision, clock: state.clock().plus_ms(ms), wall_ms: 0 };
    match state.apply(command, at).0.expect("nothing is refused here") {
        Done::Allocated { allocation, .. } => {
            allocation.own().map(|one| one.address.addr()).collect()
        }
        _ => Vec::new(),
    }
}

fn add(ask: &Allocate) -> Command {
    Command::Allocate(Box::new(ask.clone()))
}

fn del(ask: &Allocate) -> Command {
    let Allocate { attachment, stamp, boot_id, .. } = ask.clone();
    Command::Release(Release { attachment, stamp, boot_id, ..Release::default() })
}

/// Whatever came before a pod's ADD: the next pod of its name, on another node, gets the same.
fn judge(scene: &Scene<'_>) {
    let (Command::Allocate(ask), Some((allocation, true))) = (scene.command, scene.allocated())
    else {
        return;
    };
    let had: Vec<IpAddr> = allocation.own().map(|one| one.address.addr()).collect();
    let mut next = Allocate { requested: Vec::new(), live_migration: true, ..Allocate::clone(ask) };
    // A newer sandbox inherits even an address that limits or its set keep from a new pod.
    if (has_placed_pools(scene.after) || !ask.among.is_empty()) && scene.ended().next().is_some() {
        return;
    }
    // Limits can keep an address on its node.
    match has_placed_pools(scene.after) {
        true => {
            (next.attachment.container_id, next.stamp.boot_ns) = ("another".to_owned(), u64::MAX)
        }
        false => next.attachment.node.name = "another".to_owned(),
    }
    next.pod.uid = "another".to_owned();
    let mut state = scene.after.clone();
    if are_one_vm((&ask.attachment, &ask.pod), (&next.attachment, &next.pod)) {
        assert_eq!(after(1, &mut state, &add(&next)), had, "the target of a migration");
        after(1, &mut state, &del(ask));
        for one in allocation.own() {
            let status = state.hold(&one.pool.space, one.address.addr());
            assert_matches!(status, Some(Hold::Owned(_)));
        }
        return;
    }
    // Reservations and next hops may take precedence, and a pool without a cool-down keeps nothing.
    let is_plain = state.reservations(None).next().is_none()
        && state.pools(None, None).all(|pool| {
            pool.spec.cool_down_ms > 0 && pool.spec.routes.is_empty() && !pool.spec.disabled
        })
        && !allocation
            .own()
            .any(|one| is_router_in_use(&state, &one.pool.space, one.address.addr()))
        && !had
            .iter()
            .any(|one| ask.routers.contains(one) || may_belong_to_network(&state, ask, *one))
        && ask.slots.iter().all(|slot| slot.space.is_none() && slot.choices.len() == 1);
    if is_plain && had.len() == 1 && returns_as(&ask.pod).is_some() && ask.pod.name != UNKNOWN {
        after(1, &mut state, &del(ask));
        assert_eq!(after(WAIT_MS - 1, &mut state, &add(&next)), had, "a pod that returns");
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g12_steady_an_identity_gets_its_address_again(steps in sequences(20..60_usize)) {
        judge_each(&steps, judge)?;
    }
}

#[test]
fn beyond_the_limit_the_oldest_address_becomes_free_after_its_cool_down() {
    let range = InlineRange::of("fd00::/64".parse().unwrap());
    let slot = Slot { space: None, choices: vec![PoolChoice::Inline(range)] };
    let mut ask =
        Allocate { space: "default".into(), slots: vec![slot; 16], ..Allocate::default() };
    let mut jobs = 0;
    let mut run_job = |state: &mut State, pause_ms| {
        jobs += 1;
        ask.attachment.container_id = jobs.to_string();
        ask.stamp = Stamp { epoch: 1, boot_ns: jobs };
        ask.pod = Pod { namespace: "ns".into(), name: format!("job-{jobs}"), ..Pod::default() };
        let addresses = after(pause_ms, state, &add(&ask));
        after(1, state, &del(&ask));
        addresses[0]
    };
    let resting = |state: &State| state.cooling_from("default", [0; 4].into()).count();
    let mut state = State::new();
    after(0, &mut state, &Command::RaiseVersion(VERSION));
    let firsts: Vec<IpAddr> = (0..=MAX_COOLING / 16).map(|_| run_job(&mut state, 0)).collect();
    assert_eq!(resting(&state), MAX_COOLING + 16, "no cool-down is over yet");
    run_job(&mut state, 30_000);
    assert_eq!(resting(&state), MAX_COOLING);
    assert_eq!(state.hold("default", firsts[1]), None);
    assert!(matches!(state.hold("default", firsts[2]), Some(Hold::Waiting { .. })));
}
