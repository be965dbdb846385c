//! A node is retired or switched off, or an operator accepts its new machine.

use std::sync::Arc;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::outcome::{Done, EventKind, Outcome, Refusal};
use crate::model::record::{Allocation, Node, Origin};
use crate::model::replay::Old;
use crate::model::types::{NodeKey, Revision, Stamp};
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;

/// Most retired machines that are remembered of a node. No node name has that many machines at a
/// time.
const MAX_DEAD_MACHINES: usize = 16;

impl Node {
    pub(crate) fn add_dead_machine(&mut self, machine_id: &str) {
        if !self.dead_machines.iter().any(|dead| dead == machine_id) {
            self.dead_machines.push(machine_id.to_owned());
        }
        let forgotten = self.dead_machines.len().saturating_sub(MAX_DEAD_MACHINES);
        self.dead_machines.drain(..forgotten);
    }
}

impl Apply<'_> {
    /// Releases all addresses of a dead node, or of one of its machines, and ends the node's
    /// epochs: requests that are still in flight have an epoch that is out of date.
    ///
    /// If the node is alive after all, its next call is refused with the current epoch, as after a
    /// lost epoch file, and the plugin retries with a higher one. If that is an ADD from before the
    /// retirement, the node's floor stops it. The retired machines get no addresses until an
    /// operator accepts them: their containers use addresses that may have been assigned to others.
    pub(crate) fn retire_node(
        &mut self,
        node: &NodeKey,
        machine_id: Option<&str>,
        silent_at: Option<Revision>,
    ) -> Outcome {
        let mut known = self.known(node)?;
        let of_machine =
            |allocation: &Arc<Allocation>| machine_id.is_none_or(|id| allocation.machine_id == id);
        let dead = self.state.allocations_of_node(node, None).filter(of_machine);
        let dead: Vec<Arc<Allocation>> = dead.collect();
        if let Some(silent_at) = silent_at {
            self.check_still_silent(node, &dead, silent_at)?;
        }
        let floor = dead.iter().map(|allocation| allocation.latest).fold(known.floor, Stamp::max);
        // One above the highest seen: requests of the next boot may already be in flight.
        let epoch = known.epoch.saturating_add(1);
        let enrolled = self.retire_enrolment(node, machine_id);
        let named = dead.iter().map(|dead| dead.machine_id.as_str()).chain(machine_id);
        for machine in named.chain(enrolled.as_deref()).filter(|machine| !machine.is_empty()) {
            known.add_dead_machine(machine);
        }
        // A recovery need not wait for the report of a dead node.
        let over = self.state.cluster.recovering.is_some() && machine_id.is_none();
        let reported = if over { self.at.revision } else { known.reported };
        let waits = known.waits && !over;
        let mut ended = Node { epoch, floor, retired: epoch, reported, waits, ..known };
        if machine_id.is_none() {
            (ended.checked, ended.opened, ended.had_addresses) = (None, None, false);
        }
        if !self.state.replays(Old::ReportsOnlyInRecovery) {
            (ended.awaits_retired, ended.reports_from) = (true, Some(self.at.revision));
            if ended.skipped.take_if(|_| machine_id.is_none()).is_some() {
                self.stop_keeping_back_for(node);
            }
        }
        self.write(Write::Node(node.clone(), Some(ended)));
        for allocation in &dead {
            self.end_unseen(allocation, EventKind::Retired);
        }
        // The next node of this name may stand in another rack.
        if machine_id.is_none() {
            self.label_node(node, None)?;
            self.take_subnets_of(node);
        }
        Ok(Done::Retired(dead.iter().map(|dead| dead.attachment.clone()).collect()))
    }

    /// Releases all addresses of a node that is switched off, each as an operator would. Nothing bars its machine, so it works
    /// again after its boot. If it has run all along, its next report undoes the releases.
    pub(crate) fn release_node(&mut self, node: &NodeKey, silent_at: Revision) -> Outcome {
        let known = self.known(node)?;
        let held = Vec::from_iter(self.state.allocations_of_node(node, None));
        self.check_still_silent(node, &held, silent_at)?;
        // The pods that the cluster does not know have ended too, and no doubt need wait for its agent.
        self.stop_keeping_back_for(node);
        let off = Node {
            skipped: None,
            had_addresses: false,
            checked: None,
            opened: None,
            reports_from: Some(self.at.revision),
            ..known
        };
        self.write(Write::Node(node.clone(), Some(off)));
        for allocation in &held {
            self.end_unseen(allocation, EventKind::Released);
            self.fence_forced(&allocation.attachment, allocation.latest);
        }
        Ok(Done::Collected(held.iter().map(|it| it.attachment.clone()).collect()))
    }

    /// Refuses a controller that would end these allocations, if one is newer than the silence of its node.
    fn check_still_silent(
        &self,
        node: &NodeKey,
        held: &[Arc<Allocation>],
        silent_at: Revision,
    ) -> Result<(), Refusal> {
        // A recovery would stop waiting for the node. Only an operator may decide that.
        if self.state.cluster.recovering.is_some() {
            return Err(Refusal::Recovering);
        }
        if held.iter().any(|allocation| allocation.revision > silent_at) {
            return Err(Refusal::NodeInUse(node.clone()));
        }
        Ok(())
    }

    /// Bars the machine that has the node's certificate, if it is among the retired ones, and
    /// returns its id. An open invitation is for a new machine, unless the whole node is retired.
    pub(crate) fn retire_enrolment(
        &mut self,
        node: &NodeKey,
        machine_id: Option<&str>,
    ) -> Option<String> {
        quorate_bugs::planted!(RenewsRetired => return None);
        let enrolled = self.state.enrolment(node)?.machine_id.clone();
        if machine_id.is_some_and(|id| id != enrolled) {
            return None;
        }
        self.change_enrolment(node, |known| {
            known.retired = true;
            known.invitation.take_if(|_| machine_id.is_none());
        });
        Some(enrolled)
    }

    /// Assigns the allocations of a node's other machines to this machine. They keep their boot
    /// ids, so that the agent can tell which ones are left from earlier boots. A retired machine
    /// gets addresses again.
    pub(crate) fn accept_node(&mut self, node: &NodeKey, machine_id: &str) -> Outcome {
        let mut known = self.known(node)?;
        if known.dead_machines.iter().any(|dead| dead == machine_id) {
            known.dead_machines.retain(|dead| dead != machine_id);
            // It is alive, and may use addresses that the cluster has released: a recovery needs
            // its report.
            known.reported = Revision::default();
            if self.state.is_recovering() && self.state.has_version_5() {
                known.accepted = Some(self.at.revision);
            }
            self.write(Write::Node(node.clone(), Some(known)));
        }
        if self.state.enrolment(node).is_some_and(|one| one.retired && one.machine_id == machine_id)
        {
            self.change_enrolment(node, |known| known.retired = false);
        }
        let others = self.state.allocations_of_node(node, None);
        let others =
            others.filter(|one| one.machine_id != machine_id && one.origin != Origin::Imported);
        let others: Vec<Arc<Allocation>> = others.collect();
        let mut accepted = 0;
        for other in others {
            // A new revision would count as a report, which only the node can make.
            let is_reported = self.state.certainty(&other) > Certainty::InBackup;
            self.store(&Allocation {
                machine_id: machine_id.to_owned(),
                revision: if is_reported { self.at.revision } else { other.revision },
                ..Allocation::clone(&other)
            });
            accepted += 1;
        }
        Ok(Done::Accepted(accepted))
    }

    /// The record of a node that has called, has enrolled or has addresses. Any other name is refused as a
    /// mistake.
    pub(crate) fn known(&self, node: &NodeKey) -> Result<Node, Refusal> {
        match self.state.node(node) {
            Some(known) => Ok(known.clone()),
            None if self.state.holds_any(node) || self.state.enrolment(node).is_some() => {
                Ok(Node::default())
            }
            None => Err(Refusal::UnknownNode(node.clone())),
        }
    }
}

impl State {
    /// Refuses a retired machine. A request without a machine id is accepted.
    ///
    /// # Errors
    /// The refusal, which says how to accept the machine again.
    pub fn check_machine(&self, node: &NodeKey, machine_id: &str) -> Result<(), Refusal> {
        let dead = self.nodes.get(node).map(|node| &node.dead_machines);
        if dead.is_some_and(|dead| dead.iter().any(|dead| dead == machine_id)) {
            return Err(Refusal::Retired { node: node.clone(), machine_id: machine_id.to_owned() });
        }
        Ok(())
    }

    /// The keys of [`State::nodes`], without retired nodes whose agent has not called since. Does not
    /// visit every allocation.
    pub fn active_nodes(&self, after: Option<&NodeKey>) -> impl Iterator<Item = NodeKey> {
        let all = std::iter::successors(self.next_node(after), |last| self.next_node(Some(last)));
        all.filter(|key| self.is_active(key))
    }

    pub(crate) fn is_active(&self, key: &NodeKey) -> bool {
        !self.is_retired(key) || self.checked(key).is_some()
    }

    /// Whether a node was retired, has no addresses, and has not called since.
    pub(crate) fn is_retired(&self, key: &NodeKey) -> bool {
        self.nodes.get(key).is_some_and(is_unseen_since_retired) && !self.may_hold_any(key)
    }
}

/// Whether the node has not called since it was retired.
fn is_unseen_since_retired(node: &Node) -> bool {
    node.retired > 0 && node.retired == node.epoch
}
