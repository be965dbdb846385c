use super::*;
use crate::checker::tests::history::*;
use crate::history::call::{Pool, Read};

const NETWORK: &str = "10.0.0.0/28";

/// Limits the pool to addresses from .5 on, without .9.
fn narrowed() -> Call {
    let pool = pool("p", NETWORK);
    let exclude = vec!["10.0.0.9".to_owned()];
    Call::UpdatePool { pool: Pool { first: "10.0.0.5".to_owned(), exclude, ..pool } }
}

fn narrow(history: History, when: When, index: u64) -> History {
    history.ok(when, narrowed(), Answer::UpdatePool { revision: revision(index) })
}

fn deletion() -> Call {
    Call::DeletePool { pool: "p".to_owned() }
}

fn delete(history: History, when: When, index: u64) -> History {
    history.ok(when, deletion(), Answer::DeletePool { revision: revision(index) })
}

fn reservation(identity: &str) -> Call {
    let (first, last) = ("10.0.0.2".to_owned(), "10.0.0.4".to_owned());
    Call::Reserve { first, last, identity: identity.to_owned() }
}

fn reserve(history: History, when: When, index: u64, identity: &str) -> History {
    history.ok(when, reservation(identity), Answer::Reserve { revision: revision(index) })
}

fn unreservation() -> Call {
    Call::Unreserve { first: "10.0.0.2".to_owned(), last: "10.0.0.4".to_owned() }
}

fn unreserve(history: History, when: When, index: u64) -> History {
    history.ok(when, unreservation(), Answer::Unreserve { revision: revision(index) })
}

fn reservations(history: History, when: When, index: u64, identities: &[&str]) -> History {
    let range =
        |identity: &&str| ("10.0.0.2".to_owned(), "10.0.0.4".to_owned(), (*identity).to_owned());
    let ranges = identities.iter().map(range).collect();
    let call = Call::Reservations { read: Read::default() };
    history.ok(when, call, Answer::Reservations { revision: revision(index), ranges })
}

#[track_caller]
fn valid(history: History) {
    assert_eq!(history.findings(check), Vec::<String>::new());
}

#[track_caller]
fn broken(history: History, expected: &[&str]) {
    assert_eq!(history.findings(check), expected);
}

#[test]
fn a_pool_may_be_created_changed_and_deleted() {
    let history = narrow(start(), (32, 34), 6)
        .ok((36, 38), add("b", "p", 2), assigned(7, "10.0.0.5"))
        .ok((36, 38), count("p"), counted(7, 9, 2))
        .ok((40, 42), list("p"), listed(7, &[("10.0.0.1", "a"), ("10.0.0.5", "b")]))
        .ok((44, 46), add("a", "p", 3), existing(8, "10.0.0.1"))
        .fail((47, 48), deletion(), "POOL_IN_USE")
        .ok((50, 52), del("a", 4), freed(9, &["10.0.0.1"]))
        .ok((50, 52), del("b", 5), freed(10, &["10.0.0.5"]));
    let history = delete(history, (60, 62), 11).fail((64, 66), add("c", "p", 6), "POOL_NOT_FOUND");
    valid(history.create((70, 72), 12, pool("p", NETWORK)).ok(
        (74, 76),
        add("c", "p", 7),
        assigned(13, "10.0.0.1"),
    ));
}

#[test]
fn an_empty_history_leaves_the_outcome_unknown() {
    assert_eq!(History::default().check(check).outcome, Outcome::Unknown);
}

#[test]
fn assigning_an_address_out_of_bounds_or_excluded_breaks_g8() {
    let history =
        |address| narrow(start(), (32, 34), 6).ok((40, 50), add("b", "p", 2), assigned(8, address));
    valid(history("10.0.0.5"));
    for address in ["10.0.0.4", "10.0.0.9", "10.0.0.15", "10.9.0.5"] {
        broken(history(address), &["G8 [2, 3]"]);
    }
    // The ADD comes before the change in the log, although it was answered later.
    valid(narrow(start(), (32, 34), 6).ok((20, 50), add("b", "p", 2), assigned(4, "10.0.0.4")));
}

#[test]
fn a_change_with_unknown_outcome_allows_old_and_new_definition() {
    for address in ["10.0.0.2", "10.0.0.6"] {
        let open = start().unknown(32, narrowed());
        valid(open.ok((40, 50), add("b", "p", 2), assigned(8, address)));
    }
    let open = start().unknown(32, narrowed());
    broken(open.ok((40, 50), add("b", "p", 2), assigned(8, "10.0.0.15")), &["G8 [0, 2, 3]"]);
    // It may take effect late and override a later change.
    let widen = Call::UpdatePool { pool: pool("p", NETWORK) };
    let widened = narrow(start(), (32, 33), 6).unknown(34, widen).ok(
        (40, 50),
        add("b", "p", 2),
        assigned(8, "10.0.0.2"),
    );
    valid(widened);
    // A change that starts after the ADD was answered cannot have had an effect on it.
    let late =
        start().ok((40, 50), add("b", "p", 2), assigned(8, "10.0.0.15")).unknown(60, narrowed());
    broken(late, &["G8 [0, 2]"]);
}

#[test]
fn assigning_from_a_pool_that_does_not_exist_breaks_g8() {
    let empty = || start().ok((32, 34), del("a", 2), freed(6, &["10.0.0.1"]));
    let after = |history: History| history.ok((40, 50), add("b", "p", 3), assigned(9, "10.0.0.1"));
    broken(after(delete(empty(), (36, 38), 7)), &["G8 [3, 4]"]);
    valid(after(empty().unknown(36, deletion())));
    valid(after(
        delete(empty(), (36, 38), 7).unknown(39, Call::CreatePool { pool: pool("p", NETWORK) }),
    ));
    broken(start().ok((40, 50), add("b", "q", 3), assigned(9, "10.0.0.2")), &["G8 [2]"]);
    // The same holds for listing, changing or deleting it.
    broken(delete(empty(), (36, 38), 7).ok((40, 50), list("p"), listed(9, &[])), &["G8 [4]"]);
    broken(delete(empty(), (36, 38), 7).ok((40, 50), stale("p"), listed(8, &[])), &["G8 [4]"]);
    valid(delete(empty(), (36, 38), 7).ok((40, 50), stale("p"), listed(6, &[])));
    broken(narrow(delete(empty(), (36, 38), 7), (40, 50), 8), &["G8 [4]"]);
    broken(delete(delete(empty(), (36, 38), 7), (40, 50), 8), &["G8 [4]"]);
}

#[test]
fn one_pool_of_a_slot_is_enough() {
    let both = |address| {
        let call = add_for("b", "", &[&["p", "q"]], &[], 2);
        let history = narrow(start().create((11, 12), 2, pool("q", NETWORK)), (32, 34), 6);
        history.ok((40, 50), call, assigned(8, address))
    };
    valid(both("10.0.0.2"));
    broken(both("10.0.0.15"), &["G8 [2, 3, 4]"]);
}

#[test]
fn each_slot_must_get_one_address() {
    let two = assigned_all(8, &["10.0.0.2", "10.0.0.3"]);
    broken(start().ok((40, 50), add("b", "p", 2), two), &["G4 [2]"]);
}

#[test]
fn assigning_an_address_reserved_for_another_identity_breaks_g8() {
    let reserved = |identity| reserve(start(), (32, 34), 6, identity);
    let add = |uid| add_for_pod("b", uid, 2);
    let after = |history: History, uid| history.ok((40, 50), add(uid), assigned(8, "10.0.0.3"));
    broken(after(reserved(""), ""), &["G8 [2, 3]"]);
    broken(after(reserved(""), "db-0"), &["G8 [2, 3]"]);
    broken(after(reserved("default/db-0"), "db-1"), &["G8 [2, 3]"]);
    valid(after(reserved("default/db-0"), "db-0"));
    valid(after(unreserve(reserved(""), (35, 36), 7), ""));
    valid(after(reserved("").unknown(35, unreservation()), ""));
    valid(after(start().unknown(32, reservation("")), ""));
    // Assigned before the reservation.
    valid(reserve(start(), (32, 34), 9, "").ok((40, 50), add(""), assigned(8, "10.0.0.3")));
    // Reserved again after the first reservation ended.
    let again = reserve(unreserve(reserved(""), (32, 34), 6), (35, 36), 7, "");
    broken(after(again, ""), &["G8 [4, 5]"]);
}

#[test]
fn a_take_over_within_a_pod_may_keep_a_reserved_address() {
    let older = History::default().create((0, 10), 1, pool("p", NETWORK)).ok(
        (20, 30),
        add_for_pod("a", "db-0", 1),
        assigned(5, "10.0.0.3"),
    );
    let newer = add_for_pod("b", "db-0", 2);
    valid(reserve(older, (32, 34), 6, "").ok((40, 50), newer, assigned(8, "10.0.0.3")));
}

#[test]
fn lists_of_reservations_must_match_their_log_position() {
    let reserved = || reserve(start(), (32, 34), 6, "default/db-0");
    valid(reservations(reserved(), (40, 50), 6, &["default/db-0"]));
    valid(reservations(reserved(), (40, 50), 5, &[]));
    broken(reservations(reserved(), (40, 50), 6, &[]), &["G8 [2, 3]"]);
    broken(reservations(reserved(), (40, 50), 6, &["default/db-1"]), &["G8 [2, 3]"]);
    broken(reservations(reserved(), (40, 50), 5, &["default/db-0"]), &["G8 [3]"]);
    broken(reservations(start(), (40, 50), 6, &[""]), &["G8 [2]"]);
    let ended = || unreserve(reserved(), (35, 36), 7);
    broken(reservations(ended(), (40, 50), 9, &["default/db-0"]), &["G8 [4]"]);
    valid(reservations(ended(), (40, 50), 9, &[]));
    for open in [&["default/db-0"][..], &[]] {
        valid(reservations(reserved().unknown(35, unreservation()), (40, 50), 9, open));
        valid(reservations(ended().unknown(37, reservation("default/db-0")), (40, 50), 9, open));
    }
}

#[test]
fn deleting_a_pool_with_owners_breaks_g7() {
    broken(delete(start(), (40, 50), 7), &["G7 [1, 2]"]);
    valid(delete(start().unknown(35, del("a", 2)), (40, 50), 7));
    valid(delete(start().ok((35, 36), del("a", 2), freed(6, &["10.0.0.1"])), (40, 50), 7));
    // A DEL that is older than the ADD does not end its allocation.
    broken(delete(start().unknown(35, del("a", 0)), (40, 50), 7), &["G7 [1, 3]"]);
    // There may be no owner.
    let open =
        History::default().create((0, 10), 1, pool("p", NETWORK)).unknown(20, add("a", "p", 1));
    valid(delete(open, (40, 50), 7));
}

#[test]
fn losing_an_address_when_the_pool_shrinks_breaks_g7() {
    let shrunk = || narrow(start(), (32, 34), 6);
    broken(shrunk().ok((40, 50), list("p"), listed(7, &[])), &["G7 [1, 3]"]);
    broken(shrunk().ok((40, 50), list("p"), listed(7, &[("10.0.0.1", "b")])), &["G7 [1, 3]"]);
    valid(shrunk().unknown(35, del("a", 2)).ok((40, 50), list("p"), listed(7, &[])));
    broken(shrunk().ok((40, 50), add("a", "p", 2), assigned(7, "10.0.0.5")), &["G7 [1, 3]"]);
    broken(shrunk().ok((40, 50), add("a", "p", 2), existing(7, "10.0.0.5")), &["G3 [1, 3]"]);
}

#[test]
fn capacity_must_match_the_definition() {
    broken(
        narrow(start(), (32, 34), 6).ok((40, 50), count("p"), counted(6, 14, 1)),
        &["G8 [2, 3]"],
    );
    valid(narrow(start(), (32, 34), 6).ok((40, 50), count("p"), counted(5, 14, 1)));
    for capacity in [14, 9] {
        valid(start().unknown(32, narrowed()).ok((40, 50), count("p"), counted(6, capacity, 1)));
    }
}

#[test]
fn an_acknowledged_pool_that_is_not_found_breaks_g9() {
    let refused = |history: History| history.fail((40, 50), add("b", "p", 2), "POOL_NOT_FOUND");
    broken(refused(start()), &["G9 [0, 2]"]);
    valid(refused(start().unknown(45, deletion())));
    broken(refused(start()).unknown(55, deletion()), &["G9 [0, 2]"]);
    valid(start().fail((5, 8), add("b", "p", 2), "POOL_NOT_FOUND"));
    valid(start().fail((40, 50), stale("p"), "POOL_NOT_FOUND"));
    valid(start().fail((40, 50), list("q"), "POOL_NOT_FOUND"));
}
