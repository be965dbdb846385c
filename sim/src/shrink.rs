//! Makes a failing plan smaller: fewer faults, fewer clients and less time, as long as it fails in the same way.

use crate::plan::Plan;
use crate::run::{self, RunReport};

/// Largest number of plans that are tried.
const MOST_RUNS: usize = 300;

/// Finds a small plan that fails like this one, and returns its report; `None` if this plan does not fail. Calls
/// `progress` with each smaller plan.
pub fn shrink(plan: &Plan, mut progress: impl FnMut(&Plan)) -> Option<RunReport> {
    let mut best = run::run(plan);
    let (wanted, _) = best.failure()?;
    let mut runs = 0;
    let mut again = true;
    while again {
        again = false;
        for smaller in smaller(&best.plan) {
            if runs == MOST_RUNS {
                return Some(best);
            }
            runs += 1;
            let report = run::run(&smaller);
            if report.failure().is_some_and(|(kind, _)| kind == wanted) {
                progress(&report.plan);
                best = report;
                again = true;
                break;
            }
        }
    }
    Some(best)
}

/// Plans that are one step smaller, the largest steps first.
fn smaller(plan: &Plan) -> Vec<Plan> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Plan)| {
        let mut other = plan.clone();
        change(&mut other);
        if other != *plan {
            all.push(other);
        }
    };
    let count = plan.faults.len();
    add(&|plan| plan.faults.clear());
    add(&|plan| plan.faults.truncate(count / 2));
    add(&|plan| plan.faults.drain(..count / 2).for_each(drop));
    for at in 0..count {
        add(&|plan| {
            plan.faults.remove(at);
        });
    }
    add(&|plan| plan.disaster = None);
    add(&|plan| plan.whereabouts = None);
    add(&|plan| plan.racks = None);
    add(&|plan| plan.claims = None);
    add(&|plan| plan.load_ms = (plan.load_ms / 2).max(500));
    add(&|plan| plan.nodes = plan.nodes.div_ceil(2));
    add(&|plan| plan.pods = plan.pods.div_ceil(2));
    add(&|plan| {
        plan.replicas = 3;
        plan.drift_ppm.truncate(3);
    });
    add(&|plan| plan.changes_launchers = false);
    add(&|plan| plan.skips_dead_nodes = false);
    add(&|plan| plan.skips_running_node = false);
    add(&|plan| plan.has_careless_operator = false);
    add(&|plan| plan.has_careless_claims = false);
    add(&|plan| plan.interrupts_relays = false);
    add(&|plan| plan.probes = false);
    add(&|plan| plan.enrols = false);
    add(&|plan| plan.enrols_workers = false);
    add(&|plan| plan.splits_reports = false);
    add(&|plan| plan.runtimes_fail = false);
    add(&|plan| plan.addresses_v6 = 0);
    add(&|plan| plan.services /= 2);
    add(&|plan| plan.vms /= 2);
    add(&|plan| plan.drift_ppm.fill(0));
    add(&|plan| plan.load_ms = (plan.load_ms * 4 / 5).max(500));
    for at in 0..count {
        add(&|plan| plan.faults[at].lasts_ms = (plan.faults[at].lasts_ms / 2).max(20));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_step_is_smaller() {
        let weight = |plan: &Plan| {
            let lasts: u64 = plan.faults.iter().map(|fault| fault.lasts_ms).sum();
            let drifts = plan.drift_ppm.iter().filter(|drift| **drift != 0).count();
            let has = [plan.disaster.is_some(), plan.whereabouts.is_some(), plan.enrols];
            let all = has.into_iter().chain([
                plan.changes_launchers,
                plan.skips_dead_nodes,
                plan.skips_running_node,
                plan.has_careless_operator,
                plan.has_careless_claims,
                plan.interrupts_relays,
                plan.probes,
                plan.enrols_workers,
                plan.splits_reports,
                plan.runtimes_fail,
                plan.racks.is_some(),
                plan.claims.is_some(),
            ]);
            let parts = all.filter(|has| *has).count();
            (plan.faults.len() + plan.nodes + plan.pods + plan.replicas + drifts + parts) as u64
                + u64::from(plan.addresses_v6 + plan.services + plan.vms)
                + lasts
                + plan.load_ms
        };
        for seed in 0..50 {
            let plan = Plan::draw(seed);
            for other in smaller(&plan) {
                assert!(weight(&other) < weight(&plan), "{plan:?} {other:?}");
            }
        }
    }
}
