//! The networks of a space's pools, with counters for each network.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;

use crate::index::intervals::Intervals;
use crate::model::number::{Family, Span};
use crate::model::record::Rank;
use crate::model::types::ClusterTime;

/// Rank, time of release and number of a cooling address.
pub(crate) type CoolingKey = (Rank, ClusterTime, u128);

/// The pools that share one network, with the counters of that network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cidr {
    /// Cool-down in milliseconds and name of each pool.
    pools: BTreeSet<(u64, String)>,
    /// Number of addresses in use.
    pub(crate) allocated: u64,
    /// Cooling addresses, in the order in which a full pool gives them away.
    pub(crate) cooling: BTreeSet<CoolingKey>,
}

impl Cidr {
    /// Names of the pools, in no particular order.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.pools.iter().map(|(_, name)| name.as_str())
    }
}

/// All networks of one family, by prefix length and first number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cidrs {
    nets: BTreeMap<(u8, u128), Cidr>,
    /// For each prefix length, the [`position`] of each of its networks. To find the networks of an
    /// address takes one lookup for each length.
    lengths: BTreeMap<u8, Intervals>,
}

impl Cidrs {
    pub(crate) fn is_empty(&self) -> bool {
        self.nets.is_empty()
    }

    pub(crate) fn get(&self, prefix_len: u8, span: Span) -> Option<&Cidr> {
        self.nets.get(&(prefix_len, span.first))
    }

    /// Adds a pool. If its network is new, `count` returns the number of addresses in use and the
    /// cooling addresses.
    pub(crate) fn add_pool(
        &mut self,
        net: IpNet,
        pool: (u64, String),
        count: impl FnOnce() -> (u64, BTreeSet<CoolingKey>),
    ) {
        let (length, Span { family, first, .. }) = (net.prefix_len(), Span::of_net(net));
        let cidr = self.nets.entry((length, first)).or_insert_with(|| {
            let at = position(family, first, length);
            self.lengths.entry(length).or_default().insert(at, at);
            let (allocated, cooling) = count();
            Cidr { pools: BTreeSet::new(), allocated, cooling }
        });
        cidr.pools.insert(pool);
    }

    /// Removes a pool. Its network is removed with its last pool.
    pub(crate) fn remove_pool(&mut self, net: IpNet, pool: &(u64, String)) {
        let (length, Span { family, first, .. }) = (net.prefix_len(), Span::of_net(net));
        let Some(cidr) = self.nets.get_mut(&(length, first)) else { return };
        cidr.pools.remove(pool);
        if cidr.pools.is_empty() {
            self.nets.remove(&(length, first));
            if let Some(positions) = self.lengths.get_mut(&length) {
                positions.remove(position(family, first, length));
                if positions.is_empty() {
                    self.lengths.remove(&length);
                }
            }
        }
    }

    /// The networks that contain a network, or lie inside it.
    pub(crate) fn overlapping(&self, net: IpNet) -> impl Iterator<Item = &Cidr> {
        self.lengths.keys().flat_map(move |length| self.within(*length, Span::of_net(net)))
    }

    /// The networks with this prefix length that overlap a span, which must not be empty.
    pub(crate) fn within(&self, length: u8, span: Span) -> impl Iterator<Item = &Cidr> {
        let first = span.family.network(span.first, length);
        self.nets.range((length, first)..=(length, span.last)).map(|(_, cidr)| cidr)
    }

    /// If a network with a longer prefix than `around` overlaps a span: the last number of it, and of
    /// the networks of its size that follow without a gap.
    pub(crate) fn taken_up_to(&self, span: Span, around: u8) -> Option<u128> {
        let Span { family, first, last } = span;
        let longer = self.lengths.iter().filter(|(length, _)| **length > around);
        let ends = longer.filter_map(|(&length, positions)| {
            let within = (length, family.network(first, length))..=(length, last);
            let ((_, found), _) = self.nets.range(within).next()?;
            let end = positions.last_of(position(family, *found, length))?;
            Some(end << (family.bits() - length) | family.last_index(length))
        });
        ends.max()
    }

    /// The networks that contain a network, the widest first.
    pub(crate) fn around(&self, net: IpNet) -> impl Iterator<Item = &Cidr> {
        let Span { family, first, .. } = Span::of_net(net);
        let lengths = self.lengths.range(..=net.prefix_len());
        lengths.filter_map(move |(len, _)| self.nets.get(&(*len, family.network(first, *len))))
    }

    /// The networks that contain an address.
    pub(crate) fn over(&self, family: Family, number: u128) -> impl Iterator<Item = &Cidr> {
        self.lengths.keys().filter_map(move |len| {
            let first = family.network(number, *len);
            self.nets.get(&(*len, first))
        })
    }

    /// Names of the pools whose network contains an address, in order.
    pub(crate) fn pools_over(&self, family: Family, number: u128) -> BTreeSet<&str> {
        self.over(family, number).flat_map(Cidr::names).collect()
    }

    /// The longest cool-down of the pools that contain an address, in milliseconds; 0 if there are
    /// none.
    pub(crate) fn cool_down_ms(&self, family: Family, number: u128) -> u64 {
        self.over(family, number)
            .filter_map(|cidr| cidr.pools.last().map(|(cool_down_ms, _)| *cool_down_ms))
            .max()
            .unwrap_or(0)
    }

    /// Applies `change` to each network that contains an address.
    pub(crate) fn change_over(
        &mut self,
        family: Family,
        number: u128,
        mut change: impl FnMut(&mut Cidr),
    ) {
        for len in self.lengths.keys() {
            if let Some(cidr) = self.nets.get_mut(&(*len, family.network(number, *len))) {
                change(cidr);
            }
        }
    }
}

/// The position of a number's network among all with this prefix length.
fn position(family: Family, number: u128, prefix_len: u8) -> u128 {
    number.checked_shr(family.bits().saturating_sub(prefix_len).into()).unwrap_or(0)
}
