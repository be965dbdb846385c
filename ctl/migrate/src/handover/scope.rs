//! The definitions and ranges that must move together.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_netconf::addresses::AddressSet;

use super::HandoverError;
use crate::foreign::{DefinedRange, Definition, Inventory, IpPool, OtherPool};

/// The network of one handover.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SharedRange {
    pub(crate) space: String,
    pub(crate) net: IpNet,
}

impl SharedRange {
    fn of(defined: &DefinedRange) -> SharedRange {
        SharedRange { space: defined.space.clone(), net: defined.net }
    }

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

/// The ranges of definitions, by the widest range that contains them.
type Users<'a> = BTreeMap<SharedRange, Vec<(&'a Definition, &'a DefinedRange)>>;

/// Some definitions, with all that share addresses with them, also through a third one.
pub(crate) struct Scope<'a> {
    pub(crate) inventory: &'a Inventory,
    /// By name.
    pub(crate) definitions: Vec<&'a Definition>,
    /// Sorted. They do not overlap.
    pub(crate) ranges: Vec<SharedRange>,
    users: Users<'a>,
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
        let (all, mut users) = (all_users(inventory), Users::new());
        let mut definitions = BTreeMap::new();
        while let Some(definition) = next.pop() {
            if definitions.insert(definition.meta.to_string(), definition).is_some() {
                continue;
            }
            for defined in &definition.ranges {
                let widest = all.range(..=SharedRange::of(defined)).next_back();
                if let Some((range, found)) = widest.filter(|(one, _)| !users.contains_key(one)) {
                    next.extend(found.iter().map(|&(user, _)| user));
                    users.insert(range.clone(), found.clone());
                }
            }
        }
        let (definitions, ranges) =
            (definitions.into_values().collect(), users.keys().cloned().collect());
        let scope = Scope { inventory, definitions, ranges, users };
        scope.check_spaces()?;
        Ok(scope)
    }

    /// Refuses if Quorate would not keep the addresses of one IPPool in one address space.
    fn check_spaces(&self) -> Result<(), HandoverError> {
        let mut checked = BTreeSet::new();
        for &(definition, defined) in self.users.values().flatten() {
            check_name(definition)?;
            let name = &definition.network_name;
            if !checked.insert((name, definition.overlapping, &defined.space, defined.net)) {
                continue;
            }
            let unnamed = self.inventory.sharing("", defined.net).map(|(other, _)| other);
            unnamed
                .filter(|other| {
                    other.other_pool.as_ref().is_some_and(|it| it.network_name == *name)
                })
                .try_for_each(check_name)?;
            check_one_space(self.inventory, definition, defined)?;
        }
        Ok(())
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
    pub(crate) fn given_by(&self, range: &SharedRange, whereabouts: bool) -> AddressSet {
        let users = self.users(range).filter(|(user, _)| user.is_whereabouts() == whereabouts);
        AddressSet::union(users.map(|(_, defined)| defined.addresses()))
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
        self.users.get(range).into_iter().flatten().copied()
    }

    /// The pools with addresses of the range, including those of definitions that were changed or deleted.
    pub(crate) fn pools(&self, range: &SharedRange) -> impl Iterator<Item = &'a IpPool> {
        let (mut names, mut others) = (BTreeSet::new(), BTreeSet::new());
        for (user, _) in self.users(range) {
            names.insert(&user.network_name);
            others.extend(user.other_pool.as_ref().map(|other| &other.network_name));
        }
        let inventory = self.inventory;
        let is_ours = |pool: &&IpPool| {
            others.contains(&pool.network_name)
                || inventory.users(pool).next().is_none_or(|(_, defined)| range.covers(defined))
        };
        let pools = names.union(&others).flat_map(|name| inventory.pools_over(name, range.net));
        Vec::from_iter(pools.filter(is_ours)).into_iter()
    }

    /// The addresses for which whereabouts has an entry. It gives such an address to the next pod of the entry's name,
    /// whatever `exclude` says.
    pub(crate) fn recorded(&self, range: &SharedRange) -> AddressSet {
        AddressSet::of(self.pools(range).flat_map(|pool| &pool.entries).map(|entry| entry.address))
    }

    /// The networks that an earlier run has excluded in the definitions of a range.
    pub(crate) fn added(&self, range: &SharedRange) -> Vec<IpNet> {
        let added = self.users(range).flat_map(|(_, defined)| &defined.added).copied();
        Vec::from_iter(added.filter(|net| range.net.contains(net)).collect::<BTreeSet<_>>())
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

/// Two networks overlap only if one contains the other, and the wider one sorts first.
fn all_users(inventory: &Inventory) -> Users<'_> {
    let definitions = inventory.definitions.iter();
    let mut all: Vec<_> =
        definitions.flat_map(|one| one.ranges.iter().map(move |defined| (one, defined))).collect();
    all.sort_by_key(|&(_, defined)| (&defined.space, defined.net));
    let mut users = Users::new();
    for (definition, defined) in all {
        match users.last_entry().filter(|last| last.key().covers(defined)) {
            Some(mut last) => last.get_mut().push((definition, defined)),
            None => drop(users.insert(SharedRange::of(defined), vec![(definition, defined)])),
        }
    }
    users
}

/// The plugin reads `whereabouts.conf` too, so a name there would put new pods into another space than the import.
fn check_name(definition: &Definition) -> Result<(), HandoverError> {
    let other = definition.other_pool.as_ref().filter(|other| !other.network_name.is_empty());
    let Some(OtherPool { name, network_name, .. }) = other else { return Ok(()) };
    let why = format!(
        "it has no network_name, but whereabouts seems to use the IPPool {name} for it, so the name comes from \
         whereabouts.conf on the nodes. Add \"network_name\": \"{network_name}\" to its ipam section. If that pool is \
         left from an earlier network, end its pods and delete it"
    );
    Err(unfit(definition, &why))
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
    let apart = inventory.sharing(&definition.network_name, range.net).find(|(other, defined)| {
        (other.is_whereabouts() || other.overlapping != definition.overlapping)
            && defined.space != range.space
    });
    let Some((other, _)) = apart else { return Ok(()) };
    let why = format!(
        "it shares the IPPool of {} with {}, but not the address space. Set enable_overlapping_ranges and space alike in both",
        range.net, other.meta
    );
    Err(unfit(definition, &why))
}

pub(crate) fn unfit(definition: &Definition, why: &str) -> HandoverError {
    HandoverError::Unfit { name: definition.meta.to_string(), why: why.to_owned() }
}
