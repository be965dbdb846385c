//! Histories written by hand. Times are in seconds, and each operation takes half a second unless it says otherwise.

use super::{OLD_VOLUMES, RESTORE, check, claims, enrolment, subnets};
use crate::checker::Outcome;
use crate::checker::tests::history::History;
use crate::history::call::{Answer, Call, Owner};
use crate::history::site::Ipam::{self, Quorate, Whereabouts};
use crate::history::site::{Act, Job};

const A: &str = "10.0.0.1";
const B: &str = "10.0.0.2";
const NONE: [&str; 0] = [];

struct Site(History);

/// `pod` is `NODE/CONTAINER`.
fn owner(pod: &str) -> Owner {
    let (node, container) = pod.split_once('/').unwrap();
    Owner::new(node, "net", container, "net1")
}

fn site() -> Site {
    Site(History::new())
}

impl Site {
    fn act(self, act: Act, (from, to): (u64, u64), answer: Answer) -> Site {
        Site(self.0.ok((from * 1_000, to * 1_000 + 500), Call::Site(act), answer))
    }

    fn start(self, time: u64, pod: &str, plugin: Ipam, address: &str) -> Site {
        let answer = Answer::Plugin { addresses: vec![address.to_owned()], gateway: None };
        self.act(Act::Start { owner: owner(pod), plugin }, (time, time), answer)
    }

    fn stop(self, time: u64, pod: &str) -> Site {
        self.act(Act::Stop { owner: owner(pod) }, (time, time), Answer::Done)
    }

    fn round(self, times: (u64, u64), node: &str) -> Site {
        self.act(Act::Round { node: node.to_owned() }, times, Answer::Done)
    }

    fn job(self, times: (u64, u64), job: Job) -> Site {
        self.act(Act::Operate { job, target: "net".to_owned() }, times, Answer::Done)
    }

    /// Each one is `ADDRESS`, or `ADDRESS CONTAINER`.
    fn survey(self, time: u64, recovering: bool, owners: &[&str]) -> Site {
        let owners = owners.iter().map(|one| one.split_once(' ').unwrap_or((one, "")));
        let of_guests: Vec<_> = owners.map(|(one, by)| (one.to_owned(), by.to_owned())).collect();
        let addresses = of_guests.iter().map(|(address, _)| address.clone()).collect();
        self.act(Act::Survey, (time, time), Answer::Survey { recovering, addresses, of_guests })
    }

    fn lose(self, time: u64, fault: &str) -> Site {
        Site(self.0.fault((time * 1_000, time * 1_000 + 500), fault, true))
    }

    fn broken(self) -> Vec<String> {
        self.0.guarantees(check)
    }
}

#[test]
fn the_window_closes_with_the_first_whole_round_of_the_own_node() {
    let old = || site().start(2, "a/old", Whereabouts, A);
    let new = |site: Site| site.start(6, "b/new", Quorate, A).broken();
    assert_eq!(new(old().round((3, 5), "a")), ["G13"]);
    assert_eq!(new(old().round((1, 5), "a")), NONE, "it began before the sandbox");
    assert_eq!(new(old().round((3, 6), "a")), NONE, "it ended during the ADD");
    assert_eq!(new(old().round((3, 5), "b")), NONE);
    assert_eq!(new(old().round((3, 4), "a").stop(5, "a/old")), NONE);
}

#[test]
fn a_served_address_is_listed_after_its_window() {
    let old = || site().start(2, "a/old", Whereabouts, A).round((3, 5), "a");
    assert_eq!(old().survey(6, false, &[B]).broken(), ["G13"]);
    assert_eq!(old().survey(6, false, &[A]).broken(), NONE);
    assert_eq!(old().survey(5, false, &[]).broken(), NONE);
    assert_eq!(old().survey(6, true, &[]).broken(), NONE, "a recovery gives no address");
    let back = || old().job((6, 7), Job::WayBack);
    assert_eq!(back().survey(8, false, &[]).broken(), NONE);
    assert_eq!(back().job((8, 9), Job::Takeover).survey(10, false, &[]).broken(), ["G13"]);
}

#[test]
fn a_takeover_has_no_window() {
    let moving = || site().job((1, 9), Job::Takeover);
    for (first, second) in [(Whereabouts, Quorate), (Quorate, Whereabouts)] {
        let both = |site: Site| site.start(3, "a/x", first, A).start(4, "b/y", second, A).broken();
        assert_eq!(both(moving()), ["G13"]);
        assert_eq!(both(site().job((1, 1), Job::SwitchType)), NONE);
        assert_eq!(both(moving().lose(2, RESTORE)), NONE, "the handover was forgotten");
    }
    let hidden = |site: Site| site.start(2, "silent/old", Whereabouts, A);
    assert_eq!(hidden(moving()).survey(10, false, &[]).broken(), ["G13"]);
    let after_loss = hidden(site().lose(1, RESTORE)).job((3, 9), Job::Takeover);
    assert_eq!(after_loss.start(5, "b/new", Quorate, A).broken(), ["G13"]);
}

#[test]
fn a_restore_has_no_window() {
    for (plugin, guarantee) in [(Whereabouts, "G13"), (Quorate, "G1")] {
        let restored = site().start(2, "a/old", plugin, A).lose(3, RESTORE);
        assert_eq!(restored.start(9, "b/new", Quorate, A).broken(), [guarantee]);
    }
}

#[test]
fn old_volumes_open_a_window_until_a_node_has_reported_what_was_lost() {
    for (plugin, guarantee) in [(Whereabouts, "G13"), (Quorate, "G1")] {
        let lost = || site().start(1, "a/old", plugin, A).round((2, 3), "a").lose(20, OLD_VOLUMES);
        let new = |site: Site| site.start(30, "b/new", Quorate, A).broken();
        assert_eq!(new(lost()), NONE);
        assert_eq!(new(lost().round((21, 22), "a")), [guarantee]);
        let other = |time| {
            let running = lost().start(time, "c/other", plugin, B);
            running.round((18, 19), "c").round((21, 22), "c")
        };
        assert_eq!(new(other(17)), [guarantee]);
        assert_eq!(new(other(14)), NONE, "the old volumes may have it");
        assert_eq!(new(other(17).stop(22, "c/other")), NONE);
    }
}

#[test]
fn a_guest_keeps_its_addresses_while_a_launcher_pod_runs() {
    let migrated = || {
        site().start(1, "a/vm0.1", Quorate, A).start(2, "b/vm0.2", Quorate, B).stop(3, "a/vm0.1")
    };
    let new = |site: Site| site.start(9, "c/new", Quorate, A).broken();
    assert_eq!(new(migrated()), ["G14"]);
    assert_eq!(new(migrated().lose(5, RESTORE)), ["G14"]);
    assert_eq!(new(migrated().lose(5, OLD_VOLUMES)), NONE);
    assert_eq!(new(migrated().start(4, "a/vm0.3", Quorate, B).stop(5, "b/vm0.2")), ["G14"]);
    assert_eq!(new(migrated().stop(4, "b/vm0.2").start(5, "a/vm0.3", Quorate, B)), NONE);
    assert_eq!(migrated().start(4, "a/vm0.3", Quorate, A).broken(), NONE);
    assert_eq!(migrated().start(4, "a/vm1.1", Quorate, A).broken(), ["G14"]);
    let failed = || {
        site().start(1, "a/vm0.1", Quorate, B).start(2, "b/vm0.2", Quorate, A).stop(3, "b/vm0.2")
    };
    assert_eq!(new(failed()), ["G14"]);
    assert_eq!(new(failed().lose(5, RESTORE)), NONE, "no ledger has it");
}

#[test]
fn a_guest_under_whereabouts_is_safe_while_the_cluster_knows_one_of_its_launcher_pods() {
    let source = || site().start(1, "a/vm0.1", Whereabouts, A).round((2, 3), "a");
    let target = |plugin| source().survey(4, false, &[A]).start(5, "b/vm0.2", plugin, B);
    let found = || target(Whereabouts).round((6, 7), "b").survey(8, false, &[A, B]);
    let later = |site: Site, shown| site.stop(9, "a/vm0.1").survey(15, false, shown).broken();
    assert_eq!(later(found(), &[A, B]), NONE);
    assert_eq!(later(found(), &[B]), ["G14"]);
    assert_eq!(later(target(Quorate), &[B]), ["G14"]);
    assert_eq!(later(target(Whereabouts), &[]), NONE, "no agent has found the target");
    assert_eq!(later(found().stop(9, "b/vm0.2"), &[]), NONE);
    assert_eq!(later(found().job((10, 11), Job::WayBack), &[]), NONE);
    assert_eq!(later(found().lose(10, RESTORE), &[B]), NONE, "no ledger has it");
    let rival = found().start(10, "c/vm1.1", Whereabouts, A);
    assert_eq!(later(rival, &[B]), NONE, "it is kept for one of the two");
    let unseen = source().start(5, "b/vm0.2", Quorate, B);
    assert_eq!(later(unseen, &[B]), NONE, "Quorate may have given it to another pod too");
}

#[test]
fn a_restore_brings_back_what_the_ledgers_of_launcher_pods_have() {
    let source = |site: Site| {
        site.start(2, "a/vm0.1", Whereabouts, A).round((3, 4), "a").survey(5, false, &[A])
    };
    let later = |site: Site, shown| site.survey(20, false, shown).broken();
    let migrated = |site, time| {
        let lost = source(site).lose(10, RESTORE);
        lost.start(time, "b/vm0.2", Whereabouts, B).stop(12, "a/vm0.1")
    };
    assert_eq!(later(migrated(site(), 10), &[A, B]), NONE);
    assert_eq!(later(migrated(site(), 10), &[B]), ["G14"]);
    assert_eq!(later(migrated(site(), 11), &[B]), NONE, "the reports may lack the target");
    let used = site().start(0, "c/old", Whereabouts, A).stop(1, "c/old");
    assert_eq!(later(migrated(used, 10), &[B]), NONE, "the backup may have that pod");

    let kept = |round| {
        let both = source(site()).start(6, "b/vm0.2", Whereabouts, B).round((7, 7), "b");
        let moved = both.survey(8, false, &[A, B]).stop(9, "a/vm0.1");
        moved.survey(10, false, &["10.0.0.1 vm0.2", B]).round(round, "b").lose(14, RESTORE)
    };
    assert_eq!(later(kept((11, 12)), &[B]), ["G14"]);
    assert_eq!(later(kept((10, 12)), &[B]), NONE, "the agent may not have written it");
}

#[test]
fn a_run_without_a_completed_takeover_proves_nothing() {
    let watched = || site().start(1, "a/old", Whereabouts, A).round((2, 3), "a");
    let outcome = |site: Site| site.0.check(check).outcome;
    assert_eq!(outcome(watched().survey(7, false, &[A])), Outcome::Unknown);
    assert_eq!(outcome(watched().job((4, 6), Job::Takeover)), Outcome::Unknown);
    let complete = || watched().job((4, 6), Job::Takeover).survey(7, false, &[A]);
    assert_eq!(outcome(complete()), Outcome::Valid);
    let back = Call::Site(Act::Operate { job: Job::WayBack, target: "net".to_owned() });
    assert_eq!(outcome(Site(complete().0.unknown(8_000, back))), Outcome::Unknown);
}

#[test]
fn a_restore_gives_no_guest_the_address_of_a_running_pod() {
    let replugged = || {
        let migrated = site().start(1, "a/vm0.1", Quorate, A).start(2, "b/vm0.2", Quorate, B);
        let again = migrated.stop(3, "a/vm0.1").stop(4, "b/vm0.2").start(5, "b/vm0.2", Quorate, B);
        again.start(6, "c/new", Quorate, A)
    };
    let later = |site: Site| site.survey(15, false, &["10.0.0.1 vm0.2", "10.0.0.2 vm0.2"]).broken();
    assert_eq!(later(replugged().lose(7, RESTORE)), ["G7"]);
    assert_eq!(later(replugged().lose(7, RESTORE).stop(9, "c/new")), NONE);
    assert_eq!(later(replugged().lose(7, OLD_VOLUMES)), NONE);
}

#[test]
fn a_certificate_is_renewed_until_it_ends_and_a_loss_may_undo_the_end() {
    let renewal = || Call::Site(Act::Renew { node: "net".to_owned() });
    let granted = |site: Site| {
        site.0.ok((9_000, 9_500), renewal(), Answer::Done).guarantees(enrolment::check)
    };
    let refused =
        |site: Site| site.0.fail((9_000, 9_500), renewal(), "").guarantees(enrolment::check);
    assert_eq!(refused(site().lose(2, RESTORE)), ["G15"]);
    for job in [Job::Revoke, Job::Retire, Job::Replace] {
        let ended = || site().lose(1, RESTORE).job((3, 4), job);
        assert_eq!(refused(ended()), NONE);
        assert_eq!(granted(ended()), ["G15"]);
        assert_eq!(granted(ended().lose(6, OLD_VOLUMES)), NONE);
    }
}

#[test]
fn a_recovery_does_not_end_without_a_registered_cluster() {
    let finish = |site: Site, time, job| {
        site.act(Act::Operate { job, target: String::new() }, (time, time), Answer::Done)
    };
    let omit = |site| finish(site, 5, Job::OmitCluster).0.guarantees(enrolment::check);
    assert_eq!(omit(site().lose(1, RESTORE)), ["G1"]);
    assert_eq!(omit(finish(site().lose(1, RESTORE), 3, Job::FinishRecovery)), NONE);
    assert_eq!(omit(site().lose(1, OLD_VOLUMES)), NONE);
}

#[test]
fn running_pods_share_a_subnet_and_its_gateway_exactly_with_those_of_their_node() {
    let pod = |node, time: u64| Owner::new(node, subnets::NETWORK, &time.to_string(), "net1");
    let start = |site: Site, time, node, address: &str, gateway: &str| {
        let (addresses, gateway) = (vec![address.to_owned()], Some(gateway.to_owned()));
        let act = Act::Start { owner: pod(node, time), plugin: Quorate };
        site.act(act, (time, time), Answer::Plugin { addresses, gateway })
    };
    let restored = || start(site(), 1, "a", A, "10.0.0.6").lose(3, RESTORE);
    for (node, address, gateway, is_broken) in [
        ("a", B, "10.0.0.6", false),
        ("b", "10.0.0.10", "10.0.0.9", false),
        ("b", B, "10.0.0.6", true),
        ("a", "10.0.0.10", "10.0.0.9", true),
        ("a", B, A, true),
    ] {
        let broken = |site| start(site, 8, node, address, gateway).broken();
        assert_eq!(broken(restored()) == ["G16"], is_broken, "{node} {address} {gateway}");
        let stopped = restored().act(Act::Stop { owner: pod("a", 1) }, (5, 5), Answer::Done);
        assert_eq!(broken(stopped), NONE);
    }
}

#[test]
fn a_claim_keeps_its_address_from_its_preparation_to_its_release() {
    let prepare = |site: Site, time, pod: &str, all: &str| {
        let answer = Answer::Plugin {
            addresses: all.split(' ').map(str::to_owned).collect(),
            gateway: None,
        };
        site.act(Act::Prepare { owner: owner(pod) }, (time, time), answer)
    };
    let held = || prepare(site(), 1, "a/one", A);
    let both = |site, time| prepare(site, time, "a/one", &format!("{A} {B}"));
    let released = || held().act(Act::Unprepare { owner: owner("a/one") }, (2, 2), Answer::Done);
    for (site, broken) in [
        (prepare(held(), 3, "b/two", A), &["G1"][..]),
        (prepare(held(), 3, "a/one", B), &["G3"]),
        (prepare(both(site(), 1), 3, "a/one", B), &["G4"]),
        (both(both(site(), 1), 3), &[]),
        (held().survey(3, false, &[]), &["G7"]),
        (held().lose(2, RESTORE).survey(4, false, &[]), &["G7"]),
        (prepare(held(), 3, "a/one", A).survey(4, false, &[A]), &[]),
        (prepare(released(), 3, "b/two", A), &[]),
        (prepare(released(), 3, "a/one", B).survey(4, false, &[B]), &[]),
        (prepare(held().lose(2, OLD_VOLUMES).survey(3, false, &[]), 4, "b/two", A), &[]),
    ] {
        assert_eq!(site.0.guarantees(claims::check), broken);
    }
}
