//! Encodes and decodes records of the state database.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use prost::Message;
use quorate_proto::{storage::v1 as storage, v1};
use quorate_state::command::ReservationSpec;
use quorate_state::placement::Labels;
use quorate_state::record::{
    AskedRange, Cluster, Cooling, Fence, Handover, Node, Pool, Rank, Reservation, Responder, Waiter,
};
use quorate_state::types::{ClusterTime, Revision, Stamp};
use quorate_state::{Key, Packed, Record};

use super::{Malformed, access, command, handover, parse, placement, view};

/// Why a record cannot be decoded, which means that the disk is damaged.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// It is not a valid message.
    #[error("the value is not a record")]
    Undecodable(#[from] prost::DecodeError),
    /// A field is malformed.
    #[error("a field of the record is malformed")]
    Field(#[from] Malformed),
}

/// Encodes a record.
pub fn encode(record: &Record) -> Vec<u8> {
    match record {
        Record::Cluster(cluster) => cluster_record(cluster).encode_to_vec(),
        Record::Pool(pool) | Record::FormerPool(pool) => storage::PoolRecord {
            spec: Some(view::pool_spec(&pool.spec)),
            created: Some(view::revision(pool.created)),
            updated: Some(view::revision(pool.updated)),
            inline: pool.inline,
            changed_wall_ms: pool.changed_wall_ms,
            changed_by: pool.changed_by.clone(),
            foreign_wall_ms: pool.foreign_wall_ms,
            stands_for: pool.stands_for.clone(),
            keeps_old_order: pool.keeps_old_order,
            first_add: pool.first_add.map(view::revision),
            ranges: pool.ranges.iter().map(encode_range).collect(),
            upper_halves: pool.upper_halves.iter().copied().map(address_bytes).collect(),
        }
        .encode_to_vec(),
        Record::Cursor(address) => {
            storage::CursorRecord { last: address_bytes(*address) }.encode_to_vec()
        }
        Record::Vacated(last) => {
            storage::VacatedRecord { last: address_bytes(*last) }.encode_to_vec()
        }
        Record::Allocation(allocation) => {
            storage::AllocationRecord { packed: allocation.as_bytes().to_vec() }.encode_to_vec()
        }
        Record::Fence(fence) => storage::FenceRecord {
            attachment: None,
            stamp: Some(view::stamp(fence.stamp)),
            ended: Some(view::stamp(fence.ended)),
            forced: fence.is_forced,
            until_ns: fence.until.0,
        }
        .encode_to_vec(),
        Record::Node(node) => encode_node(node).encode_to_vec(),
        Record::Cooling(cooling) => storage::CoolingRecord {
            space: String::new(),
            address: Vec::new(),
            released_ns: cooling.released.0,
            until_ns: cooling.until.0,
            attachment: Some(view::attachment(&cooling.attachment)),
            pod_uid: cooling.waiter.stored().to_owned(),
            rank: cooling.rank as u32,
            may_be_used: cooling.may_be_used,
        }
        .encode_to_vec(),
        Record::Handover(record) => storage::HandoverRecord {
            handover: Some(handover::message(record, record.changed)),
            changed_ns: record.changed.0,
        }
        .encode_to_vec(),
        Record::Enrolment(one) => access::enrolment_message(one).encode_to_vec(),
        Record::Revocation(one) => access::revocation_message("", one).encode_to_vec(),
        Record::Registration(one) => access::registration_message("", one).encode_to_vec(),
        Record::Workload(used) => view::revision(*used).encode_to_vec(),
        Record::Labels(labels) | Record::CopiedLabels(labels) | Record::Namespace(labels) => {
            v1::NodeLabels { labels: placement::label_messages(labels), ..Default::default() }
                .encode_to_vec()
        }
        Record::Reservation(reservation) => {
            storage::ReservationRecord { reservation: Some(view::reservation(reservation)) }
                .encode_to_vec()
        }
    }
}

/// Decodes an allocation.
pub fn allocation(bytes: &[u8]) -> Result<Packed, prost::DecodeError> {
    let record = storage::AllocationRecord::decode(bytes)?;
    Ok(Packed::from_bytes(&record.packed))
}

/// Decodes the record of that key.
pub fn decode(key: &Key, bytes: &[u8]) -> Result<Record, RecordError> {
    Ok(match key {
        Key::Cluster => {
            let record = storage::ClusterRecord::decode(bytes)?;
            Record::Cluster(Cluster {
                cluster_id: record.cluster_id,
                incarnation: record.incarnation,
                clock: ClusterTime(record.clock_ns),
                revision: revision(&record.revision),
                version: record.version,
                recovering: parse::revision(&record.recovering),
                widened: parse::revision(&record.widened),
                last_loss: parse::revision(&record.last_loss),
                basis: record.basis.map(parse::basis).map(Arc::new),
                is_closed: record.closed,
                pools_checked: parse::revision(&record.pools_checked),
                settings_kept: parse::revision(&record.settings_kept),
            })
        }
        Key::Pool(_) => Record::Pool(Arc::new(decode_pool(bytes)?)),
        Key::FormerPool(_) => Record::FormerPool(Arc::new(decode_pool(bytes)?)),
        Key::Cursor(_) => {
            Record::Cursor(address_of("last", &storage::CursorRecord::decode(bytes)?.last)?)
        }
        Key::Vacated(_) => {
            Record::Vacated(address_of("last", &storage::VacatedRecord::decode(bytes)?.last)?)
        }
        Key::Allocation(_) => Record::Allocation(allocation(bytes)?),
        Key::Fence(_) => {
            let record = storage::FenceRecord::decode(bytes)?;
            Record::Fence(Fence {
                stamp: stamp(&record.stamp),
                ended: stamp(&record.ended),
                is_forced: record.forced,
                until: ClusterTime(record.until_ns),
            })
        }
        Key::Node(_) => Record::Node(decode_node(Message::decode(bytes)?)),
        Key::Cooling(_) => Record::Cooling(Arc::new(decode_cooling(bytes)?)),
        Key::Handover(_) => Record::Handover(Arc::new(decode_handover(bytes)?)),
        Key::Enrolment(_) => Record::Enrolment(access::enrolment(Message::decode(bytes)?).into()),
        Key::Revocation(_) => {
            Record::Revocation(access::revocation(Message::decode(bytes)?).into())
        }
        Key::Registration(_) => {
            Record::Registration(access::registration(Message::decode(bytes)?).into())
        }
        Key::Workload(_) => {
            Record::Workload(parse::revision(&Some(Message::decode(bytes)?)).unwrap_or_default())
        }
        Key::Labels(_) => Record::Labels(decode_labels(bytes)?),
        Key::CopiedLabels(_) => Record::CopiedLabels(decode_labels(bytes)?),
        Key::Namespace(_) => Record::Namespace(decode_labels(bytes)?),
        Key::Reservation(_) => {
            let record = storage::ReservationRecord::decode(bytes)?;
            let mut message = parse::required("reservation", &record.reservation)?.clone();
            // A recovery can make a note longer than a request may have it.
            let note = std::mem::take(&mut message.note);
            Record::Reservation(Arc::new(Reservation {
                spec: ReservationSpec { note, ..command::reservation_spec(&message)? },
                revision: revision(&message.revision),
                kept_for: message
                    .kept_for
                    .map(|it| parse::node("kept_for", &Some(it)))
                    .transpose()?,
                responder: message.responder.as_ref().map(responder).transpose()?,
            }))
        }
    })
}

fn responder(message: &v1::Responder) -> Result<Responder, Malformed> {
    Ok(Responder {
        mac: parse::mac("responder.mac", &message.mac)?,
        found_by: parse::node("responder.found_by", &message.found_by)?,
        wall_ms: message.wall_ms,
    })
}

fn cluster_record(cluster: &Cluster) -> storage::ClusterRecord {
    storage::ClusterRecord {
        cluster_id: cluster.cluster_id.clone(),
        incarnation: cluster.incarnation.clone(),
        clock_ns: cluster.clock.0,
        revision: Some(view::revision(cluster.revision)),
        version: cluster.version,
        recovering: cluster.recovering.map(view::revision),
        widened: cluster.widened.map(view::revision),
        last_loss: cluster.last_loss.map(view::revision),
        basis: cluster.basis.as_deref().map(view::basis),
        closed: cluster.is_closed,
        pools_checked: cluster.pools_checked.map(view::revision),
        settings_kept: cluster.settings_kept.map(view::revision),
    }
}

fn decode_labels(bytes: &[u8]) -> Result<Arc<Labels>, RecordError> {
    Ok(placement::labels("labels", &v1::NodeLabels::decode(bytes)?.labels)?.into())
}

fn decode_pool(bytes: &[u8]) -> Result<Pool, RecordError> {
    let record = storage::PoolRecord::decode(bytes)?;
    Ok(Pool {
        spec: command::pool_spec(parse::required("spec", &record.spec)?)?,
        created: revision(&record.created),
        updated: revision(&record.updated),
        inline: record.inline,
        changed_wall_ms: record.changed_wall_ms,
        changed_by: record.changed_by,
        foreign_wall_ms: record.foreign_wall_ms,
        stands_for: record.stands_for,
        keeps_old_order: record.keeps_old_order,
        first_add: parse::revision(&record.first_add),
        ranges: record.ranges.into_iter().map(decode_range).collect::<Result<_, _>>()?,
        upper_halves: record
            .upper_halves
            .iter()
            .map(|it| address_of("upper_halves", it))
            .collect::<Result<_, _>>()?,
    })
}

fn encode_node(node: &Node) -> storage::NodeRecord {
    storage::NodeRecord {
        node: None,
        epoch: node.epoch,
        floor: Some(view::stamp(node.floor)),
        boot_id: node.boot_id.clone(),
        boot_epoch: node.boot_epoch,
        retired: node.retired,
        dead_machines: node.dead_machines.clone(),
        reported: Some(view::revision(node.reported)),
        waits: node.waits,
        checked: node.checked.map(view::revision),
        opened: node.opened.map(view::revision),
        skipped: node.skipped.map(view::revision),
        awaits_retired: node.awaits_retired,
        reports_from: node.reports_from.map(view::revision),
        had_addresses: node.had_addresses,
        is_risk_accepted: node.is_risk_accepted,
        accepted: node.accepted.map(view::revision),
    }
}

fn decode_node(record: storage::NodeRecord) -> Node {
    Node {
        epoch: record.epoch,
        boot_id: record.boot_id,
        boot_epoch: record.boot_epoch,
        floor: stamp(&record.floor),
        retired: record.retired,
        dead_machines: record.dead_machines,
        reported: revision(&record.reported),
        waits: record.waits,
        checked: parse::revision(&record.checked),
        opened: parse::revision(&record.opened),
        skipped: parse::revision(&record.skipped),
        awaits_retired: record.awaits_retired,
        reports_from: parse::revision(&record.reports_from),
        had_addresses: record.had_addresses,
        is_risk_accepted: record.is_risk_accepted,
        accepted: parse::revision(&record.accepted),
    }
}

fn encode_range(range: &AskedRange) -> storage::AskedRange {
    let bounds = range.parts.iter().flat_map(|(first, last)| [*first, *last]).map(address_bytes);
    storage::AskedRange { network: range.network.clone(), bounds: bounds.collect() }
}

fn decode_range(range: storage::AskedRange) -> Result<AskedRange, Malformed> {
    let part = |[first, last]: &[Vec<u8>; 2]| {
        Ok((address_of("bounds", first)?, address_of("bounds", last)?))
    };
    let parts = range.bounds.as_chunks().0.iter().map(part).collect::<Result<_, _>>()?;
    Ok(AskedRange { network: range.network, parts })
}

fn decode_cooling(bytes: &[u8]) -> Result<Cooling, RecordError> {
    let record = storage::CoolingRecord::decode(bytes)?;
    let rank = Rank::ALL.into_iter().find(|rank| *rank as u32 == record.rank);
    Ok(Cooling {
        may_be_used: record.may_be_used,
        released: ClusterTime(record.released_ns),
        until: ClusterTime(record.until_ns),
        attachment: parse::attachment("attachment", &record.attachment)?,
        waiter: Waiter::from_stored(&record.pod_uid),
        rank: rank
            .ok_or_else(|| Malformed::new("rank", &record.rank.to_string(), "is not a rank"))?,
    })
}

fn decode_handover(bytes: &[u8]) -> Result<Handover, RecordError> {
    let record = storage::HandoverRecord::decode(bytes)?;
    let message = parse::required("handover", &record.handover)?;
    Ok(Handover {
        spec: handover::spec(message)?,
        revision: revision(&message.revision),
        changed: ClusterTime(record.changed_ns),
    })
}

fn revision(message: &Option<v1::Revision>) -> Revision {
    parse::revision(message).unwrap_or_default()
}

fn stamp(message: &Option<v1::Stamp>) -> Stamp {
    message.as_ref().map(|s| Stamp { epoch: s.epoch, boot_ns: s.boot_ns }).unwrap_or_default()
}

/// An address as its 4 or 16 bytes.
pub fn address_bytes(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(v4) => v4.octets().to_vec(),
        IpAddr::V6(v6) => v6.octets().to_vec(),
    }
}

/// The address of 4 or 16 bytes.
pub fn address_of(field: &str, bytes: &[u8]) -> Result<IpAddr, Malformed> {
    if let Ok(v4) = <[u8; 4]>::try_from(bytes) {
        return Ok(IpAddr::V4(Ipv4Addr::from(v4)));
    }
    if let Ok(v6) = <[u8; 16]>::try_from(bytes) {
        return Ok(IpAddr::V6(Ipv6Addr::from(v6)));
    }
    Err(Malformed::new(field, &format!("{bytes:?}"), "is not 4 or 16 bytes"))
}

#[cfg(test)]
mod tests {
    use quorate_proto::limits::MAX_TEXT_BYTES;
    use quorate_state::types::{AddressKey, NodeKey};

    use super::*;

    #[test]
    fn a_note_that_a_recovery_has_made_too_long_is_loaded() {
        let (space, address) = ("default".to_owned(), IpAddr::from([10, 0, 0, 1]));
        let key = Key::Reservation(AddressKey { space: space.clone(), address });
        let note = "n".repeat(MAX_TEXT_BYTES + 1);
        let spec = ReservationSpec { space, first: address, last: address, identity: None, note };
        let kept_for = Some(NodeKey { cluster: "east".into(), name: "a".into() });
        let record = Record::Reservation(Arc::new(Reservation {
            spec,
            revision: Revision::default(),
            responder: Some(Responder {
                mac: "02:00:5e:10:00:01".parse().unwrap(),
                found_by: NodeKey { cluster: "west".into(), name: "b".into() },
                wall_ms: 7,
            }),
            kept_for,
        }));
        assert_eq!(decode(&key, &encode(&record)).unwrap(), record);
    }

    #[test]
    fn a_node_stays_skipped() {
        let skipped = Some(Revision { index: 7, position: 1 });
        let record = Record::Node(Node { skipped, ..Node::default() });
        assert_eq!(decode(&Key::Node(NodeKey::default()), &encode(&record)).unwrap(), record);
    }
}
