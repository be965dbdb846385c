//! What a caller may be answered, and when: G2, G3, G4 and G10.

use super::*;

#[test]
fn g2_an_interface_uses_only_addresses_of_an_answer() {
    let a = container("a");
    let mut unanswered = ScriptedRun::new();
    unanswered.call(add(&a, "", 5), unknown());
    unanswered.up(&a, &[1]);
    unanswered.breaks("G2", "no ADD was answered with these addresses");
    let mut other = ScriptedRun::new();
    other.add(&a, 5, 1, 3, true);
    other.up(&a, &[2]);
    other.breaks("G2", "no ADD was answered with these addresses");
    let mut guessed = ScriptedRun::new();
    guessed.add(&a, 5, 1, 0, true);
    guessed.breaks("G2", "without a revision");
}

#[test]
fn g2_an_owner_has_sent_an_add() {
    let a = container("a");
    let mut run = ScriptedRun::new();
    run.list(&[(1, &a)], 3);
    run.breaks("G2", "never sent an ADD");
}

#[test]
fn g3_a_repeated_add_gets_the_same_address() {
    let a = container("a");
    let mut other = ScriptedRun::new();
    other.add(&a, 5, 1, 3, true);
    other.add(&a, 6, 2, 4, false);
    other.breaks("G3", "did not get 10.7.0.1 again");
    let mut fresh = ScriptedRun::new();
    fresh.add(&a, 5, 1, 3, true);
    fresh.add(&a, 6, 1, 4, true);
    fresh.breaks("G3", "as a new address");
}

#[test]
fn g3_a_pod_keeps_its_addresses_when_its_node_is_renamed() {
    let attachment = container("a");
    let gets = |address| {
        let mut run = ScriptedRun::new();
        run.add_and_up(&attachment, 5, 1, 3);
        let (attachment, addresses) = (attachment.clone(), [ip(address)].into());
        run.record(RunEvent::RepeatedAfterRename { attachment, addresses });
        run
    };
    gets(1).is_fine();
    gets(2).breaks("G3", "has got other addresses after its node was renamed");
}

#[test]
fn g3_a_report_ends_the_refusal_after_a_rename_unless_the_cluster_loses_it() {
    let refused = |loses_data: bool| {
        let mut run = ScriptedRun::new();
        let since = run.now;
        if loses_data {
            run.record(RunEvent::AllDisksLost);
        }
        run.record(RunEvent::RefusedAfterReport { attachment: container("a"), since });
        run
    };
    refused(true).is_fine();
    refused(false).breaks("G3", "is still refused after its node has reported");
}

#[test]
fn g3_a_del_is_refused_only_for_a_stale_epoch() {
    let a = container("a");
    let refused = |reason: &str| {
        let mut run = ScriptedRun::new();
        run.call(del(&a, 5), Answer::Refused { reason: reason.to_owned() });
        run
    };
    refused("STALE_EPOCH").is_fine();
    refused("FENCED").breaks("G3", "was refused with FENCED");
}

#[test]
fn g4_an_add_gets_one_address_for_each_slot() {
    let a = container("a");
    let answered = |addresses: &[u8]| {
        let mut run = ScriptedRun::new();
        run.call(add_from(&a, "", 5, &["pods", "slow"]), allocated(addresses, 3));
        run
    };
    answered(&[1, 101]).is_fine();
    answered(&[1]).breaks("G4", "an ADD with 2 slots got 1 addresses");
    answered(&[1, 1]).breaks("G4", "the same address for two slots");
    answered(&[101, 1]).breaks("G4", "in none of the pools of its slot");
    let mut part = answered(&[1, 101]);
    part.list(&[(1, &a)], 4);
    part.breaks("G4", "asked for 2 addresses and owns 1");
}

#[test]
fn g10_calls_end_within_their_deadline() {
    let a = container("a");
    let mut run = ScriptedRun::new();
    let call = run.begin(add(&a, "", 5));
    run.is_fine();
    run.now += 1_000 * MS;
    run.record(RunEvent::NodeBooted { node: "m".to_owned() });
    run.breaks("G10", "never ended");
    run.events.pop();
    run.end(call, unknown());
    run.breaks("G10", "ended after its deadline");
}
