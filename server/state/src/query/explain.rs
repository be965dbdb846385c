//! What an ADD would get from each of its pools, and why. Changes nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::slice;

use crate::index::intervals::Intervals;
use crate::index::state::State;
use crate::model::command::{Allocate, PoolChoice, PoolSpec, Slot};
use crate::model::outcome::Refusal;
use crate::model::placement::Misfit;
use crate::model::types::{ClusterTime, NodeKey, PoolKey};
use crate::query::usage::PoolUsage;
use crate::rules::allocate::choice::{Choice, asked};
use crate::rules::allocate::fit::{resolve, usable, waits_for_labels};
use crate::rules::allocate::pick::Search;
use crate::rules::allocate::{fit, of_other_launcher, overlap_mode, pick_new};

/// Most owners that are counted, over all pools: ADDs wait meanwhile.
const MAX_COUNTED: usize = 20_000;

/// Most nodes, and most namespaces, that are named for a pool.
const MAX_HOLDERS: usize = 3;

/// Most pools of a group for which it is said why they do not fit.
const MAX_UNFIT: usize = 64;

/// One choice of a slot, considered alone.
#[derive(Clone, Debug, Default)]
pub struct Trial {
    /// Position of the slot, from 0.
    pub slot: usize,
    /// The pool. It may not exist.
    pub pool: PoolKey,
    /// The group or parent by which the request names it; empty if it names the pool itself.
    pub group: String,
    /// Why it is not for this pod.
    pub misfit: Option<Misfit>,
    /// The node would get it as its subnet.
    pub is_new_subnet: bool,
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

impl Trial {
    fn unfit(pool: PoolKey, why: Misfit) -> Trial {
        Trial { pool, misfit: Some(why), ..Trial::default() }
    }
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
        let now = self.clock().max(now);
        let slots = resolve(self, request, now)?;
        let fits = fit::check(self, request, &slots);
        let picks = match of_other_launcher(self, request, &slots) {
            Some(shared) => shared,
            None => pick_new(self, request, &slots, fits, now)?,
        };
        Ok(picks.iter().map(|pick| pick.address).collect())
    }

    /// The clusters that have a node of this name, retired or not. All clusters if none has.
    pub fn clusters_for(&self, name: &str) -> BTreeSet<String> {
        let all = || self.nodes.keys().chain(self.labels.keys());
        let is_known = all().any(|node| node.name == name);
        let fitting = all().filter(|node| !is_known || node.name == name);
        fitting.map(|node| node.cluster.clone()).collect()
    }

    /// The retired machines of a node, if it may be one of them. A node with addresses has a machine
    /// that is not retired.
    pub fn retired_machines(&self, key: &NodeKey) -> Vec<String> {
        let node = self.node(key).filter(|_| !self.may_hold_any(key));
        node.map(|node| node.dead_machines.clone()).unwrap_or_default()
    }

    /// What each pool of a request has to offer. A group stands for its pools: those that fit, in the
    /// order in which they are tried, and then the others.
    pub fn trials(&self, request: &Allocate, now: ClusterTime) -> Vec<Trial> {
        let offers_of = |slot: &Slot, wanted: &PoolChoice| {
            let mut offers = Vec::new();
            self.add_offers(&mut offers, request.space_of(slot), wanted, request, now)
                .map(|()| offers)
        };
        let valid = |slot: &Slot| {
            usable(slot.choices.iter().flat_map(|it| offers_of(slot, it)).flatten().collect())
        };
        let slots: Vec<Vec<Choice>> = request.slots.iter().map(valid).collect();
        let mut trials = Vec::new();
        for (position, slot) in request.slots.iter().enumerate() {
            let mut awaited = None;
            for wanted in &slot.choices {
                let (key, earlier) = (asked(request.space_of(slot), wanted), trials.len());
                match offers_of(slot, wanted) {
                    Err(refusal) => trials.push(Trial {
                        pool: key.clone(),
                        problem: Some(refusal),
                        ..Trial::default()
                    }),
                    Ok(offers) => {
                        trials.extend(offers.iter().map(|offer| match (offer, &awaited) {
                            (Ok(choice), Some(why)) => {
                                Trial::unfit(choice.pool.clone(), Misfit::clone(why))
                            }
                            (Ok(choice), None) => self.trial(request, &slots, choice, now),
                            (Err((pool, why)), _) => {
                                if waits_for_labels(offer) {
                                    awaited = Some(why.clone());
                                }
                                Trial::unfit(pool.clone(), why.clone())
                            }
                        }))
                    }
                }
                let others = self.other_members(&key, request, &trials[earlier..]);
                trials.extend(others);
                for trial in &mut trials[earlier..] {
                    trial.slot = position;
                    if trial.pool != key && matches!(wanted, PoolChoice::Named(_)) {
                        trial.group.clone_from(&key.name);
                    }
                }
            }
        }
        trials
    }

    /// The first pools of a group that are not among those that were `tried`.
    fn other_members(&self, group: &PoolKey, request: &Allocate, tried: &[Trial]) -> Vec<Trial> {
        let members = self.members(group, None).filter(|_| self.pool(group).is_none());
        let unfit = members.filter_map(|pool| {
            let PoolSpec { key, placement, .. } = &pool.spec;
            let why = self.check_fit(placement, request.asker()).err()?;
            tried.iter().all(|trial| trial.pool != *key).then(|| Trial::unfit(key.clone(), why))
        });
        unfit.take(MAX_UNFIT).collect()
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
            group: String::new(),
            misfit: None,
            is_new_subnet: choice.new_subnet.is_some(),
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
        let index = self
            .family_index(&choice.pool.space, choice.span.family)
            .filter(|_| choice.span.size() > 0);
        let owners = index
            .into_iter()
            .flat_map(|index| index.owners.range(choice.span.first..=choice.span.last));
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
