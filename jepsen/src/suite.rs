//! The runs of `make jepsen`, and those of `make jepsen-planted`, which show that the checkers find planted bugs.

/// One run of a suite.
#[derive(Clone, Copy, Debug)]
pub struct Item {
    /// The workload.
    pub workload: &'static str,
    /// The names of kinds and groups of faults.
    pub nemesis: &'static [&'static str],
    /// How long clients make calls.
    pub seconds: u64,
    /// The number of replicas: 3 or 5.
    pub replicas: usize,
    /// Options of the workload.
    pub options: &'static [(&'static str, u64)],
}

impl Item {
    const fn new(workload: &'static str, nemesis: &'static [&'static str], seconds: u64) -> Item {
        Item { workload, nemesis, seconds, replicas: 3, options: &[] }
    }
}

/// Every workload and every kind of fault at least once, and takeovers under all of them. It takes about 30 minutes.
pub const FULL: [Item; 28] = [
    Item::new("allocate", &["partition"], 60),
    Item { replicas: 5, ..Item::new("allocate", &["partition-ring", "partition-bridge"], 40) },
    Item::new("allocate", &["kill", "pause"], 60),
    Item::new("allocate", &["bitrot"], 50),
    Item::new("allocate", &["wipe", "membership"], 75),
    Item::new("allocate", &["rollback"], 45),
    Item::new("churn", &["link"], 50),
    Item::new("churn", &["power"], 45),
    Item::new("exhaust", &["clock", "kill-leader"], 50),
    Item::new("reads", &["partition-leader", "pause-leader", "leader"], 50),
    Item::new("names", &["partition-leader", "power-all", "wipe-leader"], 45),
    Item::new("racks", &["partition", "kill-leader"], 45),
    Item::new("racks", &["power-all", "wipe-leader", "rollback"], 55),
    Item::new("deleted-nodes", &["partition", "kill-leader", "pause"], 50),
    Item::new("deleted-nodes", &["restore-backup"], 25),
    Item::new("deleted-nodes", &["old-volumes"], 25),
    Item::new("admin", &["disk"], 60),
    Item::new("admin", &["partition-one-way", "kill-all"], 40),
    Item { options: &SMALL, ..Item::new("deployment", &["kill-leader", "partition-leader"], 40) },
    Item { options: &SMALL, ..Item::new("deployment", &["clock"], 25) },
    Item::new("takeover", &["partition"], 70),
    Item::new("takeover", &["link", "leader"], 70),
    Item::new("takeover", &["kill", "pause", "power"], 70),
    Item::new("takeover", &["disk", "clock"], 70),
    Item::new("takeover", &["bitrot", "rollback"], 70),
    Item::new("takeover", &["wipe", "membership"], 70),
    Item::new("takeover", &["restore-backup"], 30),
    Item::new("takeover", &["old-volumes"], 30),
];

/// A few runs that test every change. They take about three minutes.
pub const QUICK: [Item; 11] = [
    Item::new("allocate", &["partition-leader", "kill-leader", "pause-leader"], 30),
    Item { replicas: 5, ..Item::new("allocate", &["partition-ring"], 15) },
    Item::new("churn", &["link-lossy", "power-all"], 25),
    Item::new("churn", &["wipe-leader"], 20),
    Item::new("exhaust", &["clock-jump"], 15),
    Item::new("reads", &["partition-leader", "transfer"], 25),
    Item::new("names", &["kill-all"], 15),
    Item::new("racks", &["kill-leader"], 15),
    Item::new("admin", &["disk-full", "fsync-error"], 25),
    Item { options: &SMALL, ..Item::new("deployment", &["kill-leader"], 15) },
    Item::new("takeover", &["kill-leader"], 15),
];

/// A small deployment, for runs with faults.
const SMALL: [(&str, u64); 2] = [("pods", 60), ("nodes", 12)];

/// A deployment that takes so long that a pause of all replicas happens during ADDs. Their deadline is so short that
/// even a short pause exceeds it.
const SHORT_DEADLINES: [(&str, u64); 4] =
    [("pods", 200), ("nodes", 10), ("processes", 8), ("add-ms", 600)];

/// A planted bug, and the run that has to find it.
#[derive(Clone, Copy, Debug)]
pub struct Planted {
    /// Its name in the binaries with planted bugs.
    pub bug: &'static str,
    /// The guarantees that it breaks. At least one must be among the findings.
    pub breaks: &'static [&'static str],
    /// The run.
    pub item: Item,
}

/// The planted bugs that a short run finds.
pub const PLANTED: [Planted; 16] = [
    Planted {
        bug: "address-on-timeout",
        breaks: &["G1", "G2"],
        item: Item { options: &SHORT_DEADLINES, ..Item::new("deployment", &["pause-all"], 12) },
    },
    Planted {
        bug: "acknowledges-before-commit",
        breaks: &["G1", "G2", "G9"],
        item: Item::new("allocate", &["partition-leader"], 20),
    },
    Planted { bug: "forgets-fence", breaks: &["G5"], item: Item::new("allocate", &["none"], 10) },
    Planted {
        bug: "skips-fsync",
        breaks: &["G1", "G2", "G9"],
        item: Item::new("churn", &["power-all"], 20),
    },
    Planted {
        bug: "reads-stale",
        breaks: &["G8"],
        item: Item::new("reads", &["partition-leader", "pause-leader"], 20),
    },
    Planted {
        bug: "frees-by-silence",
        breaks: &["G1", "G7"],
        item: Item::new("churn", &["none"], 20),
    },
    Planted {
        bug: "reuses-node-id",
        breaks: &["G1", "G2", "G9"],
        item: Item::new("allocate", &["wipe-while-another-is-down"], 20),
    },
    Planted {
        bug: "votes-from-old-disk",
        breaks: &["G1", "G2", "G9"],
        item: Item::new("allocate", &["rollback"], 25),
    },
    Planted {
        bug: "applies-by-own-clock",
        breaks: &["G8", "crash"],
        item: Item::new("allocate", &["none"], 15),
    },
    Planted { bug: "waits-briefly", breaks: &["G12"], item: Item::new("names", &["none"], 6) },
    Planted { bug: "leaves-limits-open", breaks: &["G16"], item: Item::new("racks", &["none"], 6) },
    Planted {
        bug: "takes-unknown-labels-for-any",
        breaks: &["G16"],
        item: Item::new("racks", &["none"], 6),
    },
    Planted {
        bug: "assigns-idle-subnet",
        breaks: &["G16"],
        item: Item::new("racks", &["none"], 6),
    },
    Planted {
        bug: "shares-network-of-subnet",
        breaks: &["G16"],
        item: Item::new("racks", &["none"], 6),
    },
    Planted {
        bug: "retires-heard-node",
        breaks: &["G7"],
        item: Item::new("deleted-nodes", &["none"], 8),
    },
    Planted { bug: "releases-shared", breaks: &["G7"], item: Item::new("names", &["none"], 6) },
];

/// The planted bugs whose runs are too long for `planted --quick`.
pub const PLANTED_SLOW: [Planted; 5] = [
    Planted { bug: "renews-retired", breaks: &["G15"], item: Item::new("takeover", &["none"], 10) },
    Planted {
        bug: "omits-cluster",
        breaks: &["G1"],
        item: Item::new("takeover", &["restore-backup"], 15),
    },
    Planted {
        bug: "watches-handovers-only",
        breaks: &["G13"],
        item: Item::new("takeover", &["none"], 6),
    },
    Planted {
        bug: "drops-guest-address",
        breaks: &["G14"],
        item: Item::new("takeover", &["none"], 20),
    },
    Planted {
        bug: "lost-imports-start-nothing",
        breaks: &["G13"],
        // Quorate gives no address before the loss, since each would start the recovery.
        item: Item {
            options: &[("silence", 25), ("delay", 20)],
            ..Item::new("takeover", &["old-volumes"], 20)
        },
    },
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{nemesis, workload};

    fn kinds(items: &[Item]) -> BTreeSet<&'static str> {
        let mut all = BTreeSet::new();
        for item in items {
            let names: Vec<String> = item.nemesis.iter().map(|name| (*name).to_owned()).collect();
            all.extend(nemesis::select(&names).unwrap().iter().map(|kind| kind.name));
        }
        all
    }

    #[test]
    fn the_suite_has_every_workload_and_every_kind_of_fault() {
        let known: BTreeSet<&str> = nemesis::all().iter().map(|kind| kind.name).collect();
        let takeovers = Vec::from_iter(FULL.into_iter().filter(|item| item.workload == "takeover"));
        assert_eq!(kinds(&takeovers), known);
        let used: BTreeSet<&str> = FULL.iter().map(|item| item.workload).collect();
        let known: BTreeSet<&str> = workload::all().iter().map(|workload| workload.name).collect();
        assert_eq!(used, known);
    }

    #[test]
    fn all_workloads_and_faults_of_the_suites_exist() {
        assert!(!kinds(&QUICK).is_empty());
        for planted in PLANTED.into_iter().chain(PLANTED_SLOW) {
            workload::named(planted.item.workload).unwrap();
            kinds(&[planted.item]);
            assert!(!planted.breaks.is_empty());
        }
    }
}
