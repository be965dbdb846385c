//! Finds addresses for operators. A search goes in short steps, so that commands can be applied
//! between them.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::ops::ControlFlow;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;

use ipnet::IpNet;

use crate::index::intervals::without;
use crate::index::packed;
use crate::index::packed::names::Pattern;
use crate::index::packed::{Fields, Packed};
use crate::index::pools::PoolEntry;
use crate::index::space::FamilyIndex;
use crate::index::state::State;
use crate::model::number::{Family, Span, number};
use crate::model::outcome::Refusal;
use crate::model::record::Cooling;
use crate::model::types::{NodeKey, PoolKey};

/// Work of a step that takes about a millisecond. To compare the tag of an address counts as 1.
pub const STEP: usize = 65_536;

/// Work of reading a record.
const READ: usize = 32;

/// Which addresses to find. An empty name fits every name.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// The address space; never empty.
    pub space: String,
    /// Only addresses that this pool has assigned, or may assign.
    pub pool: String,
    /// Only addresses in this network.
    pub cidr: Option<IpNet>,
    /// Only addresses above this one. IPv4 is below IPv6.
    pub after: Option<IpAddr>,
    /// The node that has the address, or has released it.
    pub node: NodeKey,
    /// Namespace of the pod that has the address, or of the identity for which it waits.
    pub namespace: String,
    /// Name of that pod or identity.
    pub pod: String,
    /// The state of the addresses.
    pub wanted: Wanted,
}

/// The state of the addresses to find.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Wanted {
    /// In use.
    #[default]
    InUse,
    /// In use, and given by the pool of the filter.
    Given,
    /// Given by the pool of the filter, which would no longer hand them out.
    Outside,
    /// Released, and not free yet.
    Cooling,
    /// A pool could hand them out now. Names of pods and nodes do not count.
    Free,
}

/// The order of the results. Equal ones are in the order of their addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SortBy {
    /// By address.
    Address,
    /// By namespace and name; cooling addresses by identity.
    Pod,
    /// By cluster and node.
    Node,
    /// By the time of the allocation; cooling addresses by that of the release.
    Oldest,
    /// The reverse of `Oldest`.
    Newest,
}

/// What a search has found at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hit {
    /// An owner. A shared address is found once for each.
    Owned(Packed),
    /// It cools down.
    Cooling(Arc<Cooling>),
    /// The pool of this name could hand it out.
    Free(String),
}

/// A search for the first addresses in an order.
#[derive(Debug)]
pub struct Search<'a> {
    filter: &'a Filter,
    order: SortBy,
    size: usize,
    /// The last address that was examined.
    after: Option<IpAddr>,
    /// What is left of the current step.
    work: usize,
    /// Sorted by their [`rank`].
    hits: VecDeque<(Vec<u8>, IpAddr, Hit)>,
    has_more: bool,
}

impl<'a> Search<'a> {
    /// A search for `size` results. By address, it also finds all further owners of the last one.
    pub fn new(filter: &'a Filter, order: SortBy, size: usize) -> Search<'a> {
        Search {
            filter,
            order,
            size,
            after: filter.after,
            work: 0,
            hits: VecDeque::new(),
            has_more: false,
        }
    }

    /// Goes on for so much work, such as [`STEP`]. Returns whether the search has ended.
    ///
    /// # Errors
    /// [`Refusal::PoolNotFound`].
    pub fn step(&mut self, state: &State, work: usize) -> Result<bool, Refusal> {
        let Filter { space, pool, .. } = self.filter;
        let key = PoolKey { space: space.clone(), name: pool.clone() };
        let entry = state.pools.get(&key);
        if entry.is_none() && !pool.is_empty() {
            return Err(Refusal::PoolNotFound(key));
        }
        self.work = work;
        for family in [Family::V4, Family::V6] {
            let Some((index, span)) =
                state.family_index(space, family).zip(self.left(family, entry))
            else {
                continue;
            };
            let flow = match self.filter.wanted {
                Wanted::Cooling => self.cooling(state, index, span, entry),
                Wanted::Free => self.free(state, index, span),
                _ => self.in_use(state, index, span, entry),
            };
            if flow.is_break() {
                return Ok(self.has_more);
            }
        }
        Ok(true)
    }

    /// The results, in order.
    pub fn hits(&self) -> impl Iterator<Item = (IpAddr, &Hit)> {
        self.hits.iter().map(|(_, address, hit)| (*address, hit))
    }

    /// The [`Filter::after`] of the next page, if there is one. Only the order by address has pages:
    /// in any other, each page would have to read all addresses again.
    pub fn next_page(&self) -> Option<IpAddr> {
        self.hits.back().filter(|_| self.has_more).map(|(_, address, _)| *address)
    }

    /// The addresses of a family that are still to be examined.
    fn left(&self, family: Family, pool: Option<&PoolEntry>) -> Option<Span> {
        let first = match self.after {
            Some(after) if Family::of(after) > family => return None,
            Some(after) if Family::of(after) == family => number(after).checked_add(1)?,
            _ => 0,
        };
        let networks = pool.map(|entry| entry.pool.spec.cidr).into_iter().chain(self.filter.cidr);
        networks.map(Span::of_net).try_fold(Span { family, first, last: u128::MAX }, |span, net| {
            span.intersection(net.first, net.last).filter(|_| net.family == family)
        })
    }

    fn in_use(
        &mut self,
        state: &State,
        index: &FamilyIndex,
        span: Span,
        pool: Option<&PoolEntry>,
    ) -> ControlFlow<()> {
        let Filter { space, node, namespace, pod, wanted, .. } = self.filter;
        let pattern = Pattern::new([&node.cluster, &node.name, namespace, pod]);
        let giver = [packed::text(space), packed::text(&self.filter.pool)].concat();
        let is_inside = |number| {
            pool.is_some_and(|pool| pool.withholds(number).is_none())
                && !state.keeps_out(index, number)
        };
        let mut shared = index.shared.range(span.first..=span.last).map(|(at, _)| *at).peekable();
        for (number, tag) in index.owners.tags(span.first..=span.last) {
            let mut work = 1;
            // The tag is that of the first owner.
            let may_fit = shared.next_if_eq(&number).is_some() || pattern.may_fit(tag);
            if may_fit && !(*wanted == Wanted::Outside && is_inside(number)) {
                let address = span.family.address(number);
                for owner in index.all_owners(number) {
                    work += READ;
                    if pattern.fits(owner)
                        && (*wanted == Wanted::InUse && covers(pool, number)
                            || has_from(owner, address, &giver))
                    {
                        self.add(state, address, Hit::Owned(owner.clone()))?;
                    }
                }
            }
            self.spend(work, span.family, number)?;
        }
        Continue(())
    }

    fn cooling(
        &mut self,
        state: &State,
        index: &FamilyIndex,
        span: Span,
        pool: Option<&PoolEntry>,
    ) -> ControlFlow<()> {
        let Filter { node, namespace, pod, .. } = self.filter;
        for (&number, cooling) in index.cooling.range(span.first..=span.last) {
            let NodeKey { cluster, name } = &cooling.attachment.node;
            let mut identity = state.waits_for(cooling).unwrap_or_default().rsplit('/');
            let names = [Some(cluster.as_str()), Some(name), identity.next(), identity.next()];
            let mut pairs = [&node.cluster, &node.name, pod, namespace].into_iter().zip(names);
            if covers(pool, number)
                && pairs.all(|(wanted, name)| wanted.is_empty() || name == Some(wanted))
            {
                self.add(state, span.family.address(number), Hit::Cooling(Arc::clone(cooling)))?;
            }
            self.spend(READ, span.family, number)?;
        }
        Continue(())
    }

    fn free(&mut self, state: &State, index: &FamilyIndex, span: Span) -> ControlFlow<()> {
        let mut at = span.first;
        for (part, pool) in offered(state, self.filter, span) {
            let stored =
                state.pool(&PoolKey { space: self.filter.space.clone(), name: pool.to_owned() });
            let is_end = |at| stored.is_some_and(|it| state.is_inner_end(index, it.spec.cidr, at));
            at = at.max(part.first);
            while at <= part.last {
                let reserved = || index.reservation_over(at).map(|kept| number(kept.spec.last));
                let blocked_to = index
                    .taken
                    .last_of(at)
                    .or_else(reserved)
                    .or_else(|| index.handovers.closed_up_to(at));
                if blocked_to.is_none() && !state.keeps_out(index, at) && !is_end(at) {
                    self.add(state, span.family.address(at), Hit::Free(pool.to_owned()))?;
                }
                let last = blocked_to.unwrap_or(at);
                self.spend(READ, span.family, last)?;
                let Some(next) = last.checked_add(1) else { return Continue(()) };
                at = next;
            }
        }
        Continue(())
    }

    /// Counts the work for the addresses up to `number`. Breaks at the end of the step.
    fn spend(&mut self, work: usize, family: Family, number: u128) -> ControlFlow<()> {
        self.work = self.work.saturating_sub(work);
        if self.work > 0 {
            return Continue(());
        }
        self.after = Some(family.address(number));
        Break(())
    }

    /// Keeps a result if it is among the first. Breaks if no later one can be.
    fn add(&mut self, state: &State, address: IpAddr, hit: Hit) -> ControlFlow<()> {
        if let Some(rank) = rank(state, self.order, &hit) {
            let at = self.hits.partition_point(|(other, ..)| *other <= rank);
            self.hits.insert(at, (rank, address, hit));
            self.hits.truncate(self.size);
        } else if self.hits.len() < self.size
            || self.hits.back().is_some_and(|(_, last, _)| *last == address)
        {
            self.hits.push_back((Vec::new(), address, hit));
        } else {
            self.has_more = true;
            return Break(());
        }
        Continue(())
    }
}

/// Whether a number is in the pool's range and not excluded. Other pools may have the rest of its network.
fn covers(pool: Option<&PoolEntry>, number: u128) -> bool {
    pool.is_none_or(|pool| pool.withholds(number).is_none())
}

/// Whether an allocation has an address from the pool with this packed key.
fn has_from(owner: &Packed, address: IpAddr, pool: &[u8]) -> bool {
    let mut has = false;
    owner.each_address(|one| has |= (one.pool, one.address) == (pool, address));
    has
}

/// The parts of a span that enabled pools offer, each with the name of its pool. They are sorted by
/// their first addresses, and may overlap.
fn offered<'a>(state: &'a State, filter: &Filter, span: Span) -> Vec<(Span, &'a str)> {
    let Filter { space, pool, .. } = filter;
    let key = PoolKey { space: space.clone(), name: pool.clone() };
    let pools: Vec<_> = match pool.is_empty() {
        true => {
            state.pools.ordered().range(&key..).take_while(|(key, _)| key.space == *space).collect()
        }
        false => {
            let subnets = state.members(&key, None).map(|subnet| &subnet.spec.key);
            subnets
                .chain([&key])
                .filter_map(|key| state.pools.ordered().get_key_value(key))
                .collect()
        }
    };
    let mut parts = Vec::new();
    for (key, entry) in pools.into_iter().filter(|(_, entry)| entry.span.family == span.family) {
        let (spec, both) = (&entry.pool.spec, entry.span.intersection(span.first, span.last));
        let is_off = || spec.disabled || state.parent_of(spec).is_some_and(|it| it.spec.disabled);
        let gives = || spec.placement.per_node.is_none() && !entry.is_unassigned() && !is_off();
        let Some(both) = both.filter(|_| gives()) else { continue };
        let is_open = !entry.is_subnet && !spec.placement.is_limited();
        let index = state.family_index(space, span.family).filter(|_| is_open);
        for part in without(both, entry.exclude.iter()) {
            let closed =
                index.into_iter().flat_map(|index| index.closed.within(part.first, part.last));
            let own = without(part, closed.map(|(first, last, _)| (first, last)));
            parts.extend(own.into_iter().map(|part| (part, key.name.as_str())));
        }
    }
    parts.sort_by_key(|(part, _)| part.first);
    parts
}

/// Bytes that sort as the results should. `None` if they are sorted by address.
fn rank(state: &State, order: SortBy, hit: &Hit) -> Option<Vec<u8>> {
    let by_time =
        |time: u64| if order == SortBy::Newest { !time } else { time }.to_be_bytes().to_vec();
    Some(match (order, hit) {
        (SortBy::Address, _) | (_, Hit::Free(_)) => return None,
        (SortBy::Pod, Hit::Owned(owner)) => owner.pod_name().unwrap_or_default().join("\0").into(),
        (SortBy::Pod, Hit::Cooling(cooling)) => state.waits_for(cooling).unwrap_or_default().into(),
        (SortBy::Node, Hit::Owned(owner)) => Fields::of(owner.key()).node.into(),
        (SortBy::Node, Hit::Cooling(cooling)) => {
            Fields::of(&packed::key(&cooling.attachment)).node.into()
        }
        (_, Hit::Owned(owner)) => by_time(owner.made_wall_ms().unwrap_or_default()),
        (_, Hit::Cooling(cooling)) => by_time(cooling.released.0),
    })
}
