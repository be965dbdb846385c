//! A rolling upgrade from the cluster version of the last release to that of this build, while other faults go on.

use std::time::Duration;

use super::Injection;
use crate::runtime::world;

/// How long the operator waits for a replica before restarting the next one.
const BACK: Duration = Duration::from_secs(2);
/// Time between two checks whether it serves.
const CHECK_EVERY: Duration = Duration::from_millis(20);
/// Attempts to raise the cluster's version. They fail while a replica is down or removed.
const TRIES: usize = 20;

pub(super) async fn inject(injection: &Injection) {
    let cluster = &injection.cluster;
    injection.begins(format!("starting with {}", cluster.name(injection.seat())));
    for at in 0..cluster.size() {
        let seat = (injection.seat() + at) % cluster.size();
        cluster.upgrade(seat, injection.lasts() / 10).await;
        let is_back = || cluster.replica(seat).is_some() && cluster.is_settled();
        // Another fault may keep it down for longer: the upgrade goes on.
        world::timeout(BACK, world::until(CHECK_EVERY, is_back)).await.unwrap_or_default();
    }
    for at in 0..TRIES {
        if let Some(version) = cluster.raise_version(at % cluster.size()).await {
            injection.took_effect(format!("the cluster has version {version}"));
            return;
        }
        world::sleep(injection.lasts() / 10).await;
    }
}
