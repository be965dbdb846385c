//! G18: only a lost cluster is replaced, and its successor has the newest settings that have survived.

use super::Finding;
use super::history::RunHistory;
use crate::event::{Event, RunEvent};

pub(super) fn on_event(_: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::LossEnded { had_majority, is_replaced, lost_pools } = &event.kind else {
        return Vec::new();
    };
    let message = if *had_majority && *is_replaced {
        "a cluster that had a majority of its disks was replaced".to_owned()
    } else if !lost_pools.is_empty() {
        format!("the cluster lacks pools that a disk or a backup had: {}", lost_pools.join(", "))
    } else {
        return Vec::new();
    };
    vec![Finding { guarantee: "G18", at: event.at, calls: Vec::new(), message }]
}
