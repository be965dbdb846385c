//! Compares the rules with a second implementation on random input. [`node`] simulates random
//! histories of a node.

mod node;

use proptest::prelude::*;
use quorate_agent::reconcile::rules::{Candidate, Evidence, Listings, judge};
use quorate_agent::reconcile::visibility::{Netns, VisibilityError};
use quorate_agent::reconcile::{Release, Verdict};
use quorate_shim::kernel::{NetnsLocation, NetnsState};

use crate::reconcile::rules::{PLACE, SECOND, dead, ids, world};

fn netns_state() -> impl Strategy<Value = NetnsState> {
    prop_oneof![
        Just(NetnsState::Alive),
        Just(NetnsState::Gone),
        Just(NetnsState::PlainFile),
        Just(NetnsState::Unknown),
        Just(NetnsState::Ambiguous),
        Just(NetnsState::Placeholder)
    ]
}

fn listings() -> impl Strategy<Value = Listings> {
    let two = (any::<bool>(), any::<bool>()).prop_map(|(first, second)| {
        let listed = |is: bool| if is { ids(&["dead", "a"]) } else { ids(&["a"]) };
        Listings::Two(listed(first), listed(second))
    });
    prop_oneof![1 => Just(Listings::None), 1 => Just(Listings::Incomplete), 6 => two]
}

prop_compose! {
    fn candidate()(
        machine in prop_oneof![4 => Just("machine"), 1 => Just("other"), 1 => Just("")],
        boot in prop_oneof![4 => Just("boot"), 2 => Just("earlier"), 1 => Just("")],
        age in prop_oneof![Just(0), Just(359), Just(360), Just(900)],
        state in netns_state(),
        location in prop_oneof![
            4 => Just(Some(PLACE)),
            1 => Just(Some(NetnsLocation::Processes)),
            1 => Just(None)
        ],
    ) -> Candidate {
        Candidate {
            machine_id: machine.into(),
            boot_id: boot.into(),
            latest_ns: (1_000 - age) * SECOND,
            netns: Netns { state, location },
            ..dead()
        }
    }
}

prop_compose! {
    fn any_world()(
        listings in listings(),
        blind in prop::bool::weighted(0.2),
        proved in prop::bool::weighted(0.8),
        live in prop::bool::weighted(0.6),
        without_id in prop::bool::weighted(0.1),
        runs in prop::bool::weighted(0.2),
    ) -> Evidence {
        let mut world = Evidence { listings, ..world() };
        world.visibility.error = blind.then_some(VisibilityError::NoListing);
        if !proved { world.visibility.with_live_netns.clear(); }
        if !live { world.visibility.with_new_mounts.clear(); }
        if runs { world.ready = ids(&["dead"]); }
        if without_id { world.here.machine_id.clear(); }
        world
    }
}

/// The rules of `docs/develop/agent.md`, implemented a second time.
fn is_gone(candidate: &Candidate, world: &Evidence) -> bool {
    // Without a machine id, the boot id below decides.
    let same_machine = ["", &world.here.machine_id].contains(&candidate.machine_id.as_str());
    let old = world.here.now_ns - candidate.latest_ns >= world.min_age_ns;
    let unknown = match &world.listings {
        Listings::Two(first, second) => {
            !first.union(second).any(|id| *id == candidate.attachment.container_id)
        }
        Listings::None | Listings::Incomplete => false,
    };
    let in_place = |places: &std::collections::BTreeSet<NetnsLocation>| {
        candidate.netns.location.is_some_and(|place| places.contains(&place))
    };
    let sees = !world.visibility.proves_nothing();
    let gone = sees
        && candidate.netns.state == NetnsState::Gone
        && in_place(&world.visibility.with_live_netns);
    let bare = sees
        && candidate.netns.state == NetnsState::PlainFile
        && in_place(&world.visibility.with_new_mounts);
    same_machine && candidate.boot_id == "boot" && old && unknown && (gone || bare)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_096))]

    #[test]
    fn exactly_the_gone_containers_are_released(candidate in candidate(), world in any_world()) {
        let verdict = judge(&candidate, &world);
        let of_earlier_boot = candidate.boot_id == "earlier"
            && candidate.machine_id == "machine"
            && !world.here.machine_id.is_empty()
            && candidate.netns.state != NetnsState::Alive
            && !world.ready.contains("dead");
        let expected = if of_earlier_boot {
            Some(Release::EarlierBoot)
        } else {
            is_gone(&candidate, &world).then_some(Release::Gone)
        };
        let released = match verdict {
            Verdict::Release(release) => Some(release),
            Verdict::Keep(_) => None,
        };
        prop_assert_eq!(released, expected, "{:?}", verdict);
    }
}
