//! The last status of each Kubernetes cluster's controller.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::limits::MAX_CLUSTERS;
use quorate_proto::v1;

use crate::raft::upkeep::leadership::Tenure;

/// A controller is silent after it has missed this many rounds.
const MISSED_ROUNDS: u64 = 4;
/// The time between the rounds of a controller that has not named its own.
const USUAL_INTERVAL_MS: u64 = 30_000;
/// A controller that is not expected may have been turned off.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(86_400);

/// How long a controller's word about a healing counts. It repeats it every few seconds.
const HEALING_LASTS: Duration = Duration::from_secs(30);

/// When a controller called last, and what it said.
type LastCall = (Tenure, Option<v1::ControllerStatus>);

/// Clones share the calls.
#[derive(Clone, Debug, Default)]
pub struct Controllers {
    /// The cluster whose controller must run, so that a new leader notices its silence too.
    expected: Option<String>,
    calls: Arc<Mutex<BTreeMap<String, LastCall>>>,
    /// The controller's last word about a healing, and the replica's uptime then.
    healing: Arc<Mutex<(v1::Healing, Duration)>>,
}

impl Controllers {
    /// Has heard no controller yet, and expects that of this cluster.
    pub fn expecting(cluster: Option<String>) -> Controllers {
        Controllers { expected: cluster, ..Controllers::default() }
    }

    /// Records a call.
    pub fn hear(&self, cluster: &str, status: Option<v1::ControllerStatus>, now: Tenure) {
        let mut calls = self.calls.lock();
        if calls.len() < MAX_CLUSTERS || calls.contains_key(cluster) {
            calls.insert(cluster.to_owned(), (now, status));
        }
    }

    /// Records what the controller does about a loss of data.
    pub fn hear_healing(&self, healing: v1::Healing, uptime: Duration) {
        if healing != v1::Healing::Unspecified {
            *self.healing.lock() = (healing, uptime);
        }
    }

    /// What it has said of that lately.
    pub fn healing(&self, uptime: Duration) -> v1::Healing {
        let (healing, at) = *self.healing.lock();
        if uptime < at + HEALING_LASTS { healing } else { v1::Healing::Unspecified }
    }

    /// The expected controller, and all that this leader has heard.
    pub fn list(&self, now: Tenure) -> Vec<v1::ControllerInfo> {
        let mut calls = self.calls.lock();
        calls
            .retain(|_, (at, _)| at.term == now.term && now.elapsed < at.elapsed + FORGOTTEN_AFTER);
        if let Some(cluster) = self.expected.clone() {
            calls.entry(cluster).or_insert((Tenure { elapsed: Duration::ZERO, ..now }, None));
        }
        let info = |(cluster, (at, status)): (&String, &LastCall)| {
            let silent_ms =
                now.elapsed.saturating_sub(at.elapsed).as_millis().try_into().unwrap_or(u64::MAX);
            let interval_ms =
                status.as_ref().map_or(USUAL_INTERVAL_MS, |it| it.interval_ms.clamp(1_000, 60_000));
            let is_silent = silent_ms > MISSED_ROUNDS * interval_ms;
            v1::ControllerInfo {
                cluster: cluster.clone(),
                silent_ms,
                is_silent,
                status: status.clone(),
            }
        };
        calls.iter().map(info).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_leader_waits_only_for_the_expected_controller() {
        let at = |term, seconds| Tenure { term, elapsed: Duration::from_secs(seconds) };
        let all = Controllers::expecting(Some("east".into()));
        let silent = |now| {
            Vec::from_iter(all.list(now).into_iter().filter(|it| it.is_silent).map(|it| it.cluster))
        };
        all.hear("west", None, at(1, 100));
        assert!(silent(at(1, 120)).is_empty());
        assert_eq!(silent(at(1, 200)), ["east"]);
        all.hear("east", None, at(1, 200));
        assert_eq!(silent(at(1, 300)), ["west"]);
        assert!(silent(at(2, 10)).is_empty());
        assert_eq!(silent(at(2, 100_000)), ["east"]);
    }
}
