//! Fingerprints of records. The bytes that are hashed are the same on every machine and in every
//! release.
//!
//! The state's digest is the wrapping sum of all fingerprints, so that a write only subtracts the
//! old one and adds the new one. Each value has its length or a tag before it, so that different
//! records never have the same bytes.

use std::net::IpAddr;

use ipnet::IpNet;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::index::packed::Packed;
use crate::index::stored::Write;
use crate::model::access::{Enrolment, Grant, Invitation, Registration, Revocation, TokenIssuer};
use crate::model::command::{HandoverSpec, PoolSpec, ReservationSpec};
use crate::model::placement::{Labels, PerNode, Placement};
use crate::model::plan::Plan;
use crate::model::record::{
    Basis, Cluster, Cooling, Fence, Handover, Node, Pool, Rank, Reservation, Responder,
};
use crate::model::types::{
    AddressKey, AttachmentKey, ClusterTime, Dns, NodeKey, Order, PoolKey, Revision, Route, Stamp,
};

/// Fingerprint of the record that a write stores; 0 if it deletes one.
pub(crate) fn of_write(write: &Write) -> u128 {
    let mut bytes = Bytes(Vec::with_capacity(128));
    let there = match write {
        Write::Pool(key, pool) => pool.as_ref().map(|pool| bytes.tag(1).pool_key(key).pool(pool)),
        Write::Cursor(key, address) => {
            address.map(|address| bytes.tag(2).pool_key(key).address(address))
        }
        Write::Allocation(_, allocation) => return allocation.as_ref().map_or(0, of_allocation),
        Write::Fence(key, fence) => {
            fence.as_ref().map(|fence| bytes.tag(4).attachment(key).fence(fence))
        }
        Write::Node(key, node) => node.as_ref().map(|node| bytes.tag(5).node_key(key).node(node)),
        Write::Cooling(key, cooling) => {
            cooling.as_ref().map(|cooling| bytes.tag(6).address_key(key).cooling(cooling))
        }
        Write::Reservation(key, reservation) => reservation
            .as_ref()
            .map(|reservation| bytes.tag(7).address_key(key).reservation(reservation)),
        Write::Handover(_, handover) => handover.as_ref().map(|one| bytes.tag(8).handover(one)),
        Write::Enrolment(key, one) => {
            one.as_ref().map(|one| bytes.tag(9).node_key(key).enrolment(one))
        }
        Write::Revocation(key, one) => {
            one.as_ref().map(|one| bytes.tag(10).text(key).revocation(one))
        }
        Write::Registration(key, one) => {
            one.as_ref().map(|one| bytes.tag(11).text(key).registration(one))
        }
        Write::Labels(key, one) => one.as_ref().map(|one| bytes.tag(12).node_key(key).labels(one)),
        Write::FormerPool(key, pool) => {
            pool.as_ref().map(|it| bytes.tag(14).pool_key(key).pool(it))
        }
        Write::CopiedLabels(key, one) => {
            one.as_ref().map(|one| bytes.tag(15).node_key(key).labels(one))
        }
        Write::Workload(key, at) => at.map(|at| bytes.tag(16).text(key).revision(at)),
        Write::Namespace(key, one) => one.as_ref().map(|one| bytes.tag(17).text(key).labels(one)),
        Write::Vacated(first, last) => {
            last.map(|last| bytes.tag(13).address_key(first).address(last))
        }
    }
    .is_some();
    if there { xxh3_128(&bytes.0) } else { 0 }
}

/// Fingerprint of an allocation. Its bytes include the attachment.
pub(crate) fn of_allocation(allocation: &Packed) -> u128 {
    let packed = allocation.as_bytes();
    let mut bytes = Bytes(Vec::with_capacity(1 + packed.len()));
    bytes.tag(3).0.extend_from_slice(packed);
    xxh3_128(&bytes.0)
}

/// Fingerprint of the cluster record.
pub(crate) fn of_cluster(cluster: &Cluster) -> u128 {
    let Cluster {
        cluster_id,
        incarnation,
        clock,
        revision,
        version,
        recovering,
        widened,
        last_loss,
        basis,
        is_closed,
        pools_checked,
        settings_kept,
    } = cluster;
    let mut bytes = Bytes(Vec::with_capacity(128));
    bytes.tag(0).text(cluster_id).text(incarnation).time(*clock).revision(*revision);
    bytes.number(u64::from(*version)).option(*recovering, |bytes, since| {
        bytes.revision(since);
    });
    // Fields of later cluster versions add no bytes until they are set, here and below.
    if let Some(widened) = widened {
        bytes.revision(*widened);
    }
    if let Some(last_loss) = last_loss {
        bytes.tag(4).revision(*last_loss);
    }
    if let Some(Basis { settings, addresses, settings_wall_ms }) = basis.as_deref() {
        bytes.tag(5).number(*settings_wall_ms).flag(*is_closed);
        for point in [settings, addresses] {
            bytes.option(point.as_ref(), |bytes, point| {
                bytes.text(&point.incarnation).revision(point.revision);
                bytes.number(point.clock.0).flag(point.is_settings_backup);
                if let Some(kept) = point.settings_kept {
                    bytes.tag(7).revision(kept);
                }
            });
        }
    }
    if let Some(checked) = pools_checked {
        bytes.tag(6).revision(*checked);
    }
    if let Some(kept) = settings_kept {
        bytes.tag(8).revision(*kept);
    }
    xxh3_128(&bytes.0)
}

impl Plan {
    /// Fingerprint of the changes and of the records that they replace.
    pub fn id(&self) -> u64 {
        of_plan(self)
    }
}

/// Fingerprint of the changes of a plan.
fn of_plan(plan: &Plan) -> u64 {
    let mut bytes = Bytes(Vec::new());
    bytes.list(&plan.pools, |bytes, change| {
        bytes.option(change.before(), |bytes, old| {
            // What agents find and pods ask for does not change the plan.
            let (foreign_wall_ms, ranges, upper_halves, first_add) = Default::default();
            bytes.pool(&Pool {
                foreign_wall_ms,
                ranges,
                upper_halves,
                first_add,
                ..Pool::clone(old)
            });
        });
        bytes.option(change.after(), |bytes, spec| {
            bytes.pool_spec(spec).flag(spec.disabled);
        });
    });
    bytes.list(&plan.reservations, |bytes, change| {
        bytes.option(change.before(), |bytes, old| {
            bytes.reservation(old);
        });
        bytes.option(change.after(), |bytes, spec| {
            bytes.reservation_spec(spec);
        });
    });
    xxh3_64(&bytes.0)
}

struct Bytes(Vec<u8>);

impl Bytes {
    fn tag(&mut self, tag: u8) -> &mut Bytes {
        self.0.push(tag);
        self
    }

    fn flag(&mut self, flag: bool) -> &mut Bytes {
        self.tag(u8::from(flag))
    }

    fn number(&mut self, number: u64) -> &mut Bytes {
        self.0.extend_from_slice(&number.to_le_bytes());
        self
    }

    fn length(&mut self, length: usize) -> &mut Bytes {
        // A length never exceeds 64 bits on the supported machines.
        self.number(u64::try_from(length).unwrap_or(u64::MAX))
    }

    fn text(&mut self, text: &str) -> &mut Bytes {
        self.length(text.len());
        self.0.extend_from_slice(text.as_bytes());
        self
    }

    fn list<T>(&mut self, list: &[T], mut each: impl FnMut(&mut Bytes, &T)) -> &mut Bytes {
        self.length(list.len());
        for item in list {
            each(self, item);
        }
        self
    }

    fn texts(&mut self, texts: &[String]) -> &mut Bytes {
        self.list(texts, |bytes, text| {
            bytes.text(text);
        })
    }

    fn option<T>(&mut self, value: Option<T>, some: impl FnOnce(&mut Bytes, T)) -> &mut Bytes {
        self.flag(value.is_some());
        if let Some(value) = value {
            some(self, value);
        }
        self
    }

    fn small(&mut self, value: Option<u32>) -> &mut Bytes {
        self.option(value, |bytes, value| {
            bytes.number(u64::from(value));
        })
    }

    fn address(&mut self, address: IpAddr) -> &mut Bytes {
        match address {
            IpAddr::V4(v4) => {
                self.tag(4);
                self.0.extend_from_slice(&v4.octets());
            }
            IpAddr::V6(v6) => {
                self.tag(6);
                self.0.extend_from_slice(&v6.octets());
            }
        }
        self
    }

    fn optional_address(&mut self, address: Option<IpAddr>) -> &mut Bytes {
        self.option(address, |bytes, address| {
            bytes.address(address);
        })
    }

    fn net(&mut self, net: IpNet) -> &mut Bytes {
        self.address(net.addr()).tag(net.prefix_len())
    }

    fn time(&mut self, time: ClusterTime) -> &mut Bytes {
        self.number(time.0)
    }

    fn revision(&mut self, revision: Revision) -> &mut Bytes {
        self.number(revision.index).number(u64::from(revision.position))
    }

    fn stamp(&mut self, stamp: Stamp) -> &mut Bytes {
        self.number(stamp.epoch).number(stamp.boot_ns)
    }

    fn pool_key(&mut self, key: &PoolKey) -> &mut Bytes {
        self.text(&key.space).text(&key.name)
    }

    fn address_key(&mut self, key: &AddressKey) -> &mut Bytes {
        self.text(&key.space).address(key.address)
    }

    fn node_key(&mut self, key: &NodeKey) -> &mut Bytes {
        self.text(&key.cluster).text(&key.name)
    }

    fn attachment(&mut self, key: &AttachmentKey) -> &mut Bytes {
        let AttachmentKey { node, container_id, ifname, network } = key;
        self.node_key(node).text(container_id).text(ifname).text(network)
    }

    fn routes(&mut self, routes: &[Route]) -> &mut Bytes {
        self.list(routes, |bytes, route| {
            let Route { dst, gw, mtu, advmss, priority, table, scope } = route;
            bytes.text(dst).text(gw).small(*mtu).small(*advmss).small(*priority);
            bytes.small(*table).small(*scope);
        })
    }

    fn dns(&mut self, dns: &Dns) -> &mut Bytes {
        let Dns { nameservers, domain, search, options } = dns;
        self.texts(nameservers).text(domain).texts(search).texts(options)
    }

    fn pool(&mut self, pool: &Pool) -> &mut Bytes {
        let Pool {
            spec,
            created,
            updated,
            inline,
            changed_wall_ms,
            changed_by,
            foreign_wall_ms,
            ranges,
            upper_halves,
            stands_for,
            keeps_old_order,
            first_add,
        } = pool;
        self.pool_spec(spec).revision(*created).revision(*updated).flag(*inline);
        // A pool of cluster version 1 has none of these, and keeps its bytes.
        let is_third = *foreign_wall_ms != 0 || !ranges.is_empty();
        if spec.disabled || *changed_wall_ms != 0 || !changed_by.is_empty() || is_third {
            self.flag(spec.disabled).number(*changed_wall_ms).text(changed_by);
        }
        if is_third {
            self.number(*foreign_wall_ms);
        }
        for range in ranges {
            self.text(&range.network).list(&range.parts, |bytes, (first, last)| {
                bytes.address(*first).address(*last);
            });
        }
        for start in upper_halves {
            self.tag(4).address(*start);
        }
        if let Some(name) = stands_for {
            self.tag(5).text(name);
        }
        if *keeps_old_order {
            self.tag(6);
        }
        if let Some(first_add) = first_add {
            self.tag(7).revision(*first_add);
        }
        self
    }

    /// Without `disabled`.
    fn pool_spec(&mut self, spec: &PoolSpec) -> &mut Bytes {
        let PoolSpec {
            key,
            cidr,
            first,
            last,
            exclude,
            gateway,
            allocate_gateway,
            whole_prefix,
            routes,
            dns,
            order,
            cool_down_ms,
            disabled: _,
            placement,
        } = spec;
        self.pool_key(key).net(*cidr).optional_address(*first).optional_address(*last);
        self.list(exclude, |bytes, net| {
            bytes.net(*net);
        });
        self.optional_address(*gateway).flag(*allocate_gateway).flag(*whole_prefix);
        let order = match order {
            Order::Lowest => 1,
            Order::Sequential => 2,
        };
        self.routes(routes).dns(dns).tag(order).number(*cool_down_ms);
        if *placement == Placement::default() { self } else { self.placement(placement) }
    }

    fn placement(&mut self, placement: &Placement) -> &mut Bytes {
        let Placement {
            group,
            nodes,
            node_labels,
            node_selector,
            namespaces,
            namespace_selector,
            per_node,
            priority,
            former_name,
        } = placement;
        self.text(group).list(nodes, |bytes, node| {
            bytes.node_key(node);
        });
        self.labels(node_labels).texts(namespaces).option(per_node.as_ref(), |bytes, per_node| {
            let PerNode { prefix, gateway_index, exclude, assign } = per_node;
            bytes.tag(*prefix).small(*gateway_index).flag(*assign).list(
                exclude,
                |bytes, (first, last)| {
                    bytes.number(u64::from(*first)).number(u64::from(*last));
                },
            );
        });
        // A pool of cluster version 3 has none of these, and keeps its bytes.
        for (tag, selector) in [(1, node_selector), (4, namespace_selector)] {
            for (key, values) in selector {
                let bytes = self.tag(tag).text(key).length(values.len());
                values.iter().fold(bytes, |bytes, it| bytes.text(it));
            }
        }
        if let Some(priority) = priority {
            self.tag(2).number(priority.cast_unsigned().into());
        }
        if !former_name.is_empty() {
            self.tag(3).text(former_name);
        }
        self
    }

    fn labels(&mut self, labels: &Labels) -> &mut Bytes {
        labels
            .iter()
            .fold(self.length(labels.len()), |bytes, (key, value)| bytes.text(key).text(value))
    }

    fn handover(&mut self, handover: &Handover) -> &mut Bytes {
        let Handover { spec, revision, changed } = handover;
        let HandoverSpec { space, cidr, part, importing, progress, returned } = spec;
        self.text(space).net(*cidr).list(part, |bytes, net| {
            bytes.net(*net);
        });
        self.flag(*importing).text(progress).revision(*revision).time(*changed);
        if *returned { self.flag(true) } else { self }
    }

    fn fence(&mut self, fence: &Fence) -> &mut Bytes {
        self.stamp(fence.stamp).stamp(fence.ended).time(fence.until);
        if fence.is_forced {
            self.tag(4);
        }
        self
    }

    fn node(&mut self, node: &Node) -> &mut Bytes {
        let Node {
            epoch,
            boot_id,
            boot_epoch,
            floor,
            retired,
            dead_machines,
            reported,
            waits,
            checked,
            opened,
            skipped,
            awaits_retired,
            reports_from,
            had_addresses,
            is_risk_accepted,
            accepted,
        } = node;
        self.number(*epoch).stamp(*floor).text(boot_id).number(*boot_epoch).number(*retired);
        self.texts(dead_machines).revision(*reported).flag(*waits);
        if checked.is_some() || opened.is_some() || skipped.is_some() {
            for revision in [checked, opened] {
                self.option(*revision, |bytes, revision| {
                    bytes.revision(revision);
                });
            }
        }
        if let Some(skipped) = skipped {
            self.revision(*skipped);
        }
        if let Some(reports_from) = reports_from {
            self.tag(4).revision(*reports_from).flag(*awaits_retired);
        }
        if *had_addresses {
            self.tag(5);
        }
        if *is_risk_accepted {
            self.tag(6);
        }
        if let Some(accepted) = accepted {
            self.tag(7).revision(*accepted);
        }
        self
    }

    fn enrolment(&mut self, enrolment: &Enrolment) -> &mut Bytes {
        let Enrolment { machine_id, serial, current, previous, retired, invitation } = enrolment;
        self.text(machine_id).number(*serial).flag(*retired);
        for grant in [current, previous] {
            self.option(grant.as_ref(), |bytes, Grant { certificate, renew, until }| {
                bytes.number(certificate.serial).text(&certificate.key).time(*renew).time(*until);
            });
        }
        self.option(invitation.as_ref(), |bytes, invitation| {
            let Invitation { token_hash, incarnation, until, wall_ms, used_by } = invitation;
            bytes.text(token_hash).text(incarnation).time(*until).number(*wall_ms).text(used_by);
        })
    }

    fn revocation(&mut self, Revocation { note, revision, wall_ms }: &Revocation) -> &mut Bytes {
        self.text(note).revision(*revision).number(*wall_ms)
    }

    fn registration(&mut self, registration: &Registration) -> &mut Bytes {
        let Registration { tokens, earlier_names, wall_ms } = registration;
        let TokenIssuer { uid, issuer, account, keys } = tokens;
        self.text(uid).text(issuer).text(account).text(keys).texts(earlier_names).number(*wall_ms)
    }

    fn cooling(&mut self, cooling: &Cooling) -> &mut Bytes {
        let Cooling { released, until, attachment, waiter, rank, may_be_used } = cooling;
        self.time(*released).time(*until).attachment(attachment).text(waiter.stored());
        if *may_be_used {
            self.tag(u8::MAX);
        }
        if *rank == Rank::Unproven { self } else { self.tag(*rank as u8) }
    }

    fn reservation(&mut self, reservation: &Reservation) -> &mut Bytes {
        let Reservation { spec, revision, kept_for, responder } = reservation;
        self.reservation_spec(spec).revision(*revision);
        // Without these fields, the digest is that of earlier releases.
        if let Some(node) = kept_for {
            self.node_key(node);
        }
        if let Some(Responder { mac, found_by, wall_ms }) = responder {
            self.text(&mac.to_string()).node_key(found_by).number(*wall_ms);
        }
        self
    }

    fn reservation_spec(&mut self, spec: &ReservationSpec) -> &mut Bytes {
        self.text(&spec.space).address(spec.first).address(spec.last);
        self.option(spec.identity.as_deref(), |bytes, identity| {
            bytes.text(identity);
        });
        self.text(&spec.note)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replicas of different releases must compute the same fingerprint.
    #[test]
    fn the_bytes_never_change() {
        let node = NodeKey { cluster: "c".into(), name: "n".into() };
        let floor = Stamp { epoch: 1, boot_ns: 2 };
        let mut bytes = Bytes(Vec::new());
        let seen = Node {
            epoch: 3,
            floor,
            boot_id: "b".into(),
            boot_epoch: 2,
            retired: 4,
            dead_machines: vec!["m".into()],
            reported: Revision { index: 5, position: 6 },
            waits: true,
            ..Node::default()
        };
        bytes.tag(5).node_key(&node).node(&seen);
        let expected = [
            &[5u8][..],
            &[1, 0, 0, 0, 0, 0, 0, 0, b'c', 1, 0, 0, 0, 0, 0, 0, 0, b'n'],
            &[3, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0],
            &[1, 0, 0, 0, 0, 0, 0, 0, b'b', 2, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0],
            &[1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, b'm'],
            &[5, 0, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 0, 1],
        ]
        .concat();
        assert_eq!(bytes.0, expected);
        let write = Write::Node(node, Some(seen));
        assert_eq!(of_write(&write), xxh3_128(&expected));
    }
}
