//! Converts objects of the state to messages, for responses and for the disk.

use std::net::IpAddr;

use quorate_proto::identity::{describe_cut_name, describe_workload, workload_of};
use quorate_proto::v1;
use quorate_state::command::{PoolSpec, ReservationSpec, Retirements};
use quorate_state::outcome::{AddressSource, Event, EventKind};
use quorate_state::record::{
    Allocation, Assigned, Basis, Cooling, Origin, Point, Pool, Rank, Reservation,
};
use quorate_state::types::{
    AddressKey, AttachmentKey, ClusterTime, Dns, Kept, Netns, NodeKey, Order, Pod, Revision, Route,
    Stamp,
};
use quorate_state::{AddressUser, Difference, Full, NodeSummary, ReportStatus, State};

fn text(address: Option<IpAddr>) -> String {
    address.map(|a| a.to_string()).unwrap_or_default()
}

/// A revision.
pub fn revision(revision: Revision) -> v1::Revision {
    v1::Revision { index: revision.index, position: revision.position }
}

/// A stamp.
pub fn stamp(stamp: Stamp) -> v1::Stamp {
    v1::Stamp { epoch: stamp.epoch, boot_ns: stamp.boot_ns }
}

/// A node.
pub fn node(node: &NodeKey) -> v1::Node {
    v1::Node { cluster: node.cluster.clone(), name: node.name.clone() }
}

/// An attachment.
pub fn attachment(key: &AttachmentKey) -> v1::Attachment {
    v1::Attachment {
        node: Some(node(&key.node)),
        network: key.network.clone(),
        container_id: key.container_id.clone(),
        ifname: key.ifname.clone(),
    }
}

/// A pod.
pub fn pod(pod: &Pod) -> v1::Pod {
    let Pod { namespace, name, uid, identity } = pod.clone();
    v1::Pod { namespace, name, uid, identity }
}

/// A network namespace as a message.
pub fn netns(netns: &Netns) -> v1::Netns {
    v1::Netns { path: netns.path.clone(), device: netns.device, inode: netns.inode }
}

fn route(route: &Route) -> v1::Route {
    v1::Route {
        dst: route.dst.clone(),
        gw: route.gw.clone(),
        mtu: route.mtu,
        advmss: route.advmss,
        priority: route.priority,
        table: route.table,
        scope: route.scope,
    }
}

fn dns(dns: &Dns) -> Option<v1::Dns> {
    (*dns != Dns::default()).then(|| v1::Dns {
        nameservers: dns.nameservers.clone(),
        domain: dns.domain.clone(),
        search: dns.search.clone(),
        options: dns.options.clone(),
    })
}

fn assigned(assigned: &Assigned) -> v1::Address {
    v1::Address {
        cidr: assigned.address.to_string(),
        gateway: text(assigned.gateway),
        space: assigned.pool.space.clone(),
        pool: assigned.pool.name.clone(),
        routes: assigned.routes.iter().map(route).collect(),
        dns: dns(&assigned.dns),
    }
}

fn kept(held: &Assigned) -> v1::KeptAddress {
    let (cidr, space) = (held.address.to_string(), held.pool.space.clone());
    v1::KeptAddress { cidr, space, spare: held.kept == Some(Kept::Spare), unowned: false }
}

/// An address that the guest of a launcher pod with a cut name may use.
pub fn unowned(held: &Assigned) -> v1::KeptAddress {
    v1::KeptAddress { unowned: true, ..kept(held) }
}

/// An address that several pods have.
pub fn duplicate(place: &AddressKey, users: &[AddressUser]) -> v1::Duplicate {
    let user = |user: &AddressUser| v1::AddressUser {
        space: place.space.clone(),
        address: place.address.to_string(),
        attachment: Some(attachment(&user.attachment)),
        pod: Some(pod(&user.pod)),
        imported: user.origin != Origin::Given,
        only_in_backup: user.is_only_in_backup,
    };
    v1::Duplicate { users: users.iter().map(user).collect() }
}

/// An allocation.
pub fn allocation(allocation: &Allocation) -> v1::Allocation {
    v1::Allocation {
        attachment: Some(attachment(&allocation.attachment)),
        pod: Some(pod(&allocation.pod)),
        netns: Some(netns(&allocation.netns)),
        boot_id: allocation.boot_id.clone(),
        machine_id: allocation.machine_id.clone(),
        made: Some(stamp(allocation.made)),
        latest: Some(stamp(allocation.latest)),
        revision: Some(revision(allocation.revision)),
        made_wall_ms: allocation.made_wall_ms,
        addresses: allocation.own().map(assigned).collect(),
        kept: allocation.kept().map(kept).collect(),
        origin: match allocation.origin {
            Origin::Given => v1::Origin::Unspecified,
            Origin::Imported => v1::Origin::Imported,
            Origin::Confirmed => v1::Origin::Confirmed,
        }
        .into(),
    }
}

/// The rest of an address at the time `now`.
pub fn rest(state: &State, cooling: &Cooling, now: ClusterTime) -> v1::Rest {
    let ms = |from: ClusterTime, to: ClusterTime| to.0.saturating_sub(from.0) / 1_000_000;
    v1::Rest {
        released_by: Some(attachment(&cooling.attachment)),
        rested_ms: ms(cooling.released, now),
        left_ms: ms(now, cooling.until),
        workload: workload_of(cooling.waiter.stored())
            .filter(|_| cooling.rank == Rank::Workload)
            .map(|it| {
                if state.waits_for_unknown_guest(cooling) {
                    describe_cut_name(it)
                } else {
                    describe_workload(it)
                }
            })
            .unwrap_or_default(),
    }
}

/// The definition of a pool.
pub fn pool_spec(spec: &PoolSpec) -> v1::PoolSpec {
    let order = match spec.order {
        Order::Lowest => v1::Order::Lowest,
        Order::Sequential => v1::Order::Sequential,
    };
    v1::PoolSpec {
        space: spec.key.space.clone(),
        name: spec.key.name.clone(),
        cidr: spec.cidr.to_string(),
        first: text(spec.first),
        last: text(spec.last),
        exclude: spec.exclude.iter().map(ToString::to_string).collect(),
        gateway: text(spec.gateway),
        allocate_gateway: spec.allocate_gateway,
        whole_prefix: spec.whole_prefix,
        routes: spec.routes.iter().map(route).collect(),
        dns: dns(&spec.dns),
        order: order.into(),
        cool_down_ms: Some(spec.cool_down_ms),
        disabled: spec.disabled.then_some(true),
        placement: super::placement::message(&spec.placement),
        selection: super::placement::selection(&spec.placement),
        moved_from: String::new(),
    }
}

/// A pool and how full it is.
pub fn pool(state: &State, pool: &Pool) -> v1::PoolStatus {
    let counters = state.counters(&pool.spec.key).unwrap_or_default();
    v1::PoolStatus {
        spec: Some(pool_spec(&pool.spec)),
        created: Some(revision(pool.created)),
        updated: Some(revision(pool.updated)),
        inline: pool.inline,
        capacity: counters.capacity,
        allocated: counters.allocated,
        cooling: counters.cooling,
        usage: super::usage::usage(state.usage(&pool.spec.key)),
        changed_wall_ms: pool.changed_wall_ms,
        changed_by: pool.changed_by.clone(),
        foreign_wall_ms: pool.foreign_wall_ms,
        ranges: state.ranges(&pool.spec.key).into_iter().map(super::usage::range).collect(),
        subnets: state.subnet_counts(&pool.spec.key).map(super::usage::subnets),
        is_subnet: state.parent_of(&pool.spec).is_some(),
        keeps_old_order: pool.keeps_old_order,
        stands_for: pool.stands_for.clone().unwrap_or_default(),
    }
}

/// A reservation.
pub fn reservation(reservation: &Reservation) -> v1::Reservation {
    v1::Reservation {
        revision: Some(revision(reservation.revision)),
        kept_for: reservation.kept_for.as_ref().map(node),
        responder: reservation.responder.as_ref().map(|it| v1::Responder {
            mac: it.mac.to_string(),
            found_by: Some(node(&it.found_by)),
            wall_ms: it.wall_ms,
        }),
        ..reservation_spec(&reservation.spec)
    }
}

/// The definition of a reservation.
pub fn reservation_spec(spec: &ReservationSpec) -> v1::Reservation {
    let ReservationSpec { space, first, last, identity, note } = spec;
    v1::Reservation {
        space: space.clone(),
        first: first.to_string(),
        last: last.to_string(),
        identity: identity.clone().unwrap_or_default(),
        note: note.clone(),
        revision: None,
        kept_for: None,
        responder: None,
    }
}

/// How a pod came by an address.
pub fn address_source(source: AddressSource) -> v1::AddressSource {
    match source {
        AddressSource::New => v1::AddressSource::New,
        AddressSource::Own => v1::AddressSource::Own,
        AddressSource::Migration => v1::AddressSource::Migration,
    }
}

/// A slot without a free address.
pub fn full_slot(full: Full) -> v1::FullSlot {
    v1::FullSlot {
        // A request has only a few slots.
        position: u32::try_from(full.slot).unwrap_or(u32::MAX),
        pools: full.pools.into_iter().map(|pool| pool.name).collect(),
        allocated: full.allocated,
        capacity: full.capacity,
    }
}

/// An address that the state does not assign to the attachment that reports it.
pub fn difference(state: &State, difference: &Difference) -> v1::Difference {
    let AddressKey { space, address } = &difference.place;
    let reservation = state.reservation_of(space, *address);
    v1::Difference {
        attachment: Some(attachment(&difference.attachment)),
        address: difference.place.address.to_string(),
        space: difference.place.space.clone(),
        holder: difference.holder.as_ref().map(attachment),
        kept_back: reservation.is_some_and(|reservation| reservation.spec.identity.is_none()),
        ended_boot_ns: difference.ended_boot_ns.unwrap_or(0),
    }
}

/// A node, with its machines ordered by id.
pub fn node_info(summary: &NodeSummary) -> v1::NodeInfo {
    let machines = summary.machines.iter();
    let machines = machines.map(|(machine_id, attachments)| v1::NodeMachine {
        machine_id: machine_id.clone(),
        attachments: *attachments,
        newest_wall_ms: summary.newest_wall_ms.get(machine_id).copied().unwrap_or_default(),
    });
    v1::NodeInfo {
        node: Some(node(&summary.key)),
        epoch: summary.epoch,
        attachments: summary.machines.values().sum::<u64>() + summary.unconfirmed,
        machines: machines.collect(),
        imported: summary.imported,
        retired: !summary.is_active,
        unreported: summary.is_unreported,
        is_risk_accepted: summary.is_risk_accepted,
        had_addresses: summary.had_addresses,
        has_subnet: summary.has_subnet,
        retired_machines: summary.dead_machines.clone(),
        standing: match summary.report_status {
            None => v1::ReportStanding::Unspecified,
            Some(ReportStatus::Done) => v1::ReportStanding::Reported,
            Some(ReportStatus::Waiting) => v1::ReportStanding::Waits,
            Some(ReportStatus::Missing) => v1::ReportStanding::Silent,
            Some(ReportStatus::NotNeeded) => v1::ReportStanding::Over,
        }
        .into(),
        ..v1::NodeInfo::default()
    }
}

/// How old the data of a recovering cluster is.
pub fn basis(basis: &Basis) -> v1::Basis {
    let point = |it: &Point| v1::Point {
        incarnation: it.incarnation.clone(),
        revision: Some(revision(it.revision)),
        term: 0,
        clock_ns: it.clock.0,
        is_settings_backup: it.is_settings_backup,
        settings_kept: it.settings_kept.map(revision),
    };
    v1::Basis {
        settings: basis.settings.as_ref().map(point),
        addresses: basis.addresses.as_ref().map(point),
        settings_wall_ms: basis.settings_wall_ms,
    }
}

/// A line of an address's history.
pub fn event(event: &Event) -> v1::Event {
    let kind = match event.kind {
        EventKind::Allocated => v1::EventKind::Allocated,
        EventKind::Released => v1::EventKind::Released,
        EventKind::Aborted => v1::EventKind::Aborted,
        EventKind::Replaced => v1::EventKind::TakenOver,
        EventKind::Collected => v1::EventKind::Collected,
        EventKind::Retired => v1::EventKind::Retired,
        EventKind::Lost => v1::EventKind::Lost,
    };
    v1::Event {
        revision: Some(revision(event.revision)),
        kind: kind.into(),
        space: event.space.clone(),
        address: event.address.to_string(),
        attachment: Some(attachment(&event.attachment)),
        pod: Some(pod(&event.pod)),
        wall_ms: event.wall_ms,
        pools: (!event.pool.is_empty()).then(|| event.pool.clone()).into_iter().collect(),
        ..v1::Event::default()
    }
}

/// The machines that were retired last.
pub fn retirements(retirements: Retirements) -> v1::Retirements {
    let machine = |(name, machine_id)| v1::RetiredMachine { name, machine_id };
    let machines = retirements.machines.into_iter().map(machine).collect();
    v1::Retirements { revision: Some(revision(retirements.revision)), machines }
}
