//! The rules that hold between the pools of a space: names of groups, subnets, and overlaps with
//! limited pools (docs/develop/semantics.md#groups-and-limits). Changes nothing.
//!
//! Stored pools keep these rules, so a change is compared only with the pools around it.

mod neighbours;
mod overlap;
mod subnet;

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::limits::MAX_ALIKE;

use crate::index::division::Division;
use crate::index::groups::Audience;
use crate::index::state::State;
use crate::model::command::PoolSpec;
use crate::model::outcome::Refusal;
use crate::model::types::PoolKey;

/// A pool that breaks a rule, and the refusal.
pub(crate) type Breach = (PoolKey, Refusal);

/// The pools as they would be after a change.
pub(crate) struct Layout<'a> {
    state: &'a State,
    /// The new definitions; `None` for a pool that is deleted.
    changes: BTreeMap<&'a PoolKey, Option<&'a PoolSpec>>,
    /// The new definitions that have a group, by that group.
    joining: BTreeMap<PoolKey, Vec<&'a PoolSpec>>,
    /// For a pool that moves and for its remainder: the other one, whose stored record it takes over.
    exchanged: BTreeMap<&'a PoolKey, &'a PoolKey>,
}

impl<'a> Layout<'a> {
    pub(crate) fn after(
        state: &'a State,
        changes: impl IntoIterator<Item = (&'a PoolKey, Option<&'a PoolSpec>)>,
    ) -> Layout<'a> {
        let mut layout = Layout {
            state,
            changes: changes.into_iter().collect(),
            joining: BTreeMap::new(),
            exchanged: BTreeMap::new(),
        };
        for spec in layout.changes.values().flatten().filter(|it| !it.placement.group.is_empty()) {
            layout.joining.entry(spec.key.beside(&spec.placement.group)).or_default().push(spec);
        }
        layout
    }

    /// The same if these pools move, each with its remainder.
    pub(crate) fn with_moves(mut self, moves: &'a [(PoolKey, PoolKey)]) -> Layout<'a> {
        self.exchanged =
            moves.iter().flat_map(|(one, other)| [(one, other), (other, one)]).collect();
        self
    }

    /// Refuses the change if it breaks a rule.
    pub(crate) fn check(&self) -> Result<(), Box<Breach>> {
        for spec in self.changed() {
            self.check_one(spec).map_err(|why| (spec.key.clone(), why))?;
        }
        for (group, joining) in &self.joining {
            self.check_alike(group, joining)?;
        }
        self.check_overlaps()?;
        for spec in self.changed() {
            self.check_neighbours(spec).map_err(|why| (spec.key.clone(), why))?;
        }
        Ok(())
    }

    fn changed(&self) -> impl Iterator<Item = &'a PoolSpec> {
        self.changes.values().flatten().copied()
    }

    fn get(&self, key: &PoolKey) -> Option<&'a PoolSpec> {
        let stored = || self.state.pool(key).map(|pool| &pool.spec);
        self.changes.get(key).copied().unwrap_or_else(stored)
    }

    /// A stored pool that the change does not touch.
    fn staying(&self, key: &PoolKey) -> Option<&'a PoolSpec> {
        Some(&self.state.pool(key).filter(|_| !self.changes.contains_key(key))?.spec)
    }

    /// The members of a group that the change does not touch.
    fn staying_in(&self, group: &'a PoolKey) -> impl Iterator<Item = &'a PoolSpec> {
        let members = self.state.members(group, None).map(|pool| &pool.spec);
        members.filter(|spec| !self.changes.contains_key(&spec.key))
    }

    fn parent(&self, spec: &PoolSpec) -> Option<Division<'a>> {
        Division::of(self.get(&spec.key.beside(&spec.placement.group))?)
    }

    fn check_one(&self, spec: &'a PoolSpec) -> Result<(), Refusal> {
        let PoolSpec { key, placement, .. } = spec;
        if placement.group == key.name {
            return Err(invalid("group", &key.name, "is the pool's own name: choose another"));
        }
        if placement.former_name == key.name {
            return Err(invalid("formerName", &key.name, "is the pool's own name: leave it out"));
        }
        if let Some(parent) = self.parent(spec) {
            self.check_subnet(spec, parent)?;
        } else if self.get(&key.beside(&placement.group)).is_some() {
            let problem =
                "is the name of a pool, and pools and groups share their names: choose another";
            return Err(invalid("group", &placement.group, problem));
        }
        if let Some(division) = Division::of(spec) {
            return self.check_parent(division);
        }
        let Some(member) = self.staying_in(key).next() else { return Ok(()) };
        let problem = match self.state.parent_of(member) {
            Some(_) => {
                "has subnets, so it must keep perNode: delete the pool with them, and create it again"
            }
            None => {
                "is the name of a group, and pools and groups share their names: choose another"
            }
        };
        Err(invalid("name", &key.name, problem))
    }

    /// An ADD reads all pools of a group that are for the same pods, so their number is limited. In a
    /// parent it is one: the subnet of the node.
    fn check_alike(&self, group: &PoolKey, joining: &[&'a PoolSpec]) -> Result<(), Box<Breach>> {
        let is_parent = self.get(group).and_then(Division::of).is_some();
        let mut alike: BTreeMap<Audience<'_>, BTreeSet<&str>> = BTreeMap::new();
        for spec in joining.iter().filter(|spec| !is_parent || !spec.placement.nodes.is_empty()) {
            for audience in Audience::all_of(&spec.placement) {
                let pools = alike.entry(audience).or_insert_with_key(|audience| {
                    let names = self.state.group(group).into_iter().flat_map(|it| it.of(audience));
                    let stored = names.filter_map(|name| self.staying(&group.beside(name)));
                    let stored =
                        stored.filter(|it| Audience::all_of(&it.placement).contains(audience));
                    stored.map(|spec| spec.key.name.as_str()).collect()
                });
                let why = match pools.first() {
                    Some(other) if is_parent => second(spec, other),
                    _ if pools.len() >= MAX_ALIKE => {
                        let problem = format!(
                            "already has {MAX_ALIKE} pools for the same nodes and namespaces: widen one of them"
                        );
                        invalid("group", &group.name, &problem)
                    }
                    _ => {
                        pools.insert(&spec.key.name);
                        continue;
                    }
                };
                return Err(Box::new((spec.key.clone(), why)));
            }
        }
        Ok(())
    }
}

pub(crate) fn invalid(field: &'static str, value: &impl ToString, problem: &str) -> Refusal {
    Refusal::BadRange { field, value: value.to_string(), problem: problem.to_owned() }
}

/// The refusal of a subnet whose node has another one.
fn second(spec: &PoolSpec, other: &str) -> Refusal {
    let node = spec.placement.nodes.first().cloned().unwrap_or_default();
    let group = &spec.placement.group;
    invalid(
        "node",
        &node,
        &format!("already has the subnet {other} of pool {group}: delete that one first"),
    )
}
