//! G7 and G12 for a node that Kubernetes calls out of service, and for the pods of workloads.

use super::Finding;
use super::history::RunHistory;
use crate::event::{Event, LostAddress, RunEvent};

pub(super) fn on_event(_: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::LostAddress(seen) = &event.kind else { return Vec::new() };
    let (guarantee, message) = match seen {
        LostAddress::HeardNodeReleased(node) => {
            ("G7", format!("{node} has lost its addresses to a taint, although it was calling"))
        }
        LostAddress::OtherAddress(pod) => {
            ("G12", format!("{pod} has not got the address that it had before"))
        }
        LostAddress::Taken(pod) => {
            ("G12", format!("another pod got the address that waited for {pod}"))
        }
    };
    vec![Finding { guarantee, at: event.at, calls: Vec::new(), message }]
}
