//! The `Admin` calls that read addresses.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_state::record::Allocation;
use quorate_state::types::{AttachmentKey, ClusterTime, NodeKey, PoolKey};
use quorate_state::{AddressStatus, State};
use tonic::{Code, Status};

use super::queries::no_pool;
use super::route::Edge;
use super::{pages, status};
use crate::codec::{parse, view};
use crate::runtime::Runtime;

/// Most lines of history in a response.
const MAX_HISTORY: usize = 100;
/// Most other launcher pods in the response about one address.
const MAX_SHARED_WITH: usize = 100;

impl<RT: Runtime> Edge<RT> {
    pub(super) fn view_addresses(
        &self,
        request: &v1::ListAddressesRequest,
    ) -> Result<v1::ListAddressesResponse, Status> {
        let now = self.replica.cluster_time();
        let (header, page) = self.read(|state| {
            let page = Page::of(state, request)?;
            Ok::<_, Status>(if request.resting { page.resting(now) } else { page.in_use() })
        });
        let (addresses, next_page_token) = page?;
        Ok(v1::ListAddressesResponse { header, addresses, next_page_token })
    }

    pub(super) fn view_address(
        &self,
        request: &v1::GetAddressRequest,
    ) -> Result<v1::GetAddressResponse, Status> {
        let space = parse::space("space", &request.space).map_err(|e| status::malformed(&e))?;
        let address =
            parse::address("address", &request.address).map_err(|e| status::malformed(&e))?;
        let now = self.replica.cluster_time();
        let (header, (revision, found)) =
            self.read(|state| (state.cluster().revision, describe(state, &space, address, now)));
        let history = self.replica.machine.history(&space, address, MAX_HISTORY);
        let history =
            history.map_err(|e| status::refused(Code::Internal, Reason::StorageFailed, &e))?;
        // Leave out events that happened after the state was read.
        let history = history.iter().filter(|event| event.revision <= revision);
        Ok(v1::GetAddressResponse { header, history: history.map(view::event).collect(), ..found })
    }
}

/// What the state knows about an address.
fn describe(
    state: &State,
    space: &str,
    address: IpAddr,
    now: ClusterTime,
) -> v1::GetAddressResponse {
    let mut found = v1::GetAddressResponse {
        reservation: state.reservation_of(space, address).map(|kept| view::reservation(kept)),
        pools: state.pools_of_address(space, address).into_iter().map(|key| key.name).collect(),
        ..v1::GetAddressResponse::default()
    };
    let status = match state.address(space, address) {
        AddressStatus::Free => v1::AddressState::Free,
        AddressStatus::Allocated(allocation) => {
            let others = state.owners_of(space, address).skip(1).take(MAX_SHARED_WITH);
            found.shared_with = others.map(|other| view::allocation(&other.unpack())).collect();
            found.identity = identity_of(state, &allocation);
            found.allocation = Some(view::allocation(&allocation));
            v1::AddressState::Allocated
        }
        AddressStatus::Cooling(cooling) => {
            found.identity = state.waits_for(&cooling).unwrap_or_default().to_owned();
            found.rest = Some(view::rest(&cooling, now));
            v1::AddressState::Cooling
        }
        AddressStatus::Reserved(_) => v1::AddressState::Reserved,
        AddressStatus::Gateway => v1::AddressState::Gateway,
    };
    found.set_state(status);
    found
}

fn identity_of(state: &State, allocation: &Allocation) -> String {
    state.returning_identity(&allocation.attachment, &allocation.pod).unwrap_or_default()
}

/// The page of a list of addresses that a request asks for.
struct Page<'a> {
    state: &'a State,
    space: String,
    network: Option<IpNet>,
    node: Option<NodeKey>,
    after: Option<IpAddr>,
    size: usize,
}

impl<'a> Page<'a> {
    fn of(state: &'a State, request: &v1::ListAddressesRequest) -> Result<Page<'a>, Status> {
        let space = parse::space("space", &request.space).map_err(|e| status::malformed(&e))?;
        let node = match &request.node {
            Some(_) => Some(parse::node("node", &request.node).map_err(|e| status::malformed(&e))?),
            None => None,
        };
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(token.parse().map_err(|_not| pages::bad_token(token))?),
        };
        let network = match request.pool.as_str() {
            "" => None,
            name => {
                let key = PoolKey { space: space.clone(), name: name.to_owned() };
                Some(state.pool(&key).ok_or_else(|| no_pool(key.clone()))?.spec.cidr)
            }
        };
        Ok(Page { state, space, network, node, after, size: pages::size(request.page_size) })
    }

    fn in_use(&self) -> (Vec<v1::AddressInfo>, String) {
        self.cut(self.state.owners_from(&self.space, self.first()), |address, allocation| {
            self.has_node(&allocation.attachment).then(|| v1::AddressInfo {
                allocation: Some(view::allocation(&allocation)),
                identity: identity_of(self.state, &allocation),
                shared: self.state.is_shared(&self.space, address),
                ..v1::AddressInfo::default()
            })
        })
    }

    fn resting(&self, now: ClusterTime) -> (Vec<v1::AddressInfo>, String) {
        self.cut(self.state.resting_from(&self.space, self.first()), |_address, cooling| {
            self.has_node(&cooling.attachment).then(|| v1::AddressInfo {
                identity: self.state.waits_for(cooling).unwrap_or_default().to_owned(),
                rest: Some(view::rest(cooling, now)),
                ..v1::AddressInfo::default()
            })
        })
    }

    /// The address at which the search begins.
    fn first(&self) -> IpAddr {
        let lowest = self.network.map_or(IpAddr::from([0, 0, 0, 0]), |net| net.network());
        self.after.map_or(lowest, |after| after.max(lowest))
    }

    fn has_node(&self, attachment: &AttachmentKey) -> bool {
        self.node.as_ref().is_none_or(|node| attachment.node == *node)
    }

    /// The lines of the page, and the token of the next one. `found` begins at [`Page::first`].
    fn cut<T>(
        &self,
        found: impl Iterator<Item = (IpAddr, T)>,
        line: impl Fn(IpAddr, T) -> Option<v1::AddressInfo>,
    ) -> (Vec<v1::AddressInfo>, String) {
        let lines = found
            .skip_while(|(address, _)| self.after == Some(*address))
            .take_while(|(address, _)| self.network.is_none_or(|net| net.contains(address)))
            .filter_map(|(address, record)| {
                let line = line(address, record)?;
                Some(v1::AddressInfo {
                    address: address.to_string(),
                    space: self.space.clone(),
                    ..line
                })
            });
        pages::cut(lines, self.size, |line| line.address.clone())
    }
}
