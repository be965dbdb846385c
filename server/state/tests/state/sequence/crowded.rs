//! Sequences in which addresses are scarce.

use proptest::collection::{SizeRange, vec};
use proptest::prelude::*;

use super::names::Who;
use super::steps::{Action, Ask, NOW, Pool, RevisionPick, Slot, Step, Steps, tiny, tiny_choice};

/// Sequences in which a few containers without a pod request the same few addresses repeatedly,
/// with seconds in between.
pub(crate) fn crowded(length: impl Into<SizeRange>) -> impl Strategy<Value = Steps> {
    let who = (0..2_u8, 4..6_u8, 0..2_u8).prop_map(|(node, container, ifname)| Who {
        node,
        container,
        ifname,
        network: 0,
    });
    let add = (who, vec(tiny(), 1..3)).prop_map(|(who, ranges)| Ask {
        who,
        stamp: NOW,
        space: 0,
        slots: vec![Slot { space: None, choices: ranges.into_iter().map(tiny_choice).collect() }],
        requested: Vec::new(),
        machine: 0,
        router: None,
    });
    let del =
        any::<usize>().prop_map(|earlier| Action::ReleaseOf { earlier, stamp: NOW, network: None });
    let action = prop_oneof![
        1 => Just(Action::Nothing),
        8 => add.prop_map(Action::Allocate),
        6 => del,
        1 => pool().prop_map(Action::CreatePool),
        1 => pool().prop_map(|pool| Action::UpdatePool { pool, revision: RevisionPick::Any }),
    ];
    let clock_ms = prop_oneof![3 => Just(0_i64), 3 => 1..3_000_i64, 2 => 4_000..5_002_i64];
    let step = (clock_ms, action).prop_map(|(clock_ms, action)| Step { clock_ms, action });
    vec(step, length).prop_map(Steps)
}

fn pool() -> impl Strategy<Value = Pool> {
    let cool_down_ms = prop_oneof![Just(5_000_u64), Just(30_000), Just(60_000)];
    (0..3_u8, tiny(), cool_down_ms).prop_map(|(name, bounds, cool_down_ms)| Pool {
        space: 0,
        name,
        bounds,
        allocate_gateway: false,
        sequential: false,
        cool_down_ms,
        next_hops: Vec::new(),
        link_local: false,
    })
}
