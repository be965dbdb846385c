//! One pod interface, one address: only its newest sandbox owns addresses.

use std::collections::BTreeMap;

use super::Finding;
use super::history::{RunHistory, Shows, name};

/// Finds listings in which two sandboxes of one pod interface own addresses.
pub(super) fn in_revision_order(history: &RunHistory) -> Vec<Finding> {
    for observation in &history.observations {
        let Shows::All { rows, .. } = &observation.shows else { continue };
        let mut sandboxes = BTreeMap::new();
        // A sandbox that a backup has brought back stays until its agent releases it.
        let is_outdated =
            |it| history.is_of_lost_cluster(it) && !history.survivors.contains_key(it);
        for owner in rows.iter().map(|(_, owner)| owner).filter(|owner| !is_outdated(owner)) {
            let mut pods = history.pods_of(owner);
            // If a sandbox was used for two pods, it is unknown which one has the address.
            let (Some(pod), None) = (pods.next(), pods.next()) else { continue };
            let Some(other) = sandboxes.insert(pod, owner).filter(|other| *other != owner) else {
                continue;
            };
            let (one, two) = (name(other), name(owner));
            let message = format!("{one} and {two} own addresses for the same pod interface");
            let calls = observation.call.into_iter().collect();
            // Later listings would show the same again.
            return vec![Finding { guarantee: "one-sandbox", at: observation.at, calls, message }];
        }
    }
    Vec::new()
}
