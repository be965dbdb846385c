//! Which links a fault affects.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use strum::VariantArray;

use super::super::network::{Hosts, Pairs, between};

/// A set of links. Each choice includes links of the leader, so that there are packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub(super) enum Extent {
    /// All links between replicas.
    Replicas,
    /// From one replica to the other replicas. Half of the time it is the leader.
    Sent,
    /// From the other replicas to one replica.
    Received,
    /// All links of one replica, including those to clients.
    One,
    /// All links between clients and replicas.
    Clients,
}

impl Extent {
    /// A random choice.
    pub(super) fn random(rng: &mut StdRng) -> Extent {
        *Extent::VARIANTS.choose(rng).unwrap_or(&Extent::Replicas)
    }

    /// The links. The number of random choices does not depend on the leader.
    pub(super) fn pairs(self, hosts: Hosts, rng: &mut StdRng) -> Pairs {
        let replicas: Vec<usize> = (0..hosts.replicas).collect();
        let clients: Vec<usize> = hosts.client_positions().collect();
        let (any, of_leader) = (rng.random_range(0..hosts.replicas), rng.random_bool(0.5));
        let one = hosts.leader.filter(|_| of_leader).unwrap_or(any);
        let others: Vec<usize> = replicas.iter().copied().filter(|i| *i != one).collect();
        match self {
            Extent::Replicas => {
                between(&replicas, &replicas).into_iter().filter(|(a, b)| a != b).collect()
            }
            Extent::Sent => others.iter().map(|other| (one, *other)).collect(),
            Extent::Received => others.iter().map(|other| (*other, one)).collect(),
            Extent::One => between(&[one], &[others, clients].concat()),
            Extent::Clients => between(&clients, &replicas),
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn pairs(extent: Extent) -> Pairs {
        let hosts = Hosts { replicas: 3, clients: 2, leader: Some(0) };
        let mut rng = StdRng::seed_from_u64(1);
        extent.pairs(hosts, &mut rng)
    }

    #[test]
    fn each_choice_has_its_links() {
        let sizes: Vec<_> = Extent::VARIANTS.iter().map(|extent| pairs(*extent).len()).collect();
        assert_eq!(sizes, [6, 2, 2, 8, 12]);
        for &extent in Extent::VARIANTS {
            assert!(pairs(extent).iter().all(|(a, b)| a != b && a.min(b) < &3), "{extent:?}");
        }
    }

    #[test]
    fn sent_and_received_are_opposite_directions() {
        let sent = pairs(Extent::Sent);
        let turned: Pairs = sent.iter().map(|(a, b)| (*b, *a)).collect();
        assert_eq!(turned, pairs(Extent::Received));
    }

    #[test]
    fn every_choice_occurs() {
        let mut rng = StdRng::seed_from_u64(3);
        let chosen: Vec<Extent> = (0..100).map(|_| Extent::random(&mut rng)).collect();
        assert!(Extent::VARIANTS.iter().all(|extent| chosen.contains(extent)));
    }
}
