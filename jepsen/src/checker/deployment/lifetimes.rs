//! Periods in which pods certainly had the address that the plugin printed.

use std::collections::BTreeMap;

use crate::history::call::{Answer, Call};
use crate::history::event::Nanos;
use crate::history::operation::{Operation, Outcome};

/// The period in which a pod had its address.
#[derive(Clone, Copy, Debug)]
pub struct Lifetime<'a> {
    /// Its successful ADD.
    pub add: &'a Operation,
    /// Addresses that the ADD printed.
    pub addresses: &'a [String],
    /// End of the ADD.
    pub from: Nanos,
    /// Start of the first DEL.
    pub until: Nanos,
}

/// All lifetimes, ordered by ADD. An ADD that ended after the DEL had started does not count.
pub fn lifetimes(operations: &[Operation]) -> Vec<Lifetime<'_>> {
    let mut ends: BTreeMap<&str, Nanos> = BTreeMap::new();
    for (operation, owner, _) in plugin(operations, "DEL") {
        let first = ends.entry(owner).or_insert(operation.began);
        *first = operation.began.min(*first);
    }
    let mut lifetimes = Vec::new();
    for (add, owner, _) in plugin(operations, "ADD") {
        let Outcome::Ok(Answer::Plugin { addresses, .. }) = &add.outcome else { continue };
        let Some(from) = add.ended else { continue };
        let until = ends.get(owner).copied().unwrap_or(Nanos::MAX);
        if from < until {
            lifetimes.push(Lifetime { add, addresses, from, until });
        }
    }
    lifetimes
}

/// Plugin calls with a given verb, with their owner and pod.
pub fn plugin<'a>(
    operations: &'a [Operation],
    wanted: &'static str,
) -> impl Iterator<Item = (&'a Operation, &'a str, &'a str)> {
    operations.iter().filter_map(move |operation| match &operation.call {
        Call::Plugin { verb, owner, pod } if verb == wanted => {
            Some((operation, owner.0.as_str(), pod.as_str()))
        }
        _ => None,
    })
}

/// Pairs of pods that certainly had the same address at the same time.
pub fn duplicates<'a>(lifetimes: &[Lifetime<'a>]) -> Vec<(&'a str, Lifetime<'a>, Lifetime<'a>)> {
    let mut owners: BTreeMap<&str, Vec<Lifetime<'_>>> = BTreeMap::new();
    let mut found = Vec::new();
    for lifetime in lifetimes {
        for address in lifetime.addresses {
            let before = owners.entry(address).or_default();
            let other =
                before.iter().find(|old| old.from < lifetime.until && lifetime.from < old.until);
            found.extend(other.map(|old| (address.as_str(), *old, *lifetime)));
            before.push(*lifetime);
        }
    }
    found
}

/// Listings that started after all plugin calls were over, with the number of addresses in each.
pub fn listings_after(operations: &[Operation]) -> Vec<(&Operation, usize)> {
    let end = |operation: &Operation| operation.ended.unwrap_or(operation.began);
    let calls = ["ADD", "DEL"].into_iter().flat_map(|verb| plugin(operations, verb));
    let last = calls.map(|(operation, ..)| end(operation)).max().unwrap_or_default();
    operations
        .iter()
        .filter(|operation| operation.began >= last)
        .filter_map(|operation| match &operation.outcome {
            Outcome::Ok(Answer::List { owners, .. }) => Some((operation, owners.len())),
            _ => None,
        })
        .collect()
}
