//! Finds single records, for rules and queries.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use crate::index::division::Division;
use crate::index::groups::Group;
use crate::index::intervals::Intervals;
use crate::index::packed::Packed;
use crate::index::pools::PoolEntry;
use crate::index::space::{FamilyIndex, Space};
use crate::index::state::State;
use crate::model::access::{Enrolment, Registration, Revocation};
use crate::model::command::ReservationSpec;
use crate::model::number::{Family, Span, number};
use crate::model::placement::Labels;
use crate::model::record::{Allocation, AskedRange, Handover, Node, Pool, Reservation};
use crate::model::replay::Old;
use crate::model::types::{AddressKey, AttachmentKey, NodeKey, PoolKey};

/// Most owners of a range among which a pod of its network is searched.
const LOOKED_AT: usize = 1_000;

impl State {
    /// All handovers, by space and address.
    pub fn handovers(&self) -> impl Iterator<Item = &Arc<Handover>> {
        self.family_indexes().flat_map(|(.., index)| index.handovers.iter())
    }

    /// A handover that overlaps a network or address.
    pub(crate) fn handover_in(&self, space: &str, net: ipnet::IpNet) -> Option<&Arc<Handover>> {
        let Span { family, first, last } = Span::of_net(net);
        self.family_index(space, family)?.handovers.first_in(first, last)
    }

    /// The certificates of a node, if it was ever enrolled, invited or revoked.
    pub fn enrolment(&self, node: &NodeKey) -> Option<&Enrolment> {
        self.access.enrolments.get(node).map(Arc::as_ref)
    }

    /// The revocations by subject.
    pub fn revocations(&self) -> &BTreeMap<String, Arc<Revocation>> {
        &self.access.revocations
    }

    /// The registered Kubernetes clusters by name.
    pub fn registrations(&self) -> &BTreeMap<String, Arc<Registration>> {
        &self.access.registrations
    }

    /// The handovers whose ranges were not returned to the other plugin.
    pub fn open_handovers(&self) -> impl Iterator<Item = &Arc<Handover>> {
        self.handovers().filter(|one| !one.spec.returned)
    }

    /// Whether a handover keeps an address from every ADD.
    pub(crate) fn is_closed(&self, space: &str, address: IpAddr) -> bool {
        let index = self.family_index(space, Family::of(address));
        index.is_some_and(|index| index.handovers.closed_up_to(number(address)).is_some())
    }

    /// The labels of a node; `None` if they have not been set.
    pub fn labels(&self, node: &NodeKey) -> Option<&Arc<Labels>> {
        self.labels.get(node)
    }

    /// The pools of a group or the subnets of a parent, in the order of their names, after the name
    /// `after`.
    pub fn members<'a>(
        &'a self,
        group: &'a PoolKey,
        after: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Arc<Pool>> {
        let from = (after.map_or(Unbounded, Excluded), Unbounded);
        let names =
            self.group(group).into_iter().flat_map(move |it| it.members.range::<str, _>(from));
        names.filter_map(|name| self.pool(&group.beside(name)))
    }

    /// Whether pools have this name as their group.
    pub fn is_group(&self, key: &PoolKey) -> bool {
        self.group(key).is_some()
    }

    pub(crate) fn group(&self, key: &PoolKey) -> Option<&Group> {
        self.spaces.get(&key.space)?.groups.get(&key.name)
    }

    /// The pools with the networks that a pool had before it moved, by name.
    pub(crate) fn moved_from<'a>(
        &'a self,
        key: &'a PoolKey,
    ) -> impl Iterator<Item = &'a PoolEntry> {
        let names = self.spaces.get(&key.space).and_then(|space| space.moved.get(&key.name));
        names.into_iter().flatten().filter_map(|name| self.pools.get(&key.beside(name)))
    }

    /// One pool.
    pub fn pool(&self, key: &PoolKey) -> Option<&Arc<Pool>> {
        self.pools.get(key).map(|entry| &entry.pool)
    }

    /// Pools in the order of their keys, after the key `after`. If `space` is given, only those of
    /// that space.
    pub fn pools<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a PoolKey>,
    ) -> Box<dyn Iterator<Item = &'a Arc<Pool>> + 'a> {
        Box::new(self.entries(space, after).map(|entry| &entry.pool))
    }

    pub(crate) fn entries<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a PoolKey>,
    ) -> impl Iterator<Item = &'a PoolEntry> {
        let first = PoolKey { space: space.unwrap_or_default().to_owned(), name: String::new() };
        let from = match after {
            Some(after) if *after >= first => Excluded(after.clone()),
            _ => Bound::Included(first),
        };
        let pools = self.pools.ordered().range((from, Unbounded));
        let pools = pools.take_while(move |(key, _)| space.is_none_or(|space| key.space == space));
        pools.map(|(_, entry)| entry)
    }

    /// The counters of a pool.
    pub fn counters(&self, key: &PoolKey) -> Option<PoolCounters> {
        let entry = self.pools.get(key)?;
        let cidr = entry.pool.spec.cidr;
        let net = Span::of_net(cidr);
        let index = self.family_index(&key.space, net.family)?;
        let counted = index.cidrs.get(cidr.prefix_len(), net)?;
        let capacity = match Division::of(&entry.pool.spec) {
            Some(parent) => parent.capacity_in(&entry.parts()).try_into().unwrap_or(u64::MAX),
            None => self.capacity(entry.span, &self.exclusions_of(entry), Some(index)),
        };
        Some(PoolCounters {
            capacity,
            allocated: counted.allocated,
            cooling: counted.cooling.len().try_into().unwrap_or(u64::MAX),
        })
    }

    /// Pools of the space whose network contains the address.
    pub fn pools_of_address(&self, space: &str, address: IpAddr) -> Vec<PoolKey> {
        let family = Family::of(address);
        let Some(index) = self.family_index(space, family) else { return Vec::new() };
        let names = index.cidrs.pools_over(family, number(address)).into_iter();
        names.map(|name| PoolKey { space: space.to_owned(), name: name.to_owned() }).collect()
    }

    /// The allocation of an attachment.
    pub fn allocation(&self, key: &AttachmentKey) -> Option<Arc<Allocation>> {
        self.allocations.get(key)
    }

    /// Allocations of a node in the order of their attachments, after the attachment `after`.
    pub fn allocations_of_node<'a>(
        &'a self,
        node: &'a NodeKey,
        after: Option<&'a AttachmentKey>,
    ) -> Box<dyn Iterator<Item = Arc<Allocation>> + 'a> {
        let first = AttachmentKey { node: node.clone(), ..AttachmentKey::default() };
        let from = match after {
            Some(after) if *after >= first => Excluded(after),
            _ => Bound::Included(&first),
        };
        let allocations = self.allocations.range(from);
        Box::new(allocations.take_while(move |allocation| allocation.attachment.node == *node))
    }

    /// The same, but only those of one CNI network, unless its name is empty.
    pub fn allocations_in_network<'a>(
        &'a self,
        node: &'a NodeKey,
        network: &'a str,
        after: Option<&'a AttachmentKey>,
    ) -> impl Iterator<Item = Arc<Allocation>> {
        let all = self.allocations_of_node(node, after);
        all.filter(move |one| network.is_empty() || one.attachment.network == network)
    }

    /// The owners of an address: none, one, or the launcher pods of one virtual machine; and
    /// those that an import or a report has added.
    pub fn owners_of(
        &self,
        space: &str,
        address: IpAddr,
    ) -> impl Iterator<Item = &Packed> + use<'_> {
        let index = self.family_index(space, Family::of(address));
        index.into_iter().flat_map(move |index| index.all_owners(number(address)))
    }

    /// Whether an address has several owners.
    pub fn is_shared(&self, space: &str, address: IpAddr) -> bool {
        self.owners_of(space, address).nth(1).is_some()
    }

    /// Whether an address is a gateway or next hop that must not be handed out.
    pub(crate) fn keeps_out(&self, index: &FamilyIndex, number: u128) -> bool {
        let is_next_hop = || index.next_hops.contains_key(&number);
        let is_in_use = || index.routers.contains_key(&number) && !index.may_be_router_pod(number);
        index.gateways.contains_key(&number)
            || !self.replays(Old::AssignsNextHops) && is_next_hop()
            || !self.replays(Old::AssignsRouters) && is_in_use()
    }

    /// The gateways and next hops in a span that must not be handed out. The span must not be empty.
    pub(crate) fn routers_in(&self, index: &FamilyIndex, span: Span) -> BTreeSet<u128> {
        let all = [&index.gateways, &index.next_hops, &index.routers].into_iter();
        let inside = all.flat_map(|routers| routers.range(span.first..=span.last));
        inside.map(|(number, _)| *number).filter(|number| self.keeps_out(index, *number)).collect()
    }

    /// Number of addresses in a range that may be handed out: without exclusions, gateways and next
    /// hops. Saturates.
    pub(crate) fn capacity(
        &self,
        span: Span,
        exclude: &Intervals,
        index: Option<&FamilyIndex>,
    ) -> u64 {
        if span.first > span.last {
            return 0;
        }
        let excluded = exclude.covered(span.first, span.last);
        let routers = index.into_iter().flat_map(|index| self.routers_in(index, span));
        let routers = routers.filter(|router| exclude.last_of(*router).is_none());
        let routers = routers.fold(0u128, |sum, _| sum + 1);
        let left = span.size().saturating_sub(excluded).saturating_sub(routers);
        u64::try_from(left).unwrap_or(u64::MAX)
    }

    /// The reservation that contains an address.
    pub fn reservation_of(&self, space: &str, address: IpAddr) -> Option<&Arc<Reservation>> {
        self.family_index(space, Family::of(address))?.reservation_over(number(address))
    }

    /// Whether a probe has reserved an address.
    pub fn has_answered(&self, space: &str, address: IpAddr) -> bool {
        self.spaces.get(space).is_some_and(|space| space.answered.contains_key(&address))
    }

    /// Number of the addresses in a pool's range that probes have reserved.
    pub fn answered_in(&self, pool: &PoolKey) -> u64 {
        let found = self.pools.get(pool).zip(self.spaces.get(&pool.space));
        found.map_or(0, |(pool, space)| space.answered_in(pool.span, &pool.exclude))
    }

    /// Whether exactly this reservation exists.
    pub fn has_reservation(&self, spec: &ReservationSpec) -> bool {
        self.reservation_of(&spec.space, spec.first).is_some_and(|found| found.spec == *spec)
    }

    /// Reservations. If `space` is given, only those of that space.
    pub fn reservations<'a>(
        &'a self,
        space: Option<&'a str>,
    ) -> Box<dyn Iterator<Item = &'a Arc<Reservation>> + 'a> {
        Box::new(self.reservations_after(space, None))
    }

    /// The same, after the reservation that begins at `after`.
    pub fn reservations_after<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a AddressKey>,
    ) -> impl Iterator<Item = &'a Arc<Reservation>> {
        let start = after.map(|after| (after.space.as_str(), Family::of(after.address)));
        let indexes = self
            .family_indexes()
            .skip_while(move |(name, family, _)| Some((*name, *family)) < start);
        let indexes = indexes.filter(move |(name, ..)| space.is_none_or(|space| *name == space));
        indexes.flat_map(move |(name, family, index)| {
            let after = after.filter(|_| Some((name, family)) == start);
            let from = after.map_or(Unbounded, |after| Excluded(number(after.address)));
            index.reservations.range((from, Unbounded)).map(|(_, reservation)| reservation)
        })
    }

    /// The record of a node.
    pub fn node(&self, key: &NodeKey) -> Option<&Node> {
        self.nodes.get(key)
    }

    /// The next node that has called or has addresses.
    pub(crate) fn next_node(&self, after: Option<&NodeKey>) -> Option<NodeKey> {
        let (seen, first) = match after {
            None => (Unbounded, NodeKey::default()),
            // The smallest name that sorts after `after`.
            Some(after) => (
                Excluded(after),
                NodeKey { cluster: after.cluster.clone(), name: format!("{}\0", after.name) },
            ),
        };
        let seen = self.nodes.range::<NodeKey, _>((seen, Unbounded)).next();
        let seen = seen.map(|(key, _)| key.clone());
        let first = AttachmentKey { node: first, ..AttachmentKey::default() };
        let holds = self.allocations.range(Bound::Included(&first)).next();
        let holds = holds.map(|allocation| allocation.attachment.node.clone());
        seen.into_iter().chain(holds).min()
    }

    pub(crate) fn family_indexes(&self) -> impl Iterator<Item = (&str, Family, &FamilyIndex)> {
        self.spaces.iter().flat_map(|(name, space)| {
            family_indexes_of(space).map(move |(family, index)| (name.as_str(), family, index))
        })
    }

    /// Whether a node has an address in this state.
    pub fn holds_any(&self, node: &NodeKey) -> bool {
        self.allocations_of_node(node, None).next().is_some()
    }

    /// Whether a node has an address in this state, or had one that it has not reported again.
    pub fn may_hold_any(&self, node: &NodeKey) -> bool {
        self.holds_any(node) || self.nodes.get(node).is_some_and(|known| known.had_addresses)
    }

    /// Whether a pod of a range's network has one of its addresses. If not, the network may be gone.
    pub(crate) fn is_used(&self, key: &PoolKey, range: &AskedRange) -> bool {
        let owners = range.parts.iter().flat_map(|(first, last)| {
            let index = self.family_index(&key.space, Family::of(*first));
            index.into_iter().flat_map(|index| index.owners.range(number(*first)..=number(*last)))
        });
        owners.take(LOOKED_AT).any(|(_, owner)| owner.attachment().network == range.network)
    }
}

pub(crate) fn family_indexes_of(space: &Space) -> impl Iterator<Item = (Family, &FamilyIndex)> {
    [Family::V4, Family::V6].into_iter().map(|family| (family, space.family_index(family)))
}

/// Counters of a pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolCounters {
    /// Addresses that the pool may hand out. Saturates.
    pub capacity: u64,
    /// Addresses of the pool's network that are in use.
    pub allocated: u64,
    /// Addresses of the pool's network that are cooling down.
    pub cooling: u64,
}
