//! Begins, changes and ends handovers, and records what they wait for.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::limits::{MAX_HANDOVER_BYTES, MAX_HANDOVERS};

use crate::apply::Apply;
use crate::apply::recover::names;
use crate::command::{CheckedBy, HandoverSpec};
use crate::outcome::{Done, Outcome, Refusal};
use crate::record::{Handover, Node, Pool};
use crate::types::{NodeKey, PoolKey, Revision};
use crate::version::Rule;
use crate::write::Write;

/// Most bytes that a network takes in a response.
const NETWORK_BYTES: usize = 45;

impl Apply<'_> {
    pub(super) fn set_handover(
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

    pub(super) fn agent_checked(&mut self, node: &NodeKey, revision: Revision) -> Done {
        let known = self.state.nodes.get(node).cloned().unwrap_or_default();
        // No agent has seen a revision that lies ahead.
        let revision = if revision < self.at.revision { revision } else { Revision::default() };
        let checked = known.checked.max(Some(revision));
        self.write(Write::Node(node.clone(), Some(Node { checked, ..known })));
        Done::Noted
    }

    /// Notes that the cluster may serve more addresses than before. A recovery then needs new
    /// reports of foreign addresses.
    pub(super) fn note_widened(&mut self) {
        if self.state.cluster.recovering.is_some() && self.state.follows(Rule::WatchesForeign) {
            self.state.cluster.widened = Some(self.at.revision);
        }
    }

    /// Notes that another plugin gave an address which a pool could have given too.
    pub(super) fn note_foreign_find(&mut self, space: &str, address: IpAddr) {
        let state = &*self.state;
        if state.handover_in(space, address.into()).is_some()
            || state.reservation_of(space, address).is_some()
        {
            return;
        }
        // Bounds and exclusions of a pool do not count: a range in a configuration has its own.
        let pools = state.pools_of_address(space, address);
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
