//! The rules as a table. Each row changes one thing about an attachment that would be released.

use std::collections::BTreeSet;

use quorate_agent::reconcile::rules::{
    Candidate, Evidence, Listings, ThisNode, judge, judge_record,
};
use quorate_agent::reconcile::visibility::{Netns, Visibility, VisibilityError};
use quorate_agent::reconcile::{Keep, Release, Verdict};
use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::kernel::{NetnsLocation, NetnsState};
use quorate_shim::ledger::Held;

pub(crate) const SECOND: u64 = 1_000_000_000;
pub(crate) const PLACE: NetnsLocation = NetnsLocation::Folder { device: 1, inode: 2 };
const ELSEWHERE: NetnsLocation = NetnsLocation::Folder { device: 1, inode: 3 };

pub(crate) fn attachment(container: &str) -> Attachment {
    Attachment {
        cluster: "c".into(),
        node: "n".into(),
        network: "net".into(),
        container_id: container.into(),
        ifname: "eth0".into(),
    }
}

pub(crate) fn held(address: &str) -> Held {
    Held { cidr: address.into(), space: "default".into(), pool: "p".into(), gateway: String::new() }
}

/// A candidate that is certainly gone in [`world`].
pub(crate) fn dead() -> Candidate {
    Candidate {
        source: quorate_shim::reclaim::Source::Quorate,
        attachment: attachment("dead"),
        addresses: vec![held("10.0.0.5/24"), held("fd00::5/64")],
        machine_id: "machine".into(),
        boot_id: "boot".into(),
        latest_ns: 100 * SECOND,
        pod_of_claim: None,
        netns: Netns { state: NetnsState::Gone, location: Some(PLACE) },
    }
}

pub(crate) fn ids(ids: &[&str]) -> BTreeSet<String> {
    ids.iter().map(|id| (*id).to_owned()).collect()
}

pub(crate) fn world() -> Evidence {
    Evidence {
        here: ThisNode {
            has_other_hardware: false,
            node: v1::Node { cluster: "c".into(), name: "n".into() },
            earlier: vec![v1::Node { cluster: "c".into(), name: "was".into() }],
            machine_id: "machine".into(),
            boot_id: "boot".into(),
            now_ns: 1_000 * SECOND,
        },
        listed_ns: 1_010 * SECOND,
        ledger: Vec::new(),
        allocations: Vec::new(),
        min_age_ns: 360 * SECOND,
        listings: Listings::Two(ids(&["a", "b"]), ids(&["a"])),
        ready: ids(&["a"]),
        pods: quorate_shim::reclaim::Pods::default(),
        visibility: Visibility {
            with_live_netns: [PLACE].into(),
            with_new_mounts: [PLACE].into(),
            ..Visibility::default()
        },
    }
}

type Change = fn(&mut Candidate, &mut Evidence);

/// Listings with ids as real runtimes create them.
fn random_ids() -> Listings {
    let id = "5d".repeat(32);
    Listings::Two(ids(&[&id]), ids(&[&id, "a"]))
}

const NO_SANDBOX: Verdict = Verdict::Keep(Keep::NoSandbox);
const GONE: Verdict = Verdict::Release(Release::Gone);
const EARLIER: Verdict = Verdict::Release(Release::EarlierBoot);

const ROWS: &[(&str, Change, Verdict)] = &[
    ("gone", |_, _| (), GONE),
    ("another cluster", |s, _| s.attachment.cluster = "d".into(), Verdict::Keep(Keep::OtherNode)),
    ("another node", |s, _| s.attachment.node = "m".into(), Verdict::Keep(Keep::OtherNode)),
    ("an earlier name of this node", |s, _| s.attachment.node = "was".into(), GONE),
    ("another machine", |s, _| s.machine_id = "m2".into(), Verdict::Keep(Keep::OtherMachine)),
    ("no machine id, but this boot", |s, _| s.machine_id.clear(), Verdict::Release(Release::Gone)),
    (
        "both machines without id",
        |s, w| {
            s.machine_id.clear();
            s.boot_id = "earlier".into();
            w.here.machine_id.clear();
        },
        Verdict::Keep(Keep::OtherMachine),
    ),
    (
        "another machine's boot",
        |s, _| {
            s.machine_id = "m2".into();
            s.boot_id = "earlier".into();
        },
        Verdict::Keep(Keep::OtherMachine),
    ),
    ("an unknown boot", |s, _| s.boot_id.clear(), Verdict::Keep(Keep::BootUnknown)),
    ("this boot unknown", |_, w| w.here.boot_id.clear(), Verdict::Keep(Keep::BootUnknown)),
    ("an earlier boot", |s, _| s.boot_id = "earlier".into(), EARLIER),
    (
        "an earlier boot, under an earlier name",
        |s, _| {
            s.boot_id = "earlier".into();
            s.attachment.node = "was".into();
        },
        Verdict::Keep(Keep::OtherName),
    ),
    (
        "an earlier boot, without any visibility",
        |s, w| {
            s.boot_id = "earlier".into();
            s.latest_ns = u64::MAX;
            s.netns = Netns { state: NetnsState::Unknown, location: None };
            w.listings = Listings::Two(ids(&["dead"]), ids(&["dead"]));
            w.visibility.error = Some(VisibilityError::NoListing);
        },
        EARLIER,
    ),
    (
        "another boot id, and alive",
        |s, _| {
            s.boot_id = "earlier".into();
            s.netns.state = NetnsState::Alive;
        },
        Verdict::Keep(Keep::NetnsAlive),
    ),
    (
        "another boot id, and running",
        |s, w| {
            s.boot_id = "earlier".into();
            w.ready = ids(&["dead"]);
        },
        Verdict::Keep(Keep::Known),
    ),
    (
        "an earlier boot, without runtime",
        |s, w| {
            s.boot_id = "earlier".into();
            w.listings = Listings::None;
        },
        EARLIER,
    ),
    ("exactly the minimum age", |s, _| s.latest_ns = 640 * SECOND, GONE),
    ("young", |s, _| s.latest_ns = 640 * SECOND + 1, Verdict::Keep(Keep::Young)),
    (
        "created while the cluster was asked",
        |s, _| s.latest_ns = 1_010 * SECOND,
        Verdict::Keep(Keep::Young),
    ),
    ("from after the restored snapshot", |s, _| s.latest_ns = 1_010 * SECOND + 1, GONE),
    (
        "from after the restored snapshot, and alive",
        |s, _| {
            s.latest_ns = u64::MAX;
            s.netns.state = NetnsState::Alive;
        },
        Verdict::Keep(Keep::NetnsAlive),
    ),
    ("no runtime", |_, w| w.listings = Listings::None, Verdict::Keep(Keep::NoRuntime)),
    (
        "an incomplete listing",
        |_, w| w.listings = Listings::Incomplete,
        Verdict::Keep(Keep::ListingFailed),
    ),
    (
        "in the first listing",
        |_, w| w.listings = Listings::Two(ids(&["dead"]), ids(&[])),
        Verdict::Keep(Keep::Known),
    ),
    (
        "in the second listing",
        |_, w| w.listings = Listings::Two(ids(&[]), ids(&["dead"])),
        Verdict::Keep(Keep::Known),
    ),
    ("nothing listed at all", |_, w| w.listings = Listings::Two(ids(&[]), ids(&[])), GONE),
    ("alive", |s, _| s.netns.state = NetnsState::Alive, Verdict::Keep(Keep::NetnsAlive)),
    ("never seen", |s, _| s.netns.state = NetnsState::Unknown, Verdict::Keep(Keep::NetnsUnknown)),
    ("not a container's namespace", |s, _| s.netns.state = NetnsState::Placeholder, NO_SANDBOX),
    (
        "not a container's namespace, and blind",
        |s, w| {
            s.netns.state = NetnsState::Placeholder;
            w.visibility.error = Some(VisibilityError::NoListing);
        },
        NO_SANDBOX,
    ),
    ("an id that is not from this runtime", |_, w| w.listings = random_ids(), NO_SANDBOX),
    (
        "an id that may be from this runtime",
        |s, w| {
            s.attachment.container_id = "0f".repeat(32);
            w.listings = random_ids();
        },
        GONE,
    ),
    (
        "recorded by process id",
        |s, _| s.netns.state = NetnsState::Ambiguous,
        Verdict::Keep(Keep::NetnsElsewhere),
    ),
    (
        "blind",
        |_, w| w.visibility.error = Some(VisibilityError::NoListing),
        Verdict::Keep(Keep::Blind),
    ),
    (
        "gone from a folder where nothing was seen",
        |s, _| s.netns.location = Some(ELSEWHERE),
        Verdict::Keep(Keep::PlaceUnproved),
    ),
    (
        "gone from an unknown folder",
        |s, _| s.netns.location = None,
        Verdict::Keep(Keep::PlaceUnproved),
    ),
    (
        "nothing was ever seen",
        |_, w| w.visibility.with_live_netns.clear(),
        Verdict::Keep(Keep::PlaceUnproved),
    ),
    ("no longer a namespace", |s, _| s.netns.state = NetnsState::PlainFile, GONE),
    (
        "no longer a namespace, where new mounts may be invisible",
        |s, w| {
            s.netns.state = NetnsState::PlainFile;
            w.visibility.with_new_mounts.clear();
        },
        Verdict::Keep(Keep::NetnsCovered),
    ),
    (
        "no longer a namespace, and blind",
        |s, w| {
            s.netns.state = NetnsState::PlainFile;
            w.visibility.error = Some(VisibilityError::NoListing);
        },
        Verdict::Keep(Keep::Blind),
    ),
];

#[test]
fn each_row_has_its_verdict() {
    for (row, change, expected) in ROWS {
        let (mut candidate, mut world) = (dead(), world());
        change(&mut candidate, &mut world);
        assert_eq!(judge(&candidate, &world), *expected, "{row}");
    }
}

#[test]
fn ledger_records_follow_the_same_rules_except_for_other_boots_and_names() {
    for (row, change, expected) in ROWS {
        let (mut candidate, mut world) = (dead(), world());
        change(&mut candidate, &mut world);
        let expected = match *row {
            "another machine's boot"
            | "both machines without id"
            | "an earlier boot, under an earlier name" => EARLIER,
            "another cluster" | "another node" => GONE,
            _ => *expected,
        };
        assert_eq!(judge_record(&candidate, &world), expected, "{row}");
    }
}

/// Name of the case, the change, and whether the address must be kept.
type Claim = (&'static str, fn(&mut Candidate), bool);

/// Ledger records of another container with one of the gone container's addresses.
const CLAIMS: &[Claim] = &[
    ("alive", |r| r.netns.state = NetnsState::Alive, true),
    ("never seen", |r| r.netns.state = NetnsState::Unknown, true),
    ("recorded by process id", |r| r.netns.state = NetnsState::Ambiguous, true),
    ("gone from a folder where nothing was seen", |r| r.netns.location = Some(ELSEWHERE), true),
    ("gone", |_| (), false),
    (
        "from an earlier boot",
        |r| {
            r.boot_id = "earlier".into();
            r.netns.state = NetnsState::Unknown;
        },
        false,
    ),
    (
        "another boot id, and alive",
        |r| {
            r.boot_id = "earlier".into();
            r.netns.state = NetnsState::Alive;
        },
        true,
    ),
    (
        "alive, with another address",
        |r| {
            r.netns.state = NetnsState::Alive;
            r.addresses = vec![held("10.0.0.6/24")];
        },
        false,
    ),
    (
        "alive, in another address space",
        |r| {
            r.netns.state = NetnsState::Alive;
            r.addresses[0].space = "other".into();
        },
        false,
    ),
    (
        "the same container, alive in another namespace",
        |r| {
            r.attachment = attachment("dead");
            r.netns.state = NetnsState::Alive;
        },
        true,
    ),
    (
        "the same container, never seen",
        |r| {
            r.attachment = attachment("dead");
            r.netns.state = NetnsState::Unknown;
        },
        false,
    ),
];

#[test]
fn an_address_that_another_container_may_use_is_never_released() {
    for (row, change, is_in_use) in CLAIMS {
        for (boot, release) in [("boot", GONE), ("earlier", EARLIER)] {
            let candidate = Candidate { boot_id: boot.into(), ..dead() };
            let addresses = vec![held("fd00::5/64")];
            let mut record = Candidate { attachment: attachment("older"), addresses, ..dead() };
            change(&mut record);
            // The cluster does not know the ADD of this boot.
            let is_later = record.attachment == candidate.attachment && boot == "earlier";
            let world = Evidence { ledger: vec![record], ..world() };
            let expected = match (*is_in_use, is_later) {
                (true, _) => Verdict::Keep(Keep::InUse),
                (false, true) => Verdict::Keep(Keep::NetnsUnknown),
                (false, false) => release,
            };
            assert_eq!(judge(&candidate, &world), expected, "{row}, {boot}");
        }
    }
}

/// A virtual machine migrates back to a node on which the DEL of its earlier launcher pod was lost.
#[test]
fn a_gone_launcher_pod_is_released_beside_one_that_shares_its_address() {
    let mut living = Candidate { attachment: attachment("living"), ..dead() };
    living.netns.state = NetnsState::Alive;
    let mut world = Evidence { ledger: vec![living.clone()], allocations: vec![dead()], ..world() };
    assert_eq!(judge(&dead(), &world), Verdict::Keep(Keep::InUse));
    world.allocations.push(living);
    assert_eq!(judge(&dead(), &world), GONE);
}
