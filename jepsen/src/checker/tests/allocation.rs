//! Hand-written histories for the three checkers of allocation, which must agree.

use super::history::*;
use crate::checker::{Outcome, linear, ownership, witness};

fn valid(history: History) {
    for checker in [linear::check, witness::check, ownership::check] {
        let verdict = history.check(checker);
        assert!(verdict.findings.is_empty(), "{verdict:#?}");
    }
}

/// Returns the guarantees that `witness` reports, and checks that `linear` finds no order.
fn broken(history: History) -> Vec<String> {
    assert_eq!(history.check(linear::check).outcome, Outcome::Invalid);
    history.guarantees(witness::check)
}

/// For faults that only a refusal shows: `witness` cannot see them, because refusals have no log position.
fn no_order(history: History) {
    assert_eq!(history.check(witness::check).findings, []);
    let verdict = history.check(linear::check);
    assert_eq!(verdict.outcome, Outcome::Invalid, "{verdict:#?}");
}

#[test]
fn retries_and_late_calls_are_valid() {
    let history = History::new()
        .add((0, 10), "a", 1, "10.0.0.1")
        .add_again((11, 12), "a", 1, "10.0.0.1")
        .add((5, 15), "b", 1, "10.0.0.2")
        .del((20, 21), "a", 2, &["10.0.0.1"])
        .del((22, 23), "a", 2, &[])
        .fail((24, 25), add("a", "p", 1), "FENCED")
        .add((26, 27), "a", 3, "10.0.0.1")
        .del((28, 29), "a", 2, &[])
        .list((30, 31), &[("10.0.0.1", "a"), ("10.0.0.2", "b")]);
    valid(history);
}

#[test]
fn an_unknown_add_may_take_effect_late_or_never() {
    let history = History::new()
        .unknown(0, add("a", "p", 1))
        .unknown(0, add("b", "p", 1))
        .list((1, 2), &[])
        .add((3, 4), "c", 1, "10.0.0.2")
        .add_again((10, 12), "a", 1, "10.0.0.1")
        .list((20, 21), &[("10.0.0.1", "a"), ("10.0.0.2", "c")])
        .abort((30, 31), "b", 1, &[])
        .fail((32, 33), add("b", "p", 1), "FENCED");
    valid(history);
}

#[test]
fn an_unknown_del_may_take_effect_late_or_never() {
    let history = History::new()
        .add((0, 1), "a", 1, "10.0.0.1")
        .unknown(2, del("a", 2))
        .list((3, 4), &[("10.0.0.1", "a")])
        .add((50, 51), "b", 1, "10.0.0.1")
        .add((60, 61), "c", 1, "10.0.0.2")
        .unknown(62, del("c", 2))
        .list((90, 91), &[("10.0.0.1", "b"), ("10.0.0.2", "c")]);
    valid(history);
}

#[test]
fn the_abort_of_an_unknown_add_frees_what_it_made() {
    let history = History::new()
        .unknown(0, add("a", "p", 1))
        .abort((5, 6), "a", 1, &["10.0.0.1"])
        .add((7, 8), "b", 1, "10.0.0.1")
        .add((9, 10), "a", 2, "10.0.0.2")
        .abort((11, 12), "a", 1, &[])
        .list((13, 14), &[("10.0.0.1", "b"), ("10.0.0.2", "a")]);
    valid(history);
}

#[test]
fn a_newer_sandbox_inherits_the_address() {
    let history = History::new()
        .ok((0, 1), add_for_pod("a", "uid", 1), assigned(2, "10.0.0.1"))
        .ok((2, 3), add_for_pod("b", "uid", 2), assigned(3, "10.0.0.1"))
        .del((4, 5), "a", 3, &[])
        .list((6, 7), &[("10.0.0.1", "b")]);
    valid(history);
}

#[test]
fn unknown_adds_may_fill_a_pool() {
    let history = History::new()
        .fill(&["a", "b", "c", "d", "e"])
        .unknown(20, add("f", "p", 1))
        .fail((30, 31), add("g", "p", 1), "POOL_EXHAUSTED");
    valid(history);
}

#[test]
fn two_owners_of_an_address_break_g1() {
    let history = History::new().add((0, 1), "a", 1, "10.0.0.1").add((2, 3), "b", 1, "10.0.0.1");
    assert_eq!(history.guarantees(ownership::check), ["G1"]);
    assert_eq!(broken(history), ["G1"]);
}

#[test]
fn a_sandbox_of_another_pod_must_not_take_addresses_over() {
    let history = History::new()
        .ok((0, 1), add_for_pod("a", "uid", 1), assigned(2, "10.0.0.1"))
        .ok((2, 3), add_for_pod("b", "other", 2), assigned(3, "10.0.0.1"));
    assert_eq!(history.guarantees(ownership::check), ["G1"]);
    assert_eq!(broken(history), ["G1"]);
}

#[test]
fn an_add_of_an_older_sandbox_breaks_g5() {
    let history = History::new()
        .ok((0, 1), add_for_pod("b", "uid", 2), assigned(2, "10.0.0.1"))
        .ok((2, 3), add_for_pod("a", "uid", 1), assigned(3, "10.0.0.2"));
    assert_eq!(broken(history), ["G5"]);
}

#[test]
fn a_repeated_add_with_another_address_breaks_g3() {
    let history =
        History::new().add((0, 1), "a", 1, "10.0.0.1").add_again((2, 3), "a", 1, "10.0.0.2");
    assert_eq!(broken(history), ["G3"]);
}

#[test]
fn an_existing_allocation_reported_as_new_breaks_g3() {
    let history = History::new().add((0, 1), "a", 1, "10.0.0.1").add((2, 3), "a", 2, "10.0.0.1");
    assert_eq!(broken(history), ["G3"]);
}

#[test]
fn a_del_that_frees_the_wrong_addresses_breaks_g4() {
    let history = History::new().add((0, 1), "a", 1, "10.0.0.1").del(
        (2, 3),
        "a",
        2,
        &["10.0.0.1", "10.0.0.2"],
    );
    assert_eq!(broken(history), ["G4"]);
}

#[test]
fn an_add_older_than_its_fence_breaks_g5() {
    let history = History::new()
        .add((0, 1), "a", 1, "10.0.0.1")
        .del((2, 3), "a", 2, &["10.0.0.1"])
        .add((4, 5), "a", 1, "10.0.0.1");
    assert_eq!(broken(history), ["G5"]);
    let history = History::new().abort((2, 3), "a", 1, &[]).add((4, 5), "a", 1, "10.0.0.1");
    assert_eq!(broken(history), ["G5"]);
}

#[test]
fn a_del_or_abort_that_ends_a_newer_add_breaks_g7() {
    let history = History::new().add((0, 1), "a", 5, "10.0.0.1").del((2, 3), "a", 2, &["10.0.0.1"]);
    assert_eq!(broken(history), ["G7"]);
    let history = History::new()
        .add((0, 1), "a", 1, "10.0.0.1")
        .add_again((2, 3), "a", 2, "10.0.0.1")
        .abort((4, 5), "a", 2, &["10.0.0.1"]);
    assert_eq!(broken(history), ["G7"]);
}

#[test]
fn a_del_that_frees_an_address_never_assigned_breaks_g2() {
    let history = History::new().del((2, 3), "a", 2, &["10.0.0.1"]);
    assert_eq!(broken(history), ["G2"]);
}

#[test]
fn a_del_or_abort_that_does_not_find_an_allocation_breaks_g9() {
    let history = History::new().add((0, 1), "a", 1, "10.0.0.1").del((2, 3), "a", 2, &[]);
    assert_eq!(broken(history), ["G9"]);
    let history = History::new().add((0, 1), "a", 1, "10.0.0.1").abort((2, 3), "a", 1, &[]);
    assert_eq!(broken(history), ["G9"]);
}

#[test]
fn an_existing_allocation_that_was_never_created_breaks_g3() {
    let history = History::new().add_again((0, 1), "a", 1, "10.0.0.1");
    assert_eq!(broken(history), ["G3"]);
}

#[test]
fn a_listing_without_an_owner_breaks_g8_and_the_last_one_g9() {
    let mut history = History::new().add((0, 1), "a", 1, "10.0.0.1").list((2, 3), &[]);
    assert_eq!(broken(history.clone()), ["G9"]);
    history = history.add((4, 5), "b", 1, "10.0.0.2");
    assert_eq!(broken(history), ["G8"]);
}

#[test]
fn a_listing_of_an_owner_that_never_asked_breaks_g2() {
    let history = History::new()
        .add((0, 1), "a", 1, "10.0.0.1")
        .list((2, 3), &[("10.0.0.1", "a"), ("10.0.0.2", "z")]);
    assert_eq!(broken(history), ["G2"]);
}

#[test]
fn a_read_of_an_old_state_breaks_g8() {
    let history = History::new()
        .add((0, 1), "a", 1, "10.0.0.1")
        .ok((2, 3), add("b", "p", 1), assigned(3, "10.0.0.2"))
        .ok((4, 5), list("p"), listed(2, &[("10.0.0.1", "a")]))
        .add((6, 7), "c", 1, "10.0.0.3");
    assert_eq!(broken(history), ["G8"]);
}

#[test]
fn two_writes_at_one_revision_break_g9() {
    let history = History::new().add((0, 1), "a", 1, "10.0.0.1").ok(
        (0, 1),
        add("b", "p", 1),
        assigned(2, "10.0.0.2"),
    );
    assert_eq!(history.guarantees(witness::check), ["G9"]);
}

#[test]
fn unfounded_refusals_leave_no_order() {
    let history = History::new().add((0, 1), "a", 1, "10.0.0.1").fail(
        (2, 3),
        add("b", "p", 1),
        "POOL_EXHAUSTED",
    );
    no_order(history);
    let history =
        History::new().add((0, 1), "a", 1, "10.0.0.1").fail((2, 3), add("a", "p", 2), "FENCED");
    no_order(history);
}

#[test]
fn the_finding_names_the_answer_that_no_order_explains() {
    let history = History::new()
        .add((0, 1), "a", 1, "10.0.0.1")
        .add((2, 3), "b", 1, "10.0.0.1")
        .add((4, 5), "c", 1, "10.0.0.3");
    let verdict = history.check(linear::check);
    // Operation 0 created the pool.
    assert_eq!(verdict.findings[0].operations, [2]);
}

#[test]
fn a_listing_of_several_pages_shows_one_moment_only_if_nothing_changes() {
    let listed = |owners: usize, then: bool| {
        let strangers: Vec<String> =
            (0..owners).map(|n| format!("10.1.{}.{}", n / 250, n % 250)).collect();
        let strangers: Vec<(&str, &str)> =
            strangers.iter().map(|one| (one.as_str(), "z")).collect();
        let mut history = History::new().add((0, 1), "a", 1, "10.0.0.1").list((2, 3), &strangers);
        if then {
            history = history.add((4, 5), "b", 1, "10.0.0.2");
        }
        history.check(witness::check).findings.is_empty()
    };
    assert!(listed(1_001, true));
    assert!(!listed(1_000, true) && !listed(1_001, false));
}
