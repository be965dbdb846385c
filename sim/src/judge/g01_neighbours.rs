//! G1 for the addresses that a network itself uses: that of its bridge, its first one, and its broadcast address.

use std::collections::BTreeMap;

use ipnet::IpNet;

use super::Finding;
use crate::event::{Attachment, Event, Moment, RunEvent};

/// The running pods on bridges, and since when they have their addresses.
#[derive(Debug, Default)]
pub(super) struct Neighbours(BTreeMap<Attachment, (IpNet, Moment)>);

impl Neighbours {
    pub(super) fn observe(&mut self, event: &Event) -> Option<Finding> {
        if let RunEvent::InterfaceDown { attachment } = &event.kind {
            self.0.remove(attachment);
        }
        let (address, began) = match &event.kind {
            RunEvent::PodOnBridge { attachment, address, began } => {
                self.0.insert(attachment.clone(), (*address, event.at));
                (address, began)
            }
            // Only its own network counts then.
            RunEvent::AssignedOnBridge(address) => (address, &0),
            _ => return None,
        };
        let earlier = self.0.values().filter(|(_, since)| since < began).map(|(other, _)| other);
        let other = earlier.chain([address]).find(|other| {
            [Some(other.network()), other.hosts().next(), Some(other.broadcast())]
                .contains(&Some(address.addr()))
        })?;
        let message = format!("a pod got {address}, which the network of {other} uses itself");
        Some(Finding { guarantee: "G1", at: event.at, calls: Vec::new(), message })
    }
}
