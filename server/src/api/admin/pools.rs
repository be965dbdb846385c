//! Pools: one by one, or declared together with reservations.

use std::sync::Arc;

use quorate_proto::storage::v1::command::Command;
use quorate_proto::storage::v1::{PoolKey, UpdatePool};
use quorate_proto::v1;
use quorate_state::Done;
use quorate_state::placement::Placement;
use quorate_state::record::Pool;
use tonic::Status;

use super::labels::is_wanted;
use super::namespaces::check_selectors;
use super::reservations::check_identity;
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::describe::Description;
use crate::codec::{command, declare, pages, parse, view};
use crate::runtime::Runtime;

/// Most ranges of a pool in a list, so that a page stays small.
const MAX_RANGES: usize = 16;

impl Handler for v1::CreatePoolRequest {
    fn route(&self) -> Route {
        Route::change(|call| self.spec.iter().fold(call, Description::spec))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_selectors(edge, &self.spec)?;
        let command = Command::CreatePool(self.spec.unwrap_or_default());
        let (header, pool) = write_pool(edge, command, call).await?;
        Ok(v1::CreatePoolResponse { header, pool })
    }
}

impl Handler for v1::UpdatePoolRequest {
    fn route(&self) -> Route {
        Route::change(|call| self.spec.iter().fold(call, Description::spec))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_selectors(edge, &self.spec)?;
        let (spec, if_revision) = (self.spec, self.if_revision);
        let command = Command::UpdatePool(UpdatePool { spec, if_revision });
        let (header, pool) = write_pool(edge, command, call).await?;
        Ok(v1::UpdatePoolResponse { header, pool })
    }
}

async fn write_pool<RT: Runtime>(
    edge: &Edge<RT>,
    command: Command,
    call: Call<'_, RT>,
) -> Result<(Option<v1::Header>, Option<v1::PoolStatus>), Status> {
    let (header, done) = edge.write(command, call).await?;
    let Done::Pool(pool) = done else { return Err(status::unexpected(&done)) };
    let pool = edge.replica.machine.read(|state| view::pool(state, &pool));
    Ok((header, Some(pool)))
}

impl Handler for v1::DeletePoolRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.pool(&self.space, &self.name))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let key = PoolKey { space: self.space, name: self.name };
        let (header, _deleted) = edge.write(Command::DeletePool(key), call).await?;
        Ok(v1::DeletePoolResponse { header })
    }
}

impl Handler for v1::GetPoolRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let key = command::pool_key(&self.space, &self.name)?;
        let (header, pool) = edge.read(|state| match state.pool(&key) {
            Some(pool) => Ok(view::pool(state, pool)),
            None => Err(status::no_pool(state, &key)),
        });
        Ok(v1::GetPoolResponse { header, pool: Some(pool?) })
    }
}

impl Handler for v1::ListPoolsRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let after = pages::pool(&self.page_token)?;
        let space = (!self.space.is_empty()).then_some(self.space.as_str());
        let node = self.node.as_ref().map(|node| parse::node_filter("node", node)).transpose()?;
        let is_listed = |pool: &&Arc<Pool>| {
            let Placement { group, nodes, .. } = &pool.spec.placement;
            !(self.declared && pool.inline)
                && (self.group.is_empty() || *group == self.group)
                && node.iter().all(|node| nodes.iter().any(|one| is_wanted(one, node)))
        };
        let (header, (pools, next_page_token)) = edge.read(|state| {
            let all: Box<dyn Iterator<Item = _>> = match self.subnets {
                true => Box::new(state.subnets(space, after.as_ref())),
                false => Box::new(state.pools_without_subnets(space, after.as_ref())),
            };
            let all = all.filter(is_listed);
            let (page, next) = pages::cut(all, pages::size(self.page_size), |pool| {
                pages::join(&[&pool.spec.key.space, &pool.spec.key.name])
            });
            let mut pools: Vec<_> = page.iter().map(|pool| view::pool(state, pool)).collect();
            pools.iter_mut().for_each(|pool| pool.ranges.truncate(MAX_RANGES));
            (pools, next)
        });
        Ok(v1::ListPoolsResponse { header, pools, next_page_token })
    }
}

/// A dry run is a read, and does not go through the log.
impl Handler for v1::ApplyPoolsRequest {
    fn route(&self) -> Route {
        if self.dry_run { Route::Leader } else { Route::change(|call| call.declaration(self)) }
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_selectors(edge, &self.pools)?;
        for one in &self.reservations {
            check_identity(edge, one)
                .map_err(|why| declare::inside("reservations", &one.first, why))?;
        }
        let (header, plan) = if self.dry_run {
            let declared = declare::declaration(&self)?;
            edge.linearize(call).await?;
            let (header, plan) = edge.read(|state| state.plan(&declared));
            (header, Arc::new(plan.map_err(|refusal| status::refusal(&refusal))?))
        } else {
            let (header, done) = edge.write(Command::ApplyPools(self), call).await?;
            let Done::Declared(plan) = done else { return Err(status::unexpected(&done)) };
            (header, plan)
        };
        let machine = &edge.replica.machine;
        let diff = declare::diff(
            &plan,
            |before, after| machine.read(|state| state.left_outside(before, after)),
            |spec| machine.read(|state| state.parent_of(spec).is_some()),
        );
        Ok(v1::ApplyPoolsResponse { header, ..diff })
    }
}
