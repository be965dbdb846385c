//! Workloads: what clients do in a run. Each workload has a module of its own.

pub mod admin;
pub mod allocate;
pub mod attachment;
pub mod churn;
pub mod definition;
pub mod deleted;
pub mod deployment;
pub mod exhaust;
pub mod names;
pub mod pools;
pub mod racks;
pub mod reads;
mod recovery;
pub mod takeover;
mod task;
#[cfg(test)]
pub(crate) mod test_answers;

use anyhow::{Context, Result, ensure};

use self::definition::Workload;
use crate::nemesis;
use crate::nemesis::fault::Kind;

impl Workload {
    /// Selects faults as [`nemesis::select`] does. Only `takeover` and `deleted-nodes` can recover from any loss.
    /// `all` leaves out the losses from which a workload cannot recover.
    ///
    /// # Errors
    /// A name is unknown, or is that of a loss from which this workload cannot recover.
    pub fn faults(&self, names: &[String]) -> Result<Vec<Kind>> {
        let mut kinds = nemesis::select(names)?;
        if ![takeover::WORKLOAD.name, deleted::WORKLOAD.name].contains(&self.name) {
            for kind in kinds.extract_if(.., |kind| kind.is_loss()) {
                ensure!(
                    !names.iter().any(|name| name == kind.name || name == nemesis::loss::GROUP),
                    "the workload {} cannot recover from {}. Use --workload takeover",
                    self.name,
                    kind.name
                );
            }
        }
        Ok(kinds)
    }
}

/// All workloads.
pub fn all() -> Vec<Workload> {
    vec![
        allocate::WORKLOAD,
        churn::WORKLOAD,
        exhaust::WORKLOAD,
        names::WORKLOAD,
        racks::WORKLOAD,
        reads::WORKLOAD,
        admin::WORKLOAD,
        deleted::WORKLOAD,
        deployment::WORKLOAD,
        takeover::WORKLOAD,
    ]
}

/// Finds a workload by name.
///
/// # Errors
/// There is no such workload; the message lists all.
pub fn named(name: &str) -> Result<Workload> {
    let all = all();
    let names: Vec<&str> = all.iter().map(|workload| workload.name).collect();
    let found = all.iter().find(|workload| workload.name == name).copied();
    found
        .with_context(|| format!("there is no workload {name}; choose one of {}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_workloads_that_can_recover_have_losses() {
        let losses = |workload: &str, fault: &str| {
            let kinds = named(workload).unwrap().faults(&[fault.to_owned()]).ok()?;
            Some(kinds.iter().filter(|kind| kind.is_loss()).count())
        };
        assert_eq!(losses("takeover", "all"), Some(2));
        assert_eq!(losses("deleted-nodes", "loss"), Some(2));
        assert_eq!(losses("allocate", "all"), Some(0));
        assert_eq!(losses("allocate", "loss"), None);
        assert_eq!(losses("allocate", "old-volumes"), None);
    }
}
