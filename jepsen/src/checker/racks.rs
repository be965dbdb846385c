//! Limited pools and subnets (G16) in the workload `racks`, in the order of the log. A change with an unknown outcome
//! may have taken effect at any time after it began.

use std::collections::BTreeMap;

use super::model::pools::{Assignable, Range};
use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::{Answer, Call, Limit, Pool, Revision};
use crate::history::operation::{Operation, Outcome};
use crate::history::owner::Owner;

/// A new address.
#[derive(Clone, Copy)]
struct Given<'a> {
    add: &'a Operation,
    revision: Revision,
    owner: &'a Owner,
    /// The names that the ADD has for it.
    slot: &'a [String],
    address: &'a str,
}

/// Checks each new address of a limited pool.
pub fn check(subject: Subject<'_>) -> Verdict {
    let is_change = |one: &&Operation| one.may_count() && one.call.owner().is_none();
    let changes: Vec<&Operation> = subject.operations.iter().filter(is_change).collect();
    let mut subnets = Subnets::default();
    let (mut findings, mut by_label, mut in_subnets, mut excluded) = (Vec::new(), 0, 0, 0);
    for given in new_addresses(subject.operations) {
        let Some((pool, limit)) = limited_pool(&changes, given.address) else { continue };
        let Given { owner, address, .. } = given;
        let mut proof = vec![given.add];
        let is_named = given.slot.contains(&pool.name);
        let mut exclude = pool.exclude.iter().filter_map(|net| Range::of_network(net));
        let is_excluded = exclude.any(|net| net.contains(address));
        let has_prefix = |prefix| given.slot.iter().any(|it| it.ends_with(&format!("/{prefix}")));
        let problem = match limit {
            _ if is_excluded && is_named => Some("excludes it".to_owned()),
            Limit::Node(node) => (owner.node() != node).then(|| format!("is only for {node}")),
            Limit::Namespace(only) => {
                (owner.namespace() != only).then(|| format!("is only for the namespace {only}"))
            }
            Limit::Rack(rack) => {
                by_label += 1;
                let is_there = may_be_in(&changes, given, rack);
                (!is_there).then(|| format!("is only for rack {rack}, and the node was not there"))
            }
            // A range with the network of a subnet counts as that subnet.
            Limit::Subnets(prefix) if !is_named && !has_prefix(prefix) => {
                excluded += u64::from(is_excluded);
                (!is_excluded).then(|| "gives its addresses only through subnets".to_owned())
            }
            Limit::Subnets(prefix) => {
                in_subnets += 1;
                subnets.add(&changes, given, *prefix).map(|earlier| {
                    proof.push(earlier.add);
                    let Given { owner, address, .. } = earlier;
                    format!("has given {address} to {owner}, and that subnet was not deleted")
                })
            }
        };
        let what = |problem| format!("{owner} got {address}, but {} {problem}", pool.name);
        findings.extend(problem.map(|problem| Finding::of("G16", what(problem), &proof)));
    }
    findings.truncate(FINDINGS);
    let counts = counts([
        ("addresses by label", by_label),
        ("addresses of subnets", in_subnets),
        ("addresses that the parent excludes", excluded),
        ("subnets that moved", subnets.moves),
    ]);
    Verdict::of("racks", findings, counts)
}

/// In the order of the log.
fn new_addresses(operations: &[Operation]) -> Vec<Given<'_>> {
    let mut all = Vec::new();
    for add in operations {
        if let (
            Call::Allocate { owner, slots, .. },
            Some(&Answer::Allocate { revision, ref addresses, fresh: true }),
        ) = (&add.call, add.answer())
        {
            let both = slots.iter().zip(addresses);
            all.extend(both.map(|(slot, address)| Given { add, revision, owner, slot, address }));
        }
    }
    all.sort_by_key(|given| given.revision);
    all
}

/// Pools are created before the first ADD, and do not change.
fn limited_pool<'a>(changes: &[&'a Operation], address: &str) -> Option<(&'a Pool, &'a Limit)> {
    changes.iter().find_map(|change| {
        let Call::CreatePool { pool } = &change.call else { return None };
        let limit = pool.limit.as_ref()?;
        let is_its = match limit {
            Limit::Subnets(_) => Range::of_network(&pool.cidr)?.contains(address),
            _ => Assignable::of(pool)?.contains(address),
        };
        is_its.then_some((pool, limit))
    })
}

/// Whether the node may have had this label when it got the address.
fn may_be_in(changes: &[&Operation], given: Given<'_>, wanted: &str) -> bool {
    let labellings = || {
        changes.iter().filter_map(|change| match &change.call {
            Call::Label { node, rack } if node == given.owner.node() => {
                Some((*change, rack.as_deref() == Some(wanted)))
            }
            _ => None,
        })
    };
    let done = labellings().filter_map(|(change, fits)| Some((change.answer()?.revision()?, fits)));
    let last = done.filter(|(revision, _)| *revision < given.revision).max();
    last.is_some_and(|(_, fits)| fits)
        || labellings().any(|(change, fits)| fits && is_open_before(change, given))
}

/// Whether a change has an unknown outcome, and may have taken effect before an address was given.
fn is_open_before(change: &Operation, given: Given<'_>) -> bool {
    matches!(change.outcome, Outcome::Unknown(_)) && Some(change.began) < given.add.ended
}

/// The last address of each subnet and of each node.
#[derive(Default)]
struct Subnets<'a> {
    by_subnet: BTreeMap<Range, Given<'a>>,
    by_node: BTreeMap<&'a str, (Range, Given<'a>)>,
    /// How often a subnet went to another node.
    moves: u64,
}

impl<'a> Subnets<'a> {
    /// Notes an address. Returns an earlier one that shows a subnet with two nodes, or a node with two subnets.
    fn add(&mut self, changes: &[&Operation], given: Given<'a>, prefix: u8) -> Option<Given<'a>> {
        let (node, subnet) =
            (given.owner.node(), Range::of_network(&format!("{}/{prefix}", given.address))?);
        let of_subnet = self.by_subnet.insert(subnet, given).filter(|it| it.owner.node() != node);
        let of_node = self.by_node.insert(node, (subnet, given)).filter(|(had, _)| *had != subnet);
        self.moves += u64::from(of_subnet.is_some());
        let may_be_deleted = |(subnet, earlier): &(Range, Given<'_>)| {
            changes.iter().any(|change| {
                let Call::DeletePool { pool } = &change.call else { return false };
                let revision = change.answer().and_then(Answer::revision);
                let is_between =
                    revision.is_some_and(|at| earlier.revision < at && at < given.revision);
                (is_between || is_open_before(change, given))
                    && Range::of_network(pool) == Some(*subnet)
            })
        };
        let mut earlier = of_subnet.map(|earlier| (subnet, earlier)).into_iter().chain(of_node);
        earlier.find(|one| !may_be_deleted(one)).map(|(_, earlier)| earlier)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::tests::history::{History, assigned, pool, revision};
    use crate::history::call::Stamp;

    fn limited(limit: Limit) -> History {
        let exclude = vec!["10.0.0.4/31".to_owned()];
        let limited = Pool { limit: Some(limit), exclude, ..pool("p", "10.0.0.0/24") };
        History::default().create((0, 0), 1, limited)
    }

    fn give(history: History, at: u64, (node, name): (&str, &str), address: &str) -> History {
        let call = Call::Allocate {
            owner: Owner::new(node, "net", &format!("c{at}"), "eth0"),
            slots: vec![vec![name.to_owned()]],
            requested: Vec::new(),
            stamp: Stamp { epoch: 1, at },
            pod: String::new(),
        };
        history.ok((at, at + 1), call, assigned(at, address))
    }

    fn label(rack: &str) -> Call {
        Call::Label { node: "n".to_owned(), rack: Some(rack.to_owned()) }
    }

    fn is_broken(history: &History) -> bool {
        history.guarantees(check) == ["G16"]
    }

    #[test]
    fn a_pool_gives_nothing_to_other_nodes_and_namespaces_also_not_through_a_range() {
        for (limit, name, broken) in [
            (Limit::Node("n".into()), "p", false),
            (Limit::Node("m".into()), "10.0.0.0/8", true),
            (Limit::Namespace("default".into()), "p", false),
            (Limit::Namespace("bank".into()), "p", true),
            (Limit::Subnets(29), "10.0.0.0/8", true),
        ] {
            assert_eq!(is_broken(&give(limited(limit), 5, ("n", name), "10.0.0.2")), broken);
        }
    }

    #[test]
    fn what_a_parent_excludes_is_for_wider_ranges_and_for_the_node_of_the_subnet() {
        for (asker, broken) in [
            (("n", "p"), true),
            (("m", "10.0.0.0/8"), false),
            (("n", "10.0.0.0/29"), false),
            (("m", "10.0.0.0/29"), true),
        ] {
            let first = give(limited(Limit::Subnets(29)), 5, ("n", "p"), "10.0.0.2");
            assert_eq!(is_broken(&give(first, 10, asker, "10.0.0.4")), broken, "{asker:?}");
        }
    }

    #[test]
    fn the_last_label_in_the_log_counts_or_one_that_may_have_arrived() {
        let labelled = |racks: &[(u64, &str)]| {
            let history = racks.iter().fold(limited(Limit::Rack("a".into())), |all, (at, rack)| {
                all.ok((*at, at + 1), label(rack), Answer::Label { revision: revision(*at) })
            });
            give(history, 10, ("n", "p"), "10.0.0.2")
        };
        assert!(!is_broken(&labelled(&[(2, "b"), (4, "a"), (12, "b")])));
        assert!(is_broken(&labelled(&[(2, "a"), (4, "b"), (12, "a")])));
        assert!(!is_broken(&labelled(&[]).unknown(3, label("a"))));
        assert!(is_broken(&labelled(&[]).unknown(20, label("a"))));
    }

    #[test]
    fn a_subnet_and_its_node_stay_together_until_it_is_deleted() {
        let first = || give(limited(Limit::Subnets(29)), 5, ("n", "p"), "10.0.0.2");
        let deleted = |at| {
            let call = Call::DeletePool { pool: "10.0.0.0/29".to_owned() };
            first().ok((at, at + 1), call, Answer::DeletePool { revision: revision(at) })
        };
        for (node, address) in [("m", "10.0.0.3"), ("n", "10.0.0.10")] {
            assert!(is_broken(&give(first(), 10, (node, "p"), address)));
            assert!(is_broken(&give(deleted(3), 10, (node, "p"), address)));
            assert!(!is_broken(&give(deleted(7), 10, (node, "p"), address)));
        }
        assert!(!is_broken(&give(first(), 10, ("m", "p"), "10.0.0.10")));
    }
}
