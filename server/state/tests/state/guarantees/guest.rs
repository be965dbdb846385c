//! G14: while any launcher pod of a virtual machine lives, no other pod gets an address that the
//! machine has had since it started. Keeping them takes no address from a running pod.

use proptest::prelude::*;

use super::CASES;
use crate::properties::config;
use crate::sequence::judged;
use crate::site::{Plugin, Reached, SPACE, Site, days, days_of_guests};

fn judge(site: &Site) -> Reached {
    let mut reached = Reached::new();
    let owners = |address| site.state.owners_of(SPACE, address).map(|one| one.unpack());
    for (vm, guest) in site.guests.iter().enumerate() {
        let launchers = || site.running.iter().filter(move |one| one.vm == Some(vm));
        let name = format!("virt-launcher-vm{vm}-");
        for address in &guest.guarded {
            let is_owned = owners(*address).any(|owner| owner.pod.name.starts_with(&name));
            assert!(is_owned || !site.is_whole(), "vm{vm} does not own {address}");
            let strangers = || site.added.iter().filter(move |new| new.vm != Some(vm));
            assert!(strangers().all(|new| new.address != *address), "{address} is vm{vm}'s");
            if launchers().any(|one| one.address == *address) {
                continue;
            }
            let is_skipped = strangers().any(|new| new.address > *address);
            let has_no_cool_down = site.state.pools(None, None).all(|it| it.spec.cool_down_ms == 0);
            let cases = [
                ("kept in a full pool", site.was_full && site.state.handovers().next().is_none()),
                ("kept without a cool-down", is_skipped && has_no_cool_down),
                ("kept after the state was lost", is_skipped && guest.has_seen_loss),
                ("kept for two interfaces", is_skipped && vm == 1),
                ("kept by an imported pod", launchers().all(|one| one.plugin != Plugin::Quorate)),
            ];
            reached.extend(cases.into_iter().filter_map(|(case, holds)| holds.then_some(case)));
        }
        for new in site.added.iter().filter(|new| new.vm == Some(vm)) {
            for source in launchers().filter(|one| one.pod != new.pod && one.address == new.address)
            {
                let cases = [
                    (
                        "shared by a renamed interface",
                        source.attachment.ifname != new.attachment.ifname,
                    ),
                    (
                        "shared in a renamed network",
                        source.attachment.network != new.attachment.network,
                    ),
                    ("shared with an imported source", source.plugin == Plugin::Whereabouts),
                ];
                reached.extend(cases.into_iter().filter_map(|(case, holds)| holds.then_some(case)));
            }
        }
    }
    if site.is_whole() && !site.may_have_given_twice {
        for one in site.running.iter().filter(|one| one.plugin == Plugin::Quorate) {
            assert!(owners(one.address).any(|it| it.attachment == one.attachment), "lost: {one:?}");
        }
    }
    reached
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g14_guest_no_other_pod_gets_an_address_of_a_running_machine(steps in days()) {
        judged(|| drop(Site::run(&steps, judge)))?;
    }

    #[test]
    fn g14_guest_also_while_plugins_change_and_the_state_is_lost(steps in days_of_guests()) {
        judged(|| drop(Site::run(&steps, judge)))?;
    }
}

#[test]
fn the_sites_reach_every_case_of_g14() {
    let cases = [
        "kept in a full pool",
        "kept without a cool-down",
        "kept after the state was lost",
        "kept for two interfaces",
        "kept by an imported pod",
        "shared by a renamed interface",
        "shared in a renamed network",
        "shared with an imported source",
    ];
    Site::assert_reaches(&cases, days(), judge);
    let cases = [
        "kept after a migration in an outage",
        "lost spare reported first",
        "lost spare reported last",
        "earlier address is spare in a recovery",
        "earlier address is spare beside its gone pod",
        "earlier address is spare after a recovery",
    ];
    Site::assert_reaches(&cases, days_of_guests(), judge);
}
