//! What faults of the network share: the positions of hosts, links between them, and evidence from packet counters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;

use super::fault::Evidence;
use crate::lab::link::{Link, Port};
use crate::lab::rules::{Act, Rules};
use crate::lab::world::World;

/// Links in one direction, as the positions of sender and receiver.
pub(super) type Pairs = BTreeSet<(usize, usize)>;

/// How long to look for the leader. During other faults there may be none for long.
const FIND_LEADER: Duration = Duration::from_secs(3);

/// How long clients write while followers are cut off from the leader.
const FALL_BEHIND: Duration = Duration::from_millis(1_200);

/// The hosts of a run, by position.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hosts {
    /// The number of replicas, which have the first positions.
    pub(super) replicas: usize,
    /// The number of hosts for clients, which have the next positions.
    pub(super) clients: usize,
    /// The leader, if it is known.
    pub(super) leader: Option<usize>,
}

impl Hosts {
    /// The hosts, with the current leader.
    pub(super) async fn of(world: &World) -> Hosts {
        let leader = tokio::time::timeout(FIND_LEADER, world.cluster.leader()).await;
        Hosts {
            replicas: world.stage.replicas.len(),
            clients: world.stage.clients.len(),
            leader: leader.ok().and_then(Result::ok),
        }
    }

    /// The positions of the hosts for clients.
    pub(super) fn client_positions(&self) -> std::ops::Range<usize> {
        self.replicas..self.replicas + self.clients
    }
}

/// The links between each host of `one` and each of `other`, in both directions.
pub(super) fn between(one: &[usize], other: &[usize]) -> Pairs {
    let pairs = one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b)));
    pairs.flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

/// Converts positions to links.
pub(super) fn links(world: &World, pairs: &Pairs) -> Vec<Link> {
    let hosts = world.stage.replicas.iter().chain(&world.stage.clients);
    let ports: Vec<Port> = hosts.map(Port::from).collect();
    pairs
        .iter()
        .map(|(from, to)| Link { from: ports[*from].clone(), to: ports[*to].clone() })
        .collect()
}

/// Cuts followers off from the leader, and returns when they lack acknowledged entries. They do so until the rules
/// end. A pause would not do: the entries would wait in their sockets, and arrive even after the leader's death.
pub(super) async fn leave_behind(
    world: &World,
    leader: usize,
    followers: &[usize],
) -> Result<Rules> {
    let rules = Rules::begin(links(world, &between(&[leader], followers)), Act::Drop).await?;
    tokio::time::sleep(FALL_BEHIND).await;
    Ok(rules)
}

/// Describes links, both directions as one.
pub(super) fn described(links: &[Link]) -> Vec<String> {
    let mut described = Vec::new();
    for (i, link) in links.iter().enumerate() {
        let back = links.iter().position(|other| other.from == link.to && other.to == link.from);
        match back {
            None => described.push(link.to_string()),
            Some(back) if i < back => {
                described.push(format!("{} and {}", link.from.host, link.to.host));
            }
            Some(_) => {}
        }
    }
    described
}

/// The evidence of packet counters.
pub(super) fn counted(done: &str, links: &[(Link, u64)]) -> Evidence {
    let all: u64 = links.iter().map(|(_, packets)| packets).sum();
    let some = links.iter().filter(|(_, packets)| *packets > 0);
    let each: Vec<String> = some.map(|(link, packets)| format!("{link}: {packets}")).collect();
    let text = format!("{all} packets {done} ({})", each.join(", "));
    Evidence { in_force: all > 0, text }
}

/// The evidence of a partition. It was in force if two replicas lost packets in every direction that was cut between
/// them. Lost packets of clients do not count.
pub(super) fn partitioned(links: &[(Link, u64)], replicas: &[String]) -> Evidence {
    let mut pairs: BTreeMap<[&str; 2], bool> = BTreeMap::new();
    for (link, packets) in links {
        let mut pair = [link.from.host.as_str(), link.to.host.as_str()];
        if pair.iter().all(|host| replicas.iter().any(|replica| replica == host)) {
            pair.sort_unstable();
            *pairs.entry(pair).or_insert(true) &= *packets > 0;
        }
    }
    let evidence = counted("dropped", links);
    Evidence { in_force: pairs.into_values().any(|lost| lost), ..evidence }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn link(from: &str, to: &str) -> Link {
        let port = |host: &str| Port {
            host: host.to_owned(),
            interface: format!("v-{host}"),
            address: Ipv4Addr::LOCALHOST,
        };
        Link { from: port(from), to: port(to) }
    }

    #[test]
    fn both_directions_of_a_link_are_described_as_one() {
        let links = [link("a", "b"), link("a", "c"), link("b", "a")];
        assert_eq!(described(&links), ["a and b", "a to c"]);
    }

    #[test]
    fn a_partition_needs_lost_packets_of_replicas_in_each_cut_direction() {
        let replicas = ["a", "b", "c"].map(str::to_owned);
        let partitioned = |links: &[(Link, u64)]| partitioned(links, &replicas).in_force;
        let both = [(link("a", "b"), 3), (link("b", "a"), 2)];
        assert!(partitioned(&both));
        assert!(
            !partitioned(&[(link("a", "b"), 3), (link("b", "a"), 0)]),
            "packets were lost in one of two directions"
        );
        assert!(partitioned(&[(link("a", "b"), 3)]), "only one direction was cut");
        let clients = [(link("a", "b"), 0), (link("b", "a"), 0), (link("x", "a"), 9)];
        assert!(!partitioned(&clients), "only a client lost packets");
        let follower = [(link("a", "c"), 0), (link("c", "a"), 0)];
        assert!(
            partitioned(&[both.to_vec(), follower.to_vec()].concat()),
            "followers send each other nothing"
        );
        let only_out =
            [(link("b", "a"), 4), (link("a", "b"), 0), (link("b", "c"), 4), (link("c", "b"), 0)];
        assert!(!partitioned(&only_out), "only packets of the isolated replica were lost");
        let mute = [(link("b", "a"), 4), (link("b", "c"), 0)];
        assert!(partitioned(&mute), "one replica cannot send to two others, and tries only one");
    }

    #[test]
    fn a_fault_without_affected_packets_was_not_in_force() {
        let none = counted("dropped", &[(link("a", "b"), 0)]);
        assert_eq!(none, Evidence { in_force: false, text: "0 packets dropped ()".to_owned() });
        let some = counted("dropped", &[(link("a", "b"), 0), (link("b", "a"), 3)]);
        assert_eq!(
            some,
            Evidence { in_force: true, text: "3 packets dropped (b to a: 3)".to_owned() }
        );
    }
}
