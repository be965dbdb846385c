//! Checks for tests: recomputes every index and counter of the state from its records.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::command::PoolSpec;
use crate::number::{Family, Span, number};
use crate::space::kept_out;
use crate::state::{Corrupt, State};
use crate::types::ClusterTime;

/// An invariant that is violated: a bug in this crate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// The records cannot be loaded.
    #[error("the records are not a valid state")]
    Records(#[from] Corrupt),
    /// An index differs from what the records imply.
    #[error("index {0} does not match the records")]
    Index(&'static str),
    /// The intervals of taken addresses differ from the used and cooling addresses.
    #[error("taken {family} addresses of space {space} do not match the used and cooling ones")]
    Taken {
        /// Address space.
        space: String,
        /// `v4` or `v6`.
        family: &'static str,
    },
    /// A gateway that must not be handed out has an owner.
    #[error("gateway {address} of space {space} has an owner")]
    OwnedGateway {
        /// Address space.
        space: String,
        /// The gateway.
        address: IpAddr,
    },
    /// The counters of a pool are wrong.
    #[error("the counters of pool {0} are wrong")]
    Counters(crate::types::PoolKey),
    /// A limited pool or a subnet breaks a rule between pools.
    #[error("pool {0} {1}")]
    Layout(crate::types::PoolKey, &'static str),
    /// A cool-down or a fence is past its end.
    #[error("a cool-down or fence that ended at {0:?} is still there")]
    Overdue(ClusterTime),
}

impl State {
    /// Recomputes every index and counter and compares. Slow: for tests.
    ///
    /// # Errors
    /// The first invariant that is violated.
    pub fn check_invariants(&self) -> Result<(), Broken> {
        self.check_rebuilt()?;
        self.check_taken()?;
        self.check_counters()?;
        self.check_gateways()?;
        self.check_limited()?;
        let now = self.cluster.clock;
        let cooling_ends = self.cooling_ends.first().map(|(until, _)| *until);
        match cooling_ends.filter(|until| *until <= now) {
            Some(until) => Err(Broken::Overdue(until)),
            None if self.fences.due(now).is_some() => Err(Broken::Overdue(now)),
            None => Ok(()),
        }
    }

    fn check_rebuilt(&self) -> Result<(), Broken> {
        let rebuilt = State::from_records(self.records())?;
        let State {
            cluster,
            sum,
            pools,
            unclaimed,
            cursors,
            allocations,
            fences,
            nodes,
            labels,
            access,
            spaces,
            cooling_ends,
        } = &rebuilt;
        let same = [
            ("cluster", *cluster == self.cluster),
            ("digest", *sum == self.sum),
            ("pools", *pools == self.pools),
            ("unclaimed", *unclaimed == self.unclaimed),
            ("labels", *labels == self.labels),
            ("cursors", *cursors == self.cursors),
            ("allocations", *allocations == self.allocations),
            ("fences", *fences == self.fences),
            ("nodes", *nodes == self.nodes),
            ("access", *access == self.access),
            ("spaces", *spaces == self.spaces),
            ("cooling_ends", *cooling_ends == self.cooling_ends),
        ];
        match same.iter().find(|(_, same)| !same) {
            Some((index, _)) => Err(Broken::Index(index)),
            None => Ok(()),
        }
    }

    /// Computes the intervals independently of [`Intervals`](crate::intervals::Intervals).
    fn check_taken(&self) -> Result<(), Broken> {
        for (name, space) in &self.spaces {
            for (family, text) in [(Family::V4, "v4"), (Family::V6, "v6")] {
                let side = space.side(family);
                let mut numbers: BTreeMap<u128, ()> =
                    side.owners.iter().map(|(number, _)| (number, ())).collect();
                let twice = side.cooling.keys().any(|n| numbers.insert(*n, ()).is_some());
                let mut expected: Vec<(u128, u128)> = Vec::new();
                for number in numbers.into_keys() {
                    match expected.last_mut() {
                        Some((_, last)) if last.checked_add(1) == Some(number) => *last = number,
                        _ => expected.push((number, number)),
                    }
                }
                if twice || !side.taken.iter().eq(expected) {
                    return Err(Broken::Taken { space: name.clone(), family: text });
                }
            }
        }
        Ok(())
    }

    fn check_counters(&self) -> Result<(), Broken> {
        for (key, entry) in self.pools.ordered() {
            let net = Span::of_net(entry.pool.spec.cidr);
            let owned = |space: &crate::space::Space| {
                let side = space.side(net.family);
                let owned = side.owners.range(net.first..=net.last).count();
                (owned as u64, side.cooling.range(net.first..=net.last).count() as u64)
            };
            let counted = self.counters(key).map(|counters| (counters.allocated, counters.cooling));
            if counted != self.spaces.get(&key.space).map(owned) {
                return Err(Broken::Counters(key.clone()));
            }
        }
        Ok(())
    }

    /// Compares each limited pool and subnet with every other.
    fn check_limited(&self) -> Result<(), Broken> {
        let limited = self
            .pools
            .ordered()
            .values()
            .filter(|it| it.is_subnet || it.pool.spec.placement.is_limited());
        for entry in limited.clone() {
            let PoolSpec { key, cidr, placement, .. } = &entry.pool.spec;
            let broken = |rule| Err(Broken::Layout(key.clone(), rule));
            let parent = self.division_over(&entry.pool.spec);
            if parent.is_some_and(|it| !it.has_room_for(*cidr) || placement.nodes.len() > 1) {
                return broken("is not one subnet for one node");
            }
            for other in limited.clone().filter(|it| it.pool.spec.key.space == key.space) {
                let theirs = &other.pool.spec;
                let is_sibling = entry.is_subnet && theirs.placement.group == placement.group;
                if theirs.key == *key
                    || theirs.key.name == placement.group
                    || theirs.placement.group == key.name
                {
                    continue;
                }
                if is_sibling
                    && !placement.nodes.is_empty()
                    && placement.nodes == theirs.placement.nodes
                {
                    return broken("is the second subnet of its node");
                }
                let meets = |part: &Span| {
                    let mut all = other.parts().into_iter().filter(|it| it.family == part.family);
                    all.any(|it| it.intersection(part.first, part.last).is_some())
                };
                if is_sibling && theirs.cidr == *cidr || entry.parts().iter().any(meets) {
                    return broken("overlaps another limited pool");
                }
            }
        }
        Ok(())
    }

    fn check_gateways(&self) -> Result<(), Broken> {
        for entry in self.pools.ordered().values() {
            let space = &entry.pool.spec.key.space;
            let Some(address) = kept_out(&entry.pool) else { continue };
            let side = self.side(space, Family::of(address));
            if side.is_some_and(|side| side.owners.get(number(address)).is_some()) {
                return Err(Broken::OwnedGateway { space: space.clone(), address });
            }
        }
        Ok(())
    }
}
