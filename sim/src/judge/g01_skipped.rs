//! G1 and G3 for addresses that the cluster does not know: those of a node that runs on while a recovery skips it, and those of
//! other devices.

use std::collections::BTreeMap;

use super::Finding;
use crate::event::{Event, RunEvent};

/// The address of each running pod.
#[derive(Debug, Default)]
pub(super) struct Users(BTreeMap<String, String>);

impl Users {
    pub(super) fn observe(&mut self, event: &Event) -> Option<Finding> {
        // The plugin has stopped this duplicate, but could not have done so on another node.
        if let RunEvent::AssignedInUse { pod } = &event.kind {
            let message = format!("{pod} was assigned an address that a pod on its node uses");
            return Some(Finding { guarantee: "G1", at: event.at, calls: Vec::new(), message });
        }
        let RunEvent::PodUses { pod, address } = &event.kind else { return None };
        let before = self.0.remove(pod);
        let address = address.as_ref()?;
        let other = self.0.iter().find(|(_, used)| *used == address).map(|(it, _)| it.clone());
        self.0.insert(pod.clone(), address.clone());
        let (guarantee, message) = match (before, other) {
            (Some(before), _) if before != *address => {
                ("G3", format!("{pod} got {address} while it used {before}"))
            }
            (None, Some(other)) => {
                ("G1", format!("{other} and {pod} use {address} at the same time"))
            }
            _ => return None,
        };
        Some(Finding { guarantee, at: event.at, calls: Vec::new(), message })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_pod_keeps_its_address_and_shares_it_with_no_other() {
        let mut judge = Users::default();
        for (pod, address, broken) in [
            ("a", Some("1"), None),
            ("a", Some("1"), None),
            ("a", Some("2"), Some("G3")),
            ("a", None, None),
            ("b", Some("2"), None),
            ("a", Some("2"), Some("G1")),
        ] {
            let kind = RunEvent::PodUses { pod: pod.into(), address: address.map(Into::into) };
            let found = judge.observe(&Event { at: 0, kind });
            assert_eq!(found.map(|it| it.guarantee), broken, "{pod} {address:?}");
        }
    }
}
