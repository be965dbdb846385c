//! The subnet that a node gets with its first ADD (docs/develop/semantics.md#subnets). Changes nothing.

use ipnet::IpNet;
use quorate_bugs::planted;

use crate::index::division::Division;
use crate::index::intervals::Intervals;
use crate::index::pools::PoolEntry;
use crate::index::space::{FamilyIndex, kept_out};
use crate::index::state::State;
use crate::model::command::Allocate;
use crate::model::number::{Family, Span, number};
use crate::model::record::Reservation;
use crate::model::replay::Old;
use crate::model::types::ClusterTime;
use crate::rules::recovery::adds as recovery;

impl State {
    /// The subnet of a parent that the node of a request would get at `now`.
    pub(crate) fn next_subnet(
        &self,
        parent: &PoolEntry,
        request: &Allocate,
        now: ClusterTime,
    ) -> Option<PoolEntry> {
        let search = SubnetSearch {
            state: self,
            parent,
            division: Division::of(&parent.pool.spec)?,
            index: self.family_index(&parent.pool.spec.key.space, parent.span.family)?,
            request,
            now,
            names: self.reservation_names(&request.attachment, &request.pod),
        };
        if self.replays(Old::LowestUnreservedSubnet) {
            return search.lowest(parent.span, Wanted::Unreserved);
        }
        let rest = search.parts_for_pod().chain([parent.span]);
        let rest = rest.filter(|_| self.doubted_node().is_none());
        recovery::parts_for_subnets(self, parent).chain(rest).find_map(|part| {
            search.lowest(part, Wanted::Unused).or_else(|| search.lowest(part, Wanted::Any))
        })
    }
}

/// Which of the subnets will do that belong to no node and have an address for the pod.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    /// All of them.
    Any,
    /// Those in which no address cools down or is reserved for another pod.
    Unused,
    /// Those without any reservation, for [`Old::LowestUnreservedSubnet`].
    Unreserved,
}

struct SubnetSearch<'a> {
    state: &'a State,
    parent: &'a PoolEntry,
    division: Division<'a>,
    index: &'a FamilyIndex,
    request: &'a Allocate,
    now: ClusterTime,
    /// Addresses that are reserved for one of these names are available.
    names: Vec<String>,
}

impl SubnetSearch<'_> {
    /// The subnets with the addresses that are reserved for the pod, and then the one with the address that it had last.
    fn parts_for_pod(&self) -> impl Iterator<Item = Span> {
        let Allocate { attachment, pod, .. } = self.request;
        let (span, mask) = (self.parent.span, self.division.last_index());
        let space = self.state.spaces.get(&self.division.spec.key.space);
        let reserved = self
            .names
            .iter()
            .flat_map(move |name| space.into_iter().flat_map(|it| it.reservations_of(name)));
        let reserved = reserved.filter(move |it| Family::of(it.spec.first) == span.family);
        let identity = self.state.returning_identity(attachment, pod);
        let waiting =
            identity.and_then(|name| self.index.cooling_for(&name, &attachment.ifname).next());
        reserved
            .map(|it| (number(it.spec.first), number(it.spec.last)))
            .chain(waiting.map(|(_, address)| (address, address)))
            .filter_map(move |(first, last)| span.intersection(first & !mask, last | mask))
    }

    /// The lowest subnet of a kind in a part of the parent.
    fn lowest(&self, part: Span, wanted: Wanted) -> Option<PoolEntry> {
        let Span { family, mut first, last } = part;
        let mask = self.division.last_index();
        while first <= last {
            let net = Span { family, first, last: first | mask };
            let used = self.used_up_to(net, wanted);
            planted!(AssignsIdleSubnet => let used = self.index.owners.range(first..=net.last).next().map(|_| first));
            if used.is_none()
                && let Some(subnet) = self.with_address(net)
            {
                return Some(subnet);
            }
            first = (used.unwrap_or(first) | mask).checked_add(1)?;
        }
        None
    }

    /// If a subnet will not do: a number up to which no subnet will. Pools that contain the whole parent do not count.
    fn used_up_to(&self, net: Span, wanted: Wanted) -> Option<u128> {
        let (Span { first, last, .. }, index) = (net, self.index);
        let is_cooling = || {
            wanted == Wanted::Unused
                && index.cooling.range(first..=last).any(|(_, it)| it.until > self.now)
        };
        let reserved = index.reservation_over(first).filter(|it| !self.is_ours(it));
        let kept_back =
            self.parent.exclude.last_of(first).max(reserved.map(|it| number(it.spec.last)));
        // An exclusion or a reservation may end inside a later subnet, whose other addresses can be used.
        let mask = self.division.last_index();
        let last_whole = |end: u128| if end & mask == mask { end } else { (end & !mask) - 1 };
        (kept_back.filter(|end| *end >= last).map(last_whole))
            .or_else(|| index.cidrs.taken_up_to(net, self.division.spec.cidr.prefix_len()))
            .or_else(|| {
                (index.owners.range(first..=last).next().is_some() || is_cooling()).then_some(last)
            })
            .or_else(|| {
                let blocking = index.reservations_in(net).find(|it| self.blocks(it, wanted));
                blocking.map(|it| number(it.spec.last))
            })
            .or_else(|| {
                let closing = index.handovers.closing(first, last);
                closing.map(|_| index.handovers.closed_up_to(first).unwrap_or(last))
            })
    }

    /// Whether a reservation rules out all subnets that it has a part of. One that a recovery has made always does: a pod
    /// runs there, so the subnet is that of its node.
    fn blocks(&self, reservation: &Reservation, wanted: Wanted) -> bool {
        let is_for_another = reservation.spec.identity.is_some() && !self.is_ours(reservation);
        reservation.kept_for.is_some()
            || reservation.spec.has_conflict()
            || wanted == Wanted::Unreserved
            || wanted == Wanted::Unused && is_for_another
    }

    fn is_ours(&self, reservation: &Reservation) -> bool {
        reservation.spec.identity.as_ref().is_some_and(|identity| self.names.contains(identity))
    }

    /// The subnet with this network, if it has an address for the pod.
    fn with_address(&self, net: Span) -> Option<PoolEntry> {
        let cidr = IpNet::new(net.family.address(net.first), self.division.per_node.prefix).ok()?;
        let spec = self.division.subnet(cidr, Some(&self.request.attachment.node));
        let entry = PoolEntry::of(spec, Some(self.division));
        let mut exclude = Intervals::clone(&entry.exclude);
        if let Some(gateway) = kept_out(&entry.pool) {
            exclude.insert(number(gateway), number(gateway));
        }
        for other in self.index.reservations_in(net).filter(|it| !self.is_ours(it)) {
            exclude.insert(number(other.spec.first), number(other.spec.last));
        }
        (self.state.capacity(entry.span, &exclude, Some(self.index)) > 0).then_some(entry)
    }
}
