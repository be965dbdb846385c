//! What a request, a former pool or a pool that overlaps a range keeps back.

use std::net::IpAddr;

use quorate_state::command::{Allocate, PoolChoice, PoolSpec};
use quorate_state::types::PoolKey;

use super::range::Choice;
use super::{Kind, Model};

impl Model {
    /// Before a pool is deleted or widened.
    pub(super) fn remember(&mut self, key: &PoolKey) {
        let Some(spec) = self.pools.get(key).map(|it| it.spec.clone()) else { return };
        let says_more = key.name != spec.cidr.to_string()
            || spec.gateway.is_some()
            || !spec.exclude.is_empty()
            || !spec.routes.is_empty()
            || !spec.dns.nameservers.is_empty();
        if self.version >= 5 && self.parent(&spec).is_none() && says_more {
            self.former.retain(|it| (&it.key, it.cidr) != (key, spec.cidr));
            self.former.push(spec);
        }
    }

    pub(super) fn may_skip(&self, key: &PoolKey) -> bool {
        let had_name = |it: &PoolSpec| {
            it.key.space == key.space && [&it.key.name, &it.placement.group].contains(&&key.name)
        };
        self.version < 5 || self.former.iter().any(had_name)
    }

    pub(super) fn keep_back(&self, choice: &mut Choice, asked: &PoolChoice, ask: &Allocate) {
        let is_range = matches!(asked, PoolChoice::Inline(_));
        let is_kept = |address: &IpAddr| match is_range {
            true => {
                self.is_excluded_inside(choice, *address)
                    || self.is_excluded_around(choice, *address)
            }
            false => ask.exclude.iter().any(|net| net.contains(address)),
        };
        let rest = Vec::from_iter(choice.addresses.iter().copied().filter(|it| !is_kept(it)));
        if self.version >= 5 && !(is_range && rest.is_empty()) {
            choice.addresses = rest;
        }
    }

    fn is_excluded_inside(&self, range: &Choice, address: IpAddr) -> bool {
        self.pools.values().map(|it| &it.spec).any(|spec| {
            overlaps(spec, range)
                && spec.cidr.prefix_len() > range.cidr.prefix_len()
                && spec.cidr.contains(&address)
                && spec.exclude.iter().any(|net| net.contains(&address))
        })
    }

    /// The narrowest pools that assign or exclude the address decide. Without any, the former pools do.
    fn is_excluded_around(&self, range: &Choice, address: IpAddr) -> bool {
        let is_around =
            |spec: &PoolSpec| spec.key.space == range.pool.space && spec.cidr.contains(&range.cidr);
        let names_it = |spec: &PoolSpec| spec.exclude.iter().any(|net| net.contains(&address));
        let opinions = self.pools.values().filter(|it| is_around(&it.spec)).filter_map(|pool| {
            let spec = &pool.spec;
            let assigns = !pool.is_made && self.offered(spec).contains(&address);
            let excludes = names_it(spec) || self.is_excluded_by_parent(spec, address);
            (assigns || excludes).then_some((spec.cidr.prefix_len(), assigns))
        });
        let was_kept =
            |it: &PoolSpec| names_it(it) || it.gateway == Some(address) && !it.allocate_gateway;
        opinions.max().map_or_else(
            || self.former.iter().any(|it| overlaps(it, range) && was_kept(it)),
            |(_, assigns)| !assigns,
        )
    }

    /// Whether it is a name server of the request or of a pool, or a former pool has had a device there.
    pub(super) fn is_only_on_request(
        &self,
        ask: &Allocate,
        slots: &[Vec<Choice>],
        address: IpAddr,
    ) -> bool {
        let names_it = |spec: &PoolSpec| spec.dns.nameservers.contains(&address.to_string());
        let is_router = |spec: &PoolSpec| {
            let is_hop = spec.routes.iter().any(|route| route.gw == address.to_string());
            !spec.allocate_gateway && (spec.gateway == Some(address) || is_hop)
        };
        let has_device = |choice: &Choice| {
            let mut pools = self.pools.values().filter(|it| it.spec.key.space == choice.pool.space);
            let mut former = self.former.iter().filter(|it| overlaps(it, choice));
            choice.cidr.contains(&address) && pools.any(|it| names_it(&it.spec))
                || former.any(|it| names_it(it) || is_router(it))
        };
        self.version >= 5
            && (ask.name_servers.contains(&address) || slots.iter().flatten().any(has_device))
    }

    /// Refuses a router that no pod has yet, at the address of a pod.
    pub(super) fn check_routers(&self, ask: &Allocate, choice: &Choice) -> Result<(), Kind> {
        let space = &choice.pool.space;
        let given = self.holdings.values().flat_map(|holding| &holding.given);
        let is_wrong = |router: &IpAddr| {
            choice.cidr.contains(router)
                && self.owner(space, *router).is_some()
                && !self.may_be_router_pod(space, *router)
                && !given.clone().any(|it| it.pool.space == *space && it.routers.contains(router))
        };
        let mut routers = choice.gateway.into_iter().chain(ask.routers.iter().copied());
        routers
            .find(is_wrong)
            .filter(|_| self.version >= 5)
            .map_or(Ok(()), |it| Err(Kind::GatewayInUse(it)))
    }
}

fn overlaps(spec: &PoolSpec, choice: &Choice) -> bool {
    spec.key.space == choice.pool.space
        && (spec.cidr.contains(&choice.cidr) || choice.cidr.contains(&spec.cidr))
}
