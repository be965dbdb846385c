//! The networks of the workload, and the names in them.

use std::time::Duration;

use serde_json::json;

/// How the names of launcher pods begin.
pub(super) const LAUNCHER: &str = "virt-launcher-";
/// The namespace of all pods and definitions.
pub(super) const NAMESPACE: &str = "shop";

/// The `--wait` of a takeover: the longest time that a start can take.
pub(super) const WAIT: Duration = Duration::from_secs(1);

/// A network, and its range. A declared pool has the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Network {
    pub(super) name: &'static str,
    pub(super) range: &'static str,
}

pub(super) const BLUE: Network = Network { name: "blue", range: "10.70.0.0/23" };

pub(super) const GREEN: Network = Network { name: "green", range: "10.71.0.0/25" };

pub(super) const VMS: Network = Network { name: "vms", range: "10.72.0.0/28" };

pub(super) const VIOLET: Network = Network { name: "violet", range: "10.76.0.0/29" };

impl Network {
    /// The key of its definition.
    pub(crate) fn key(self) -> String {
        format!("{NAMESPACE}/{}", self.name)
    }
}

/// The agents' file.
pub(super) fn profiles() -> String {
    let profiles = json!({
        VIOLET.name: {"pools": [VIOLET.name], "addTimeoutMs": 2_000},
    });
    json!({"dra": {"profiles": profiles}}).to_string()
}
