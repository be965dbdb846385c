use super::*;
use crate::checker::tests::history::*;
use crate::history::call::Read;

#[track_caller]
fn valid(history: History) {
    assert_eq!(history.findings(check), Vec::<String>::new());
}

#[track_caller]
fn broken(history: History, expected: &[&str]) {
    assert_eq!(history.findings(check), expected);
}

#[test]
fn reads_of_what_was_written_are_valid() {
    valid(
        start()
            .ok((40, 50), list("p"), listed(5, &[("10.0.0.1", "a")]))
            .ok((40, 55), count("p"), counted(5, 14, 1))
            .ok((60, 70), del("a", 2), freed(6, &["10.0.0.1"]))
            .ok((80, 90), list("p"), listed(6, &[]))
            .ok((80, 90), count("p"), counted(7, 14, 0))
            .ok((80, 95), stale("p"), listed(5, &[("10.0.0.1", "a")]))
            // From a replica that was restarted.
            .ok((100, 110), stale("p"), listed(2, &[])),
    );
}

#[test]
fn a_history_without_reads_leaves_the_outcome_unknown() {
    assert_eq!(start().check(check).outcome, Outcome::Unknown);
}

#[test]
fn a_read_older_than_an_acknowledged_write_breaks_g8() {
    broken(start().ok((40, 50), list("p"), listed(4, &[])), &["G8 [1, 2]"]);
    broken(start().ok((40, 50), count("p"), counted(4, 14, 0)), &["G8 [1, 2]"]);
    // It started before the ADD was acknowledged.
    valid(start().ok((29, 50), list("p"), listed(4, &[])));
}

#[test]
fn a_read_older_than_an_earlier_read_breaks_g8() {
    let reads = |second| {
        start().ok((40, 50), list("p"), listed(9, &[("10.0.0.1", "a")])).ok(
            (60, 70),
            second,
            listed(8, &[("10.0.0.1", "a")]),
        )
    };
    broken(reads(list("p")), &["G8 [2, 3]"]);
    valid(reads(stale("p")));
    // Also after a stale read: what it showed was committed.
    let stale_first = start().ok((40, 50), stale("p"), listed(9, &[("10.0.0.1", "a")])).ok(
        (60, 70),
        count("p"),
        counted(8, 14, 1),
    );
    broken(stale_first, &["G8 [2, 3]"]);
}

#[test]
fn a_write_older_than_an_earlier_read_breaks_g8() {
    let read = start().ok((40, 50), list("p"), listed(9, &[("10.0.0.1", "a")]));
    // The second finding: the listing should have shown the address.
    let twice = ["G8 [2, 3]", "G8 [2, 3]"];
    broken(read.ok((60, 70), add("b", "p", 2), assigned(8, "10.0.0.2")), &twice);
}

#[test]
fn a_read_with_content_of_another_revision_breaks_g8() {
    // The revision is current, but the content is older.
    broken(start().ok((40, 50), list("p"), listed(5, &[])), &["G8 [1, 2]"]);
    let released = || start().ok((60, 70), del("a", 2), freed(6, &["10.0.0.1"]));
    let old = &[("10.0.0.1", "a")];
    broken(released().ok((80, 90), list("p"), listed(6, old)), &["G8 [2, 3]"]);
    broken(released().ok((80, 90), stale("p"), listed(7, old)), &["G8 [2, 3]"]);
    broken(released().ok((80, 90), stale("p"), listed(4, old)), &["G8 [3]", "G8 [1, 3]"]);
}

#[test]
fn a_listed_owner_that_never_asked_breaks_g8() {
    let listing = listed(5, &[("10.0.0.1", "a"), ("10.0.0.2", "x")]);
    broken(start().ok((40, 50), list("p"), listing), &["G8 [2]"]);
    // Addresses of another pool must not be listed.
    let other = start().create((11, 12), 2, pool("q", "10.1.0.0/28"));
    broken(other.ok((40, 50), list("q"), listed(5, &[("10.0.0.1", "a")])), &["G8 [3]"]);
}

#[test]
fn listings_and_counters_of_one_revision_must_agree() {
    let both = |allocated| {
        start()
            .unknown(35, add("b", "p", 2))
            .ok((40, 50), list("p"), listed(6, &[("10.0.0.1", "a")]))
            .ok((60, 70), count("p"), counted(6, 14, allocated))
    };
    valid(both(1));
    broken(both(2), &["G8 [4]"]);
}

#[test]
fn unknown_writes_widen_the_limits_of_counters() {
    let open = |allocated| {
        start().unknown(35, add("b", "p", 2)).unknown(35, del("a", 2)).ok(
            (40, 50),
            count("p"),
            counted(7, 14, allocated),
        )
    };
    for allocated in 0..=2 {
        valid(open(allocated));
    }
    broken(open(3), &["G8 [4]"]);
    broken(start().ok((40, 50), count("p"), counted(7, 14, 0)), &["G8 [2]"]);
}

#[test]
fn capacity_and_cool_down_must_match_the_definition() {
    broken(start().ok((40, 50), count("p"), counted(7, 16, 1)), &["G8 [2]"]);
    let cooling = Answer::Count { revision: revision(7), capacity: 14, allocated: 1, cooling: 3 };
    broken(start().ok((40, 50), count("p"), cooling), &["G8 [2]"]);
}

#[test]
fn unknown_writes_explain_differences_between_reads() {
    let both = [("10.0.0.1", "a"), ("10.0.0.2", "b")];
    let open = || start().unknown(32, add("b", "p", 2));
    // It takes effect between the reads, long after the client gave up.
    valid(open().ok((40, 50), list("p"), listed(6, &both[..1])).ok(
        (60, 70),
        list("p"),
        listed(9, &both),
    ));
    // It took effect, and nothing can have undone it.
    broken(
        open().ok((40, 50), list("p"), listed(6, &both)).ok(
            (60, 70),
            list("p"),
            listed(9, &both[..1]),
        ),
        &["G8 [3, 4]"],
    );
    valid(open().unknown(33, abort("b", 2)).ok((40, 50), list("p"), listed(6, &both)).ok(
        (60, 70),
        list("p"),
        listed(9, &both[..1]),
    ));
    // It had not started at the time of the read.
    broken(
        start().ok((40, 50), list("p"), listed(6, &both)).unknown(60, add("b", "p", 2)),
        &["G8 [2]"],
    );
}

#[test]
fn a_fenced_write_cannot_take_effect() {
    let ended = |addresses: &[&str]| {
        start().unknown(32, add("b", "p", 2)).ok((34, 36), del("b", 3), freed(7, addresses))
    };
    let fenced = || ended(&[]);
    let late = [("10.0.0.1", "a"), ("10.0.0.2", "b")];
    broken(fenced().ok((40, 50), list("p"), listed(9, &late)), &["G8 [3, 4]"]);
    // It took effect before the DEL, whose answer shows the address.
    let stale_read = |history: History| {
        history.ok((40, 50), stale("p"), listed(6, &late)).ok(
            (60, 70),
            list("p"),
            listed(7, &late[..1]),
        )
    };
    valid(stale_read(ended(&["10.0.0.2"])));
    broken(stale_read(fenced()), &["G8 [3, 4]"]);
    // A newer ADD is not fenced.
    valid(fenced().unknown(37, add("b", "p", 4)).ok((40, 50), list("p"), listed(9, &late)));
}

#[test]
fn answers_to_writes_show_a_lost_allocation_without_any_read() {
    let again = start().ok((40, 50), add("a", "p", 3), assigned(7, "10.0.0.4"));
    let read = |history: History| history.ok((60, 70), stale("p"), listed(1, &[]));
    broken(read(again), &["G9 [1, 2]"]);
    let repeated = start().ok((40, 50), add("a", "p", 3), existing(7, "10.0.0.1"));
    valid(read(repeated));
    // A DEL that is older than the ADD has no effect.
    let old = start().ok((40, 50), del("a", 0), freed(7, &[]));
    valid(old.ok((60, 70), list("p"), listed(9, &[("10.0.0.1", "a")])));
}

#[test]
fn the_note_counts_unresolved_writes() {
    let history = start()
        .unknown(32, add("b", "p", 2))
        .unknown(33, add("c", "p", 3))
        .ok((34, 36), del("c", 4), freed(7, &[]))
        .ok((40, 50), list("p"), listed(7, &[("10.0.0.1", "a")]));
    let note = history.check(check).note;
    assert!(note.starts_with("2 writes with unknown outcome, 1 of them unresolved"), "{note}");
}

#[test]
fn a_pool_without_a_definition_leaves_the_outcome_unknown() {
    let verdict = start().ok((40, 50), list("q"), listed(5, &[])).check(check);
    assert_eq!(verdict.outcome, Outcome::Unknown, "{verdict:?}");
    let by_position =
        Call::Count { pool: "p".to_owned(), read: Read { stale: false, replica: Some(2) } };
    valid(start().ok((40, 50), by_position, counted(5, 14, 1)));
}
