//! G7 and G12 for a node that Kubernetes calls out of service.

use super::Finding;
use super::history::RunHistory;
use crate::event::{AfterTaint, Event, RunEvent};

pub(super) fn on_event(_: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::AfterTaint(seen) = &event.kind else { return Vec::new() };
    let (guarantee, message) = match seen {
        AfterTaint::HeardNodeReleased(node) => {
            ("G7", format!("{node} has lost its addresses to a taint, although it was calling"))
        }
        AfterTaint::OtherAddress(pod) => {
            ("G12", format!("{pod} has not got the address that it had on the node that is off"))
        }
    };
    vec![Finding { guarantee, at: event.at, calls: Vec::new(), message }]
}
