//! The networks of a space's pools, with counters for each network.

use std::collections::{BTreeMap, BTreeSet};

use crate::number::{Family, Span};
use crate::record::Rank;
use crate::types::ClusterTime;

/// Rank, time of release and number of a cooling address.
pub(crate) type Resting = (Rank, ClusterTime, u128);

/// The pools that share one network, with the counters of that network.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cidr {
    /// Cool-down in milliseconds and name of each pool.
    pools: BTreeSet<(u64, String)>,
    /// Number of addresses in use.
    pub(crate) allocated: u64,
    /// Cooling addresses, in the order in which a full pool gives them away.
    pub(crate) cooling: BTreeSet<Resting>,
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
    /// Number of networks by prefix length. To find the networks of an address takes one lookup for
    /// each length.
    lengths: BTreeMap<u8, usize>,
}

impl Cidrs {
    pub(crate) fn is_empty(&self) -> bool {
        self.nets.is_empty()
    }

    pub(crate) fn get(&self, prefix_len: u8, span: Span) -> Option<&Cidr> {
        self.nets.get(&(prefix_len, span.first))
    }

    /// The pool that an inline range with this network uses: the one that is named after the
    /// network, or else the first by name.
    pub(crate) fn pool_of(&self, net: (u8, u128), name: &str) -> Option<&str> {
        self.nets.get(&net)?.names().min_by_key(|found| (*found != name, *found))
    }

    /// Adds a pool. If its network is new, `count` returns the number of addresses in use and the
    /// cooling addresses.
    pub(crate) fn add_pool(
        &mut self,
        net: (u8, u128),
        pool: (u64, String),
        count: impl FnOnce() -> (u64, BTreeSet<Resting>),
    ) {
        let cidr = self.nets.entry(net).or_insert_with(|| {
            *self.lengths.entry(net.0).or_default() += 1;
            let (allocated, cooling) = count();
            Cidr { pools: BTreeSet::new(), allocated, cooling }
        });
        cidr.pools.insert(pool);
    }

    /// Removes a pool. Its network is removed with its last pool.
    pub(crate) fn remove_pool(&mut self, net: (u8, u128), pool: &(u64, String)) {
        let Some(cidr) = self.nets.get_mut(&net) else { return };
        cidr.pools.remove(pool);
        if cidr.pools.is_empty() {
            self.nets.remove(&net);
            if let Some(count) = self.lengths.get_mut(&net.0) {
                *count -= 1;
                if *count == 0 {
                    self.lengths.remove(&net.0);
                }
            }
        }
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
