//! G13: no ADD gets an address that a running sandbox has from whereabouts, once its node has had a
//! round; in a proper takeover, none at all. Two running pods on one address are found.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_state::types::AttachmentKey;

use super::CASES;
use crate::properties::config;
use crate::sequence::judged;
use crate::site::{Interface, Known, Plugin, Reached, SPACE, Site, days};

fn judge(site: &Site) -> Reached {
    assert!(site.added.is_empty() || !site.is_returned(), "the range was given back");
    let mut reached = Reached::new();
    for theirs in site.running.iter().filter(|one| one.plugin == Plugin::Whereabouts) {
        if theirs.known.is_some() {
            let mut owners = site.state.owners_of(SPACE, theirs.address).map(|one| one.unpack());
            assert!(owners.any(|one| one.attachment == theirs.attachment), "unknown: {theirs:?}");
            reached.extend(duplicate(site, theirs));
        }
        for new in site.added.iter().filter(|new| !new.is_related(theirs)) {
            if new.address == theirs.address {
                assert!(theirs.known.is_none() && !site.is_proper, "{new:?} and {theirs:?}");
                reached.insert("given in the window");
            } else if new.address > theirs.address {
                reached.extend(reason_to_skip(site, theirs));
            }
        }
    }
    reached
}

/// Why an ADD did not get a lower address.
fn reason_to_skip(site: &Site, theirs: &Interface) -> Option<&'static str> {
    let has_handover = site.state.handovers().next().is_some();
    match theirs.known {
        None if site.is_proper => Some("skipped before any round"),
        _ if has_handover => None,
        Some(Known::Round) if site.is_proper => Some("skipped after a takeover"),
        Some(Known::Round) => Some("skipped without a takeover"),
        Some(Known::RoundAfterOldCopy) => Some("skipped after an old copy"),
        Some(Known::Recovery) => Some("skipped after a recovery"),
        None => None,
    }
}

/// Checks that the cluster names both pods, if Quorate has given this address to another one.
fn duplicate(site: &Site, theirs: &Interface) -> Option<&'static str> {
    let ours = site.running.iter().find(|one| {
        one.plugin == Plugin::Quorate && one.address == theirs.address && !one.is_related(theirs)
    });
    let ours = ours.filter(|_| site.is_whole() && !site.may_have_given_twice)?;
    let has_stopped = |key: &AttachmentKey| !site.running.iter().any(|one| one.attachment == *key);
    let none = BTreeMap::new();
    let mut found = site.state.duplicates(&none, has_stopped);
    let (_, users) = found.find(|(place, _)| place.address == ours.address).expect("a duplicate");
    for one in [ours, theirs] {
        let mut named = site.running.iter().filter(|other| other.is_related(one));
        let is_named = |other: &Interface| users.iter().any(|it| it.attachment == other.attachment);
        assert!(named.any(is_named), "{users:?} lacks {one:?}");
    }
    Some("duplicate found")
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g13_watchful_no_add_gets_an_address_of_whereabouts(steps in days()) {
        judged(|| drop(Site::run(&steps, judge)))?;
    }
}

#[test]
fn the_sites_reach_every_case_of_g13() {
    let cases = [
        "given in the window",
        "duplicate found",
        "skipped before any round",
        "skipped after a takeover",
        "skipped without a takeover",
        "skipped after an old copy",
        "skipped after a recovery",
        "waited for agents",
        "takeover ended",
        "returned",
        "taken over again",
        "import renamed",
        "lost import found",
        "lost ADD found",
        "second report",
        "running pod released",
        "leak released",
        "not pruned",
    ];
    Site::assert_reaches(&cases, days(), judge);
}
