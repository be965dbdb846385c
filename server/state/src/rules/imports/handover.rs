//! Begins, changes and ends handovers, and records what they wait for.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;
use quorate_proto::limits::{MAX_HANDOVER_BYTES, MAX_HANDOVERS};

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::{CheckedBy, HandoverSpec, ReportedAddress};
use crate::model::outcome::{Done, Outcome, Refusal, names};
use crate::model::record::{Handover, Node, Pool};
use crate::model::replay::Old;
use crate::model::types::{NodeKey, PoolKey, Revision};
use crate::rules::apply::Apply;

/// Most bytes that a network takes in a response.
const NETWORK_BYTES: usize = 45;

impl Apply<'_> {
    pub(crate) fn set_handover(
        &mut self,
        spec: &HandoverSpec,
        if_revision: Option<Revision>,
        end: bool,
        checked_by: Option<&CheckedBy>,
    ) -> Outcome {
        let savepoint = self.savepoint();
        let outcome = self.replace_handover(spec, if_revision, end, checked_by);
        if outcome.is_err() {
            self.roll_back(&savepoint);
        }
        outcome
    }

    fn replace_handover(
        &mut self,
        spec: &HandoverSpec,
        if_revision: Option<Revision>,
        end: bool,
        checked_by: Option<&CheckedBy>,
    ) -> Outcome {
        // A new handover takes the place of the ranges in it that were given back.
        while let Some(old) = self.state.handover_in(&spec.space, spec.cidr)
            && old.spec.returned
            && spec.cidr.contains(&old.spec.cidr)
            && if_revision.is_none()
            && !end
        {
            self.write(Write::Handover(old.spec.key(), None));
        }
        let old = self.state.handover_in(&spec.space, spec.cidr);
        if let Some(other) = old.map(|old| &old.spec).filter(|other| other.cidr != spec.cidr) {
            return Err(overlaps(spec, other));
        }
        if old.map(|old| old.revision) != if_revision {
            return Err(Refusal::HandoverChanged(spec.cidr));
        }
        if end && self.state.cluster.recovering.is_some() {
            return Err(Refusal::Recovering);
        }
        checked_by.map_or(Ok(()), |nodes| self.check_agents(nodes))?;
        let new = if end { None } else { Some(self.checked(spec)?) };
        self.write(Write::Handover(spec.key(), new.clone()));
        self.note_widened();
        self.forget_foreign_finds(spec);
        Ok(Done::Handover(new))
    }

    /// Refuses until all these nodes have checked their containers.
    fn check_agents(&self, nodes: &CheckedBy) -> Result<(), Refusal> {
        let before = NodeKey { cluster: nodes.cluster.clone(), name: String::new() };
        let all = self.state.active_nodes(Some(&before));
        let unchecked: Vec<NodeKey> = all
            .take_while(|node| node.cluster == nodes.cluster)
            .filter(|node| !nodes.skipped.contains(&node.name))
            .filter(|node| self.state.checked(node).is_none_or(|checked| checked < nodes.since))
            .collect();
        if unchecked.is_empty() {
            return Ok(());
        }
        let names = names(&Vec::from_iter(&unchecked));
        Err(Refusal::NodesUnchecked { count: unchecked.len(), names })
    }

    pub(crate) fn agent_checked(&mut self, node: &NodeKey, revision: Revision) -> Done {
        let known = self.state.nodes.get(node).cloned().unwrap_or_default();
        // No agent has seen a revision that lies ahead.
        let revision = if revision < self.at.revision { revision } else { Revision::default() };
        let checked = known.checked.max(Some(revision));
        self.write(Write::Node(node.clone(), Some(Node { checked, ..known })));
        Done::Noted
    }

    /// Notes that the cluster may serve more addresses than before. A recovery then needs new
    /// reports of foreign addresses.
    pub(crate) fn note_widened(&mut self) {
        if self.state.cluster.recovering.is_some() && !self.state.replays(Old::WatchesHandoversOnly)
        {
            self.state.cluster.widened = Some(self.at.revision);
        }
    }

    /// Notes that another plugin gave an address which a pool could have given too.
    pub(crate) fn note_foreign_find(&mut self, space: &str, address: IpAddr) {
        let state = &*self.state;
        if state.handover_in(space, address.into()).is_some()
            || state.reservation_of(space, address).is_some()
        {
            return;
        }
        // Bounds and exclusions of a pool do not count: a range in a configuration has its own.
        let mut pools = state.pools_of_address(space, address);
        // The first check of a pool finds the pods from before a change of `type`.
        pools.retain(|pool| state.unchecked_pool(pool).is_none());
        pools.into_iter().for_each(|key| self.set_foreign_wall_ms(key, self.at.wall_ms));
    }

    /// A handover accounts for what the other plugin has given in its range.
    fn forget_foreign_finds(&mut self, spec: &HandoverSpec) {
        let found = self.state.pools(Some(&spec.space), None).filter(|pool| {
            let cidr = pool.spec.cidr;
            pool.foreign_wall_ms != 0 && (cidr.contains(&spec.cidr) || spec.cidr.contains(&cidr))
        });
        let found: Vec<PoolKey> = found.map(|pool| pool.spec.key.clone()).collect();
        found.into_iter().for_each(|key| self.set_foreign_wall_ms(key, 0));
    }

    fn set_foreign_wall_ms(&mut self, key: PoolKey, foreign_wall_ms: u64) {
        if let Some(old) =
            self.state.pool(&key).filter(|old| old.foreign_wall_ms != foreign_wall_ms)
        {
            let pool = Pool { foreign_wall_ms, ..Pool::clone(old) };
            self.write(Write::Pool(key, Some(Arc::new(pool))));
        }
    }

    /// The record of a handover, unless all of them together would exceed a limit.
    fn checked(&self, spec: &HandoverSpec) -> Result<Arc<Handover>, Refusal> {
        let stored = self.state.handovers().map(|one| &one.spec);
        let all: Vec<_> = stored.filter(|one| one.key() != spec.key()).chain([spec]).collect();
        let bytes = all.iter().map(|one| one.progress.len() + one.part.len() * NETWORK_BYTES);
        if all.len() > MAX_HANDOVERS || bytes.sum::<usize>() > MAX_HANDOVER_BYTES {
            let mib = MAX_HANDOVER_BYTES >> 20;
            let problem =
                format!("would exceed {MAX_HANDOVERS} handovers, or {mib} MiB for all of them");
            return Err(refuse(spec, &problem));
        }
        Ok(Arc::new(Handover {
            spec: spec.clone(),
            revision: self.at.revision,
            changed: self.now(),
        }))
    }
}

fn overlaps(spec: &HandoverSpec, other: &HandoverSpec) -> Refusal {
    let cidr = other.cidr;
    if !other.returned {
        return refuse(spec, &format!("overlaps the handover of {cidr}"));
    }
    let problem = format!(
        "overlaps {cidr}, which was given back to whereabouts. While no definition of that range uses Quorate, run \
         `quoratectl takeover --abandon {cidr}`, then try again"
    );
    Refusal::BadRange { field: "handover.cidr", value: spec.cidr.to_string(), problem }
}

fn refuse(spec: &HandoverSpec, problem: &str) -> Refusal {
    Refusal::BadRange {
        field: "handover.cidr",
        value: spec.cidr.to_string(),
        problem: format!("{problem}: first finish what was begun, with `quoratectl takeover`"),
    }
}

/// Whether the cluster wants to know who has an address from another plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// No: it could not give the address.
    Unserved,
    /// Yes.
    Served,
    /// No longer: the range was given back.
    Returned,
}

impl State {
    /// Whether the range of an address was given back to another plugin.
    pub(crate) fn is_returned(&self, space: &str, address: IpAddr) -> bool {
        self.handover_in(space, address.into()).is_some_and(|handover| handover.spec.returned)
    }

    /// Whether the cluster wants to know who has an address from another plugin.
    pub fn service(&self, reported: &ReportedAddress) -> Service {
        let (space, address) = (&reported.space, reported.address.addr());
        let is_watching = !self.replays(Old::WatchesHandoversOnly);
        planted!(WatchesHandoversOnly => let is_watching = false);
        let is_served = match self.handover_in(space, address.into()) {
            Some(handover) if handover.spec.returned => return Service::Returned,
            Some(_) => true,
            None => is_watching && !self.pools_of_address(space, address).is_empty(),
        };
        if is_served && self.can_be_owned(reported) { Service::Served } else { Service::Unserved }
    }

    /// Set if a node has an agent: the revision up to which that has checked the handovers.
    pub fn checked(&self, node: &NodeKey) -> Option<Revision> {
        self.nodes.get(node)?.checked
    }

    /// Whether [`Command::AgentChecked`](crate::Command::AgentChecked) would tell the state anything
    /// that a handover can wait for. Most statuses of agents do not.
    pub fn lacks_check(&self, node: &NodeKey, revision: Revision) -> bool {
        let Some(known) = self.checked(node) else {
            planted!(ForgetsSilentNodes => return revision != Revision::default());
            return true;
        };
        self.handovers().any(|one| known < one.revision && one.revision <= revision)
    }
}
