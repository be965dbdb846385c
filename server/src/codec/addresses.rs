//! The requests and responses of `ListAddresses` and `GetAddress`.

use std::net::IpAddr;

use quorate_proto::identity::describe_workload;
use quorate_proto::v1;
use quorate_state::record::Allocation;
use quorate_state::search::{Filter, Hit, SortBy, Wanted};
use quorate_state::types::{ClusterTime, NodeKey};
use quorate_state::{Certainty, Hold, State};

use super::{Malformed, pages, parse, view};

/// Most other launcher pods in the response about one address.
const MAX_SHARED_WITH: usize = 100;

/// What the state knows about an address.
pub(crate) fn describe(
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
    found.set_state(v1::AddressState::Free);
    for hold in state.holds(space, address) {
        match hold {
            Hold::Owned(allocation) => {
                let others = state.owners_of(space, address).skip(1).take(MAX_SHARED_WITH);
                found.shared_with = others.map(|other| view::allocation(&other.unpack())).collect();
                found.identity = identity_of(state, &allocation);
                found.workload = workload_of(state, &allocation);
                found.allocation = Some(view::allocation(&allocation));
                found.set_state(v1::AddressState::Allocated);
            }
            Hold::Cooling(cooling) => {
                found.rest = Some(view::rest(state, &cooling, now));
                found.set_state(v1::AddressState::Cooling);
            }
            Hold::Waiting { cooling, identity } => {
                found.identity = identity;
                found.rest = Some(view::rest(state, &cooling, now));
                found.set_state(v1::AddressState::Cooling);
            }
            Hold::Reserved(_) | Hold::Conflict(_) => found.set_state(v1::AddressState::Reserved),
            Hold::Router => found.set_state(v1::AddressState::Gateway),
            Hold::Excluded => found.set_withheld(v1::Withheld::Excluded),
            Hold::NetworkAddress => found.set_withheld(v1::Withheld::NetworkAddress),
            Hold::BroadcastAddress => found.set_withheld(v1::Withheld::BroadcastAddress),
            Hold::OutsideRange => found.set_withheld(v1::Withheld::OutsideRange),
            Hold::NoPool => found.set_withheld(v1::Withheld::NoPool),
            Hold::Handover(_) => found.set_withheld(v1::Withheld::Handover),
            // That depends on the pod that asks.
            Hold::Limited(_) => {}
        }
    }
    found
}

fn identity_of(state: &State, allocation: &Allocation) -> String {
    state.returning_identity(&allocation.attachment, &allocation.pod).unwrap_or_default()
}

fn workload_of(state: &State, allocation: &Allocation) -> String {
    state.workload(allocation).as_deref().map(describe_workload).unwrap_or_default()
}

/// The addresses that a request asks for.
pub(crate) fn filter(request: &v1::ListAddressesRequest) -> Result<Filter, Malformed> {
    let token = &request.page_token;
    let after =
        parse::optional_address("page_token", token).map_err(|_not| pages::bad_token(token))?;
    let node = match &request.node {
        Some(node) => parse::node_filter("node", node)?,
        None => NodeKey::default(),
    };
    let cidr = (!request.cidr.is_empty()).then(|| parse::network("cidr", &request.cidr));
    Ok(Filter {
        space: parse::space("space", &request.space)?,
        pool: request.pool.clone(),
        cidr: cidr.transpose()?,
        after,
        node,
        namespace: parse::text("pod_namespace", &request.pod_namespace)?,
        pod: parse::text("pod_name", &request.pod_name)?,
        wanted: wanted(request)?,
    })
}

fn wanted(request: &v1::ListAddressesRequest) -> Result<Wanted, Malformed> {
    let v1::ListAddressesRequest { free, resting, outside, given, .. } = *request;
    let has_owner =
        request.node.is_some() || !request.pod_namespace.is_empty() || !request.pod_name.is_empty();
    if (outside || given) && (free || resting || request.pool.is_empty()) {
        let field = if outside { "outside" } else { "given" };
        return Err(Malformed::new(field, "true", "needs a pool, and neither free nor resting"));
    }
    if free && (resting || has_owner || request.order != 0) {
        let problem = "cannot be combined with resting, a node, a pod or an order";
        return Err(Malformed::new("free", "true", problem));
    }
    let flags = [
        (free, Wanted::Free),
        (resting, Wanted::Cooling),
        (outside, Wanted::Outside),
        (given, Wanted::Given),
    ];
    Ok(flags.into_iter().find_map(|(is_set, wanted)| is_set.then_some(wanted)).unwrap_or_default())
}

/// The order that a request asks for.
pub(crate) fn order(request: &v1::ListAddressesRequest) -> Result<SortBy, Malformed> {
    let refuse = |problem| Err(Malformed::new("order", &request.order.to_string(), problem));
    match v1::AddressOrder::try_from(request.order) {
        Ok(v1::AddressOrder::Unspecified) => Ok(SortBy::Address),
        Ok(_) if !request.page_token.is_empty() => refuse("has one page only: send no page token"),
        Ok(v1::AddressOrder::Pod) => Ok(SortBy::Pod),
        Ok(v1::AddressOrder::Node) => Ok(SortBy::Node),
        Ok(v1::AddressOrder::Oldest) => Ok(SortBy::Oldest),
        Ok(v1::AddressOrder::Newest) => Ok(SortBy::Newest),
        Err(_unknown) => refuse("is not an order that this release knows"),
    }
}

/// An address that a search has found.
pub(crate) fn line(
    state: &State,
    space: &str,
    address: IpAddr,
    hit: &Hit,
    now: ClusterTime,
) -> v1::AddressInfo {
    let mut line = v1::AddressInfo {
        address: address.to_string(),
        space: space.to_owned(),
        ..v1::AddressInfo::default()
    };
    match hit {
        Hit::Owned(owner) => {
            let allocation = owner.unpack();
            if let Some(kept) = allocation.kept().find(|held| held.is(space, address)) {
                line.pool.clone_from(&kept.pool.name);
            }
            line.allocation = Some(view::allocation(&allocation));
            line.identity = identity_of(state, &allocation);
            line.workload = workload_of(state, &allocation);
            line.shared = state.is_shared(space, address);
            line.only_in_backup = state.certainty(&allocation) <= Certainty::InBackup;
        }
        Hit::Cooling(cooling) => {
            line.identity = state.waits_for(cooling).unwrap_or_default().to_owned();
            line.rest = Some(view::rest(state, cooling, now));
        }
        Hit::Free(pool) => line.pool.clone_from(pool),
    }
    line
}
