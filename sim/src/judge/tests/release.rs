//! When an address may be released, and when it must be: G5, G6 and G7.

use super::*;
use crate::node::SUSPENDED_NS;

#[test]
fn g5_an_add_has_no_effect_after_a_later_del_or_abort() {
    let a = container("a");
    let run = |end: Action, newer_add: bool| {
        let mut run = ScriptedRun::new();
        run.call(add(&a, "", 5), unknown());
        run.call(end, Answer::Released { addresses: Vec::new(), revision: revision(3) });
        run.list(&[], 4);
        if newer_add {
            run.call(add(&a, "", 7), unknown());
        }
        run.list(&[(1, &a)], 5);
        run
    };
    run(del(&a, 6), true).is_fine();
    run(del(&a, 6), false).breaks("G5", "took effect");
    run(abort(&a, 5), true).is_fine();
    run(abort(&a, 5), false).breaks("G5", "took effect");
    let mut answered_late = ScriptedRun::new();
    let call = answered_late.begin(add(&a, "", 5));
    answered_late.del(&a, 6, &[], 3);
    answered_late.end(call, allocated(&[1], 4));
    answered_late.breaks("G5", "took effect");
}

#[test]
fn g5_an_add_that_a_snapshot_has_undone_may_come_after_a_later_del() {
    let a = container("a");
    let added_at = |ns: u64, epoch_of_del: u64| {
        let mut run = ScriptedRun::new();
        run.call(add(&a, "", ns), unknown());
        let stamp = Stamp { epoch: epoch_of_del, ns: 2 * SUSPENDED_NS + 6 };
        let del = Action::Del { attachment: a.clone(), stamp, spooled: false };
        run.call(del, Answer::Released { addresses: Vec::new(), revision: revision(3) });
        run.list(&[], 4);
        run.list(&[(1, &a)], 5);
        run
    };
    added_at(SUSPENDED_NS + 5, 1).is_fine();
    added_at(SUSPENDED_NS + 5, 2).breaks("G5", "took effect");
    added_at(5, 1).breaks("G5", "took effect");
}

#[test]
fn g5_a_report_undoes_an_operators_release_although_a_repeated_add_was_aborted() {
    let a = container("a");
    let released_by = |by: &str| {
        let mut run = ScriptedRun::new();
        let nothing = |index| Answer::Released { addresses: Vec::new(), revision: revision(index) };
        run.add(&a, 5, 1, 3, true);
        run.call(add(&a, "", 6), unknown());
        run.call(abort(&a, 6), nothing(4));
        let action = Action::Collect { node: "n".into(), victims: vec![(a.clone(), revision(3))] };
        run.record(RunEvent::CallBegan { call: 100, by: by.into(), action, within: 1_000 * MS });
        run.end(100, nothing(5));
        run.list(&[], 5);
        run.list(&[(1, &a)], 6);
        run
    };
    released_by("operator").is_fine();
    released_by("n").breaks("G5", "took effect");
}

#[test]
fn g6_only_addresses_of_a_dead_node_wait_for_an_operator() {
    let a = container("a");
    let run = |dead: bool, retired: bool| {
        let mut run = ScriptedRun::new();
        run.add_and_up(&a, 5, 1, 3);
        run.down(&a);
        if dead {
            run.record(RunEvent::NodeDied { node: "n".to_owned(), for_good: true });
        }
        let answer = if retired { Answer::Done { revision: revision(4) } } else { unknown() };
        run.call(retire_node(), answer);
        run.settle();
        run.replica_holds(&[(1, &a)], 5, 7);
        run
    };
    run(true, false).is_fine();
    run(true, true).breaks("G6", "is still allocated to");
    run(false, false).breaks("G6", "is still allocated to");
}

#[test]
fn g6_every_address_is_available_once_all_containers_are_gone() {
    let mut run = ScriptedRun::new();
    run.settle();
    run.record(RunEvent::Refilled { wanted: 6, given: 5 });
    run.breaks("G6", "only 5 of 6 addresses are available");
}

#[test]
fn g7_an_address_in_use_is_not_taken_away() {
    let a = container("a");
    let run = |retired: bool| {
        let mut run = ScriptedRun::new();
        run.add_and_up(&a, 5, 1, 3);
        if retired {
            run.call(retire_node(), unknown());
        }
        run.replica_holds(&[], 4, 7);
        run
    };
    run(true).is_fine();
    run(false).breaks("G7", "was taken away from");
    let mut collected = ScriptedRun::new();
    collected.add_and_up(&a, 5, 1, 3);
    let victims = vec![(a.clone(), revision(3))];
    collected.call(Action::Collect { node: "n".to_owned(), victims }, unknown());
    collected.breaks("G7", "as gone while it is up");
}

#[test]
fn g7_a_late_del_of_a_claim_in_use_is_older_than_its_add() {
    let claim = container("claim-a");
    let mut run = ScriptedRun::new();
    run.add_and_up(&claim, 5, 1, 3);
    run.del(&claim, 4, &[], 4);
    run.is_fine();
    run.del(&claim, 6, &[1], 5);
    run.breaks("G7", "newer than its ADD");
}
