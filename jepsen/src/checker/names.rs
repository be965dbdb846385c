//! Steady addresses (G12) in the workload `names`. Its pool never fills, and a name returns only after its DEL has
//! succeeded. So each name has one address for the whole run, which no other pod gets.

use std::collections::{BTreeMap, BTreeSet};

use super::{FINDINGS, Finding, Subject, Verdict, counts};
use crate::history::call::{Answer, Call};
use crate::history::operation::Operation;

/// Checks that each name keeps its first address.
pub fn check(subject: Subject<'_>) -> Verdict {
    let mut adds = Vec::new();
    for operation in subject.operations {
        if let (Call::Allocate { owner, .. }, Some(Answer::Allocate { revision, addresses, .. })) =
            (&operation.call, operation.answer())
        {
            adds.push((revision, operation, owner, addresses.join(", ")));
        }
    }
    adds.sort_by_key(|(revision, ..)| *revision);
    let (mut by_name, mut by_address) = (BTreeMap::new(), BTreeMap::new());
    let (mut findings, mut returns) = (ended_by_others(subject.operations), 0);
    for (_, add, owner, address) in &adds {
        if let Some((name, first)) =
            by_address.get(address).filter(|(name, _)| Some(*name) != owner.identity())
        {
            findings.push(Finding::of(
                "G12",
                format!("{owner} got {address}, the address of {name}"),
                &[*first, add],
            ));
        }
        let Some(name) = owner.identity() else { continue };
        by_address.entry(address).or_insert((name, *add));
        let (had, first) = *by_name.entry(name).or_insert((address, *add));
        returns += u64::from(first.index != add.index);
        if had != address {
            findings.push(Finding::of(
                "G12",
                format!("{name} had {had}, and got {address}"),
                &[first, add],
            ));
        }
    }
    findings.truncate(FINDINGS);
    Verdict::of("names", findings, counts([("returns", returns)]))
}

/// Finds pods that had lost their address before their first DEL, which follows a successful ADD.
fn ended_by_others(operations: &[Operation]) -> Vec<Finding> {
    let mut deleted = BTreeSet::new();
    let lost = operations.iter().filter(|operation| operation.may_count()).filter_map(|operation| {
        let Call::Release { owner, .. } = &operation.call else { return None };
        let had_none = matches!(operation.answer(), Some(Answer::Release { addresses, .. }) if addresses.is_empty());
        (deleted.insert(owner) && had_none).then(|| Finding::of("G7", format!("{owner} lost its address before its DEL"), &[operation]))
    });
    lost.collect()
}

#[cfg(test)]
mod tests {
    use crate::checker::tests::history::History;

    #[test]
    fn a_name_has_one_address_that_no_other_pod_gets() {
        for (next, address, broken) in [
            ("db-0.2", "10.0.0.1", &[][..]),
            ("db-0.2", "10.0.0.2", &["G12"]),
            ("other", "10.0.0.1", &["G12"]),
        ] {
            let history = History::new()
                .add((1, 2), "db-0.1", 1, "10.0.0.1")
                .del((3, 4), "db-0.1", 2, &["10.0.0.1"])
                .add((5, 6), next, 3, address);
            assert_eq!(history.guarantees(super::check), broken);
        }
    }

    #[test]
    fn each_launcher_pod_has_the_address_until_its_own_del() {
        let mut history = History::new()
            .add((1, 2), "vm0.1", 1, "10.0.0.1")
            .add((3, 4), "vm0.2", 2, "10.0.0.1")
            .del((5, 6), "vm0.1", 3, &["10.0.0.1"]);
        assert!(history.guarantees(crate::checker::ownership::check).is_empty());
        history = history.del((7, 8), "vm0.2", 4, &[]);
        assert_eq!(history.guarantees(super::check), ["G7"]);
    }
}
