//! G17: once the cluster has recorded a running pod's address, no unrelated pod newly gets it. After an operator has freed it, or
//! after a loss, that holds again from the machine's next report.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::Finding;
use crate::event::{Careless, Event, Moment, RunEvent};

#[derive(Debug)]
struct Pod {
    machine: usize,
    address: IpAddr,
    /// Since when the cluster must know it.
    recorded: Option<Moment>,
}

/// The running pods on the machines of the careless operator.
#[derive(Debug, Default)]
pub(super) struct Records {
    pods: BTreeMap<String, Pod>,
    /// For each machine, until when the operator may have freed its addresses.
    freed_until: BTreeMap<usize, Moment>,
    lost: Moment,
}

impl Records {
    pub(super) fn observe(&mut self, event: &Event) -> Option<Finding> {
        let message = match &event.kind {
            RunEvent::Careless(what) => self.note(what, event.at)?,
            RunEvent::AnsweredFromThePast { node } => {
                format!("the cluster has answered {node}, which had seen a later revision")
            }
            RunEvent::AllDisksLost => {
                self.lost = event.at;
                self.pods.values_mut().for_each(|pod| pod.recorded = None);
                return None;
            }
            _ => return None,
        };
        Some(Finding { guarantee: "G17", at: event.at, calls: Vec::new(), message })
    }

    fn note(&mut self, what: &Careless, now: Moment) -> Option<String> {
        match what {
            Careless::Starts { pod, machine, address, began } => {
                let has_it = |it: &Pod| {
                    it.address == *address && it.recorded.is_some_and(|since| since <= *began)
                };
                let other =
                    self.pods.iter().find(|(_, it)| has_it(it)).map(|(name, _)| name.clone());
                let is_sure =
                    *began > self.freed_until.get(machine).copied().unwrap_or(0).max(self.lost);
                self.pods.insert(
                    pod.clone(),
                    Pod { machine: *machine, address: *address, recorded: is_sure.then_some(now) },
                );
                return other.map(|other| format!("{pod} got {address}, which the cluster had recorded for the running pod {other}"));
            }
            Careless::Ends(pod) => drop(self.pods.remove(pod)),
            Careless::Frees(machine) => {
                self.freed_until.insert(*machine, Moment::MAX);
                self.pods
                    .values_mut()
                    .filter(|pod| pod.machine == *machine)
                    .for_each(|pod| pod.recorded = None);
            }
            Careless::HasFreed(machine) => drop(self.freed_until.insert(*machine, now)),
            Careless::Reported { pods, began } => {
                for (_, pod) in self.pods.iter_mut().filter(|(name, _)| pods.contains(name)) {
                    if *began
                        >= self.freed_until.get(&pod.machine).copied().unwrap_or(0).max(self.lost)
                    {
                        pod.recorded.get_or_insert(now);
                    }
                }
            }
            Careless::FreedUnderPods(command) => {
                return Some(format!(
                    "`{command}` was accepted although the cluster had just heard of running pods"
                ));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starts(pod: &str, machine: usize, began: Moment) -> RunEvent {
        RunEvent::Careless(Careless::Starts {
            pod: pod.into(),
            machine,
            address: [10, 0, 0, 1].into(),
            began,
        })
    }

    /// Whether another pod must not get the address of `a` after these events, which happen at 20, 30 and so on.
    fn is_protected(events: &[RunEvent]) -> bool {
        let mut judge = Records::default();
        for (at, kind) in (10..).step_by(10).zip([&[starts("a", 0, 5)], events].concat()) {
            assert_eq!(judge.observe(&Event { at, kind }), None);
        }
        judge.observe(&Event { at: 100, kind: starts("b", 1, 95) }).is_some()
    }

    #[test]
    fn a_pod_is_protected_except_between_a_release_or_loss_and_the_next_report() {
        let [frees, has_freed] =
            [Careless::Frees(0), Careless::HasFreed(0)].map(RunEvent::Careless);
        let reported =
            |began| RunEvent::Careless(Careless::Reported { pods: vec!["a".into()], began });
        assert!(is_protected(&[]) && is_protected(&[RunEvent::Careless(Careless::Frees(1))]));
        assert!(!is_protected(&[RunEvent::Careless(Careless::Ends("a".into()))]));
        assert!(!is_protected(&[frees.clone(), has_freed.clone(), reported(25)]));
        assert!(is_protected(&[frees, has_freed, reported(35)]));
        assert!(!is_protected(&[RunEvent::AllDisksLost, reported(15)]));
        assert!(is_protected(&[RunEvent::AllDisksLost, reported(25)]));
    }
}
