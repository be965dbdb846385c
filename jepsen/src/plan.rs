//! The plan of a run, which determines its schedule.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What a run does. Runs of the same plan have the same schedule of calls and faults, but their timing may differ.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Plan {
    /// The name of the workload.
    pub workload: String,
    /// The names of the faults to choose from; empty for none.
    pub nemesis: Vec<String>,
    /// The seed of all random choices.
    pub seed: u64,
    /// How long clients make calls, without the preparation and the last reads.
    pub seconds: u64,
    /// Calls a second of all clients together.
    pub rate: u32,
    /// The number of replicas: 3 or 5.
    pub replicas: usize,
    /// The most faults that are in force at a time.
    pub overlap: usize,
    /// The planted bug to run with, if any: see `quorate_bugs::Bug`.
    pub planted: Option<String>,
    /// Options of the workload, such as `pods`.
    #[serde(default)]
    pub options: std::collections::BTreeMap<String, u64>,
}

impl Plan {
    /// How long clients make calls.
    pub fn time(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    /// An option of the workload, or its default.
    pub fn option(&self, name: &str, default: u64) -> u64 {
        self.options.get(name).copied().unwrap_or(default)
    }

    /// Whether any fault is injected.
    pub fn has_faults(&self) -> bool {
        self.nemesis.iter().any(|name| name != "none")
    }
}
