//! G13: addresses from whereabouts.

use std::collections::BTreeSet;

use super::*;
use crate::event::HandoverStep;

/// whereabouts has given 10.7.0.1 to the container `w`, in a range that Quorate serves.
fn with_a_foreign_pod() -> ScriptedRun {
    let mut run = ScriptedRun::new();
    run.leader_holds(RangeService::Served, false);
    run.foreign_up("w", 1, None);
    run
}

/// The same after somebody has changed the definition.
fn disturbed() -> ScriptedRun {
    let mut run = with_a_foreign_pod();
    run.record(RunEvent::DefinitionChanged);
    run
}

fn round(run: &mut ScriptedRun, began: u64) {
    run.record(RunEvent::RoundEnded { node: "n".to_owned(), began });
}

fn known() -> ScriptedRun {
    let mut run = disturbed();
    let now = run.now;
    round(&mut run, now);
    run
}

fn with_a_duplicate(mut run: ScriptedRun) -> ScriptedRun {
    run.add_and_up(&container("a"), 5, 1, 9);
    run
}

fn with_an_empty_listing(mut run: ScriptedRun) -> ScriptedRun {
    let [addresses, of_guests, of_others] = <[BTreeSet<_>; 3]>::default();
    run.record(RunEvent::AddressesListed { began: run.now, addresses, of_guests, of_others });
    run
}

#[test]
fn the_window_closes_with_the_first_whole_round() {
    with_a_duplicate(disturbed()).is_fine();
    with_an_empty_listing(disturbed()).is_fine();
    with_a_duplicate(known()).breaks("G13", "has from whereabouts");
    with_an_empty_listing(known()).breaks("G13", "does not know");
    let mut began_before_the_pod = disturbed();
    let before = began_before_the_pod.now - 15 * MS;
    round(&mut began_before_the_pod, before);
    with_a_duplicate(began_before_the_pod).is_fine();
}

#[test]
fn an_address_is_free_once_its_pod_has_ended_or_its_range_is_given_back() {
    let mut ended = known();
    ended.down(&container("w"));
    with_a_duplicate(ended).is_fine();
    let mut returned = known();
    returned.call(Action::SetHandover(HandoverStep::Return), unknown());
    with_an_empty_listing(returned).is_fine();
}

#[test]
fn a_takeover_has_no_window() {
    with_a_duplicate(with_a_foreign_pod()).breaks("G13", "has from whereabouts");
    let mut opened = with_a_foreign_pod();
    opened.call(Action::SetHandover(HandoverStep::End), Answer::Done { revision: revision(3) });
    with_an_empty_listing(opened).breaks("G13", "does not know");
    let mut run = with_a_duplicate(ScriptedRun::new());
    run.foreign_up("w", 1, None);
    run.breaks("G13", "in a takeover");
}

#[test]
fn a_recovery_has_no_window_for_the_ranges_that_it_knows() {
    let after = |mut run: ScriptedRun, range| {
        run.record(RunEvent::AllDisksLost);
        run.leader_holds(range, true);
        with_a_duplicate(run)
    };
    after(disturbed(), RangeService::Unserved).is_fine();
    after(disturbed(), RangeService::Served).breaks("G13", "has from whereabouts");
    after(known(), RangeService::Unserved).breaks("G13", "has from whereabouts");
}

#[test]
fn a_lost_import_must_start_a_recovery() {
    let ignored = |mut run: ScriptedRun| {
        run.record(RunEvent::ImportIgnored { attachment: container("w"), began: run.now });
        run
    };
    ignored(disturbed()).is_fine();
    ignored(known()).breaks("G13", "no recovery began");
}
