//! Looks up the pools that a request may take addresses from, and computes their ranges.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::command::{Allocate, Claimed, InlineRange, PoolChoice, Slot};
use crate::intervals::Intervals;
use crate::number::{Family, Span, number};
use crate::outcome::Refusal;
use crate::range::{Bounds, check_exclusions, usable_span};
use crate::state::State;
use crate::types::{Order, PoolKey};
use crate::write::exclusions;

/// A pool or range that an address may come from.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    /// The pool. That of an inline range may not exist yet.
    pub(super) pool: PoolKey,
    /// Its network without host bits.
    pub(super) cidr: IpNet,
    /// Addresses that may be handed out, exclusions included.
    pub(super) span: Span,
    /// Exclusions.
    pub(super) exclude: Arc<Intervals>,
    /// Which free address is taken first.
    pub(super) order: Order,
    /// The pool gives no new addresses.
    pub(super) disabled: bool,
    /// Settings of the inline range, if the choice is one.
    pub(super) inline: Option<Inline>,
}

impl Choice {
    /// Whether an address is in the range and not excluded.
    pub(super) fn can_hold(&self, address: IpAddr) -> bool {
        self.span.contains(address) && self.exclude.last_of(number(address)).is_none()
    }
}

/// Settings that only an inline range has.
#[derive(Clone, Debug)]
pub(super) struct Inline {
    pub(super) gateway: Option<IpAddr>,
    pub(super) whole_prefix: bool,
}

/// Looks up the choices of each slot.
pub(super) fn resolve(state: &State, request: &Allocate) -> Result<Vec<Vec<Choice>>, Refusal> {
    let of_slot = |slot: &Slot| {
        let space = request.space_of(slot);
        slot.choices.iter().map(|choice| resolve_one(state, space, choice)).collect()
    };
    request.slots.iter().map(of_slot).collect()
}

/// Looks up one choice in that space.
pub(super) fn resolve_one(
    state: &State,
    space: &str,
    choice: &PoolChoice,
) -> Result<Choice, Refusal> {
    match choice {
        PoolChoice::Named(name) => named(state, space, name),
        PoolChoice::Inline(range) => inline(state, space, range),
    }
}

impl State {
    /// Numbers of addresses in use and of resting ones in a range, without its exclusions.
    pub(super) fn taken_in(&self, space: &str, span: Span, exclude: &Intervals) -> (u64, u64) {
        let side = self.side(space, span.family).filter(|_| span.first <= span.last);
        let Some(side) = side else { return (0, 0) };
        let count = |Span { first, last, .. }| {
            (side.owned_in(first, last), side.cooling.range(first..=last).map(|_| 1).sum::<u64>())
        };
        let excluded = exclude.iter().filter_map(|(first, last)| span.intersection(first, last));
        excluded.map(count).fold(count(span), |all, part| (all.0 - part.0, all.1 - part.1))
    }

    /// The stored pool of the address's network, or the one that an inline range would create.
    /// `None` for a gateway, which cannot have an owner.
    pub(super) fn network_of(&self, claimed: &Claimed) -> Option<Choice> {
        let address = claimed.address.addr();
        let side = self.side(&claimed.space, Family::of(address));
        if side.is_some_and(|side| side.gateways.contains_key(&number(address))) {
            return None;
        }
        let of = |whole_prefix| {
            let range = InlineRange {
                whole_prefix,
                lenient: true,
                ..InlineRange::of(claimed.address.trunc())
            };
            let choice = resolve_one(self, &claimed.space, &PoolChoice::Inline(range)).ok();
            choice.filter(|choice| choice.can_hold(address))
        };
        of(false).or_else(|| of(true))
    }

    /// Whether an address can have an owner. The gateway of a pool cannot.
    pub(crate) fn can_be_owned(&self, claimed: &Claimed) -> bool {
        self.network_of(claimed).is_some()
    }

    /// The existing pool that a choice refers to.
    pub fn pool_of_choice(&self, space: &str, choice: &PoolChoice) -> Option<PoolKey> {
        let pool = resolve_one(self, space, choice).ok()?.pool;
        self.pools.contains_key(&pool).then_some(pool)
    }
}

/// The gateways of the inline ranges. No slot of the request may get one, whatever its space: all
/// addresses of a request are for the same interface.
pub(super) fn inline_gateways(slots: &[Vec<Choice>]) -> BTreeSet<IpAddr> {
    slots.iter().flatten().filter_map(|choice| choice.inline.as_ref()?.gateway).collect()
}

fn named(state: &State, space: &str, name: &str) -> Result<Choice, Refusal> {
    let key = PoolKey { space: space.to_owned(), name: name.to_owned() };
    match state.pools.get(&key) {
        Some(entry) => Ok(Choice {
            pool: key,
            cidr: entry.pool.spec.cidr.trunc(),
            span: entry.span,
            exclude: Arc::clone(&entry.exclude),
            order: entry.pool.spec.order,
            disabled: entry.pool.spec.disabled,
            inline: None,
        }),
        None => Err(Refusal::PoolNotFound(key)),
    }
}

fn inline(state: &State, space: &str, range: &InlineRange) -> Result<Choice, Refusal> {
    let span = usable_span(range.cidr, Bounds::from(range))?;
    if !range.lenient {
        check_exclusions(range.cidr, &range.exclude)?;
    }
    let cidr = range.cidr.trunc();
    let family = Family::of(cidr.addr());
    let net = (cidr.prefix_len(), Span::of_net(cidr).first);
    let own_name = cidr.to_string();
    let stored = state.side(space, family).and_then(|side| side.cidrs.pool_of(net, &own_name));
    let name = stored.map_or(own_name.clone(), str::to_owned);
    let pool = PoolKey { space: space.to_owned(), name };
    Ok(Choice {
        cidr,
        span,
        exclude: Arc::new(exclusions(family, &range.exclude)),
        order: state.pool(&pool).map(|pool| pool.spec.order).unwrap_or_default(),
        disabled: state.pool(&pool).is_some_and(|pool| pool.spec.disabled),
        inline: Some(Inline { gateway: range.gateway, whole_prefix: range.whole_prefix }),
        pool,
    })
}
