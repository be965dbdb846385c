//! Indexes of an address space: owners, cool-downs, gateways, reservations and networks.
//!
//! Everything here is derived from records. It changes only through [`State::write`](crate::State),
//! which has one method for each kind of record.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_proto::identity::{is_pattern, workload_of};
use quorate_proto::mac::Mac;

use crate::index::allocations::ByAttachment;
use crate::index::cidrs::Cidrs;
use crate::index::closed::Closed;
use crate::index::counts::{count_in, count_out, remove_from};
use crate::index::groups::Group;
use crate::index::handovers::Handovers;
use crate::index::hashed::hash;
use crate::index::intervals::Intervals;
use crate::index::owners::Owners;
use crate::index::packed::Packed;
use crate::model::number::{Family, Span, number};
use crate::model::record::{Cooling, Pool, Reservation};
use crate::model::types::{AttachmentKey, ClusterTime};

/// An address space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Space {
    v4: FamilyIndex,
    v6: FamilyIndex,
    /// Reservations by the pod that they are for, as their first addresses.
    identities: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The addresses that probes have reserved, with the device that has answered.
    pub(crate) answered: BTreeMap<IpAddr, Mac>,
    /// Groups by their names. The subnets of a parent are a group with its name.
    pub(crate) groups: BTreeMap<String, Group>,
    /// Names of the parents.
    pub(crate) parents: BTreeSet<String>,
    /// For each pool that has moved, the names of the pools with its old networks.
    pub(crate) moved: BTreeMap<String, BTreeSet<String>>,
}

impl Default for Space {
    fn default() -> Space {
        Space {
            v4: FamilyIndex::new(Family::V4),
            v6: FamilyIndex::new(Family::V6),
            identities: BTreeMap::new(),
            answered: BTreeMap::new(),
            groups: BTreeMap::new(),
            parents: BTreeSet::new(),
            moved: BTreeMap::new(),
        }
    }
}

impl Space {
    pub(crate) fn family_index(&self, family: Family) -> &FamilyIndex {
        match family {
            Family::V4 => &self.v4,
            Family::V6 => &self.v6,
        }
    }

    pub(crate) fn family_index_mut(&mut self, family: Family) -> &mut FamilyIndex {
        match family {
            Family::V4 => &mut self.v4,
            Family::V6 => &mut self.v6,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.v4.is_empty() && self.v6.is_empty()
    }

    /// Adds a pool to the indexes. If it replaces an old version of the pool, add first and then
    /// remove: so the counters of its network are kept.
    pub(crate) fn add_pool(&mut self, pool: &Pool) {
        self.family_index_mut(Family::of(pool.spec.cidr.addr())).add_pool(pool);
        for hop in next_hops(pool) {
            count_in(&mut self.family_index_mut(Family::of(hop)).next_hops, number(hop));
        }
        for server in name_servers(pool) {
            count_in(&mut self.family_index_mut(Family::of(server)).name_servers, number(server));
        }
    }

    /// Removes a pool from the indexes. `new` is the version that replaces it.
    pub(crate) fn remove_pool(&mut self, old: &Pool, new: Option<&Pool>) {
        self.family_index_mut(Family::of(old.spec.cidr.addr())).remove_pool(old, new);
        for hop in next_hops(old) {
            count_out(&mut self.family_index_mut(Family::of(hop)).next_hops, number(hop));
        }
        for server in name_servers(old) {
            count_out(&mut self.family_index_mut(Family::of(server)).name_servers, number(server));
        }
    }

    /// Moves a pool between groups.
    pub(crate) fn regroup(&mut self, old: Option<&Pool>, new: Option<&Pool>) {
        if let Some(old @ Pool { spec, .. }) = old {
            remove_from(&mut self.moved, &spec.placement.former_name, &spec.key.name);
            self.parents.remove(&spec.key.name);
            if let Some(group) = self.groups.get_mut(&spec.placement.group) {
                group.remove(old);
                if group.members.is_empty() {
                    self.groups.remove(&spec.placement.group);
                }
            }
        }
        if let Some(new @ Pool { spec, .. }) = new {
            if !spec.placement.former_name.is_empty() {
                self.moved
                    .entry(spec.placement.former_name.clone())
                    .or_default()
                    .insert(spec.key.name.clone());
            }
            self.parents.extend(spec.placement.per_node.as_ref().map(|_| spec.key.name.clone()));
            if !spec.placement.group.is_empty() {
                self.groups.entry(spec.placement.group.clone()).or_default().add(new);
            }
        }
    }

    /// The reservations for a pod, in the order of their addresses.
    pub(crate) fn reservations_of<'a>(
        &'a self,
        identity: &str,
    ) -> impl Iterator<Item = &'a Arc<Reservation>> + 'a {
        self.identities.get(identity).into_iter().flatten().filter_map(|first| {
            self.family_index(Family::of(*first)).reservations.get(&number(*first))
        })
    }

    /// Number of the addresses in a span that probes have reserved, without the excluded ones.
    pub(crate) fn answered_in(&self, span: Span, exclude: &Intervals) -> u64 {
        let answered = self.answered.range(span.family.address(span.first)..);
        let answered = answered.map(|(address, _)| *address).take_while(|it| span.contains(*it));
        answered.filter(|it| exclude.last_of(number(*it)).is_none()).fold(0, |sum, _| sum + 1)
    }

    pub(crate) fn set_reservation(
        &mut self,
        first: IpAddr,
        old: Option<&Reservation>,
        new: Option<&Arc<Reservation>>,
    ) {
        if let Some(identity) = old.and_then(|old| old.spec.identity.as_ref())
            && let Some(firsts) = self.identities.get_mut(identity)
        {
            firsts.remove(&first);
            if firsts.is_empty() {
                self.identities.remove(identity);
            }
        }
        if let Some(identity) = new.and_then(|new| new.spec.identity.as_ref()) {
            self.identities.entry(identity.clone()).or_default().insert(first);
        }
        match new.and_then(|new| new.responder.as_ref()) {
            Some(responder) => self.answered.insert(first, responder.mac),
            None => self.answered.remove(&first),
        };
        let reservations = &mut self.family_index_mut(Family::of(first)).reservations;
        match new {
            Some(new) => reservations.insert(number(first), Arc::clone(new)),
            None => reservations.remove(&number(first)),
        };
    }
}

/// A cooling address with the time of its release. The last one released sorts first.
pub(crate) type NewestFirst = (Reverse<ClusterTime>, u128);

/// First and last number of an exclusion, and the prefix length of its pool.
type Exclusion = (u128, u128, u8);

/// The addresses of one family in a space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FamilyIndex {
    family: Family,
    /// Addresses that are in use or cooling down.
    pub(crate) taken: Intervals,
    /// Of several owners of an address, this has the first by attachment.
    pub(crate) owners: Owners,
    /// All owners of the addresses that have several.
    pub(crate) shared: BTreeMap<u128, BTreeSet<ByAttachment>>,
    pub(crate) cooling: BTreeMap<u128, Arc<Cooling>>,
    /// Cooling addresses, by the hash of the attachment that released them, and by its pod uid or
    /// identity and its interface name.
    by_attachment: BTreeSet<(u64, u128)>,
    by_pod: BTreeMap<(String, String), BTreeSet<NewestFirst>>,
    /// Gateways that must not be handed out, with the number of pools that have them.
    pub(crate) gateways: BTreeMap<u128, u32>,
    /// Next hops of the pools' routes, with the number of pools that have them. Whether they may be
    /// handed out depends on the pools; see [`State::keeps_out`](crate::State).
    pub(crate) next_hops: BTreeMap<u128, u32>,
    /// Name servers, with the number of pools that have them.
    pub(crate) name_servers: BTreeMap<u128, u32>,
    /// What pools exclude from their own networks, with the number of pools that do.
    excluded: BTreeMap<Exclusion, u32>,
    /// Gateways and next hops of allocations, with the number of their uses.
    pub(crate) routers: BTreeMap<u128, u32>,
    /// The [ends](crate::index::network_ends) of the networks of allocations, with the number of their uses.
    pub(crate) network_ends: BTreeMap<u128, u32>,
    /// First and last number of the networks whose routers are pods, with the number of pools that
    /// say so.
    routed_by_pods: BTreeMap<(u128, u128), u32>,
    /// Reservations by their first number. They do not overlap.
    pub(crate) reservations: BTreeMap<u128, Arc<Reservation>>,
    pub(crate) cidrs: Cidrs,
    pub(crate) handovers: Handovers,
    pub(crate) closed: Closed,
}

impl FamilyIndex {
    fn new(family: Family) -> FamilyIndex {
        FamilyIndex {
            family,
            taken: Intervals::default(),
            owners: Owners::default(),
            shared: BTreeMap::new(),
            cooling: BTreeMap::new(),
            by_attachment: BTreeSet::new(),
            by_pod: BTreeMap::new(),
            gateways: BTreeMap::new(),
            next_hops: BTreeMap::new(),
            name_servers: BTreeMap::new(),
            excluded: BTreeMap::new(),
            routers: BTreeMap::new(),
            network_ends: BTreeMap::new(),
            routed_by_pods: BTreeMap::new(),
            reservations: BTreeMap::new(),
            cidrs: Cidrs::default(),
            handovers: Handovers::default(),
            closed: Closed::default(),
        }
    }

    fn is_empty(&self) -> bool {
        self.taken.is_empty()
            && self.routers.is_empty()
            && self.network_ends.is_empty()
            && self.reservations.is_empty()
            && self.cidrs.is_empty()
            && self.handovers.is_empty()
    }

    /// What the narrower pools in a network exclude.
    pub(crate) fn excluded_inside(&self, net: IpNet) -> impl Iterator<Item = (u128, u128)> {
        let Span { first, last, .. } = Span::of_net(net);
        let inside = self.excluded.range((first, 0, 0)..=(last, u128::MAX, u8::MAX));
        inside.filter_map(move |(&(first, last, length), _)| {
            (length > net.prefix_len()).then_some((first, last))
        })
    }

    /// The reservation that contains a number.
    pub(crate) fn reservation_over(&self, wanted: u128) -> Option<&Arc<Reservation>> {
        let (_, reservation) = self.reservations.range(..=wanted).next_back()?;
        (wanted <= number(reservation.spec.last)).then_some(reservation)
    }

    /// Whether an operator has said that a pod may be the router with this number: by a reservation
    /// for that pod, or by a pool.
    pub(crate) fn may_be_router_pod(&self, number: u128) -> bool {
        let identity = self.reservation_over(number).and_then(|it| it.spec.identity.as_deref());
        identity.is_some_and(|it| !is_pattern(it))
            || self.routed_by_pods.keys().any(|(first, last)| (first..=last).contains(&&number))
    }

    /// The first reservation that overlaps a range.
    pub(crate) fn reservation_in(&self, first: u128, last: u128) -> Option<&Arc<Reservation>> {
        if first > last {
            return None;
        }
        let inside = || self.reservations.range(first..=last).next().map(|(_, found)| found);
        self.reservation_over(first).or_else(inside)
    }

    /// The reservations that overlap a span, in order.
    pub(crate) fn reservations_in(&self, span: Span) -> impl Iterator<Item = &Arc<Reservation>> {
        let from = self.reservation_over(span.first).map_or(span.first, |it| number(it.spec.first));
        self.reservations
            .range(from..)
            .take_while(move |(at, _)| **at <= span.last)
            .map(|(_, it)| it)
    }

    /// Cooling addresses that this attachment or pod interface has released, in order.
    pub(crate) fn released_by(&self, attachment: &AttachmentKey, pod_uid: &str) -> BTreeSet<u128> {
        let hash = hash(attachment);
        let alike =
            self.by_attachment.range((hash, 0)..=(hash, u128::MAX)).map(|(_, number)| *number);
        let is_own =
            |number: &u128| self.cooling.get(number).is_some_and(|it| it.attachment == *attachment);
        let mut numbers: BTreeSet<u128> = alike.filter(is_own).collect();
        numbers.extend(self.cooling_for(pod_uid, &attachment.ifname).map(|(_, number)| number));
        numbers
    }

    /// Cooling addresses of an interface of this pod uid or identity, the last one released first.
    pub(crate) fn cooling_for(&self, pod: &str, ifname: &str) -> impl Iterator<Item = NewestFirst> {
        self.by_pod.get(&(pod.to_owned(), ifname.to_owned())).into_iter().flatten().copied()
    }

    /// Cooling addresses of all interfaces of an identity.
    pub(crate) fn all_cooling_for(&self, identity: &str) -> impl Iterator<Item = u128> {
        let from = self.by_pod.range((identity.to_owned(), String::new())..);
        let interfaces = from.take_while(move |((pod, _), _)| pod == identity);
        interfaces.flat_map(|(_, cooling)| cooling).map(|(_, number)| *number)
    }

    /// For each interface of a workload's pods: its cooling addresses, the last one released first.
    pub(crate) fn cooling_for_workload<'a>(
        &'a self,
        workload: &'a str,
    ) -> impl Iterator<Item = &'a BTreeSet<NewestFirst>> {
        let alike = self.cooling_for_prefix(workload);
        alike.filter(move |(pod, _)| workload_of(pod) == Some(workload)).map(|(_, all)| all)
    }

    /// The same for all identities that begin like this, each with that identity.
    pub(crate) fn cooling_for_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a BTreeSet<NewestFirst>)> {
        let from = self.by_pod.range((prefix.to_owned(), String::new())..);
        from.map(|((pod, _), all)| (pod.as_str(), all))
            .take_while(move |(pod, _)| pod.starts_with(prefix))
    }

    /// All owners of an address, in the order of their attachments.
    pub(crate) fn all_owners(&self, number: u128) -> impl Iterator<Item = &Packed> {
        let others = self.shared.get(&number).into_iter().flatten().skip(1);
        self.owners.get(number).into_iter().chain(others.map(|other| &other.0))
    }

    /// Number of addresses in use in a range. Takes time for its intervals and cooling addresses,
    /// not for its owners.
    pub(crate) fn owned_in(&self, first: u128, last: u128) -> u64 {
        if first > last {
            return 0;
        }
        let cooling = self.cooling.range(first..=last).fold(0u128, |sum, _| sum + 1);
        let owned = self.taken.covered(first, last).saturating_sub(cooling);
        u64::try_from(owned).unwrap_or(u64::MAX)
    }

    /// Adds an owner of an address, or replaces the allocation of a present one.
    pub(crate) fn set_owner(&mut self, number: u128, owner: &Packed) {
        let Some(present) = self.owners.insert(number, owner.clone()) else {
            self.taken.insert(number, number);
            self.cidrs.change_over(self.family, number, |cidr| cidr.allocated += 1);
            return;
        };
        if present.key() != owner.key() || self.shared.contains_key(&number) {
            let mut all = self.shared.remove(&number).unwrap_or_default();
            all.insert(ByAttachment(present));
            all.replace(ByAttachment(owner.clone()));
            self.set_owners(number, all);
        }
    }

    /// Sets the owners of an address that is or was shared. There must be at least one.
    fn set_owners(&mut self, number: u128, all: BTreeSet<ByAttachment>) {
        if let Some(first) = all.first() {
            self.owners.insert(number, first.0.clone());
        }
        if all.len() > 1 {
            self.shared.insert(number, all);
        }
    }

    /// Sets the owners of an empty space. They must be sorted by number.
    pub(crate) fn load_owners(&mut self, mut owners: Vec<(u128, Packed)>) {
        let mut others = Vec::new();
        owners.dedup_by(|next, first| {
            others.extend((next.0 == first.0).then(|| next.clone()));
            next.0 == first.0
        });
        for run in owners.chunk_by(|(one, _), (next, _)| one.checked_add(1) == Some(*next)) {
            if let [(first, _), ..] = run
                && let [.., (last, _)] = run
            {
                self.taken.insert(*first, *last);
            }
        }
        self.owners = Owners::of_sorted(owners.into_iter());
        for (number, owner) in others {
            self.set_owner(number, &owner);
        }
    }

    /// Removes one owner of an address.
    pub(crate) fn remove_owner(&mut self, number: u128, owner: &Packed) {
        if let Some(mut all) = self.shared.remove(&number) {
            all.remove(owner.key());
            self.set_owners(number, all);
        } else if self.owners.remove(number).is_some() {
            self.taken.remove(number);
            self.cidrs.change_over(self.family, number, |cidr| cidr.allocated -= 1);
        }
    }

    pub(crate) fn set_cooling(&mut self, number: u128, new: Option<&Arc<Cooling>>) {
        if let Some(old) = self.cooling.remove(&number) {
            self.taken.remove(number);
            self.cidrs.change_over(self.family, number, |cidr| {
                cidr.cooling.remove(&(old.rank, old.released, number));
            });
            self.by_attachment.remove(&(hash(&old.attachment), number));
            if let Some(pod) = pod_interface(&old) {
                remove_from(&mut self.by_pod, &pod, &(Reverse(old.released), number));
            }
        }
        if let Some(new) = new {
            self.cooling.insert(number, Arc::clone(new));
            self.taken.insert(number, number);
            self.cidrs.change_over(self.family, number, |cidr| {
                cidr.cooling.insert((new.rank, new.released, number));
            });
            if !new.may_be_used {
                self.by_attachment.insert((hash(&new.attachment), number));
            }
            if let Some(pod) = pod_interface(new) {
                self.by_pod.entry(pod).or_default().insert((Reverse(new.released), number));
            }
        }
    }

    fn add_pool(&mut self, pool: &Pool) {
        let span = Span::of_net(pool.spec.cidr);
        let mut cidrs = std::mem::take(&mut self.cidrs);
        cidrs.add_pool(
            pool.spec.cidr,
            (pool.spec.cool_down_ms, pool.spec.key.name.clone()),
            || {
                let cooling = self.cooling.range(span.first..=span.last);
                let cooling = cooling
                    .map(|(number, cooling)| (cooling.rank, cooling.released, *number))
                    .collect();
                (self.owned_in(span.first, span.last), cooling)
            },
        );
        self.cidrs = cidrs;
        excluded_by(pool).for_each(|it| count_in(&mut self.excluded, it));
        if let Some(gateway) = kept_out(pool) {
            count_in(&mut self.gateways, number(gateway));
        }
        if pool.spec.allocate_gateway {
            count_in(&mut self.routed_by_pods, (span.first, span.last));
        }
    }

    /// Removes a pool from its network, unless `new` has the same network and cool-down.
    fn remove_pool(&mut self, old: &Pool, new: Option<&Pool>) {
        let same = new.is_some_and(|new| {
            (new.spec.cidr, new.spec.cool_down_ms) == (old.spec.cidr, old.spec.cool_down_ms)
        });
        if !same {
            self.cidrs
                .remove_pool(old.spec.cidr, &(old.spec.cool_down_ms, old.spec.key.name.clone()));
        }
        excluded_by(old).for_each(|it| count_out(&mut self.excluded, it));
        if let Some(gateway) = kept_out(old) {
            count_out(&mut self.gateways, number(gateway));
        }
        if old.spec.allocate_gateway {
            let span = Span::of_net(old.spec.cidr);
            count_out(&mut self.routed_by_pods, (span.first, span.last));
        }
    }
}

/// The pool's gateway, if it must not be handed out.
pub(crate) fn kept_out(pool: &Pool) -> Option<IpAddr> {
    let gateway = pool.spec.gateway.filter(|_| !pool.spec.allocate_gateway)?;
    (Family::of(gateway) == Family::of(pool.spec.cidr.addr())).then_some(gateway)
}

/// The next hops of the pool's routes. Empty with `allocate_gateway`: then pods are the routers.
pub(crate) fn next_hops(pool: &Pool) -> BTreeSet<IpAddr> {
    let routes = pool.spec.routes.iter().filter(|_| !pool.spec.allocate_gateway);
    routes.filter_map(|route| route.gw.parse().ok()).collect()
}

/// The waiter and the interface name of a cooling address, if it has a waiter.
fn pod_interface(cooling: &Cooling) -> Option<(String, String)> {
    let (waiter, ifname) = (cooling.waiter.stored(), &cooling.attachment.ifname);
    (!waiter.is_empty()).then(|| (waiter.to_owned(), ifname.clone()))
}

pub(crate) fn name_servers(pool: &Pool) -> impl Iterator<Item = IpAddr> {
    pool.spec.dns.nameservers.iter().filter_map(|text| text.parse().ok())
}

fn excluded_by(pool: &Pool) -> impl Iterator<Item = Exclusion> {
    let (net, length) = (Span::of_net(pool.spec.cidr), pool.spec.cidr.prefix_len());
    let of_family = pool
        .spec
        .exclude
        .iter()
        .map(|it| Span::of_net(*it))
        .filter(move |it| it.family == net.family);
    let inside = of_family.filter_map(move |it| net.intersection(it.first, it.last));
    inside.map(move |it| (it.first, it.last, length))
}
