//! Converts a call to a request, sends it, and converts the response to an answer for checkers.

use std::time::{Duration, Instant};

use quorate_client::{CallError, Client};
use quorate_proto::v1;
use quorate_proto::v1::pool_choice::Choice;
use quorate_testbed::plugin::CLUSTER;

use crate::history::call::{Answer, Call, Limit, Pool, Read, Revision, Stamp};
use crate::history::listing::Listing;
use crate::history::owner::Owner;

/// The key of the label that names a rack.
const RACK: &str = "example.com/rack";
/// The size of a page. This is the largest that the service allows, so that one page shows a whole small pool at one
/// moment.
const PAGE: u32 = 1_000;

/// Why a call has no answer.
#[derive(Debug)]
pub(super) enum Failure {
    /// The error of the call.
    Call(CallError),
    /// The response lacks a field.
    Malformed(&'static str),
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Failure {
        Failure::Call(error)
    }
}

type Sent = Result<Answer, Failure>;

/// Sends a call, and waits for its answer within the budget.
pub(super) async fn send(client: &Client, call: &Call, budget: Duration) -> Sent {
    match call {
        Call::Allocate { .. } | Call::Release { .. } | Call::Abort { .. } => {
            send_as_node(client, call, budget).await
        }
        Call::List { pool, read } => list(client, pool, read, budget).await,
        Call::Count { pool, read } => count(client, pool, read, budget).await,
        Call::Reservations { read } => reservations(client, read, budget).await,
        Call::CreatePool { .. }
        | Call::UpdatePool { .. }
        | Call::DeletePool { .. }
        | Call::Label { .. }
        | Call::Reserve { .. }
        | Call::Unreserve { .. } => send_as_operator(client, call, budget).await,
        Call::Plugin { .. } | Call::Site(_) => Err(Failure::Malformed("a client runs no program")),
    }
}

/// Sends a call that nodes make.
async fn send_as_node(client: &Client, call: &Call, budget: Duration) -> Sent {
    match call {
        Call::Allocate { owner, slots, requested, stamp, pod } => {
            let request = v1::AllocateRequest {
                attachment: Some(attachment_of(owner)),
                stamp: Some(stamp_of(*stamp)),
                slots: slots.iter().map(|pools| slot_of(pools)).collect(),
                requested: requested.clone(),
                pod: (!pod.is_empty()).then(|| pod_of(owner, pod)),
                live_migration: true,
                ..v1::AllocateRequest::default()
            };
            let response = client.allocate(request, budget).await?;
            let allocation = response.allocation.ok_or(Failure::Malformed("no allocation"))?;
            let addresses = allocation.addresses.iter().map(|address| bare(&address.cidr));
            Ok(Answer::Allocate {
                revision: revision(response.header)?,
                addresses: addresses.collect(),
                fresh: response.fresh,
            })
        }
        Call::Release { owner, stamp } => {
            let request = v1::ReleaseRequest {
                attachment: Some(attachment_of(owner)),
                stamp: Some(stamp_of(*stamp)),
                ..v1::ReleaseRequest::default()
            };
            let response = client.release(request, budget).await?;
            let (revision, addresses) = (revision(response.header)?, response.released);
            Ok(Answer::Release { revision, addresses })
        }
        Call::Abort { owner, stamp } => {
            let request = v1::AbortRequest {
                attachment: Some(attachment_of(owner)),
                stamp: Some(stamp_of(*stamp)),
                ..v1::AbortRequest::default()
            };
            let response = client.abort(request, budget).await?;
            let (revision, addresses) = (revision(response.header)?, response.released);
            Ok(Answer::Abort { revision, addresses })
        }
        _ => Err(Failure::Malformed("not a call of a node")),
    }
}

/// Sends a call that operators make.
async fn send_as_operator(client: &Client, call: &Call, budget: Duration) -> Sent {
    match call {
        Call::CreatePool { pool } => {
            let request = v1::CreatePoolRequest { spec: Some(spec_of(pool)) };
            let response = client.create_pool(request, budget).await?;
            Ok(Answer::CreatePool { revision: revision(response.header)? })
        }
        Call::UpdatePool { pool } => {
            let spec = Some(spec_of(pool));
            let request = v1::UpdatePoolRequest { spec, if_revision: None };
            let response = client.update_pool(request, budget).await?;
            Ok(Answer::UpdatePool { revision: revision(response.header)? })
        }
        Call::DeletePool { pool } => {
            let request = v1::DeletePoolRequest { space: String::new(), name: pool.clone() };
            let response = client.delete_pool(request, budget).await?;
            Ok(Answer::DeletePool { revision: revision(response.header)? })
        }
        Call::Label { node, rack } => {
            let request = v1::LabelNodeRequest {
                node: Some(node_of(node)),
                set: rack.as_deref().map(label_of).into_iter().collect(),
                forget: rack.is_none(),
                ..v1::LabelNodeRequest::default()
            };
            let response = client.label_node(request, budget).await?;
            Ok(Answer::Label { revision: revision(response.header)? })
        }
        Call::Reserve { first, last, identity } => {
            let reservation = v1::Reservation {
                first: first.clone(),
                last: last.clone(),
                identity: identity.clone(),
                ..v1::Reservation::default()
            };
            let request = v1::CreateReservationRequest { reservation: Some(reservation) };
            let response = client.create_reservation(request, budget).await?;
            Ok(Answer::Reserve { revision: revision(response.header)? })
        }
        Call::Unreserve { first, last } => {
            let (first, last) = (first.clone(), last.clone());
            let request = v1::DeleteReservationRequest { space: String::new(), first, last };
            let response = client.delete_reservation(request, budget).await?;
            Ok(Answer::Unreserve { revision: revision(response.header)? })
        }
        _ => Err(Failure::Malformed("not a call of an operator")),
    }
}

/// Lists all pages. The revision is that of the last page. So a list of several pages is consistent only if nothing
/// changes meanwhile.
async fn list(client: &Client, pool: &str, read: &Read, budget: Duration) -> Sent {
    let deadline = Instant::now() + budget;
    let mut owners = Listing::default();
    let mut request = v1::ListAddressesRequest {
        pool: pool.to_owned(),
        consistency: consistency(read),
        page_size: PAGE,
        ..v1::ListAddressesRequest::default()
    };
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let page = client.list_addresses(request.clone(), left).await?;
        for info in page.addresses {
            let attachment = info.allocation.and_then(|allocation| allocation.attachment);
            let attachment = attachment.ok_or(Failure::Malformed("an address without owner"))?;
            owners.push(info.address, owner_of(&attachment));
        }
        if page.next_page_token.is_empty() {
            return Ok(Answer::List { revision: revision(page.header)?, owners });
        }
        request.page_token = page.next_page_token;
    }
}

async fn count(client: &Client, pool: &str, read: &Read, budget: Duration) -> Sent {
    let request = v1::GetPoolRequest {
        space: String::new(),
        name: pool.to_owned(),
        consistency: consistency(read),
    };
    let response = client.get_pool(request, budget).await?;
    let revision = revision(response.header)?;
    let pool = response.pool.ok_or(Failure::Malformed("no pool"))?;
    let v1::PoolStatus { capacity, allocated, cooling, .. } = pool;
    Ok(Answer::Count { revision, capacity, allocated, cooling })
}

async fn reservations(client: &Client, read: &Read, budget: Duration) -> Sent {
    let consistency = consistency(read);
    let request = v1::ListReservationsRequest { consistency, ..Default::default() };
    let response = client.list_reservations(request, budget).await?;
    let ranges = response.reservations.into_iter().map(|r| (r.first, r.last, r.identity));
    Ok(Answer::Reservations { revision: revision(response.header)?, ranges: ranges.collect() })
}

fn consistency(read: &Read) -> i32 {
    let consistency =
        if read.stale { v1::Consistency::Stale } else { v1::Consistency::Unspecified };
    consistency.into()
}

fn revision(header: Option<v1::Header>) -> Result<Revision, Failure> {
    let revision = header.and_then(|header| header.revision);
    let v1::Revision { index, position } =
        revision.ok_or(Failure::Malformed("an answer without revision"))?;
    Ok(Revision { index, position })
}

fn node_of(name: &str) -> v1::Node {
    v1::Node { cluster: CLUSTER.to_owned(), name: name.to_owned() }
}

fn label_of(rack: &str) -> v1::Label {
    v1::Label { key: RACK.to_owned(), value: rack.to_owned() }
}

fn attachment_of(owner: &Owner) -> v1::Attachment {
    v1::Attachment {
        node: Some(node_of(owner.node())),
        network: owner.network().to_owned(),
        container_id: owner.container().to_owned(),
        ifname: owner.ifname().to_owned(),
    }
}

fn owner_of(attachment: &v1::Attachment) -> Owner {
    let node = attachment.node.as_ref().map_or("", |node| &node.name);
    Owner::new(node, &attachment.network, &attachment.container_id, &attachment.ifname)
}

fn stamp_of(stamp: Stamp) -> v1::Stamp {
    v1::Stamp { epoch: stamp.epoch, boot_ns: stamp.at }
}

fn slot_of(pools: &[String]) -> v1::Slot {
    let choice = |pool: &String| {
        let choice = match pool.contains('/') {
            true => Choice::Range(v1::InlineRange { cidr: pool.clone(), ..Default::default() }),
            false => Choice::Pool(pool.clone()),
        };
        v1::PoolChoice { choice: Some(choice) }
    };
    v1::Slot { choices: pools.iter().map(choice).collect(), ..v1::Slot::default() }
}

/// The pod of an owner. Unless that has an identity, its name is its uid, so that a reservation can name it as
/// `default/UID`, and no address waits for it.
fn pod_of(owner: &Owner, uid: &str) -> v1::Pod {
    let (name, identity) = match owner.container().split_once('.') {
        Some((vm, number)) if owner.vm().is_some() => {
            (format!("virt-launcher-{vm}-{number:x>5}"), None)
        }
        Some((name, _number)) => (name.to_owned(), None),
        None => (uid.to_owned(), Some(String::new())),
    };
    v1::Pod { namespace: owner.namespace().to_owned(), name, uid: uid.to_owned(), identity }
}

fn spec_of(pool: &Pool) -> v1::PoolSpec {
    let order = if pool.sequential { v1::Order::Sequential } else { v1::Order::Lowest };
    v1::PoolSpec {
        name: pool.name.clone(),
        cidr: pool.cidr.clone(),
        first: pool.first.clone(),
        last: pool.last.clone(),
        exclude: pool.exclude.clone(),
        order: order.into(),
        cool_down_ms: Some(pool.cool_down_ms),
        placement: pool.limit.as_ref().map(placement_of),
        ..v1::PoolSpec::default()
    }
}

fn placement_of(limit: &Limit) -> v1::Placement {
    let member = v1::Placement { group: Limit::GROUP.to_owned(), ..v1::Placement::default() };
    match limit {
        Limit::Rack(rack) => v1::Placement { node_labels: vec![label_of(rack)], ..member },
        Limit::Node(name) => v1::Placement { nodes: vec![node_of(name)], ..member },
        Limit::Namespace(name) => v1::Placement { namespaces: vec![name.clone()], ..member },
        Limit::Subnets(prefix) => {
            let (prefix, gateway_index) = ((*prefix).into(), Some(1));
            let per_node = Some(v1::PerNode { prefix, gateway_index, ..Default::default() });
            v1::Placement { per_node, ..v1::Placement::default() }
        }
    }
}

/// An address without its prefix length.
fn bare(cidr: &str) -> String {
    cidr.split_once('/').map_or(cidr, |(address, _length)| address).to_owned()
}
