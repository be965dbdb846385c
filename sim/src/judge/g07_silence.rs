//! G7, for a controller: it retires no node that the cluster has answered lately.

use std::collections::BTreeMap;

use super::Finding;
use crate::cluster::deleted::SILENCE;
use crate::event::{Event, Moment, RunEvent};
use crate::faults::FaultKind;
use crate::runtime::world;

#[derive(Debug, Default)]
pub(super) struct Silences {
    /// The answered calls of each deleted node: when they began and ended.
    calls: BTreeMap<String, Vec<(Moment, Moment)>>,
    /// A fault has changed the speed of a replica's clock.
    has_drift: bool,
}

impl Silences {
    pub(super) fn observe(&mut self, event: &Event) -> Option<Finding> {
        match &event.kind {
            RunEvent::Fault { kind, .. } if *kind == FaultKind::ClockDrift.name() => {
                self.has_drift = true;
                None
            }
            RunEvent::DeletedNodeHeard { node, began } => {
                self.calls.entry(node.clone()).or_default().push((*began, event.at));
                None
            }
            RunEvent::DeletedNodeRetired { node, began } => {
                // The leader's clock measures the wait. It may run a little fast, and at double speed in that fault.
                let tenths = if self.has_drift { 5 } else { 9 };
                let since = event.at.saturating_sub(world::nanos(SILENCE) / 10 * tenths);
                let mut calls = self.calls.get(node)?.iter();
                let (_, answered) = calls.find(|(from, to)| *from >= since && to <= began)?;
                let ms = (event.at - answered) / 1_000_000;
                let message =
                    format!("a controller retired {node}, which had got an answer {ms} ms before");
                Some(Finding { guarantee: "G7", at: event.at, calls: Vec::new(), message })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_counts_if_it_was_within_the_silence_and_before_the_retirement() {
        let ms = |ms: u64| ms * 1_000_000;
        for (node, (from, to), has_drift, is_broken) in [
            ("a", (1_500, 1_510), false, true),
            ("a", (1_000, 1_510), false, false),
            ("a", (1_990, 2_005), false, false),
            ("b", (1_500, 1_510), false, false),
            ("a", (1_500, 1_510), true, false),
            ("a", (1_600, 1_610), true, true),
        ] {
            let mut judge = Silences { has_drift, ..Silences::default() };
            let heard = RunEvent::DeletedNodeHeard { node: node.into(), began: ms(from) };
            judge.observe(&Event { at: ms(to), kind: heard });
            let retired = RunEvent::DeletedNodeRetired { node: "a".into(), began: ms(2_000) };
            let found = judge.observe(&Event { at: ms(2_010), kind: retired });
            assert_eq!(found.is_some(), is_broken, "{node} {from}");
        }
    }
}
