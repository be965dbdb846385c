//! The pools that a name or a range stands for, on one node and in one namespace.

use std::net::IpAddr;

use quorate_state::command::{Allocate, InlineRange, PoolChoice, PoolSpec, Slot};
use quorate_state::placement::Placement;
use quorate_state::types::{Order, PoolKey};

use super::allocate::space_of;
use super::order::{has_labels, score};
use super::range::{Bounds, Choice};
use super::subnet::is_place;
use super::{Kind, Model};

/// Why there is no choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum No {
    Never,
    /// The labels of the node or the namespace are unknown.
    Waits,
}

pub(super) type Offer = Result<Choice, No>;

pub(super) fn has_limits(spec: &PoolSpec) -> bool {
    let Placement { group, priority, former_name, .. } = spec.placement.clone();
    spec.placement != Placement { group, priority, former_name, ..Placement::default() }
}

/// The choices up to the first offer that waits for labels.
pub(super) fn usable(offers: Vec<Offer>) -> Vec<Choice> {
    offers.into_iter().take_while(|offer| !matches!(offer, Err(No::Waits))).flatten().collect()
}

impl Model {
    pub(super) fn specs(&self, space: &str) -> Vec<&PoolSpec> {
        self.pools.values().map(|pool| &pool.spec).filter(|spec| spec.key.space == space).collect()
    }

    /// The limited pool that has an address. For one in a subnet, that is the parent.
    pub(super) fn closer(&self, space: &str, address: IpAddr) -> Option<&PoolSpec> {
        self.specs(space).into_iter().find(|spec| {
            has_limits(spec) && self.parent(spec).is_none() && self.offered(spec).contains(&address)
        })
    }

    fn of_namespace(&self, ask: &Allocate, key: &str) -> Option<&str> {
        let name = format!("{}/{}", ask.attachment.node.cluster, ask.pod.namespace);
        if name.ends_with('/') { Some("-") } else { Some(self.namespaces.get(&name)?.get(key)?) }
    }

    fn fits(&self, spec: &PoolSpec, ask: &Allocate) -> Result<(), No> {
        let (node, namespace) = (&ask.attachment.node, &ask.pod.namespace);
        let Placement { nodes, node_labels, node_selector, namespaces, .. } = &spec.placement;
        let is_node = nodes
            .iter()
            .any(|it| it.name == node.name && ["", &node.cluster].contains(&&*it.cluster));
        let is_namespace = namespaces.contains(namespace)
            || namespaces.contains(&format!("{}/{namespace}", node.cluster));
        if let Some(parent) = self.parent(spec) {
            return if is_node { self.fits(parent, ask) } else { Err(No::Never) };
        }
        if !nodes.is_empty() && !is_node || !namespaces.is_empty() && !is_namespace {
            return Err(No::Never);
        }
        for (key, values) in &spec.placement.namespace_selector {
            let own = self.of_namespace(ask, key).ok_or(No::Waits)?;
            if own == "-" || !values.is_empty() && !values.contains(own) {
                return Err(No::Never);
            }
        }
        for (key, value) in node_labels {
            if self.labels.get(node).ok_or(No::Waits)?.get(key) != Some(value) {
                return Err(No::Never);
            }
        }
        for (key, values) in node_selector {
            let own = self.labels.get(node).ok_or(No::Waits)?.get(key).ok_or(No::Never)?;
            if !values.is_empty() && !values.contains(own) {
                return Err(No::Never);
            }
        }
        Ok(())
    }

    /// Names of former pools do not count, unless the slot has nothing else.
    pub(super) fn counted<'a>(&self, ask: &Allocate, slot: &'a Slot) -> Vec<&'a PoolChoice> {
        let exists = |it: &&PoolChoice| {
            !matches!(self.offers(space_of(ask, slot), it, ask), Err(Kind::PoolNotFound(_)))
        };
        let has_any = slot.choices.iter().any(|it| exists(&it));
        let is_skipped = |it: &&PoolChoice| {
            let offers = self.offers(space_of(ask, slot), it, ask);
            has_any && matches!(offers, Err(Kind::PoolNotFound(key)) if self.may_skip(&key))
        };
        slot.choices.iter().filter(|it| !is_skipped(it)).collect()
    }

    pub(super) fn offers(
        &self,
        space: &str,
        choice: &PoolChoice,
        ask: &Allocate,
    ) -> Result<Vec<Offer>, Kind> {
        let mut offers = self.whole_offers(space, choice, ask)?;
        offers.iter_mut().flatten().for_each(|it| self.keep_back(it, choice, ask));
        Ok(offers)
    }

    fn whole_offers(
        &self,
        space: &str,
        choice: &PoolChoice,
        ask: &Allocate,
    ) -> Result<Vec<Offer>, Kind> {
        let name = match choice {
            PoolChoice::Named(name) => name,
            PoolChoice::Inline(range) => return Ok(vec![self.offer_for_range(space, range, ask)?]),
        };
        let key = PoolKey { space: space.to_owned(), name: name.clone() };
        if let Some(pool) = self.pools.get(&key) {
            let own = self.offer(&pool.spec, ask);
            let remainders = self.remainders(&key).into_iter().filter(|_| own.is_ok());
            let remainders =
                Vec::from_iter(remainders.map(|it| self.offer(it, ask)).filter(Result::is_ok));
            return Ok([vec![own], remainders].concat());
        }
        let members = self.in_order(&key);
        if members.is_empty() {
            return Err(Kind::PoolNotFound(key));
        }
        let node = &ask.attachment.node;
        // A pool that depends on unknown labels could come before all others of its priority that name no node.
        let could_overtake = |labelled: &&PoolSpec, spec: &PoolSpec| {
            let mut keys = labelled.placement.namespace_selector.keys();
            labelled.placement.nodes.is_empty()
                && (has_labels(&labelled.placement) && !self.labels.contains_key(node)
                    || keys.any(|key| self.of_namespace(ask, key).is_none()))
                && score(labelled)[..2] >= score(spec)[..2]
        };
        let offer = |spec: &&PoolSpec| {
            if members.iter().any(|it| could_overtake(it, spec)) {
                return Err(No::Waits);
            }
            let choice = self.offer(spec, ask)?;
            let equals =
                members.iter().filter(|it| choice.to_make.is_some() && score(it) == score(spec));
            let own = equals
                .flat_map(|it| self.members(&it.key))
                .filter(|it| it.placement.nodes.contains(node));
            let alike = own.map(|it| it.key.clone()).collect();
            Ok(Choice { alike, ..choice })
        };
        Ok(members.iter().map(offer).collect())
    }

    fn offer(&self, spec: &PoolSpec, ask: &Allocate) -> Offer {
        self.fits(spec, ask)?;
        let Some(per_node) = &spec.placement.per_node else { return Ok(self.named(spec)) };
        let node = &ask.attachment.node;
        if let Some(own) =
            self.members(&spec.key).into_iter().find(|it| it.placement.nodes.contains(node))
        {
            return Ok(self.named(own));
        }
        let new = self.next_subnet(spec, ask).filter(|_| per_node.assign).ok_or(No::Never)?;
        let gateway = new.gateway.filter(|_| !new.allocate_gateway);
        Ok(Choice { gateway, to_make: Some(new.clone()), ..self.named(&new) })
    }

    fn named(&self, spec: &PoolSpec) -> Choice {
        let outer = self.parent(spec).unwrap_or(spec);
        let routes = if spec.routes.is_empty() { &outer.routes } else { &spec.routes };
        Choice {
            pool: spec.key.clone(),
            cidr: spec.cidr,
            order: if outer.order == Order::Sequential { outer.order } else { spec.order },
            disabled: spec.disabled || outer.disabled,
            cursor: self.pools.get(&spec.key).and_then(|pool| pool.cursor),
            addresses: self.offered(spec),
            closed: Vec::new(),
            ends: Vec::new(),
            gateway: None,
            has_gateway: spec.gateway.or(outer.gateway).is_some(),
            routers: (routes.iter().filter_map(|route| route.gw.parse().ok()))
                .chain(spec.gateway.or(outer.gateway))
                .collect(),
            to_make: None,
            alike: Vec::new(),
        }
        .without_closed(self, &[outer])
    }

    /// The pools with the network of a range: the one that is named after it, then by name.
    pub(super) fn pools_of_range(&self, space: &str, range: &InlineRange) -> Vec<&PoolSpec> {
        let mut all = self.specs(space);
        all.retain(|spec| spec.cidr == range.cidr);
        all.sort_by_key(|spec| spec.key.name != range.cidr.to_string());
        all
    }

    fn offer_for_range(
        &self,
        space: &str,
        range: &InlineRange,
        ask: &Allocate,
    ) -> Result<Offer, Kind> {
        let all = self.pools_of_range(space, range);
        let (mut fitting, open): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|it| has_limits(it) || self.parent(it).is_some());
        fitting.retain(|spec| spec.placement.per_node.is_none() && self.fits(spec, ask).is_ok());
        let used = open.first().or(fitting.first()).copied();
        let is_bare = |it: &PoolSpec| {
            self.pools[&it.key].is_made && self.parent(it).is_none() && it.gateway.is_none()
        };
        let former = self.former.iter().rfind(|it| it.key.space == space && it.cidr == range.cidr);
        let has_router = |it: &&PoolSpec| {
            !self.pools[&it.key].is_made
                && it.cidr.contains(&range.cidr)
                && it.gateway.is_some_and(|it| range.cidr.contains(&it))
        };
        let newer = self.specs(space).into_iter().filter(has_router);
        let newer =
            newer.max_by_key(|it| (it.cidr.prefix_len(), &it.key)).and_then(|it| it.gateway);
        let inherited = former.and_then(|it| it.gateway).map(|old| newer.unwrap_or(old));
        let gateway = range.gateway.or(inherited.filter(|_| used.is_none_or(is_bare)));
        let choice = self.inline(space, &InlineRange { gateway, ..range.clone() }, used)?;
        let is_for_subnet = self.specs(space).iter().any(|it| is_place(it, range.cidr));
        let must_exist = ask.creates_no_pools && self.version >= 5;
        if used.is_none() && (must_exist || self.pools.contains_key(&choice.pool))
            || is_for_subnet && used.is_none_or(|it| self.parent(it).is_none())
        {
            return Ok(Err(No::Never));
        }
        let opens = Vec::from_iter(fitting.iter().map(|spec| self.parent(spec).unwrap_or(spec)));
        Ok(Ok(choice.without_closed(self, &opens)))
    }

    fn inline(
        &self,
        space: &str,
        range: &InlineRange,
        pool: Option<&PoolSpec>,
    ) -> Result<Choice, Kind> {
        let addresses = Bounds {
            cidr: range.cidr,
            first: range.first,
            last: range.last,
            exclude: &range.exclude,
            // A gateway of the other address family is left out of the result, and is not an error
            // (W30).
            gateway: None,
            whole_prefix: range.whole_prefix,
            lenient: range.lenient,
        }
        .addresses()?;
        let key = PoolKey { space: space.to_owned(), name: range.cidr.to_string() };
        let new = PoolSpec { whole_prefix: range.whole_prefix, ..PoolSpec::of(key, range.cidr) };
        let spec = pool.unwrap_or(&new);
        let gateway =
            range.gateway.or(spec.gateway).or(self.parent(spec).and_then(|it| it.gateway));
        Ok(Choice {
            addresses,
            closed: Vec::new(),
            ends: Vec::new(),
            gateway: range.gateway,
            routers: Vec::from_iter(gateway),
            has_gateway: gateway.is_some_and(|it| it.is_ipv4() == range.cidr.addr().is_ipv4()),
            to_make: pool.is_none().then(|| new.clone()),
            ..self.named(spec)
        })
    }

    /// What a choice stands for around an address, on any node and in any namespace.
    pub(super) fn around(&self, space: &str, choice: &PoolChoice, address: IpAddr) -> Vec<Choice> {
        let name = match choice {
            PoolChoice::Named(name) => name,
            PoolChoice::Inline(range) => {
                let pool = self.pools_of_range(space, range).first().copied();
                return Vec::from_iter(self.inline(space, range, pool));
            }
        };
        let meant = self.specs(space).into_iter().filter(|spec| {
            let outer = self.parent(spec).unwrap_or(spec);
            let is_remainder = outer.placement.former_name == *name;
            ([&spec.key.name, &spec.placement.group, &outer.placement.group].contains(&name)
                || is_remainder)
                && spec.placement.per_node.is_none()
                && spec.cidr.contains(&address)
        });
        meant.map(|spec| self.named(spec)).collect()
    }
}

impl Choice {
    /// Marks the addresses of all limited pools but these as closed.
    fn without_closed(mut self, model: &Model, opens: &[&PoolSpec]) -> Choice {
        let is_closed = |address: &IpAddr| {
            model.closer(&self.pool.space, *address).is_some_and(|it| !opens.contains(&it))
        };
        self.closed = self.addresses.iter().copied().filter(is_closed).collect();
        self.ends = model.inner_ends(&self.pool.space, self.cidr);
        self
    }
}
