//! The pools and ranges that a request may take addresses from. `fit` finds them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_bugs::planted;

use crate::index::intervals::{Intervals, exclusions};
use crate::index::pools::PoolEntry;
use crate::index::space::{FamilyIndex, kept_out};
use crate::index::state::State;
use crate::model::command::{Allocate, InlineRange, PoolChoice};
use crate::model::number::{Family, Span, number};
use crate::model::outcome::Refusal;
use crate::model::range::{Bounds, check_exclusions, usable_span};
use crate::model::record::Pool;
use crate::model::types::{Order, PoolKey};

/// A pool or range that an address may come from.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    /// The pool. That of an inline range may not exist yet.
    pub(crate) pool: PoolKey,
    /// Its network without host bits.
    pub(crate) cidr: IpNet,
    /// Addresses that may be handed out, exclusions included.
    pub(crate) span: Span,
    /// Exclusions.
    pub(crate) exclude: Arc<Intervals>,
    /// Which free address is taken first.
    pub(crate) order: Order,
    /// The pool gives no new addresses.
    pub(crate) disabled: bool,
    /// Settings of the inline range, if the choice is one.
    pub(crate) inline: Option<Inline>,
    /// Names of the limited pools whose addresses it may take. They fit the request.
    pub(crate) opens: Vec<String>,
    /// Set if the pool is a subnet that the node would get with this request.
    pub(crate) new_subnet: Option<Arc<Pool>>,
    /// For such a subnet: the subnets that the node has in the parents of the same group and precedence.
    pub(crate) alike: Vec<PoolKey>,
}

impl Choice {
    /// The choice of a pool that a request names.
    pub(crate) fn of(entry: &PoolEntry, parent: Option<&Arc<Pool>>) -> Choice {
        let spec = &entry.pool.spec;
        let outer = parent.map_or(spec, |parent| &parent.spec);
        Choice {
            pool: spec.key.clone(),
            cidr: spec.cidr.trunc(),
            span: entry.span,
            exclude: Arc::clone(&entry.exclude),
            order: spec.order.max(outer.order),
            disabled: spec.disabled || outer.disabled,
            inline: None,
            opens: Vec::from_iter(outer.placement.is_limited().then(|| outer.key.name.clone())),
            new_subnet: None,
            alike: Vec::new(),
        }
    }

    /// If another pool closes some of these numbers to this choice: the last number of the first such
    /// part, and the name of that pool.
    pub(crate) fn closed_in<'a>(
        &self,
        index: &'a FamilyIndex,
        first: u128,
        last: u128,
    ) -> Option<(u128, &'a str)> {
        planted!(LeavesLimitsOpen => return None);
        let mut parts = index.closed.within(first, last).map(|(_, last, pool)| (last, pool));
        parts.find(|(_, pool)| !self.opens.iter().any(|open| open == pool))
    }

    /// Whether an address is in the range and not excluded.
    pub(crate) fn can_hold(&self, address: IpAddr) -> bool {
        self.span.contains(address) && self.exclude.last_of(number(address)).is_none()
    }
}

/// Settings that only an inline range has.
#[derive(Clone, Debug)]
pub(crate) struct Inline {
    pub(crate) gateway: Option<IpAddr>,
    pub(crate) whole_prefix: bool,
}

impl State {
    /// Numbers of addresses in use and of cooling ones in a range, without its exclusions.
    pub(crate) fn taken_in(&self, space: &str, span: Span, exclude: &Intervals) -> (u64, u64) {
        let index = self.family_index(space, span.family).filter(|_| span.first <= span.last);
        let Some(index) = index else { return (0, 0) };
        let count = |Span { first, last, .. }| {
            (index.owned_in(first, last), index.cooling.range(first..=last).map(|_| 1).sum::<u64>())
        };
        let excluded = exclude.iter().filter_map(|(first, last)| span.intersection(first, last));
        excluded.map(count).fold(count(span), |all, part| (all.0 - part.0, all.1 - part.1))
    }

    /// The routers that a request names, and the addresses that its bridge would take in these pools.
    pub(crate) fn routers_of(&self, request: &Allocate, slots: &[Vec<Choice>]) -> Vec<IpAddr> {
        planted!(GivesBridgeAddress => return request.routers.clone());
        let bridged = slots
            .iter()
            .flatten()
            .filter(|choice| request.bridge_is_gateway && self.gateway_of(choice).is_none());
        let bridges = bridged.filter_map(|choice| bridge_address(choice.cidr));
        request.routers.iter().copied().chain(bridges).collect()
    }

    /// The gateway that a pod gets with an address of this choice.
    fn gateway_of(&self, choice: &Choice) -> Option<IpAddr> {
        let of_pool = || {
            let own = &choice.new_subnet.as_ref().or_else(|| self.pool(&choice.pool))?.spec;
            own.gateway.or_else(|| self.parent_of(own)?.spec.gateway)
        };
        let gateway = choice.inline.as_ref().and_then(|inline| inline.gateway).or_else(of_pool);
        gateway.filter(|gateway| Family::of(*gateway) == choice.span.family)
    }

    /// The existing pool or group that a choice refers to.
    pub fn pool_of_choice(&self, space: &str, choice: &PoolChoice) -> Option<PoolKey> {
        let pool = match choice {
            PoolChoice::Named(_) => asked(space, choice),
            PoolChoice::Inline(range) => self.any_for_range(space, range).ok()?.pool,
        };
        (self.pools.contains_key(&pool) || self.is_group(&pool)).then_some(pool)
    }
}

/// The address that the bridge plugin takes in a network without a gateway.
pub(crate) fn bridge_address(network: IpNet) -> Option<IpAddr> {
    let Span { family, first, last } = Span::of_net(network);
    (first < last).then(|| family.address(first + 1))
}

/// The gateways of the inline ranges, and of subnets that do not exist yet. No slot of the request may
/// get one, whatever its space: all addresses of a request are for the same interface.
pub(crate) fn own_gateways(slots: &[Vec<Choice>]) -> BTreeSet<IpAddr> {
    let of = |choice: &Choice| match &choice.new_subnet {
        Some(subnet) => kept_out(subnet),
        None => choice.inline.as_ref()?.gateway,
    };
    slots.iter().flatten().filter_map(of).collect()
}

/// The choice of a range. Its pool is that of `stored`, or else the one to create as `own`.
pub(crate) fn inline(
    range: &InlineRange,
    own: PoolKey,
    stored: Option<Choice>,
) -> Result<Choice, Refusal> {
    let span = usable_span(range.cidr, Bounds::from(range))?;
    if !range.lenient {
        check_exclusions(range.cidr, &range.exclude)?;
    }
    let (pool, order, disabled) =
        stored.map_or((own, Order::default(), false), |it| (it.pool, it.order, it.disabled));
    Ok(Choice {
        pool,
        cidr: range.cidr.trunc(),
        span,
        exclude: Arc::new(exclusions(span.family, &range.exclude)),
        order,
        disabled,
        inline: Some(Inline { gateway: range.gateway, whole_prefix: range.whole_prefix }),
        opens: Vec::new(),
        new_subnet: None,
        alike: Vec::new(),
    })
}

/// The pool that a choice asks for. It may not exist.
pub(crate) fn asked(space: &str, choice: &PoolChoice) -> PoolKey {
    let name = match choice {
        PoolChoice::Named(name) => name.clone(),
        PoolChoice::Inline(range) => range.cidr.trunc().to_string(),
    };
    PoolKey { space: space.to_owned(), name }
}

/// An address for a slot.
#[derive(Clone, Debug)]
pub(crate) struct Pick<'a> {
    pub(crate) choice: &'a Choice,
    pub(crate) address: IpAddr,
}
