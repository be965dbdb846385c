//! Queries.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

use crate::command::{Claim, Claimed, ReservationSpec};
use crate::intervals::Intervals;
use crate::number::{Family, Span, number};
use crate::packed::Packed;
use crate::pools::PoolEntry;
use crate::record::{Allocation, Cooling, Key, Node, Origin, Pool, Record, Reservation};
use crate::recovery::ReportStatus;
use crate::space::{Side, Space};
use crate::state::{AddressStatus, PoolCounters, State};
use crate::subnets::Division;
use crate::types::{AddressKey, AttachmentKey, NodeKey, PoolKey};
use crate::version::Rule;

/// A node, for `quoratectl node list`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSummary {
    /// Cluster and name.
    pub key: NodeKey,
    /// The highest epoch seen; 0 if the node never called.
    pub epoch: u64,
    /// Number of allocations by machine id.
    pub machines: BTreeMap<String, u64>,
    /// When the newest allocation of each machine was made, in milliseconds since 1970.
    pub newest_wall_ms: BTreeMap<String, u64>,
    /// Number of imported allocations that have no machine yet.
    pub unconfirmed: u64,
    /// Number of allocations whose addresses another plugin assigned.
    pub imported: u64,
    /// Retired machines of the node. They get no addresses until an operator accepts them.
    pub dead_machines: Vec<String>,
    /// Whether it is one of the [active nodes](State::active_nodes).
    pub is_active: bool,
    /// Whether the recovery needs the node's report; `None` if the cluster is not recovering.
    pub report_status: Option<ReportStatus>,
}

/// A claimed address that the cluster has not assigned to the claimant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The claimant.
    pub attachment: AttachmentKey,
    /// The address.
    pub place: AddressKey,
    /// The owner, if there is one.
    pub holder: Option<AttachmentKey>,
    /// When the claimant's own node ended it after the claimed ADD, in nanoseconds of the same boot.
    pub ended_boot_ns: Option<u64>,
}

impl State {
    /// All records, sorted by kind.
    pub fn records(&self) -> Box<dyn Iterator<Item = (Key, Record)> + '_> {
        let cluster = [(Key::Cluster, Record::Cluster(self.cluster.clone()))];
        let pools =
            self.pools.ordered().iter().map(|(key, entry)| {
                (Key::Pool(key.clone()), Record::Pool(Arc::clone(&entry.pool)))
            });
        let cursors = self.cursors.iter();
        let cursors = cursors.map(|(key, at)| (Key::Cursor(key.clone()), Record::Cursor(*at)));
        let allocations = self.allocations.iter().map(|allocation| {
            (Key::Allocation(allocation.attachment()), Record::Allocation(allocation.clone()))
        });
        let fences = self.fences.iter().map(|(attachment, fence)| {
            (Key::Fence(attachment.clone()), Record::Fence(fence.clone()))
        });
        let nodes = self.nodes.iter();
        let nodes = nodes.map(|(key, node)| (Key::Node(key.clone()), Record::Node(node.clone())));
        let cooling = self.sides().flat_map(|(space, family, side)| {
            side.cooling.iter().map(move |(number, cooling)| {
                let key = Key::Cooling(address_key(space, family, *number));
                (key, Record::Cooling(Arc::clone(cooling)))
            })
        });
        let reservations = self.sides().flat_map(|(space, family, side)| {
            side.reservations.iter().map(move |(first, reservation)| {
                let key = Key::Reservation(address_key(space, family, *first));
                (key, Record::Reservation(Arc::clone(reservation)))
            })
        });
        let handovers = self
            .handovers()
            .map(|one| (Key::Handover(one.spec.key()), Record::Handover(Arc::clone(one))));
        let enrolments =
            self.access.enrolments.iter().map(|(key, one)| {
                (Key::Enrolment(key.clone()), Record::Enrolment(Arc::clone(one)))
            });
        let revocations =
            self.access.revocations.iter().map(|(key, one)| {
                (Key::Revocation(key.clone()), Record::Revocation(Arc::clone(one)))
            });
        let registrations = self.access.registrations.iter().map(|(key, one)| {
            (Key::Registration(key.clone()), Record::Registration(Arc::clone(one)))
        });
        let access = enrolments.chain(revocations).chain(registrations);
        let labels = self.labels.iter();
        let labels =
            labels.map(|(key, one)| (Key::Labels(key.clone()), Record::Labels(Arc::clone(one))));
        let named = cluster.into_iter().chain(pools).chain(cursors).chain(allocations);
        Box::new(
            named
                .chain(fences)
                .chain(nodes)
                .chain(cooling)
                .chain(reservations)
                .chain(handovers)
                .chain(access)
                .chain(labels),
        )
    }

    /// Number of allocations.
    pub fn allocation_count(&self) -> usize {
        self.allocations.len()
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

    /// The same without subnets, of which there can be thousands.
    pub fn pools_without_subnets<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a PoolKey>,
    ) -> impl Iterator<Item = &'a Arc<Pool>> {
        self.entries(space, after).filter(|entry| !entry.is_subnet).map(|entry| &entry.pool)
    }

    /// The same with only the subnets.
    pub fn subnets<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a PoolKey>,
    ) -> impl Iterator<Item = &'a Arc<Pool>> {
        self.entries(space, after).filter(|entry| entry.is_subnet).map(|entry| &entry.pool)
    }

    fn entries<'a>(
        &'a self,
        space: Option<&'a str>,
        after: Option<&'a PoolKey>,
    ) -> impl Iterator<Item = &'a PoolEntry> {
        let first = PoolKey { space: space.unwrap_or_default().to_owned(), name: String::new() };
        let from = match after {
            Some(after) if *after >= first => Bound::Excluded(after.clone()),
            _ => Bound::Included(first),
        };
        let pools = self.pools.ordered().range((from, Bound::Unbounded));
        let pools = pools.take_while(move |(key, _)| space.is_none_or(|space| key.space == space));
        pools.map(|(_, entry)| entry)
    }

    /// The counters of a pool.
    pub fn counters(&self, key: &PoolKey) -> Option<PoolCounters> {
        let entry = self.pools.get(key)?;
        let cidr = entry.pool.spec.cidr;
        let net = Span::of_net(cidr);
        let side = self.side(&key.space, net.family)?;
        let counted = side.cidrs.get(cidr.prefix_len(), net)?;
        let capacity = match Division::of(&entry.pool.spec) {
            Some(parent) => parent.capacity_in(&entry.parts()).try_into().unwrap_or(u64::MAX),
            None => self.capacity(entry.span, &self.exclusions_of(entry), Some(side)),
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
        let Some(side) = self.side(space, family) else { return Vec::new() };
        let names = side.cidrs.pools_over(family, number(address)).into_iter();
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
            Some(after) if *after >= first => Bound::Excluded(after),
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

    /// Addresses in use in a space, from the address `from` on, each with its allocation. IPv4
    /// comes first. A shared address comes once for each launcher pod.
    pub fn owners_from<'a>(
        &'a self,
        space: &'a str,
        from: IpAddr,
    ) -> Box<dyn Iterator<Item = (IpAddr, Arc<Allocation>)> + 'a> {
        Box::new(self.sides_from(space, from).flat_map(|(family, side, from)| {
            side.owners.range(from..=u128::MAX).flat_map(move |(number, _)| {
                side.all_owners(number).map(move |owner| (family.address(number), owner.unpack()))
            })
        }))
    }

    /// Resting addresses of a space, from the address `from` on. IPv4 comes first.
    pub fn resting_from<'a>(
        &'a self,
        space: &'a str,
        from: IpAddr,
    ) -> Box<dyn Iterator<Item = (IpAddr, &'a Cooling)> + 'a> {
        Box::new(self.sides_from(space, from).flat_map(|(family, side, from)| {
            side.cooling.range(from..).map(move |(n, cooling)| (family.address(*n), &**cooling))
        }))
    }

    /// The families of a space from that of an address on, each with the number to begin at.
    fn sides_from(&self, space: &str, from: IpAddr) -> impl Iterator<Item = (Family, &Side, u128)> {
        let sides = self.spaces.get(space).into_iter().flat_map(sides_of);
        sides.filter(move |(family, _)| *family >= Family::of(from)).map(move |(family, side)| {
            (family, side, if family == Family::of(from) { number(from) } else { 0 })
        })
    }

    /// The owners of an address: none, one, or the launcher pods of one virtual machine; and
    /// those that an import has added.
    pub fn owners_of(
        &self,
        space: &str,
        address: IpAddr,
    ) -> impl Iterator<Item = &Packed> + use<'_> {
        let side = self.side(space, Family::of(address));
        side.into_iter().flat_map(move |side| side.all_owners(number(address)))
    }

    /// Whether an address has several owners.
    pub fn is_shared(&self, space: &str, address: IpAddr) -> bool {
        self.owners_of(space, address).nth(1).is_some()
    }

    /// The status of an address.
    pub fn address(&self, space: &str, address: IpAddr) -> AddressStatus {
        let Some(side) = self.side(space, Family::of(address)) else { return AddressStatus::Free };
        let number = number(address);
        if let Some(owner) = side.owners.get(number) {
            AddressStatus::Allocated(owner.unpack())
        } else if let Some(cooling) = side.cooling.get(&number) {
            AddressStatus::Cooling(Arc::clone(cooling))
        } else if let Some(reservation) = side.reservation_over(number) {
            AddressStatus::Reserved(Arc::clone(reservation))
        } else if self.keeps_out(side, number) {
            AddressStatus::Gateway
        } else {
            AddressStatus::Free
        }
    }

    /// Whether an address is a gateway or next hop that must not be handed out.
    pub(crate) fn keeps_out(&self, side: &Side, number: u128) -> bool {
        let is_next_hop = || side.next_hops.contains_key(&number);
        let is_in_use = || side.routers.contains_key(&number) && !side.may_be_router_pod(number);
        side.gateways.contains_key(&number)
            || self.follows(Rule::KeepsNextHops) && is_next_hop()
            || self.follows(Rule::KeepsRouters) && is_in_use()
    }

    /// The gateways and next hops in a span that must not be handed out. The span must not be empty.
    pub(crate) fn routers_in(&self, side: &Side, span: Span) -> BTreeSet<u128> {
        let all = [&side.gateways, &side.next_hops, &side.routers].into_iter();
        let inside = all.flat_map(|routers| routers.range(span.first..=span.last));
        inside.map(|(number, _)| *number).filter(|number| self.keeps_out(side, *number)).collect()
    }

    /// Number of addresses in a range that may be handed out: without exclusions, gateways and next
    /// hops. Saturates.
    pub(crate) fn capacity(&self, span: Span, exclude: &Intervals, side: Option<&Side>) -> u64 {
        if span.first > span.last {
            return 0;
        }
        let excluded = exclude.covered(span.first, span.last);
        let routers = side.into_iter().flat_map(|side| self.routers_in(side, span));
        let routers = routers.filter(|router| exclude.last_of(*router).is_none());
        let routers = routers.fold(0u128, |sum, _| sum + 1);
        let left = span.size().saturating_sub(excluded).saturating_sub(routers);
        u64::try_from(left).unwrap_or(u64::MAX)
    }

    /// The reservation that contains an address.
    pub fn reservation_of(&self, space: &str, address: IpAddr) -> Option<&Arc<Reservation>> {
        self.side(space, Family::of(address))?.reservation_over(number(address))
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
        let sides =
            self.sides().skip_while(move |(name, family, _)| Some((*name, *family)) < start);
        let sides = sides.filter(move |(name, ..)| space.is_none_or(|space| *name == space));
        sides.flat_map(move |(name, family, side)| {
            let after = after.filter(|_| Some((name, family)) == start);
            let from =
                after.map_or(Bound::Unbounded, |after| Bound::Excluded(number(after.address)));
            side.reservations.range((from, Bound::Unbounded)).map(|(_, reservation)| reservation)
        })
    }

    /// The record of a node.
    pub fn node(&self, key: &NodeKey) -> Option<&Node> {
        self.nodes.get(key)
    }

    /// Nodes that have called or have addresses, in the order of their keys, after the key `after`.
    pub fn nodes<'a>(
        &'a self,
        after: Option<&NodeKey>,
    ) -> Box<dyn Iterator<Item = NodeSummary> + 'a> {
        let mut last = after.cloned();
        Box::new(std::iter::from_fn(move || {
            let key = self.next_node(last.as_ref())?;
            last = Some(key.clone());
            Some(self.summary(key))
        }))
    }

    /// The keys of [`State::nodes`], without retired nodes whose agent has not called since. Does not
    /// visit every allocation.
    pub fn active_nodes(&self, after: Option<&NodeKey>) -> impl Iterator<Item = NodeKey> {
        let all = std::iter::successors(self.next_node(after), |last| self.next_node(Some(last)));
        all.filter(|key| self.is_active(key))
    }

    fn is_active(&self, key: &NodeKey) -> bool {
        !self.is_retired(key) || self.checked(key).is_some()
    }

    /// The next node that has called or has addresses.
    pub(crate) fn next_node(&self, after: Option<&NodeKey>) -> Option<NodeKey> {
        let (seen, first) = match after {
            None => (Bound::Unbounded, NodeKey::default()),
            // The smallest name that sorts after `after`.
            Some(after) => (
                Bound::Excluded(after),
                NodeKey { cluster: after.cluster.clone(), name: format!("{}\0", after.name) },
            ),
        };
        let seen = self.nodes.range::<NodeKey, _>((seen, Bound::Unbounded)).next();
        let seen = seen.map(|(key, _)| key.clone());
        let first = AttachmentKey { node: first, ..AttachmentKey::default() };
        let holds = self.allocations.range(Bound::Included(&first)).next();
        let holds = holds.map(|allocation| allocation.attachment.node.clone());
        seen.into_iter().chain(holds).min()
    }

    fn summary(&self, key: NodeKey) -> NodeSummary {
        let mut machines: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        let (mut unconfirmed, mut imported) = (0, 0);
        for allocation in self.allocations_of_node(&key, None) {
            imported += u64::from(allocation.is_foreign());
            match machines.get_mut(&allocation.machine_id) {
                _ if allocation.origin == Origin::Imported => unconfirmed += 1,
                Some((count, newest)) => {
                    (*count, *newest) = (*count + 1, allocation.made_wall_ms.max(*newest));
                }
                None => {
                    machines.insert(allocation.machine_id.clone(), (1, allocation.made_wall_ms));
                }
            }
        }
        let Node { epoch, dead_machines, .. } = self.node(&key).cloned().unwrap_or_default();
        NodeSummary {
            epoch,
            dead_machines,
            is_active: self.is_active(&key),
            report_status: self.report_status(&key),
            imported,
            key,
            newest_wall_ms: machines
                .iter()
                .map(|(id, (_, newest))| (id.clone(), *newest))
                .collect(),
            machines: machines.into_iter().map(|(id, (count, _))| (id, count)).collect(),
            unconfirmed,
        }
    }

    /// Claimed addresses that are not assigned to their claimant or its virtual machine, in the order
    /// of the claims. Imported ones in a range that was given back are left out.
    pub fn differences<'a>(&self, claims: impl IntoIterator<Item = &'a Claim>) -> Vec<Difference> {
        let differs = |claim: &'a Claim| {
            claim.addresses.iter().filter_map(move |Claimed { space, address }| {
                let address = address.addr();
                let owners = || self.owners_of(space, address).map(Packed::unpack);
                let is_left = claim.imported && self.is_returned(space, address);
                let agrees = is_left
                    || owners().any(|owner| {
                        owner.attachment == claim.attachment
                            || self.is_same_vm(&claim.attachment, &claim.pod, &owner)
                    });
                (!agrees).then(|| Difference {
                    attachment: claim.attachment.clone(),
                    place: AddressKey { space: space.clone(), address },
                    holder: owners().next().map(|owner| owner.attachment.clone()),
                    ended_boot_ns: self.ended_after(claim),
                })
            })
        };
        claims.into_iter().flat_map(differs).collect()
    }

    /// An operator's release does not count: its fence has the stamp of the ADD, not a later one.
    fn ended_after(&self, claim: &Claim) -> Option<u64> {
        let node = self.nodes.get(&claim.attachment.node)?;
        let ended = self.fences.get(&claim.attachment)?.ended;
        let is_comparable = !claim.boot_id.is_empty()
            && claim.boot_id == node.boot_id
            && claim.stamp.epoch >= node.boot_epoch
            && ended.epoch == node.boot_epoch;
        (is_comparable && ended.boot_ns > claim.stamp.boot_ns).then_some(ended.boot_ns)
    }

    pub(crate) fn sides(&self) -> impl Iterator<Item = (&str, Family, &Side)> {
        self.spaces.iter().flat_map(|(name, space)| {
            sides_of(space).map(move |(family, side)| (name.as_str(), family, side))
        })
    }
}

fn sides_of(space: &Space) -> impl Iterator<Item = (Family, &Side)> {
    [Family::V4, Family::V6].into_iter().map(|family| (family, space.side(family)))
}

fn address_key(space: &str, family: Family, number: u128) -> AddressKey {
    AddressKey { space: space.to_owned(), address: family.address(number) }
}
