//! The nemesis, which causes faults from outside of the affected processes.
//!
//! - [`schedule`]: when each fault begins and ends.
//! - [`partition`], [`link`]: faults of the network.
//! - [`kill`], [`pause`], [`leader`]: faults of processes.
//! - [`clock`]: wrong wall clocks.
//! - [`disk`], [`power`], [`bitrot`]: faults of disks.
//! - [`members`]: lost disks and changes of membership.
//! - [`old_disk`]: disks that are put back to an older copy.
//! - [`loss`]: the whole cluster goes back to a backup, or to older copies of all disks.
//!
//! Every run also makes replicas write many snapshots and purge their logs.

use std::collections::BTreeSet;

use anyhow::{Result, bail};

use self::fault::Kind;

pub mod bitrot;
pub mod clock;
pub mod disk;
pub mod fault;
pub mod kill;
pub mod leader;
pub mod link;
pub mod loss;
pub mod members;
mod network;
pub mod old_disk;
pub mod partition;
pub mod pause;
pub mod power;
mod replicas;
pub mod schedule;

/// The name for all kinds.
const ALL: &str = "all";
/// The name for no fault.
const NONE: &str = "none";

impl Kind {
    /// Whether it needs hosts with their own wall clocks.
    pub fn needs_faked_clock(&self) -> bool {
        self.groups.contains(&clock::GROUP)
    }

    /// Whether the cluster loses acknowledged changes. No other fault is in force at the same time.
    pub fn is_loss(&self) -> bool {
        self.groups.contains(&loss::GROUP)
    }
}

/// All kinds of faults.
pub fn all() -> Vec<Kind> {
    [
        partition::kinds(),
        link::kinds(),
        kill::kinds(),
        pause::kinds(),
        clock::kinds(),
        disk::kinds(),
        power::kinds(),
        bitrot::kinds(),
        leader::kinds(),
        members::kinds(),
        old_disk::kinds(),
        loss::kinds(),
    ]
    .concat()
}

/// Selects kinds by name, by group, or with `all` or `none`. The result is in the order of [`all`].
///
/// # Errors
/// A name is unknown; the message lists all names.
pub fn select(names: &[String]) -> Result<Vec<Kind>> {
    let mut kinds = all();
    let groups: BTreeSet<&str> = kinds.iter().flat_map(|kind| kind.groups).copied().collect();
    for name in names {
        let known = [ALL, NONE].contains(&name.as_str())
            || groups.contains(name.as_str())
            || kinds.iter().any(|kind| kind.name == name);
        if !known {
            let known: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
            let groups: Vec<&str> = groups.into_iter().collect();
            bail!(
                "there is no fault {name:?}. Use {ALL}, {NONE}, a group ({}) or a fault ({}).",
                groups.join(", "),
                known.join(", ")
            );
        }
    }
    let named = |name: &str| names.iter().any(|other| other == name);
    kinds.retain(|kind| {
        named(ALL) || named(kind.name) || kind.groups.iter().any(|group| named(group))
    });
    Ok(kinds)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(names: &[&str]) -> Vec<&'static str> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        select(&names).unwrap().iter().map(|kind| kind.name).collect()
    }

    #[test]
    fn kinds_are_selected_by_name_by_group_or_all_at_once() {
        assert_eq!(selected(&["pause-all"]), ["pause-all"]);
        assert_eq!(selected(&["power"]), ["power-one", "power-all"]);
        assert_eq!(
            selected(&["transfer", "clock", "clock-jump"]),
            ["clock-jump", "clock-drift", "transfer"]
        );
        assert_eq!(selected(&["all"]).len(), all().len());
        assert_eq!(selected(&["all", "kill"]).len(), all().len());
        assert!(selected(&["none"]).is_empty());
        assert!(selected(&[]).is_empty());
    }

    #[test]
    fn the_error_for_an_unknown_name_lists_all_names() {
        let error = select(&["kill".to_owned(), "earthquake".to_owned()]).err().unwrap();
        let error = error.to_string();
        for word in ["\"earthquake\"", "all", "none", "bitrot", "partition-ring", "fsync-slow"] {
            assert!(error.contains(word), "{word} is not in: {error}");
        }
    }

    #[test]
    fn no_two_kinds_share_a_name_and_each_can_be_scheduled() {
        let kinds = all();
        let names: BTreeSet<&str> = kinds.iter().map(|kind| kind.name).collect();
        assert_eq!(names.len(), kinds.len());
        for kind in kinds {
            assert!(!kind.groups.is_empty() && !kind.groups.contains(&kind.name), "{}", kind.name);
            assert!(
                kind.lasts_ms.0 <= kind.lasts_ms.1 && kind.lasts_ms.1 <= 20_000,
                "{}",
                kind.name
            );
        }
    }
}
