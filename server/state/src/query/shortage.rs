//! Finds out why an ADD got no address, and what an operator can do about it. Changes nothing.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_proto::space::DEFAULT_SPACE;

use crate::index::state::State;
use crate::model::command::{Allocate, ReservationSpec};
use crate::model::number::{Family, Span, number};
use crate::model::range::{Bounds, usable_span};
use crate::model::record::{Cooling, Pool, Rank};
use crate::model::types::{NodeKey, PoolKey};
use crate::rules::allocate::choice::Choice;
use crate::rules::allocate::fit::resolve;
use crate::rules::allocate::pick::Search;

/// Most owners, and most reservations, that are examined: a pool may have a million.
const LOOKED_AT: usize = 1_000;

/// What mainly fills the pools of a slot. Its text says what happened and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// Released addresses are cooling down: a retry gets one of them.
    CoolingDown,
    /// All addresses of the pod's set are taken. The text has the first of them.
    Set(String),
    /// At least as many addresses wait for pods as are in use. This is one of them, with its space.
    Waiting(String, IpAddr),
    /// The pool is disabled, and no other one can serve the request.
    Disabled(PoolKey),
    /// The pod needs an address of the network that this pool had before it moved.
    Moved(PoolKey),
    /// A handover keeps addresses for another plugin.
    Handover {
        /// Its network.
        cidr: IpNet,
        /// It keeps all of them until an import is complete.
        importing: bool,
    },
    /// The range with this network was given back to another plugin.
    Returned(IpNet),
    /// This pool has limits, and closes its addresses to the range that the pod asks for.
    Closed(PoolKey),
    /// The node's subnet of this parent is in use.
    Subnet(PoolKey),
    /// Reservations keep free addresses from this pod.
    Reserved {
        /// Its address space.
        space: String,
        /// First address of the largest such reservation.
        first: IpAddr,
        /// Its last address.
        last: IpAddr,
        /// Its note.
        note: String,
    },
    /// A node that has been silent for long has addresses.
    Node {
        /// The node.
        node: NodeKey,
        /// How many of the first thousand.
        held: usize,
        /// What fills the pools if the node is alive.
        otherwise: Box<Shortage>,
    },
    /// Another machine with the name of the pod's node has addresses, as after a reinstallation.
    Machine {
        /// The node.
        node: NodeKey,
        /// The id of that machine.
        machine_id: String,
        /// How many of the first thousand.
        held: usize,
    },
    /// The pool's network has free addresses outside the pool's bounds, or among its exclusions.
    Bounds(PoolKey),
    /// The whole network of a pool is in use.
    Network(PoolKey, IpNet),
    /// The same, and another pool has addresses of the network that is twice as large.
    NetworkBesidePool,
    /// A range of the plugin's configuration is in use.
    Range,
}

impl Shortage {
    /// What to do, in at most [`MAX_REMEDY_CHARS`](quorate_proto::limits::MAX_REMEDY_CHARS): pod events have room for little more.
    pub fn remedy(&self) -> &'static str {
        match self {
            Shortage::CoolingDown => "wait: released addresses become free within 5 s",
            Shortage::Set(_) => "its set is full: add an address to among, or set maxSurge: 0",
            Shortage::Waiting(..) => "addresses wait for pods: `quoratectl address list --cooling`",
            Shortage::Disabled(_) => "the pool is disabled: see `quoratectl pool enable`",
            Shortage::Moved(_) => "the pool has moved: ask for an address of its new network",
            Shortage::Handover { .. } => "the range is in a handover: see `quoratectl doctor`",
            Shortage::Returned(_) => "the range went back to whereabouts: `quoratectl takeover`",
            Shortage::Closed(_) => "a pool with limits has the addresses: name it in \"pools\"",
            Shortage::Subnet(_) => "the subnet of this node is full: use another node",
            Shortage::Reserved { .. } => "free ones are reserved: `quoratectl reservation list`",
            Shortage::Node { .. } => "a silent node has some of them: see `quoratectl node list`",
            Shortage::Machine { .. } => {
                "an old machine of this node has some: `quoratectl node show`"
            }
            Shortage::Bounds(_) => "widen the pool, which uses only a part of its network",
            // A pool that is named after its network cannot get another one.
            Shortage::Network(pool, cidr) if pool.name == cidr.to_string() => {
                "release addresses, or add a second pool"
            }
            Shortage::Network(..) => "widen or move the pool, or add a second pool",
            Shortage::NetworkBesidePool => "move the pool, or add a second pool",
            Shortage::Range => "widen the range, or release addresses",
        }
    }
}

/// The remedy, and then what it has no room for. The plugin prints the two parts in different places, so the second must not
/// repeat the first.
impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.remedy())?;
        self.particulars().map_or(Ok(()), |text| write!(f, ". {text}"))
    }
}

impl Shortage {
    /// The names and whole commands that go with the remedy.
    fn particulars(&self) -> Option<String> {
        Some(match self {
            Shortage::CoolingDown
            | Shortage::Moved(_)
            | Shortage::NetworkBesidePool
            | Shortage::Range => return None,
            Shortage::Set(set) => {
                format!("The set is {set}. Only its addresses in the pools of the network count")
            }
            Shortage::Waiting(space, address) => format!(
                "If a pod will not return, release its address, as with `quoratectl address release {address}{}`",
                option_of_space(space)
            ),
            Shortage::Disabled(pool) => format!(
                "If you are draining {pool}, add another pool to the network's configuration instead"
            ),
            Shortage::Handover { cidr, importing: true } => format!(
                "No address of {cidr} is assigned until its import is complete. If `quoratectl import` or \
                 `quoratectl takeover` was interrupted, run it again"
            ),
            Shortage::Handover { cidr, importing: false } => format!(
                "Another plugin has the other addresses of {cidr} until you finish `quoratectl takeover`, with --back \
                 if it is a way back"
            ),
            Shortage::Returned(cidr) => {
                format!("If whereabouts has no pods there, add --abandon {cidr} to that command")
            }
            Shortage::Closed(pool) => format!("That pool is {pool}. Or use another range"),
            Shortage::Subnet(parent) => {
                format!("Or add another pool beside {parent} to the network's configuration")
            }
            Shortage::Reserved { space, first, last, note } => {
                let range =
                    if first == last { first.to_string() } else { format!("{first}-{last}") };
                let note = if note.is_empty() { String::new() } else { format!(" ({note})") };
                let space = option_of_space(space);
                format!(
                    "`quoratectl reservation delete {range}{space}` ends the largest reservation{note}"
                )
            }
            Shortage::Node { node, held, otherwise } => format!(
                "If that node is dead, `quoratectl node retire {node}` releases the {held} that it has. If it is alive: \
                 {otherwise}"
            ),
            Shortage::Machine { node, machine_id, held } => format!(
                "If that machine is gone with all its containers, `quoratectl node retire {node} --machine-id \
                 {machine_id}` releases the {held} that it has"
            ),
            Shortage::Bounds(pool) => format!(
                "If no device has the other addresses, run `quoratectl pool update {}{} --first '' --last '' --exclude ''`, or \
                 remove these keys from its file or object if it has one",
                pool.name,
                option_of_space(&pool.space)
            ),
            Shortage::Network(pool, cidr) => {
                let wider = cidr.supernet().filter(|_| pool.name != cidr.to_string())?;
                let space = option_of_space(&pool.space);
                format!(
                    "If all of {wider} is yours, run `quoratectl pool update {}{space} --cidr {wider}`, or change the \
                     cidr in its file or object if it has one",
                    pool.name
                )
            }
        })
    }
}

/// The beginning of the request's set, if that narrows one of the choices.
fn describe_set(request: &Allocate, choices: &[Choice]) -> Option<String> {
    const NAMED: usize = 4;
    let narrows = |first: IpAddr| choices.iter().any(|it| it.span.family == Family::of(first));
    let mut parts =
        request.among.iter().filter(|(first, _)| narrows(*first)).map(|(first, last)| {
            if first == last { first.to_string() } else { format!("{first}-{last}") }
        });
    let named = Vec::from_iter(parts.by_ref().take(NAMED)).join(", ");
    (!named.is_empty()).then(|| named + if parts.next().is_some() { ", ..." } else { "" })
}

/// The option that a command needs for a pool outside the default space.
fn option_of_space(space: &str) -> String {
    if space == DEFAULT_SPACE { String::new() } else { format!(" --space {space}") }
}

impl State {
    /// What fills the pools of a slot from which this request got no address. `is_silent` returns
    /// whether a node is known not to have called for long.
    pub fn shortage(
        &self,
        request: &Allocate,
        slot: usize,
        is_silent: impl Fn(&NodeKey) -> bool,
    ) -> Option<Shortage> {
        let slots = resolve(self, request, self.clock()).ok()?;
        let (disabled, enabled): (Vec<_>, Vec<_>) =
            slots.get(slot)?.iter().cloned().partition(|choice| choice.disabled);
        let is_needed = |choice: &Choice| {
            enabled.is_empty() || request.requested.iter().any(|wanted| choice.can_hold(*wanted))
        };
        if let Some(choice) = disabled.into_iter().find(is_needed) {
            let parent = self.parent_of_choice(&choice).filter(|parent| parent.spec.disabled);
            let key = parent.map_or(choice.pool, |it| it.spec.key.clone());
            let former_name = self.pool(&key).map(|it| &it.spec.placement.former_name);
            return Some(match former_name.filter(|name| !name.is_empty()) {
                Some(name) => Shortage::Moved(key.beside(name)),
                None => Shortage::Disabled(key),
            });
        }
        let choices = &enabled;
        let search = Search::new(self, request, &slots, self.clock());
        if choices.iter().any(|choice| search.has_cooling(choice, LOOKED_AT)) {
            return Some(Shortage::CoolingDown);
        }
        if let Some(set) = describe_set(request, choices).filter(|_| self.has_version_5()) {
            return self.reserved(&search, choices, true).or(Some(Shortage::Set(set)));
        }
        let closing = choices.iter().find_map(|Choice { pool, span, .. }| {
            self.family_index(&pool.space, span.family)?.handovers.closing(span.first, span.last)
        });
        if let Some(spec) = closing.map(|handover| &handover.spec) {
            return Some(match spec.returned {
                true => Shortage::Returned(spec.cidr),
                false => Shortage::Handover { cidr: spec.cidr, importing: spec.importing },
            });
        }
        let closed = choices.iter().find_map(|choice| {
            let Choice { pool, span, .. } = choice;
            Some(
                pool.beside(
                    choice
                        .closed_in(
                            self.family_index(&pool.space, span.family)?,
                            span.first,
                            span.last,
                        )?
                        .1,
                ),
            )
        });
        let parent = || Some(self.parent_of_choice(choices.last()?)?.spec.key.clone());
        let kept = closed.map(Shortage::Closed).or_else(|| self.reserved(&search, choices, false));
        let kept = kept.or_else(|| choices.iter().find_map(|choice| self.waiting(choice)));
        if kept.is_some() {
            return kept;
        }
        let full = parent().map(Shortage::Subnet);
        let full =
            full.or_else(|| choices.iter().find_map(|choice| self.outside_bounds(&search, choice)));
        let full = full.unwrap_or_else(|| {
            let named = choices.iter().find(|choice| choice.inline.is_none());
            named.map_or(Shortage::Range, |named| self.full_network(named))
        });
        Some(match self.holder(request, choices, is_silent) {
            Some((node, Some(machine_id), held)) => Shortage::Machine { node, machine_id, held },
            Some((node, None, held)) => Shortage::Node { node, held, otherwise: Box::new(full) },
            None => full,
        })
    }

    fn waiting(&self, choice: &Choice) -> Option<Shortage> {
        let Span { family, first, last } = choice.span;
        let index = self.family_index(&choice.pool.space, family).filter(|_| first <= last)?;
        let cooling = index.cooling.range(first..=last).take(LOOKED_AT);
        // The guest may still run, so the advice must not name its address.
        let waits = |it: &Cooling| it.rank > Rank::Unproven && !self.waits_for_unknown_guest(it);
        let waiting = Vec::from_iter(cooling.filter(|(_, it)| waits(it)));
        let (oldest, _) = waiting.iter().min_by_key(|(_, it)| (it.rank, it.released))?;
        let are_many = waiting.len() as u64 >= index.owned_in(first, last).min(LOOKED_AT as u64);
        are_many.then(|| Shortage::Waiting(choice.pool.space.clone(), family.address(**oldest)))
    }

    /// A pool that is widened over another one would take that pool's free addresses.
    fn full_network(&self, choice: &Choice) -> Shortage {
        let Choice { pool, cidr, span, .. } = choice;
        let halves = cidr.supernet().and_then(|wider| wider.subnets(cidr.prefix_len()).ok());
        let added = halves.and_then(|mut halves| halves.find(|half| half != cidr));
        let index = self.family_index(&pool.space, span.family);
        let is_taken = added
            .zip(index)
            .is_some_and(|(added, it)| it.cidrs.overlapping(added).next().is_some());
        // A pool that is named after its network can neither grow nor move.
        if is_taken && pool.name != cidr.to_string() {
            Shortage::NetworkBesidePool
        } else {
            Shortage::Network(pool.clone(), *cidr)
        }
    }

    fn parent_of_choice(&self, choice: &Choice) -> Option<&Arc<Pool>> {
        self.parent_of(&choice.new_subnet.as_ref().or_else(|| self.pool(&choice.pool))?.spec)
    }

    /// The reservation that keeps most free addresses from this request, if all reservations
    /// together keep at least as many as are in use. In a pod's set, each one counts.
    fn reserved(
        &self,
        search: &Search<'_, '_>,
        choices: &[Choice],
        has_set: bool,
    ) -> Option<Shortage> {
        let (mut all, mut owned, mut most) = (0_u128, 0_u128, None);
        for choice in choices {
            let Some(index) = self.family_index(&choice.pool.space, choice.span.family) else {
                continue;
            };
            let (first, last) = (choice.span.first, choice.span.last);
            owned = owned.saturating_add(index.owned_in(first, last).into());
            let before = index.reservation_over(first).filter(|one| number(one.spec.first) < first);
            let inside = index.reservations.range(first..=last).map(|(_, inside)| inside);
            let others = before.into_iter().chain(inside).take(LOOKED_AT);
            for one in others.filter(|one| !search.is_ours(one)) {
                let (from, to) = (number(one.spec.first), number(one.spec.last));
                let Some(part) = choice.span.intersection(from, to) else { continue };
                let taken = index.taken.covered(part.first, part.last);
                let excluded = choice.exclude.covered(part.first, part.last);
                let free = part.size().saturating_sub(taken).saturating_sub(excluded);
                all = all.saturating_add(free);
                if free > 0 && most.as_ref().is_none_or(|(other, _)| free > *other) {
                    most = Some((free, one.spec.clone()));
                }
            }
        }
        let (_, spec) = most.filter(|_| has_set || all >= owned)?;
        let ReservationSpec { space, first, last, note, .. } = spec;
        Some(Shortage::Reserved { space, first, last, note })
    }

    /// The silent node, or the other machine of the request's node, that has most of the addresses, with their number.
    fn holder(
        &self,
        request: &Allocate,
        choices: &[Choice],
        is_silent: impl Fn(&NodeKey) -> bool,
    ) -> Option<(NodeKey, Option<String>, usize)> {
        let mut held = BTreeMap::<_, usize>::new();
        let mut left = LOOKED_AT;
        for choice in choices {
            let Some(index) = self.family_index(&choice.pool.space, choice.span.family) else {
                continue;
            };
            let owners = index.owners.range(choice.span.first..=choice.span.last).take(left);
            for (_, owner) in owners {
                let node = owner.attachment().node;
                let machine =
                    (node == request.attachment.node).then(|| owner.unpack().machine_id.clone());
                *held.entry((node, machine)).or_default() += 1;
                left -= 1;
            }
        }
        let is_other = |id: &String| {
            !id.is_empty() && !request.machine_id.is_empty() && *id != request.machine_id
        };
        held.retain(|(node, machine), _| {
            machine.as_ref().map_or_else(|| is_silent(node), is_other)
        });
        held.into_iter()
            .max_by_key(|(_, held)| *held)
            .map(|((node, machine), held)| (node, machine, held))
    }

    /// Whether a named pool would have a free address if it used all of its network.
    fn outside_bounds(&self, search: &Search<'_, '_>, choice: &Choice) -> Option<Shortage> {
        let pool = self.pool(&choice.pool).filter(|_| choice.inline.is_none())?;
        let bounds = Bounds { whole_prefix: pool.spec.whole_prefix, ..Bounds::default() };
        let span = usable_span(choice.cidr, bounds).ok()?;
        let whole = Choice { span, exclude: Arc::default(), ..choice.clone() };
        let has_more = search.has_free(&whole);
        has_more.then(|| Shortage::Bounds(choice.pool.clone()))
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::limits::MAX_REMEDY_CHARS;

    use super::*;

    #[test]
    fn a_remedy_is_never_cut_in_the_middle_of_a_command() {
        let node =
            Shortage::Node { node: NodeKey::default(), held: 1, otherwise: Shortage::Range.into() };
        let pool = PoolKey::default();
        let network = Shortage::Network(pool.clone(), "10.0.0.0/8".parse().unwrap());
        let reserved = Shortage::Reserved {
            space: String::new(),
            first: [10, 0, 0, 1].into(),
            last: [10, 0, 0, 1].into(),
            note: String::new(),
        };
        for other in [
            Shortage::CoolingDown,
            Shortage::Set(String::new()),
            Shortage::Waiting(String::new(), [10, 0, 0, 1].into()),
            reserved,
            node,
            Shortage::Machine { node: NodeKey::default(), machine_id: String::new(), held: 1 },
            Shortage::Handover { cidr: IpNet::default(), importing: false },
            Shortage::Returned(IpNet::default()),
            Shortage::Disabled(pool.clone()),
            Shortage::Moved(pool.clone()),
            Shortage::Closed(pool.clone()),
            Shortage::Subnet(pool.clone()),
            Shortage::Bounds(pool),
            network,
            Shortage::NetworkBesidePool,
            Shortage::Range,
        ] {
            assert!(other.remedy().chars().count() <= MAX_REMEDY_CHARS, "{other:?}");
        }
    }
}
