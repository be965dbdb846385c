//! The ends of the networks that pods use: the all-zeros address, and in IPv4 the broadcast address.
//!
//! A pod keeps its prefix length until it restarts, and cannot reach a neighbour at an end of its network. (Linux before
//! 5.14 takes the all-zeros address for a broadcast too, and in IPv6 the routers answer it.) So a wider pool or range
//! keeps these addresses back for as long as the pod lives.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_bugs::planted;

use crate::index::intervals::Intervals;
use crate::index::pools::PoolEntry;
use crate::index::space::FamilyIndex;
use crate::index::state::State;
use crate::model::number::Span;
use crate::model::replay::Old;

/// The ends of an address's network. A link of one or two addresses has none.
pub(crate) fn of(address: IpNet) -> impl Iterator<Item = IpAddr> {
    let count = match address {
        _ if address.max_prefix_len() - address.prefix_len() < 2 => 0,
        IpNet::V4(_) => 2,
        IpNet::V6(_) => 1,
    };
    [address.network(), address.broadcast()].into_iter().take(count)
}

impl State {
    /// Whether a number is an end of a pod's network inside `cidr`. The ends of `cidr` itself depend on `whole_prefix`.
    pub(crate) fn is_inner_end(&self, index: &FamilyIndex, cidr: IpNet, number: u128) -> bool {
        planted!(GivesNetworkEnds => return false);
        if self.replays(Old::AssignsNetworkEnds) || !index.network_ends.contains_key(&number) {
            return false;
        }
        let Span { first, last, .. } = Span::of_net(cidr);
        // A pod may have got it before the narrower network was used.
        first < number && number < last && index.owners.get(number).is_none()
    }

    /// [`State::with_inner_ends`] for a stored pool.
    pub(crate) fn exclusions_of(&self, entry: &PoolEntry) -> Intervals {
        self.with_inner_ends(&entry.pool.spec.key.space, entry.pool.spec.cidr, &entry.exclude)
    }

    /// The exclusions of a pool or range with the network `cidr`, together with the ends that it keeps back.
    pub(crate) fn with_inner_ends(
        &self,
        space: &str,
        cidr: IpNet,
        exclude: &Intervals,
    ) -> Intervals {
        let (Span { family, first, last }, mut all) = (Span::of_net(cidr), exclude.clone());
        let Some(index) = self.family_index(space, family) else { return all };
        for (&end, _) in index.network_ends.range(first..=last) {
            if self.is_inner_end(index, cidr, end) {
                all.insert(end, end);
            }
        }
        all
    }
}
