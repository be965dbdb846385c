//! The definitions and ranges that must move together.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;

use super::HandoverError;
use super::spans::Spans;
use crate::foreign::{DefinedRange, Definition, Inventory, IpPool};

/// The network of one handover.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SharedRange {
    pub(crate) space: String,
    pub(crate) net: IpNet,
}

impl SharedRange {
    pub(crate) fn covers(&self, defined: &DefinedRange) -> bool {
        self.space == defined.space && self.net.contains(&defined.net)
    }

    pub(crate) fn overlaps(&self, defined: &DefinedRange) -> bool {
        self.space == defined.space && overlap(self.net, defined.net)
    }

    pub(crate) fn has(&self, space: &str, address: IpAddr) -> bool {
        self.space == space && self.net.contains(&address)
    }
}

pub(crate) fn overlap(one: IpNet, other: IpNet) -> bool {
    one.contains(&other) || other.contains(&one)
}

/// Some definitions, with all that share addresses with them, also through a third one.
pub(crate) struct Scope<'a> {
    pub(crate) inventory: &'a Inventory,
    /// By name.
    pub(crate) definitions: Vec<&'a Definition>,
    /// Sorted. They do not overlap.
    pub(crate) ranges: Vec<SharedRange>,
}

impl<'a> Scope<'a> {
    /// Without names, starts from all definitions of one IPAM type.
    pub(crate) fn named_or_all(
        inventory: &'a Inventory,
        names: &[String],
        ipam_type: &'static str,
    ) -> Result<Scope<'a>, HandoverError> {
        let definitions = if names.is_empty() {
            let all = inventory.definitions.iter();
            all.filter(|one| one.ipam_type == ipam_type && !one.ranges.is_empty()).collect()
        } else {
            names.iter().map(|name| named(inventory, name)).collect::<Result<Vec<_>, _>>()?
        };
        if definitions.is_empty() {
            return Err(HandoverError::NoneOfType(ipam_type));
        }
        Scope::around(inventory, definitions)
    }

    pub(crate) fn of(inventory: &'a Inventory, name: &str) -> Result<Scope<'a>, HandoverError> {
        Scope::around(inventory, vec![named(inventory, name)?])
    }

    fn around(
        inventory: &'a Inventory,
        mut next: Vec<&'a Definition>,
    ) -> Result<Scope<'a>, HandoverError> {
        let (mut definitions, mut seen) = (Vec::new(), BTreeSet::new());
        let mut others: Vec<_> = inventory.definitions.iter().collect();
        while let Some(definition) = next.pop() {
            for range in &definition.ranges {
                if !seen.insert(SharedRange { space: range.space.clone(), net: range.net }) {
                    continue;
                }
                check_one_space(inventory, definition, range)?;
                let shares = |other: &DefinedRange| {
                    other.space == range.space && overlap(other.net, range.net)
                };
                let found: Vec<_>;
                (found, others) =
                    others.into_iter().partition(|other| other.ranges.iter().any(shares));
                next.extend(&found);
                definitions.extend(found);
            }
        }
        definitions.sort_by_cached_key(|definition| definition.meta.to_string());
        let mut ranges: Vec<_> = seen.into_iter().collect();
        ranges.dedup_by(|inner, outer| outer.has(&inner.space, inner.net.addr()));
        Ok(Scope { inventory, definitions, ranges })
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.definitions.iter().map(|definition| definition.meta.to_string()).collect()
    }

    /// Refuses definitions of which only some ranges are known.
    pub(crate) fn check_readable(&self) -> Result<(), HandoverError> {
        self.definitions
            .iter()
            .find_map(|one| Some(unfit(one, one.problem.as_ref()?)))
            .map_or(Ok(()), Err)
    }

    /// The addresses that the definitions of one of the two plugins give.
    pub(crate) fn given_by(&self, range: &SharedRange, whereabouts: bool) -> Spans {
        let users = self.users(range).filter(|(user, _)| user.is_whereabouts() == whereabouts);
        Spans::new(users.flat_map(|(_, defined)| defined.spans()))
    }

    pub(crate) fn check_movable(&self) -> Result<(), HandoverError> {
        self.check_readable()?;
        let why =
            "with node_slice_size, whereabouts ignores `exclude` and has a pool for each node";
        self.definitions.iter().find(|one| one.sliced).map_or(Ok(()), |one| Err(unfit(one, why)))
    }

    /// Whether new pods can get addresses of the range from whereabouts.
    pub(crate) fn whereabouts_gives(&self, range: &SharedRange) -> bool {
        self.users(range).any(|(definition, _)| definition.is_whereabouts())
    }

    pub(crate) fn users(
        &self,
        range: &SharedRange,
    ) -> impl Iterator<Item = (&'a Definition, &'a DefinedRange)> {
        let all = self
            .definitions
            .iter()
            .flat_map(|&one| one.ranges.iter().map(move |defined| (one, defined)));
        all.filter(|(_, defined)| range.covers(defined))
    }

    /// The pools with addresses of the range, including those of definitions that were changed or deleted.
    pub(crate) fn pools(&self, range: &SharedRange) -> impl Iterator<Item = &'a IpPool> {
        self.inventory.pools.iter().filter(|pool| overlap(pool.range.trunc(), range.net)).filter(
            |pool| match self.inventory.users(pool).next() {
                Some((_, defined)) => range.covers(defined),
                None => self.users(range).any(|(user, _)| user.network_name == pool.network_name),
            },
        )
    }

    /// The addresses for which whereabouts has an entry. It gives such an address to the next pod of the entry's name,
    /// whatever `exclude` says.
    pub(crate) fn recorded(&self, range: &SharedRange) -> Spans {
        Spans::of_addresses(
            self.pools(range).flat_map(|pool| &pool.entries).map(|entry| entry.address),
        )
    }

    /// Warnings about definitions that may belong to the scope.
    pub(crate) fn doubts(&self) -> impl Iterator<Item = String> {
        let unknown = self.inventory.definitions.iter();
        unknown.filter_map(|one| {
            let (name, problem) = (&one.meta, one.problem.as_ref()?);
            Some(format!(
                "warning: {name} is left out ({problem}). Make sure that it uses another range"
            ))
        })
    }
}

fn named<'a>(inventory: &'a Inventory, name: &str) -> Result<&'a Definition, HandoverError> {
    let definition =
        inventory.definition(name).ok_or_else(|| HandoverError::NoDefinition(name.to_owned()))?;
    if definition.ranges.is_empty() {
        let why = definition
            .problem
            .as_deref()
            .unwrap_or("it has no range in the notation of whereabouts");
        return Err(unfit(definition, why));
    }
    Ok(definition)
}

/// Definitions that share an IPPool must share an address space too.
fn check_one_space(
    inventory: &Inventory,
    definition: &Definition,
    range: &DefinedRange,
) -> Result<(), HandoverError> {
    let apart = inventory.definitions.iter().find(|other| {
        other.network_name == definition.network_name
            && (other.is_whereabouts() || other.overlapping != definition.overlapping)
            && other.ranges.iter().any(|other| other.net == range.net && other.space != range.space)
    });
    let Some(other) = apart else { return Ok(()) };
    let why = format!(
        "it shares the IPPool of {} with {}, but not the address space. Set enable_overlapping_ranges and space alike in both",
        range.net, other.meta
    );
    Err(unfit(definition, &why))
}

pub(crate) fn unfit(definition: &Definition, why: &str) -> HandoverError {
    HandoverError::Unfit { name: definition.meta.to_string(), why: why.to_owned() }
}
