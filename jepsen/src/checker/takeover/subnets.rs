//! Limited (G16) across a restore: pods that run at the same time have the same subnet if and only if they have the same node,
//! and then also the same gateway.

use super::facts::{Facts, Sandbox};
use crate::checker::Finding;
use crate::checker::model::pools::Range;

/// The network with a subnet for each node, and its parent.
pub const NETWORK: &str = "rail";
/// The prefix length of its subnets.
pub const PREFIX: u8 = 29;

/// Checks every two sandboxes of the network that ran at the same time. Also returns how many such pairs have a restore
/// between their starts.
pub(super) fn check(facts: &Facts<'_>) -> (Vec<Finding>, u64) {
    let all = Vec::from_iter(facts.sandboxes.iter().filter(|one| one.owner.network() == NETWORK));
    let (mut findings, mut restored) = (Vec::new(), 0);
    for (position, second) in all.iter().enumerate() {
        for first in all[..position].iter().filter(|first| second.from < first.until) {
            let mut losses = facts.losses_before(second.start.began);
            restored += u64::from(losses.any(|loss| first.from < loss.at));
            findings.extend(problem(first, second).map(|problem| {
                let what = format!(
                    "{} got {}, while {} ran with {}: {problem}",
                    second.owner, second.address, first.owner, first.address
                );
                Finding::of("G16", what, &[first.start, second.start])
            }));
        }
    }
    (findings, restored)
}

fn problem(first: &Sandbox<'_>, second: &Sandbox<'_>) -> Option<&'static str> {
    let subnet = |pod: &Sandbox<'_>| Range::of_network(&format!("{}/{PREFIX}", pod.address));
    match (subnet(first) == subnet(second), first.owner.node() == second.owner.node()) {
        (true, false) => Some("two nodes have one subnet"),
        (false, true) => Some("a node has two subnets"),
        (true, true) if first.gateway != second.gateway => Some("a subnet has two gateways"),
        _ => None,
    }
}
