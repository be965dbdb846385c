//! Who may own an address: G1, cool-down, one sandbox for each pod interface, and survivors of a lost cluster.

use super::*;
use crate::event::FaultStage;

#[test]
fn g1_two_interfaces_use_one_address() {
    let (a, b) = (container("a"), container("b"));
    let mut run = ScriptedRun::new();
    run.add_and_up(&a, 5, 1, 3);
    run.call(del(&a, 6), unknown());
    run.add_and_up(&b, 7, 1, 4);
    run.breaks("G1", "at the same time");
}

#[test]
fn g1_an_address_is_listed_twice() {
    let (a, b) = (container("a"), container("b"));
    let run = || {
        let mut run = ScriptedRun::new();
        run.add(&a, 5, 1, 3, true);
        run.call(add(&b, "", 6), unknown());
        run
    };
    let mut listed = run();
    listed.list(&[(1, &a), (1, &b)], 4);
    listed.breaks("G1", "listed twice");
    let mut held = run();
    held.replica_holds(&[(1, &a), (1, &b)], 4, 7);
    held.breaks("G1", "listed twice");
}

#[test]
fn g1_an_address_changes_its_owner_only_if_a_request_may_have_released_it() {
    let (a, b) = (container("a"), container("b"));
    let run = |release: Option<(Action, Answer)>| {
        let mut run = ScriptedRun::new();
        run.add(&a, 5, 1, 3, true);
        if let Some((action, answer)) = release {
            run.call(action, answer);
        }
        run.add(&b, 7, 1, 5, true);
        run
    };
    let not_done = || Answer::NotDone { why: "no leader".to_owned() };
    let none = |index| Answer::Released { addresses: Vec::new(), revision: revision(index) };
    let collect = |index| Action::Collect {
        node: "n".to_owned(),
        victims: vec![(a.clone(), revision(index))],
    };
    run(Some((del(&a, 6), unknown()))).is_fine();
    run(Some((del(&a, 6), Answer::Spooled))).is_fine();
    run(Some((abort(&a, 5), unknown()))).is_fine();
    run(Some((retire_node(), unknown()))).is_fine();
    run(Some((collect(3), none(4)))).is_fine();
    let message = "no request had released it";
    run(None).breaks("G1", message);
    run(Some((del(&a, 6), not_done()))).breaks("G1", message);
    run(Some((del(&a, 4), unknown()))).breaks("G1", message);
    run(Some((abort(&a, 6), unknown()))).breaks("G1", message);
    run(Some((collect(2), none(4)))).breaks("G1", message);
    // If the network duplicated the DEL, one copy may have failed and the other one released the address.
    let mut duplicated = run(Some((del(&a, 6), not_done())));
    let (kind, stage) = ("link-duplicating", FaultStage::Began);
    duplicated.record(RunEvent::Fault { kind, stage, detail: String::new() });
    duplicated.is_fine();
}

#[test]
fn g1_a_later_request_does_not_explain_an_earlier_change_of_owner() {
    let (a, b) = (container("a"), container("b"));
    let mut run = ScriptedRun::new();
    run.add(&a, 5, 1, 3, true);
    run.add(&b, 7, 1, 5, true);
    run.call(del(&a, 8), unknown());
    run.breaks("G1", "no request had released it");
}

#[test]
fn a_released_address_rests_before_another_pod_gets_it() {
    let (a, b) = (container("a"), container("b"));
    let run = |rest_ms: u64, uids: [&str; 2]| {
        let mut run = ScriptedRun::new();
        run.call(add_from(&a, uids[0], 5, &["slow"]), allocated(&[101], 3));
        run.del(&a, 6, &[101], 4);
        run.now += rest_ms * MS;
        run.call(add_from(&b, uids[1], 7, &["slow"]), allocated(&[101], 5));
        run
    };
    run(1_000, ["u", "v"]).is_fine();
    run(900, ["u", "v"]).breaks("cool-down", "the cool-down is 2000 ms");
    run(0, ["u", "u"]).is_fine();
    run(0, ["", ""]).breaks("cool-down", "the cool-down is 2000 ms");
}

#[test]
fn only_one_sandbox_of_a_pod_interface_owns_addresses() {
    let (a, b) = (container("a"), container("b"));
    let run = |uids: [&str; 2]| {
        let mut run = ScriptedRun::new();
        run.call(add(&a, uids[0], 5), allocated(&[1], 3));
        run.call(add(&b, uids[1], 6), allocated(&[2], 4));
        run.list(&[(1, &a), (2, &b)], 4);
        run
    };
    run(["u", "v"]).is_fine();
    run(["", ""]).is_fine();
    run(["u", "u"]).breaks("one-sandbox", "for the same pod interface");
    // The newer sandbox may take the address over.
    let mut taken_over = ScriptedRun::new();
    taken_over.call(add(&a, "u", 5), allocated(&[1], 3));
    taken_over.call(add(&b, "u", 6), allocated(&[1], 4));
    taken_over.is_fine();
}

#[test]
fn a_container_that_survives_a_lost_cluster_keeps_its_address() {
    let (old, survivor, new) = (container("old"), container("survivor"), container("new"));
    let mut run = ScriptedRun::new();
    run.add_and_up(&old, 1, 10, 3);
    run.down(&old);
    run.del(&old, 2, &[10], 4);
    run.add_and_up(&survivor, 3, 10, 5);
    run.record(RunEvent::AllDisksLost);
    // The backup is older than the DEL, so it names the old owner until the node has reported.
    run.list(&[(10, &old)], 4);
    let of_node = Answer::Listed { rows: Vec::new(), revision: revision(5) };
    run.call(Action::List { node: Some("n".to_owned()) }, of_node);
    run.list(&[(10, &survivor)], 6);
    let reported = run.events.len();
    run.call(abort(&survivor, 4), Answer::Released { addresses: vec![], revision: revision(7) });
    run.list(&[(10, &survivor)], 8);
    run.down(&survivor);
    run.del(&survivor, 5, &[10], 9);
    run.is_fine();

    run.events.truncate(reported);
    run.add(&new, 6, 10, 8, true);
    run.breaks("G1", "no request had released it");
    run.up(&new, &[10]);
    run.breaks("G1", "at the same time");
}

#[test]
fn the_report_of_one_address_ends_a_whole_allocation_of_the_backup() {
    let (old, survivor) = (container("old"), container("survivor"));
    let recovered = |reused: u8| {
        let mut run = ScriptedRun::new();
        let addresses = vec![ip(10), ip(11)];
        let answer = Answer::Allocated { addresses, revision: revision(3), fresh: true };
        run.call(add_from(&old, "", 1, &["pods", "pods"]), answer);
        run.del(&old, 2, &[10, 11], 4);
        run.add_and_up(&survivor, 3, reused, 5);
        run.record(RunEvent::AllDisksLost);
        run.list(&[(10, &old), (11, &old)], 3);
        run.list(&[(reused, &survivor)], 6);
        run
    };
    recovered(10).is_fine();
    recovered(12).breaks("G9", "no request had released it");
}

#[test]
fn a_launcher_pod_ends_one_of_the_backup_only_if_that_has_lost_its_identity() {
    let (old, survivor) = (container("old"), container("survivor"));
    let recovered = |is_nameless: bool| {
        let mut run = ScriptedRun::new();
        let of_vm = |mut action: Action| {
            if let Action::Add { identity, .. } = &mut action {
                *identity = Some(Identity::Vm("web".into()));
            }
            action
        };
        let both = |index, fresh| Answer::Allocated {
            addresses: vec![ip(10), ip(11)],
            revision: revision(index),
            fresh,
        };
        run.call(of_vm(add_from(&old, "", 1, &["pods", "pods"])), both(3, true));
        let again = add_from(&old, "", 2, &["pods", "pods"]);
        run.call(if is_nameless { again } else { of_vm(again) }, both(4, false));
        run.del(&old, 3, &[10, 11], 5);
        run.call(of_vm(add(&survivor, "", 4)), allocated(&[10], 6));
        run.up(&survivor, &[10]);
        run.record(RunEvent::AllDisksLost);
        run.list(&[(10, &old), (11, &old)], 4);
        run.list(&[(10, &survivor)], 7);
        run
    };
    recovered(true).is_fine();
    recovered(false).breaks("G9", "no request had released it");
}

#[test]
fn an_interface_that_was_added_again_loses_its_old_allocation_only_if_it_has_ended() {
    let (replugged, survivor) = (container("replugged"), container("survivor"));
    let recovered = |reused: u8, has_ended: bool| {
        let mut run = ScriptedRun::new();
        run.add(&replugged, 1, 10, 3, true);
        let addresses = [ip(11)].into();
        run.record(RunEvent::LauncherKeeps { attachment: replugged.clone(), addresses });
        run.up(&replugged, &[10]);
        run.down(&replugged);
        run.del(&replugged, 2, &[10], 4);
        run.add_and_up(&replugged, 3, 10, 5);
        run.add_and_up(&survivor, 4, reused, 6);
        run.record(RunEvent::AllDisksLost);
        run.list(&[(10, &replugged)], 3);
        if has_ended {
            run.down(&replugged);
        }
        run.list(&[(reused, &survivor)], 7);
        run
    };
    recovered(11, true).is_fine();
    recovered(11, false).breaks("G7", "which still uses it");
    recovered(12, true).breaks("G9", "no request had released it");
}

#[test]
fn a_running_container_owns_its_address_after_a_recovery() {
    let survivor = container("a");
    let recovered = |rows: &[(u8, &Attachment)]| {
        let mut run = ScriptedRun::new();
        run.add_and_up(&survivor, 1, 10, 3);
        run.record(RunEvent::AllDisksLost);
        run.leader_holds(RangeService::Unserved, true);
        run.leader_holds(RangeService::Unserved, false);
        run.list(rows, 4);
        run
    };
    recovered(&[(10, &survivor)]).is_fine();
    recovered(&[]).breaks("G7", "after the recovery");
}
