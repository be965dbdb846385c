//! The links that a partition cuts.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use crate::lab::world::World;
use crate::nemesis::network::{Hosts, Pairs, between};

/// The shape of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// The replicas are split into two parts. The leader and each host for clients are in either.
    Majority,
    /// The leader is cut off from the other replicas, but not from clients.
    Leader,
    /// One replica is cut off from all other hosts.
    One,
    /// Each replica reaches only its neighbours on a ring; with three replicas, on a chain.
    Ring,
    /// The replicas are split into two parts, and one replica reaches both. Each host for clients is in either part.
    Bridge,
    /// One replica cannot send to the others, or not receive from them.
    OneWay,
}

impl Shape {
    /// Chooses the links at random. The number of random choices does not depend on the leader, so that later faults
    /// of the schedule stay the same.
    ///
    /// If the leader is known, it always loses links, except with [`Shape::One`] and [`Shape::OneWay`]. Followers
    /// send each other hardly anything, so that a cut between them would have no effect.
    pub(super) fn cut(self, hosts: Hosts, rng: &mut StdRng) -> Pairs {
        let mut order: Vec<usize> = (0..hosts.replicas).collect();
        order.shuffle(rng);
        let place_leader = |order: &mut Vec<usize>, at: usize| {
            if let Some(now) = order.iter().position(|replica| Some(*replica) == hosts.leader) {
                order.swap(now, at);
            }
        };
        match self {
            Shape::Majority => {
                let in_minority = rng.random_bool(0.5);
                place_leader(&mut order, if in_minority { 0 } else { hosts.replicas - 1 });
                let majority = order.split_off(hosts.replicas / 2);
                halves(hosts, order, majority, rng)
            }
            Shape::Leader => {
                place_leader(&mut order, 0);
                between(&order[..1], &order[1..])
            }
            Shape::One => {
                let one = order.remove(0);
                order.extend(hosts.client_positions());
                between(&[one], &order)
            }
            Shape::Ring => {
                // On a chain, the leader is at an end.
                place_leader(&mut order, 0);
                ring(&order)
            }
            Shape::Bridge => {
                place_leader(&mut order, 0);
                // The last replica is the bridge.
                order.pop();
                let other = order.split_off(order.len() / 2);
                halves(hosts, order, other, rng)
            }
            Shape::OneWay => {
                let (of_leader, receives_nothing) = (rng.random_bool(0.5), rng.random_bool(0.5));
                if of_leader {
                    place_leader(&mut order, 0);
                }
                let others = order[1..].iter();
                others
                    .map(
                        |other| {
                            if receives_nothing { (*other, order[0]) } else { (order[0], *other) }
                        },
                    )
                    .collect()
            }
        }
    }
}

/// Cuts the links between two parts of the replicas. Each host for clients is in either part.
fn halves(hosts: Hosts, mut one: Vec<usize>, mut other: Vec<usize>, rng: &mut StdRng) -> Pairs {
    for client in hosts.client_positions() {
        if rng.random_bool(0.5) { one.push(client) } else { other.push(client) }
    }
    let mut cut = between(&one, &other);
    // Clients send each other nothing.
    cut.retain(|(from, to)| from.min(to) < &hosts.replicas);
    cut
}

/// Cuts all links except those between neighbours. On a ring of three all would be neighbours, so the first and the
/// last one are cut off from each other.
fn ring(order: &[usize]) -> Pairs {
    let closed = order.len() > 3;
    let mut cut = Pairs::new();
    for (i, a) in order.iter().enumerate() {
        for (j, b) in order.iter().enumerate().skip(i + 2) {
            let over_the_end = closed && j + 1 == order.len() && i == 0;
            if !over_the_end {
                cut.extend(between(&[*a], &[*b]));
            }
        }
    }
    cut
}

/// The names of the hosts for replicas.
pub(super) fn replicas(world: &World) -> Vec<String> {
    world.stage.replicas.iter().map(|host| host.name().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    /// Checks a shape for three and five replicas, for each leader and none, with many seeds.
    fn each(shape: Shape, check: impl Fn(Hosts, &Pairs)) {
        for replicas in [3, 5] {
            for leader in (0..replicas).map(Some).chain([None]) {
                for seed in 0..50 {
                    let hosts = Hosts { replicas, clients: 2, leader };
                    let cut = shape.cut(hosts, &mut StdRng::seed_from_u64(seed));
                    assert!(!cut.is_empty());
                    assert!(cut.iter().all(|(a, b)| a != b && a.max(b) < &(replicas + 2)));
                    check(hosts, &cut);
                }
            }
        }
    }

    fn symmetric(cut: &Pairs) {
        assert!(cut.iter().all(|(a, b)| cut.contains(&(*b, *a))), "{cut:?}");
    }

    /// The replicas that this host receives packets from, including itself.
    fn reached(hosts: Hosts, cut: &Pairs, by: usize) -> BTreeSet<usize> {
        (0..hosts.replicas).filter(|replica| !cut.contains(&(*replica, by))).collect()
    }

    /// The different sets of replicas that hosts reach.
    fn views(
        hosts: Hosts,
        cut: &Pairs,
        of: impl Iterator<Item = usize>,
    ) -> BTreeSet<BTreeSet<usize>> {
        of.map(|host| reached(hosts, cut, host)).collect()
    }

    #[test]
    fn a_split_has_a_minority_and_a_majority() {
        each(Shape::Majority, |hosts, cut| {
            symmetric(cut);
            let views = views(hosts, cut, 0..hosts.replicas + hosts.clients);
            let sizes: BTreeSet<usize> = views.iter().map(BTreeSet::len).collect();
            assert_eq!(views.len(), 2);
            assert_eq!(sizes, [hosts.replicas / 2, hosts.replicas / 2 + 1].into());
        });
    }

    #[test]
    fn the_leader_and_clients_are_on_either_side_of_a_split() {
        let mut seen = BTreeSet::new();
        for seed in 0..50 {
            let hosts = Hosts { replicas: 3, clients: 1, leader: Some(1) };
            let cut = Shape::Majority.cut(hosts, &mut StdRng::seed_from_u64(seed));
            seen.insert((reached(hosts, &cut, 1).len(), cut.contains(&(1, 3))));
        }
        assert_eq!(seen, [(1, true), (1, false), (2, true), (2, false)].into());
    }

    #[test]
    fn only_clients_reach_an_isolated_leader() {
        each(Shape::Leader, |hosts, cut| {
            symmetric(cut);
            assert_eq!(cut.len(), 2 * (hosts.replicas - 1));
            if let Some(leader) = hosts.leader {
                assert!(cut.iter().all(|(a, b)| *a == leader || *b == leader));
            }
            for client in hosts.client_positions() {
                assert_eq!(reached(hosts, cut, client).len(), hosts.replicas);
            }
        });
    }

    #[test]
    fn no_host_reaches_an_isolated_replica() {
        each(Shape::One, |hosts, cut| {
            symmetric(cut);
            assert_eq!(cut.len(), 2 * (hosts.replicas - 1 + hosts.clients));
            let alone = (0..hosts.replicas).filter(|i| reached(hosts, cut, *i).len() == 1);
            assert_eq!(alone.count(), 1);
        });
    }

    #[test]
    fn on_a_ring_each_replica_reaches_another_majority() {
        each(Shape::Ring, |hosts, cut| {
            symmetric(cut);
            let views = views(hosts, cut, 0..hosts.replicas);
            assert_eq!(views.len(), hosts.replicas, "{cut:?}");
            assert!(views.iter().all(|view| view.len() > hosts.replicas / 2), "{cut:?}");
            let all = views.iter().filter(|view| view.len() == hosts.replicas).count();
            assert_eq!(all, usize::from(hosts.replicas == 3));
        });
    }

    #[test]
    fn the_leader_always_loses_links() {
        for shape in [Shape::Majority, Shape::Leader, Shape::Ring, Shape::Bridge] {
            each(shape, |hosts, cut| {
                let Some(leader) = hosts.leader else { return };
                assert!(reached(hosts, cut, leader).len() < hosts.replicas, "{shape:?} {cut:?}");
            });
        }
    }

    #[test]
    fn a_bridge_reaches_all_and_every_other_host_one_part() {
        each(Shape::Bridge, |hosts, cut| {
            symmetric(cut);
            let bridges: Vec<usize> = (0..hosts.replicas)
                .filter(|i| reached(hosts, cut, *i).len() == hosts.replicas)
                .collect();
            assert_eq!(bridges.len(), 1);
            let others = (0..hosts.replicas + hosts.clients).filter(|i| !bridges.contains(i));
            let views = views(hosts, cut, others);
            assert_eq!(views.len(), 2);
            for view in views {
                assert_eq!(view.len(), hosts.replicas.div_ceil(2));
                assert!(view.contains(&bridges[0]));
            }
        });
    }

    #[test]
    fn one_way_cuts_one_replica_in_one_direction_only() {
        let deaf = std::cell::Cell::new(0);
        let mute = std::cell::Cell::new(0);
        each(Shape::OneWay, |hosts, cut| {
            assert_eq!(cut.len(), hosts.replicas - 1);
            assert!(cut.iter().all(|(a, b)| !cut.contains(&(*b, *a))));
            let senders: BTreeSet<usize> = cut.iter().map(|(a, _)| *a).collect();
            let receivers: BTreeSet<usize> = cut.iter().map(|(_, b)| *b).collect();
            if receivers.len() == 1 {
                deaf.set(deaf.get() + 1)
            } else {
                mute.set(mute.get() + 1)
            }
            assert_eq!(senders.len().min(receivers.len()), 1);
        });
        assert!(deaf.get() > 0 && mute.get() > 0);
    }

    #[test]
    fn later_random_numbers_do_not_depend_on_the_leader() {
        for shape in
            [Shape::Majority, Shape::Leader, Shape::One, Shape::Ring, Shape::Bridge, Shape::OneWay]
        {
            let after = |leader| {
                let mut rng = StdRng::seed_from_u64(7);
                shape.cut(Hosts { replicas: 5, clients: 2, leader }, &mut rng);
                rng.random::<u64>()
            };
            assert!((0..5).all(|leader| after(Some(leader)) == after(None)), "{shape:?}");
        }
    }
}
