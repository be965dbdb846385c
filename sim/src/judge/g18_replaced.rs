//! G18: only a lost cluster is replaced, and its successor has the newest settings that have survived. There are never two,
//! and no node returns to an older one.

use super::Finding;
use super::history::RunHistory;
use crate::event::{AfterLoss, Event, RunEvent};

pub(super) fn on_event(_: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::AfterLoss(seen) = &event.kind else { return Vec::new() };
    let message = match seen {
        AfterLoss::Whole { had_majority: true, is_replaced: true, .. } => {
            "a cluster that had a majority of its disks was replaced".to_owned()
        }
        AfterLoss::Whole { lost_pools, .. } if !lost_pools.is_empty() => {
            format!(
                "the cluster lacks pools that a disk or a backup had: {}",
                lost_pools.join(", ")
            )
        }
        AfterLoss::OldSettingsKept => {
            "the settings of old disks have replaced the controller's".to_owned()
        }
        AfterLoss::TwoClusters => "two clusters have a leader at the same time".to_owned(),
        AfterLoss::PinnedOlderCluster { node } => {
            format!("{node} has returned to an older cluster")
        }
        AfterLoss::Whole { .. } => return Vec::new(),
    };
    vec![Finding { guarantee: "G18", at: event.at, calls: Vec::new(), message }]
}
