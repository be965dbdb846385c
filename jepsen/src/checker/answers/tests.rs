//! Small histories, each with one fault.

use super::check;
use crate::checker::Outcome;
use crate::checker::tests::history::*;
use crate::history::call::Call;

/// An ADD of `a` for a number of slots in the pool, optionally for specific addresses.
fn ask(slots: usize, requested: &[&str], pod: &str) -> Call {
    add_for("a", pod, &vec![&["p"][..]; slots], requested, 5)
}

fn answered(call: Call, addresses: &[&str]) -> History {
    History::new().ok((1, 2), call, assigned_all(9, addresses))
}

fn refused(call: Call, reason: &str) -> History {
    History::new().add((1, 2), "z", 1, "10.0.0.1").fail((3, 4), call, reason)
}

#[test]
fn each_slot_has_one_address() {
    let two = || ask(2, &[], "");
    assert!(answered(two(), &["10.0.0.1", "10.0.0.2"]).guarantees(check).is_empty());
    assert_eq!(answered(two(), &["10.0.0.1"]).guarantees(check), ["G4"]);
    let one = ask(1, &[], "");
    assert_eq!(answered(one, &["10.0.0.1", "10.0.0.2"]).guarantees(check), ["G4"]);
}

#[test]
fn an_address_must_be_in_a_requested_pool() {
    for outside in ["192.168.7.7", "10.0.0.7", "10.0.0.0", "nonsense"] {
        let one = ask(1, &[], "");
        assert_eq!(answered(one, &[outside]).guarantees(check), ["pool"], "{outside}");
    }
    let history = History::new()
        .add((1, 2), "a", 1, "10.0.0.1")
        .list((3, 4), &[("10.0.0.1", "a"), ("10.0.0.9", "a")]);
    assert_eq!(history.guarantees(check), ["pool"]);
}

#[test]
fn a_requested_address_must_be_assigned_or_refused() {
    let specific = || ask(1, &["10.0.0.3"], "");
    assert!(answered(specific(), &["10.0.0.3"]).guarantees(check).is_empty());
    assert_eq!(answered(specific(), &["10.0.0.2"]).guarantees(check), ["requested"]);
}

#[test]
fn address_taken_needs_a_possible_owner() {
    let specific = |address| ask(1, &[address], "");
    assert!(refused(specific("10.0.0.1"), "ADDRESS_TAKEN").guarantees(check).is_empty());
    assert_eq!(refused(specific("10.0.0.2"), "ADDRESS_TAKEN").guarantees(check), ["requested"]);
    let any = ask(1, &[], "");
    assert_eq!(refused(any, "ADDRESS_TAKEN").guarantees(check), ["requested"]);

    let unknown = History::new().unknown(1, add("z", "p", 1)).fail(
        (3, 4),
        specific("10.0.0.2"),
        "ADDRESS_TAKEN",
    );
    assert!(unknown.guarantees(check).is_empty());

    let freed = |release| {
        let history = History::new()
            .add((1, 2), "z", 1, "10.0.0.1")
            .del(release, "z", 2, &["10.0.0.1"])
            .fail((5, 6), specific("10.0.0.1"), "ADDRESS_TAKEN");
        history.guarantees(check)
    };
    assert_eq!(freed((3, 4)), ["requested"]);
    assert!(freed((3, 6)).is_empty(), "the DEL was still running");
}

#[test]
fn only_a_pod_with_a_reservation_waits_without_asking() {
    let (first, identity) = ("10.0.0.1".to_owned(), "default/db".to_owned());
    let waits = |pod| {
        let reserve =
            Call::Reserve { last: first.clone(), first: first.clone(), identity: identity.clone() };
        History::new()
            .unknown(1, reserve)
            .fail((3, 4), ask(1, &[], pod), "ADDRESS_TAKEN")
            .guarantees(check)
    };
    assert!(waits("db").is_empty());
    assert_eq!(waits("web"), ["requested"]);
}

#[test]
fn address_outside_pools_needs_an_address_outside() {
    let specific = |address| ask(1, &[address], "");
    assert!(refused(specific("10.0.0.9"), "ADDRESS_OUTSIDE_POOLS").guarantees(check).is_empty());
    let inside = refused(specific("10.0.0.2"), "ADDRESS_OUTSIDE_POOLS").guarantees(check);
    assert_eq!(inside, ["requested"]);
}

#[test]
fn a_refusal_needs_a_cause() {
    let plain = |pod| ask(1, &[], pod);
    assert_eq!(refused(plain(""), "FENCED").guarantees(check), ["G3"]);
    assert_eq!(refused(plain("uid"), "SUPERSEDED").guarantees(check), ["G3"]);
    assert_eq!(refused(plain(""), "STALE_EPOCH").guarantees(check), ["G5"]);

    let fenced = History::new().unknown(1, del("a", 5)).fail((3, 4), plain(""), "FENCED");
    assert!(fenced.guarantees(check).is_empty());

    for reason in ["SUPERSEDED", "FENCED"] {
        let superseded = History::new()
            .ok((1, 2), add_for_pod("b", "uid", 6), assigned(2, "10.0.0.1"))
            .fail((3, 4), plain("uid"), reason);
        assert!(superseded.guarantees(check).is_empty(), "{reason}");
    }
}

#[test]
fn an_unknown_reason_leaves_the_outcome_unknown() {
    let verdict = refused(ask(1, &[], ""), "NEWS").check(check);
    assert_eq!(verdict.outcome, Outcome::Unknown, "{verdict:?}");
}

#[test]
fn a_listed_owner_that_never_asked_breaks_g2() {
    let history = History::new()
        .add((1, 2), "a", 1, "10.0.0.1")
        .list((3, 4), &[("10.0.0.1", "a"), ("10.0.0.2", "z")]);
    assert_eq!(history.guarantees(check), ["G2"]);
}

/// Five of the six addresses have owners; the cool-down is one day.
fn almost_full() -> History {
    History::with_cool_down(86_400_000).fill(&["a", "b", "c", "d", "e"])
}

#[test]
fn pool_exhausted_needs_all_addresses_in_use() {
    let history = almost_full().fail((10, 11), add("y", "p", 1), "POOL_EXHAUSTED");
    assert_eq!(history.guarantees(check), ["exhausted"]);

    let history = almost_full().unknown(9, add("f", "p", 1)).fail(
        (10, 11),
        add("y", "p", 1),
        "POOL_EXHAUSTED",
    );
    assert!(history.guarantees(check).is_empty());

    let history = almost_full().add((8, 12), "f", 1, "10.0.0.6").fail(
        (10, 11),
        add("y", "p", 1),
        "POOL_EXHAUSTED",
    );
    assert!(history.guarantees(check).is_empty());
}

#[test]
fn addresses_released_long_ago_are_free_unless_the_cluster_had_no_leader() {
    let released = |asked: u64| {
        almost_full().add((8, 9), "f", 1, "10.0.0.6").del((20, 21), "f", 2, &["10.0.0.6"]).fail(
            (asked, asked + 1),
            add("y", "p", 1),
            "POOL_EXHAUSTED",
        )
    };
    assert!(released(10_000).guarantees(check).is_empty());
    assert_eq!(released(30_000).guarantees(check), ["exhausted"]);
    let without_leader = released(30_000).fault((1_000, 29_000), "kill-leader", true);
    assert!(without_leader.guarantees(check).is_empty());
    let assigned_again = released(30_000).add((29_000, 29_001), "g", 1, "10.0.0.6");
    assert!(assigned_again.guarantees(check).is_empty());
}
