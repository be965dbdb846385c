//! Retirements that the cluster has lost come back from the other nodes (docs/develop/agent.md#the-report-of-a-retired-machine).
//!
//! A machine that was off since its retirement does not know of it. Its report would count for its successor, whose addresses
//! could then be assigned again.

use quorate_proto::limits::MAX_RETIREMENTS;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::{NodeReport, Retirements};
use crate::model::types::{NodeKey, Revision};
use crate::rules::apply::Apply;

impl State {
    /// What the nodes of a Kubernetes cluster keep for a recovery; `None` during one.
    pub fn retirements(&self, cluster: &str) -> Option<Retirements> {
        let latest = self.with_retired.iter().rev().filter(|(_, node)| node.cluster == cluster);
        let machines = latest.take(MAX_RETIREMENTS).filter_map(|(_, node)| {
            Some((node.name.clone(), self.nodes.get(node)?.dead_machines.last()?.clone()))
        });
        let revision = self.cluster.revision;
        (!self.is_recovering()).then(|| Retirements { revision, machines: machines.collect() })
    }
}

impl Apply<'_> {
    /// Retires the machines again that a report names, and waits for their successors. That frees no address.
    pub(super) fn restore_retirements(&mut self, report: &NodeReport) {
        let Retirements { revision, machines } = &report.retirements;
        // The state knows better than an older list, since a machine can be accepted again.
        let since = self.state.cluster.recovering.filter(|since| revision > since);
        if since.is_none() || !self.state.has_version_5() {
            return;
        }
        for (name, machine_id) in machines {
            let key = NodeKey { cluster: report.node.cluster.clone(), name: name.clone() };
            let Ok(mut node) = self.known(&key) else { continue };
            if node.dead_machines.contains(machine_id) || node.accepted > since {
                continue;
            }
            node.add_dead_machine(machine_id);
            // It may be that machine which has reported. An operator's decision stands.
            if node.skipped != Some(node.reported) && !self.state.is_retired(&key) {
                node.reported = Revision::default();
            }
            self.write(Write::Node(key.clone(), Some(node)));
            self.retire_enrolment(&key, Some(machine_id));
        }
    }
}
