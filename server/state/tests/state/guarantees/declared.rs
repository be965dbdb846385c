//! A declaration does what its dry run has shown, or nothing.

use proptest::prelude::*;
use quorate_state::command::{Command, Declaration, DeclaredPool};
use quorate_state::{At, Done, Refusal, State, VERSION};

use super::{CASES, allocations, watch};
use crate::properties::config;
use crate::recordings::OnTape as _;
use crate::sequence::{judged, sequences};

/// The pools and reservations of a state.
fn declaration(state: &State, prune: bool) -> Declaration {
    let pools = state.pools(None, None).map(|pool| DeclaredPool::from(pool.spec.clone()));
    let reservations = state.reservations(None).map(|one| one.spec.clone()).collect();
    Declaration { pools: pools.collect(), reservations, prune, if_diff: None }
}

fn judge(mut state: State, mut declared: Declaration) {
    drop(state.apply_on_tape(&Command::RaiseVersion(VERSION), At::default()));
    let (before, shown) = (state.clone(), state.plan(&declared));
    declared.if_diff = shown.as_ref().ok().map(quorate_state::plan::Plan::id);
    let (outcome, _) = state.apply_on_tape(&Command::Declare(declared.clone()), At::default());
    assert_eq!(outcome, shown.clone().map(|plan| Done::Declared(plan.into())));
    let Ok(plan) = shown else { return assert_eq!(state, before) };
    state.check_invariants().expect("the records are a valid state");
    assert_eq!(allocations(&state), allocations(&before));

    let now = declaration(&state, false);
    assert!(declared.pools.iter().all(|pool| now.pools.contains(pool)));
    assert!(declared.reservations.iter().all(|one| now.reservations.contains(one)));
    let size = |all: &Declaration| all.pools.len() + all.reservations.len();
    // Subnets that the cluster has made are in no file, and it may have made some of the pools of ranges.
    let has_parent = declared.pools.iter().any(|it| it.spec.placement.per_node.is_some());
    if has_parent || before.subnets(None, None).next().is_some() {
        let is_wanted = |pool: &DeclaredPool| declared.pools.contains(pool);
        for old in
            before.pools(None, None).filter(|it| it.inline && before.parent_of(&it.spec).is_some())
        {
            let stays =
                before.parent_of(&old.spec).is_some_and(|it| is_wanted(&it.spec.clone().into()));
            assert!(!stays || state.pool(&old.spec.key).is_some(), "{old:?} was pruned");
        }
    } else if declared.prune {
        assert_eq!(size(&now), size(&declared) + plan.kept.len());
    } else {
        assert_eq!(size(&now) as u64, size(&declaration(&before, false)) as u64 + plan.counts()[0]);
    }
    if plan.counts() != [0; 3] {
        assert_eq!(state.plan(&declared), Err(Refusal::DiffChanged));
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn the_objects_of_one_cluster_are_applied_to_another(
        ours in sequences(20..60_usize),
        theirs in sequences(20..60_usize),
        prune in any::<bool>(),
    ) {
        judged(|| judge(watch(&ours, |_| {}), declaration(&watch(&theirs, |_| {}), prune)))?;
    }
}
