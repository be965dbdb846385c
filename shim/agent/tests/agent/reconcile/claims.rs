//! The rules for claims as a table. Each row changes one thing about a claim that would be released.

use quorate_agent::reconcile::rules::claims::{PodListing, PodSandbox, name_of};
use quorate_agent::reconcile::rules::{Candidate, Evidence, Listings, judge, judge_record};
use quorate_agent::reconcile::visibility::Netns;
use quorate_agent::reconcile::{Keep, Release, Verdict};
use quorate_proto::v1;
use quorate_shim::kernel::NetnsState;

use super::rules::{SECOND, dead, world};

fn pod(name: &str, uid: &str) -> v1::Pod {
    v1::Pod { namespace: "ml".into(), name: name.into(), uid: uid.into(), identity: None }
}

fn own() -> v1::Pod {
    pod("train-0", "own")
}

fn namesake() -> v1::Pod {
    pod("train-0", "other")
}

/// Its ADD was at 100 s.
fn claim() -> Candidate {
    let netns = Netns { state: NetnsState::Placeholder, location: None };
    Candidate { pod_of_claim: Some(own()), netns, ..dead() }
}

fn sandbox(pod: v1::Pod, is_running: bool, created_s: u64) -> PodSandbox {
    PodSandbox { pod, is_running, created_ns: created_s * SECOND }
}

/// Only the agent's pod runs.
fn node() -> Evidence {
    let agent = pod("agent", "agent");
    let listing = PodListing {
        of_kubelet: Some([name_of(&agent)].into()),
        sandboxes: vec![sandbox(agent, true, 1)],
    };
    let mut world = world();
    world.pods.listings = [listing.clone(), listing];
    world
}

fn list(world: &mut Evidence, turn: usize) {
    world.pods.listings[turn].of_kubelet.as_mut().unwrap().insert(name_of(&own()));
}

/// The kubelet lists the name, and a pod of that name has a sandbox.
fn add_namesake(world: &mut Evidence, is_running: bool, created_s: u64) {
    for turn in 0..2 {
        list(world, turn);
        world.pods.listings[turn].sandboxes.push(sandbox(namesake(), is_running, created_s));
    }
}

fn request(world: &mut Evidence, pod: v1::Pod, at_s: u64) {
    list(world, 1);
    world.pods.requested.push((pod, at_s * SECOND));
}

type Change = fn(&mut Candidate, &mut Evidence);

const GONE: Verdict = Verdict::Release(Release::PodGone);
const EARLIER: Verdict = Verdict::Release(Release::EarlierBoot);
const KNOWN: Verdict = Verdict::Keep(Keep::Known);
const LISTED: Verdict = Verdict::Keep(Keep::PodListed);
const UNKNOWN: Verdict = Verdict::Keep(Keep::PodsUnknown);

/// The verdicts are for a claim of this boot, and for one of an earlier boot.
const ROWS: &[(&str, Change, Verdict, Verdict)] = &[
    ("gone", |_, _| (), GONE, EARLIER),
    ("no pod", |claim, _| claim.pod_of_claim = None, Verdict::Keep(Keep::NoSandbox), EARLIER),
    ("young", |claim, _| claim.latest_ns = 700 * SECOND, Verdict::Keep(Keep::Young), EARLIER),
    (
        "a runtime is silent",
        |_, w| w.listings = Listings::Incomplete,
        Verdict::Keep(Keep::ListingFailed),
        EARLIER,
    ),
    (
        "ran first",
        |_, w| w.pods.listings[0].sandboxes.push(sandbox(own(), true, 101)),
        KNOWN,
        KNOWN,
    ),
    ("runs now", |_, w| w.pods.listings[1].sandboxes.push(sandbox(own(), true, 999)), KNOWN, KNOWN),
    (
        "has stopped",
        |_, w| w.pods.listings[0].sandboxes.push(sandbox(own(), false, 101)),
        LISTED,
        EARLIER,
    ),
    ("listed first", |_, w| list(w, 0), LISTED, LISTED),
    ("listed now", |_, w| list(w, 1), LISTED, LISTED),
    ("the kubelet was silent first", |_, w| w.pods.listings[0].of_kubelet = None, UNKNOWN, EARLIER),
    (
        "the kubelet has forgotten its pods",
        |_, w| w.pods.listings[1].of_kubelet = Some([].into()),
        UNKNOWN,
        EARLIER,
    ),
    (
        "nothing runs",
        |_, w| w.pods.listings.iter_mut().for_each(|one| one.sandboxes.clear()),
        UNKNOWN,
        EARLIER,
    ),
    (
        "another pod has just started",
        |_, w| w.pods.listings[1].sandboxes.push(sandbox(pod("new", "new"), true, 999)),
        GONE,
        EARLIER,
    ),
    ("a successor runs", |_, w| add_namesake(w, true, 101), GONE, EARLIER),
    ("a namesake has stopped", |_, w| add_namesake(w, false, 101), LISTED, LISTED),
    ("a predecessor still runs", |_, w| add_namesake(w, true, 99), LISTED, EARLIER),
    ("a namesake of unknown age runs", |_, w| add_namesake(w, true, 0), LISTED, LISTED),
    (
        "a predecessor looks new, since the wall clock went back",
        |_, w| {
            add_namesake(w, true, 500);
            w.pods.added.push((namesake(), 50 * SECOND));
        },
        LISTED,
        EARLIER,
    ),
    ("a successor finds the pool full", |_, w| request(w, namesake(), 461), GONE, EARLIER),
    ("a predecessor's request came late", |_, w| request(w, namesake(), 459), LISTED, EARLIER),
    ("the pod itself asks again", |_, w| request(w, own(), 900), LISTED, LISTED),
    ("another pod asks", |_, w| request(w, pod("train-1", "other"), 900), LISTED, LISTED),
    ("a namesake without a uid asks", |_, w| request(w, pod("train-0", ""), 900), LISTED, LISTED),
    (
        "the successor's sandbox fails, after an ADD before the agent's start",
        |_, w| {
            list(w, 1);
            w.pods.added.push((namesake(), 461 * SECOND));
        },
        GONE,
        EARLIER,
    ),
    (
        "it runs beside its successor",
        |_, w| {
            add_namesake(w, true, 500);
            w.pods.listings[1].sandboxes.push(sandbox(own(), true, 101));
        },
        KNOWN,
        KNOWN,
    ),
];

#[test]
fn a_claim_is_released_only_if_its_pod_is_gone() {
    for (name, change, of_this_boot, of_earlier_boot) in ROWS {
        for (boot, expected) in [("boot", of_this_boot), ("earlier", of_earlier_boot)] {
            let (mut claim, mut world) = (Candidate { boot_id: boot.into(), ..claim() }, node());
            change(&mut claim, &mut world);
            assert_eq!(
                [judge(&claim, &world), judge_record(&claim, &world)],
                [*expected; 2],
                "{name}, {boot}"
            );
        }
    }
}

#[test]
fn the_pod_in_the_ledger_counts_if_the_cluster_has_one_from_undone_time() {
    let stored = Candidate {
        pod_of_claim: Some(pod("undone", "undone")),
        latest_ns: 5_000 * SECOND,
        ..claim()
    };
    let mut world = Evidence { ledger: vec![claim()], ..node() };
    assert_eq!(judge(&stored, &world), GONE);
    list(&mut world, 0);
    assert_eq!(judge(&stored, &world), LISTED);
}

#[test]
fn a_claim_from_undone_time_is_kept_while_a_request_may_have_repeated_its_add() {
    let (stored, mut world) = (Candidate { latest_ns: 5_000 * SECOND, ..claim() }, node());
    let oldest_ns = world.here.now_ns - world.min_age_ns;
    world.pods.requested = vec![(pod("next", "next"), oldest_ns)];
    assert_eq!(judge(&stored, &world), Verdict::Keep(Keep::Young));
    world.pods.requested = vec![(pod("next", "next"), oldest_ns - 1)];
    assert_eq!(judge(&stored, &world), GONE);
}

#[test]
fn the_pod_in_the_ledger_also_counts_after_its_record_has_moved_to_a_new_node_name() {
    let mut stored = Candidate {
        pod_of_claim: Some(pod("undone", "undone")),
        latest_ns: 5_000 * SECOND,
        ..claim()
    };
    stored.attachment.node = "was".into();
    let allocations = vec![stored.clone(), claim()];
    let mut world = Evidence { ledger: vec![claim()], allocations, ..node() };
    assert_eq!(judge(&stored, &world), GONE);
    list(&mut world, 0);
    assert_eq!(judge(&stored, &world), LISTED);
    // Until the report has arrived, only the old name has the addresses.
    world.allocations.pop();
    assert_eq!(judge(&stored, &world), Verdict::Keep(Keep::InUse));
}

#[test]
fn a_later_add_in_the_ledger_counts_if_the_cluster_has_old_volumes() {
    let elsewhere = Candidate { addresses: Vec::new(), ..claim() };
    let of_next_pod = Candidate {
        pod_of_claim: Some(pod("next", "next")),
        latest_ns: 200 * SECOND,
        ..elsewhere.clone()
    };
    let repeated = Candidate { latest_ns: 900 * SECOND, ..elsewhere.clone() };
    let before_reboot = Candidate { boot_id: "earlier".into(), pod_of_claim: None, ..claim() };
    let after_reboot = Candidate { pod_of_claim: None, latest_ns: SECOND, ..elsewhere.clone() };
    for (stored, record, expected) in [
        (claim(), of_next_pod, KNOWN),
        (claim(), repeated, Verdict::Keep(Keep::Young)),
        (before_reboot, after_reboot, Verdict::Keep(Keep::NoSandbox)),
        (claim(), Candidate { latest_ns: 200 * SECOND, ..elsewhere }, GONE),
    ] {
        let mut world = Evidence { ledger: vec![record], ..node() };
        world.pods.listings[1].sandboxes.push(sandbox(pod("next", "next"), true, 201));
        assert_eq!(judge(&stored, &world), expected, "{:?}", world.ledger);
    }
}
