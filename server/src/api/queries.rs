//! The `Admin` calls that read pools, reservations and nodes.

use quorate_proto::v1;
use quorate_state::types::{AddressKey, PoolKey};
use quorate_state::{NodeSummary, State};
use tonic::Status;

use super::contacts::Contact;
use super::route::Edge;
use super::{pages, status};
use crate::codec::{command, view};
use crate::runtime::Runtime;

/// Most nodes of a page. Fewer than in other lists, because the allocations of each node are counted.
const MAX_NODES: usize = 250;
/// Most ranges of a pool in a list, so that a page stays small.
const MAX_RANGES: usize = 16;

impl<RT: Runtime> Edge<RT> {
    pub(super) fn view_pool(
        &self,
        request: &v1::GetPoolRequest,
    ) -> Result<v1::GetPoolResponse, Status> {
        let key =
            command::pool_key(&request.space, &request.name).map_err(|e| status::malformed(&e))?;
        let (header, pool) = self.read(|state| pool_status(state, &key));
        let pool = pool.ok_or_else(|| no_pool(key))?;
        Ok(v1::GetPoolResponse { header, pool: Some(pool) })
    }

    pub(super) fn view_pools(
        &self,
        request: &v1::ListPoolsRequest,
    ) -> Result<v1::ListPoolsResponse, Status> {
        let after = pages::pool(&request.page_token)?;
        let space = (!request.space.is_empty()).then_some(request.space.as_str());
        let (header, (pools, next_page_token)) = self.read(|state| {
            let keys = state.pools(space, after.as_ref()).map(|pool| pool.spec.key.clone());
            let (keys, next) = pages::cut(keys, pages::size(request.page_size), |key| {
                pages::join(&[&key.space, &key.name])
            });
            let mut pools: Vec<_> = keys.iter().filter_map(|key| pool_status(state, key)).collect();
            pools.iter_mut().for_each(|pool| pool.ranges.truncate(MAX_RANGES));
            (pools, next)
        });
        Ok(v1::ListPoolsResponse { header, pools, next_page_token })
    }

    pub(super) fn view_reservations(
        &self,
        request: &v1::ListReservationsRequest,
    ) -> Result<v1::ListReservationsResponse, Status> {
        let space =
            Some(request.space.as_str()).filter(|space| !space.is_empty() && !request.every_space);
        let after = pages::split(&request.page_token)?.map(|[space, first]| {
            first.parse().map(|address| AddressKey { space: space.to_owned(), address })
        });
        let after = after.transpose().map_err(|_not| pages::bad_token(&request.page_token))?;
        // Callers of release 0.1.0 do not ask for further pages.
        let size = if request.page_size == 0 { usize::MAX } else { pages::size(request.page_size) };
        let (header, (found, next_page_token)) = self.read(|state| {
            let all = state.reservations_after(space, after.as_ref()).cloned();
            pages::cut(all, size, |last| {
                pages::join(&[&last.spec.space, &last.spec.first.to_string()])
            })
        });
        let reservations = found.iter().map(|reservation| view::reservation(reservation)).collect();
        Ok(v1::ListReservationsResponse { header, reservations, next_page_token })
    }

    pub(super) fn view_nodes(
        &self,
        request: &v1::ListNodesRequest,
    ) -> Result<v1::ListNodesResponse, Status> {
        let after = pages::node(&request.page_token)?;
        let size = pages::size(request.page_size).min(MAX_NODES);
        let (header, (recovering, (nodes, next_page_token))) = self.read(|state| {
            let nodes = pages::cut(state.nodes(after.as_ref()), size, |node| {
                pages::join(&[&node.key.cluster, &node.key.name])
            });
            (state.cluster().recovering.is_some(), nodes)
        });
        let view = |node: NodeSummary| {
            let Contact { version, wall_ms } = self.contacts.of(&node.key);
            v1::NodeInfo { version, last_contact_wall_ms: wall_ms, ..view::node_info(&node) }
        };
        let nodes = nodes.into_iter().map(view).collect();
        Ok(v1::ListNodesResponse { header, nodes, next_page_token, recovering })
    }
}

fn pool_status(state: &State, key: &PoolKey) -> Option<v1::PoolStatus> {
    Some(view::pool(state, state.pool(key)?))
}

pub(super) fn no_pool(key: PoolKey) -> Status {
    status::refusal(&quorate_state::Refusal::PoolNotFound(key))
}
