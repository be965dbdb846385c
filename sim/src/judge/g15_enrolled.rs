//! G15: a node can renew its certificate until that is revoked, retired or replaced, also after the loss of all disks. Such
//! a loss may undo the end. And for G1, a recovery needs the nodes of every registered Kubernetes cluster, and the report of a
//! retired machine does not count for its successor.

use std::collections::BTreeMap;

use super::Finding;
use crate::event::{Event, Moment, RunEvent};

/// What the judge remembers for this check.
#[derive(Debug, Default)]
pub(super) struct Enrolments {
    /// When the end of each node's certificate was asked for.
    ended: BTreeMap<String, Moment>,
    last_loss: Option<Moment>,
    is_retirement_heard: bool,
    awaits_successor: bool,
}

impl Enrolments {
    pub(super) fn observe(&mut self, event: &Event) -> Option<Finding> {
        let finding = |guarantee, message| {
            Some(Finding { guarantee, at: event.at, calls: Vec::new(), message })
        };
        match &event.kind {
            RunEvent::AllDisksLost => {
                self.last_loss = Some(event.at);
                self.awaits_successor = self.is_retirement_heard;
            }
            RunEvent::RetirementHeard => self.is_retirement_heard = true,
            RunEvent::SuccessorReports => self.awaits_successor = false,
            RunEvent::RecoveryFinished if self.awaits_successor => {
                return finding(
                    "G1",
                    "a recovery ended without the successor of a retired machine".to_owned(),
                );
            }
            RunEvent::CertificateEnded { node, began } => {
                self.ended.insert(node.clone(), *began);
            }
            RunEvent::RenewalAnswered { node, is_granted: false }
                if !self.ended.contains_key(node) =>
            {
                return finding("G15", format!("{node} may not renew its newest certificate"));
            }
            RunEvent::RenewalAnswered { node, is_granted: true }
                if self.ended.get(node).copied() > self.last_loss =>
            {
                return finding("G15", format!("{node} has renewed a certificate that had ended"));
            }
            RunEvent::ClusterOmitted => {
                return finding(
                    "G1",
                    "a recovery ended without the nodes of a registered cluster".to_owned(),
                );
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has_finding(events: &[RunEvent]) -> bool {
        let mut judge = Enrolments::default();
        (0..)
            .zip(events)
            .any(|(at, kind)| judge.observe(&Event { at, kind: kind.clone() }).is_some())
    }

    #[test]
    fn only_a_loss_after_the_end_of_a_certificate_excuses_its_renewal() {
        let renews = |is_granted| RunEvent::RenewalAnswered { node: "a".into(), is_granted };
        let ends = |began| RunEvent::CertificateEnded { node: "a".into(), began };
        let loss = || RunEvent::AllDisksLost;
        for (events, is_broken) in [
            ([renews(true), ends(1), renews(false)], false),
            ([renews(true), loss(), renews(false)], true),
            ([renews(true), ends(1), renews(true)], true),
            ([ends(0), loss(), renews(true)], false),
            ([loss(), ends(1), renews(true)], true),
        ] {
            assert_eq!(has_finding(&events), is_broken, "{events:?}");
        }
    }

    #[test]
    fn a_recovery_waits_for_a_successor_if_the_old_machine_knows_of_its_retirement() {
        use RunEvent::{AllDisksLost, RecoveryFinished, RetirementHeard, SuccessorReports};
        assert!(has_finding(&[RetirementHeard, SuccessorReports, AllDisksLost, RecoveryFinished]));
        assert!(!has_finding(&[RetirementHeard, AllDisksLost, SuccessorReports, RecoveryFinished]));
        assert!(!has_finding(&[AllDisksLost, RetirementHeard, RecoveryFinished]));
    }
}
