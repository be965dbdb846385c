//! A settings backup has everything that nodes cannot report, and its fingerprint shows each change of that.

use proptest::prelude::*;
use quorate_state::record::{Key, Node};
use quorate_state::types::{PoolKey, Stamp};
use quorate_state::{Record, State};

use super::{CASES, Scene, judge_each};
use crate::properties::config;
use crate::sequence::{placed, sequences};

const HOUR_NS: u64 = 3_600_000_000_000;

/// The records that a settings backup must have, apart from the cluster's. A new kind of record does not compile here.
fn expected(state: &State) -> Vec<(Key, Record)> {
    let is_kept = |(_, record): &(Key, Record)| match record {
        Record::Cluster(_)
        | Record::Allocation(_)
        | Record::Fence(_)
        | Record::Cursor(_)
        | Record::Vacated(_)
        | Record::Namespace(_)
        | Record::Node(_) => false,
        Record::Cooling(cooling) => state.waits_for(cooling).is_some(),
        Record::Pool(pool) => {
            let parent = state.pool(&PoolKey {
                name: pool.spec.placement.group.clone(),
                ..pool.spec.key.clone()
            });
            let is_subnet = parent.is_some_and(|it| it.spec.placement.per_node.is_some());
            !is_subnet || !pool.spec.placement.nodes.is_empty()
        }
        Record::Reservation(_)
        | Record::Handover(_)
        | Record::Enrolment(_)
        | Record::Revocation(_)
        | Record::Registration(_)
        | Record::FormerPool(_)
        | Record::CopiedLabels(_)
        | Record::Workload(_)
        | Record::Labels(_) => true,
    };
    let mut records = Vec::from_iter(state.records().filter(is_kept));
    for summary in state.nodes(None) {
        let known = state.node(&summary.key).cloned().unwrap_or_default();
        let node =
            Node { floor: Stamp::default(), had_addresses: state.holds_any(&summary.key), ..known };
        records.push((Key::Node(summary.key), Record::Node(node)));
    }
    records.sort_by(|one, other| one.0.cmp(&other.0));
    records
}

fn judge(scene: &Scene<'_>) {
    let (settings, restored) = (scene.after.settings(), crate::settings_of(scene.after));
    assert_eq!(restored.check_invariants(), Ok(()));
    assert_eq!((restored.cluster(), restored.digest()), (scene.after.cluster(), settings.digest()));
    assert_eq!(Vec::from_iter(restored.records().skip(1)), expected(scene.after));

    check_limit(scene.after);

    let seen = |state: &State| {
        let cluster = state.cluster();
        (expected(state), cluster.incarnation.clone(), cluster.version, cluster.clock.0 / HOUR_NS)
    };
    assert_eq!(
        scene.before.settings().fingerprint() == settings.fingerprint(),
        seen(scene.before) == seen(scene.after),
        "{:?}",
        scene.command
    );
}

/// A limit leaves out only waiting addresses, and keeps the newest one.
fn check_limit(state: &State) {
    let released = |(_, record): (Key, Record)| match record {
        Record::Cooling(cooling) => Some((cooling.until.0 == u64::MAX, cooling.released)),
        _ => None,
    };
    let mut limited = state.settings();
    limited.limit_waiting(1);
    let [all, kept] =
        [state.settings(), limited].map(|it| Vec::from_iter(it.into_records().map(released)));
    assert_eq!(Vec::from_iter(kept.iter().flatten()), Vec::from_iter(all.iter().flatten().max()));
    assert_eq!(
        kept.iter().filter(|it| it.is_none()).count(),
        all.iter().filter(|it| it.is_none()).count()
    );
}

proptest! {
    #![proptest_config(config(CASES / 2))]

    #[test]
    fn settings_are_whole_and_each_change_shows(
        steps in prop_oneof![sequences(20..100_usize).boxed(), placed(20..100_usize).boxed()],
    ) {
        judge_each(&steps, judge)?;
    }
}
