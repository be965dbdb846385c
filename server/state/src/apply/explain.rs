//! What an ADD would get from each of its pools, and why. Changes nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::slice;

use crate::apply::allocate::of_other_launcher;
use crate::apply::availability::asked;
use crate::apply::choice::{Choice, resolve, resolve_one};
use crate::apply::overlap_mode;
use crate::apply::pick::{Search, pick};
use crate::command::{Allocate, Slot};
use crate::intervals::Intervals;
use crate::outcome::Refusal;
use crate::state::State;
use crate::types::{ClusterTime, NodeKey, PoolKey};
use crate::usage::PoolUsage;

/// Most owners that are counted, over all pools: ADDs wait meanwhile.
const MAX_COUNTED: usize = 20_000;
/// Most nodes, and most namespaces, that are named for a pool.
const MAX_HOLDERS: usize = 3;

/// One choice of a slot, considered alone.
#[derive(Clone, Debug, Default)]
pub struct Trial {
    /// Position of the slot, from 0.
    pub slot: usize,
    /// The pool. It may not exist.
    pub pool: PoolKey,
    /// It has an address for this pod.
    pub available: bool,
    /// An operator has disabled it.
    pub disabled: bool,
    /// Why it cannot be used at all.
    pub problem: Option<Refusal>,
    /// The bounds of the request, unless they are those of the pool.
    pub bounds: Option<(IpAddr, IpAddr)>,
    /// Its addresses within the bounds of the request.
    pub usage: Option<PoolUsage>,
    /// Who holds most of them.
    pub holders: Holders,
}

/// The largest holders of a pool's addresses, each with their number.
#[derive(Clone, Debug, Default)]
pub struct Holders {
    /// Nodes, as `CLUSTER/NAME`.
    pub nodes: Vec<(String, u64)>,
    /// Namespaces.
    pub namespaces: Vec<(String, u64)>,
    /// Number of addresses that were looked at.
    pub counted: u64,
}

impl State {
    /// The addresses that a pod would get which has none yet.
    pub fn would_get(&self, request: &Allocate, now: ClusterTime) -> Result<Vec<IpAddr>, Refusal> {
        let slots = resolve(self, request)?;
        let picks = match of_other_launcher(self, request, &slots) {
            Some(shared) => shared,
            None if self.cluster.recovering.is_some() => return Err(Refusal::Recovering),
            None => {
                overlap_mode::check(self, &request.space, &slots)?;
                pick(self, request, &slots, self.clock().max(now))?
            }
        };
        Ok(picks.iter().map(|pick| pick.address).collect())
    }

    /// The clusters that have a node of this name, retired or not. All clusters if none has.
    pub fn clusters_for(&self, name: &str) -> BTreeSet<String> {
        let is_known = self.nodes.keys().any(|node| node.name == name);
        let fitting = self.nodes.keys().filter(|node| !is_known || node.name == name);
        fitting.map(|node| node.cluster.clone()).collect()
    }

    /// The retired machines of a node, if it may be one of them. A node with addresses has a machine
    /// that is not retired.
    pub fn retired_machines(&self, key: &NodeKey) -> Vec<String> {
        let node = self.node(key).filter(|_| !self.holds_any(key));
        node.map(|node| node.dead_machines.clone()).unwrap_or_default()
    }

    /// What each pool of a request has to offer.
    pub fn trials(&self, request: &Allocate, now: ClusterTime) -> Vec<Trial> {
        let valid = |slot: &Slot| {
            slot.choices
                .iter()
                .filter_map(|one| resolve_one(self, request.space_of(slot), one).ok())
                .collect()
        };
        let slots: Vec<Vec<Choice>> = request.slots.iter().map(valid).collect();
        let mut trials = Vec::new();
        for (position, slot) in request.slots.iter().enumerate() {
            let space = request.space_of(slot);
            trials.extend(slot.choices.iter().map(|wanted| {
                match resolve_one(self, space, wanted) {
                    Ok(choice) => {
                        Trial { slot: position, ..self.trial(request, &slots, &choice, now) }
                    }
                    Err(refusal) => Trial {
                        slot: position,
                        pool: asked(space, wanted),
                        problem: Some(refusal),
                        ..Trial::default()
                    },
                }
            }));
        }
        trials
    }

    fn trial(
        &self,
        request: &Allocate,
        slots: &[Vec<Choice>],
        choice: &Choice,
        now: ClusterTime,
    ) -> Trial {
        let problem = overlap_mode::conflict(self, &request.space, choice, slots);
        let mut search = Search::new(self, request, slots, self.clock().max(now));
        let (exclude, span) = (search.exclusions(choice), choice.span);
        let is_part = self.pools.get(&choice.pool).is_some_and(|entry| entry.span != span);
        Trial {
            bounds: (is_part && span.size() > 0)
                .then(|| (span.family.address(span.first), span.family.address(span.last))),
            slot: 0,
            pool: choice.pool.clone(),
            available: problem.is_none() && search.pick_free(slice::from_ref(choice)).is_some(),
            disabled: choice.disabled,
            problem,
            usage: Some(self.usage_in(&choice.pool.space, choice.span, &exclude)),
            holders: self.largest_holders(
                choice,
                &exclude,
                MAX_COUNTED / slots.iter().flatten().count().max(1),
            ),
        }
    }

    fn largest_holders(&self, choice: &Choice, exclude: &Intervals, most: usize) -> Holders {
        let side =
            self.side(&choice.pool.space, choice.span.family).filter(|_| choice.span.size() > 0);
        let owners = side
            .into_iter()
            .flat_map(|side| side.owners.range(choice.span.first..=choice.span.last));
        let (mut nodes, mut namespaces) = (BTreeMap::new(), BTreeMap::new());
        for (_, owner) in owners.take(most).filter(|(number, _)| exclude.last_of(*number).is_none())
        {
            let owner = owner.unpack();
            *nodes.entry(owner.attachment.node.to_string()).or_insert(0) += 1;
            *namespaces.entry(owner.pod.namespace.clone()).or_insert(0) += 1;
        }
        namespaces.remove("");
        Holders {
            counted: nodes.values().sum(),
            nodes: largest(nodes),
            namespaces: largest(namespaces),
        }
    }
}

fn largest(counts: BTreeMap<String, u64>) -> Vec<(String, u64)> {
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| Reverse(*count));
    counts.truncate(MAX_HOLDERS);
    counts
}
