//! Histories written by hand. Times are in seconds, and each operation takes half a second unless it says otherwise.

use super::facts::{OLD_VOLUMES, RESTORE};
use super::{check, claims, enrolment};
use crate::checker::Outcome;
use crate::checker::tests::history::History;
use crate::history::call::{Answer, Call};
use crate::history::owner::Owner;
use crate::history::site::Ipam::{Quorate, Whereabouts};
use crate::history::site::{Act, Ipam, Job};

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
        let answer = Answer::Plugin { addresses: vec![address.to_owned()] };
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
fn a_claim_keeps_its_address_from_its_preparation_to_its_release() {
    let prepare = |site: Site, time, pod: &str, all: &str| {
        let answer = Answer::Plugin { addresses: all.split(' ').map(str::to_owned).collect() };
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
