//! Pools as they were before they were deleted or got another network (docs/develop/semantics.md#former-pools).
//!
//! Networks go on naming them, by name or by range, and their routers stay where they are.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_bugs::planted;

use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::PoolSpec;
use crate::model::number::Family;
use crate::model::record::Pool;
use crate::model::types::PoolKey;
use crate::rules::apply::Apply;

/// Most former pools. The next one takes the place of the oldest.
const MAX_FORMER_POOLS: usize = 1_024;

impl Apply<'_> {
    /// Must be called while the pool is still stored.
    pub(super) fn remember_pool(&mut self, key: &PoolKey) {
        let entry = self.state.pools.get(key).filter(|it| !it.is_subnet);
        let Some(spec) = entry.map(|it| it.pool.spec.clone()) else { return };
        let is_only_a_range = key.name == spec.cidr.to_string()
            && spec.gateway.is_none()
            && spec.exclude.is_empty()
            && spec.routes.is_empty()
            && spec.dns.nameservers.is_empty();
        if is_only_a_range || !self.state.has_version_5() {
            return;
        }
        planted!(ForgetsFormerPools => let spec = PoolSpec::of(spec.key, spec.cidr));
        let key = key.beside(&format!("{} {}", spec.cidr, key.name));
        let former = Pool { updated: self.at.revision, ..Pool::of(spec) };
        self.write(Write::FormerPool(key, Some(Arc::new(former))));
        let all = &self.state.former_pools;
        if all.len() > MAX_FORMER_POOLS
            && let Some((oldest, _)) = all.iter().min_by_key(|(_, it)| it.updated)
        {
            self.write(Write::FormerPool(oldest.clone(), None));
        }
    }
}

impl State {
    /// The former pools of a space.
    pub(crate) fn former_pools_in<'a>(&'a self, space: &'a str) -> impl Iterator<Item = &'a Pool> {
        let first = PoolKey { space: space.to_owned(), name: String::new() };
        let from = self.former_pools.range(first..).map(|(_, pool)| &**pool);
        from.take_while(move |pool| pool.spec.key.space == space)
    }

    /// Whether a pool or group has had this name.
    pub(crate) fn has_existed(&self, space: &str, name: &str) -> bool {
        let has_name = |spec: &PoolSpec| spec.key.name == name || spec.placement.group == name;
        self.former_pools_in(space).any(|pool| has_name(&pool.spec))
    }

    /// The gateway of the last pool that had this network, unless a declared pool around it has a newer one there.
    pub(crate) fn former_gateway(&self, space: &str, cidr: IpNet) -> Option<IpAddr> {
        let alike = self.former_pools_in(space).filter(|pool| pool.spec.cidr == cidr);
        let former = &alike.max_by_key(|pool| pool.updated)?.spec;
        let gateway = former.gateway?;
        let index = self.family_index(space, Family::of(cidr.addr()));
        let names =
            index.into_iter().flat_map(|it| it.cidrs.around(cidr)).flat_map(|it| it.names());
        let around = names.filter_map(|name| self.pool(&former.key.beside(name)));
        let declared = around.filter(|it| !it.inline).map(|it| &it.spec);
        let inside = declared.filter(|it| it.gateway.is_some_and(|it| cidr.contains(&it)));
        let narrowest = inside.max_by_key(|it| (it.cidr.prefix_len(), &it.key));
        narrowest.map_or(Some(gateway), |it| it.gateway)
    }
}
