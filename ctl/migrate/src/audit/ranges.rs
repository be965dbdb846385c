//! Judges the ranges of whereabouts: how full they are, and which of them overlap.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;

use ipnet::IpNet;
use quorate_text::words::some_of;

use super::mentions::ByAddress;
use super::owners;
use super::problem::Problem;
use super::report::{AuditFinding, RangeUsage};
use super::sets::{self, overlapping};
use super::show::Show;
use crate::foreign::{Definition, Inventory};

/// One range of a definition.
type Side<'a> = (&'a Definition, IpNet);

/// Counts for each definition, because those that share a pool can have different bounds.
pub(super) fn usage(
    inventory: &Inventory,
    by_address: &ByAddress<'_>,
    show: &Show,
    findings: &mut Vec<AuditFinding>,
) -> Vec<RangeUsage> {
    let mut taken: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for ((scope, address), mentions) in &by_address.by_address {
        if !mentions.entries.is_empty() || mentions.reservation.is_some() {
            taken.entry(*scope).or_default().push(*address);
        }
    }
    let mut groups: BTreeMap<_, Vec<&Definition>> = BTreeMap::new();
    for one in inventory.definitions.iter().filter(|one| one.is_whereabouts() && !one.sliced) {
        for range in &one.ranges {
            let key = (one.network_name.as_str(), range.net, range.addresses());
            groups.entry(key).or_default().push(one);
        }
    }
    let taken = |name, net| taken.get(&by_address.scope(name, net)).map_or(&[][..], Vec::as_slice);
    let (mut rows, mut pools) = (Vec::new(), BTreeMap::new());
    for pool in &inventory.pools {
        pools.insert((pool.network_name.as_str(), pool.range.trunc()), pool);
        let is_undefined = !pool.entries.is_empty() && inventory.users(pool).next().is_none();
        if pool.slice_of.is_some() || is_undefined {
            let names = vec![format!("pool {}", pool.meta.name)];
            let taken = taken(&pool.network_name, pool.defined_net());
            let row = sets::usage(&sets::whole(pool.range), names, pool.range.to_string(), taken);
            findings.extend(row.finding().map(|finding| finding.shown_by([show.pool(pool)])));
            rows.push(row);
        }
    }
    for ((name, net, addresses), definitions) in groups {
        let names = definitions.iter().map(|one| one.meta.to_string()).collect();
        let row = sets::usage(&addresses, names, net.to_string(), taken(name, net));
        findings.extend(row.finding().map(|finding| {
            finding
                .shown_by(definitions.first().map(|one| show.definition(&one.meta)))
                .shown_by(pools.get(&(name, net)).map(|pool| show.pool(pool)))
        }));
        rows.push(row);
    }
    rows
}

/// Finds definitions that assign the same addresses and record them in different places, and the
/// duplicates that this has caused.
pub(super) fn overlaps(
    inventory: &Inventory,
    by_address: &ByAddress<'_>,
    show: &Show,
) -> Vec<AuditFinding> {
    let mut by_name: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut by_link: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for definition in &inventory.definitions {
        for range in &definition.ranges {
            let set = (sets::assigned(definition, range), (definition, range.net));
            if let Some(link) = definition.link.as_ref().filter(|_| definition.is_whereabouts()) {
                by_link.entry(link).or_default().push(set.clone());
            }
            by_name.entry(&definition.network_name).or_default().push(set);
        }
    }
    let store = |(one, net): &Side<'_>| one.is_whereabouts().then_some((*net, one.sliced));
    let named = by_name.values().flat_map(|sets| overlapping(sets, |a, b| store(a) != store(b)));
    let linked = by_link
        .values()
        .flat_map(|sets| overlapping(sets, |a, b| a.0.network_name != b.0.network_name));
    let (mut findings, mut compared) = (Vec::new(), BTreeSet::new());
    for [&(a, of_a), &(b, of_b)] in named.chain(linked) {
        let (kind, why) = verdict(a, b);
        let detail = format!("{} ({of_a}) and {} ({of_b}): {why}", a.meta, b.meta);
        let commands = [show.definition(&a.meta), show.definition(&b.meta)];
        findings.push(AuditFinding::new(kind, detail).about([&a.meta, &b.meta]).shown_by(commands));
        let scopes =
            [by_address.scope(&a.network_name, of_a), by_address.scope(&b.network_name, of_b)];
        if kind == Problem::Overlap && a.network_name == b.network_name && scopes[0] != scopes[1] {
            // Of two networks that overlap, the inner one sorts last.
            compared.insert((scopes, of_a.max(of_b)));
        }
    }
    for (scopes, net) in compared {
        findings.extend(owners::across(inventory, by_address, show, scopes, net));
    }
    findings
}

fn verdict(a: &Definition, b: &Definition) -> (Problem, &'static str) {
    let is_one_link = a.link.is_some() && a.link == b.link;
    match (a.overlapping, b.overlapping) {
        _ if a.ipam_type != b.ipam_type => {
            (Problem::Overlap, "one uses Quorate, which is safe only during `quoratectl takeover`")
        }
        _ if a.network_name != b.network_name => {
            (Problem::Overlap, "they have the same master, but their network_name differs")
        }
        (true, true) => (Problem::SharedRange, "only the reservations keep their addresses apart"),
        (false, false) if !is_one_link => (
            Problem::SharedRange,
            "enable_overlapping_ranges is false in both, so their networks must not be connected",
        ),
        _ => (Problem::Overlap, "enable_overlapping_ranges is false in at least one of them"),
    }
}

/// Names the objects that the audit cannot judge.
pub(super) fn unchecked(
    inventory: &Inventory,
    by_address: &ByAddress<'_>,
    show: &Show,
) -> Vec<AuditFinding> {
    let mut findings = Vec::new();
    let undefined =
        "it is missing, so its pods were compared with every range that has their addresses";
    let unknown = "pods show no address on it and have no record, so they may have any";
    let both = [(&by_address.undefined, undefined), (&by_address.unknown, unknown)];
    for ((network, pods), why) in both.iter().flat_map(|(all, why)| all.iter().zip(repeat(why))) {
        let detail = format!("definition {network}: {why} ({})", some_of(pods));
        let finding = AuditFinding::new(Problem::Unchecked, detail).about([network]);
        findings.push(finding.shown_by(pods.first().map(|pod| show.pod(pod))));
    }
    let mut note = |kind, meta, why: &str, command| {
        let finding = AuditFinding::new(Problem::Unchecked, format!("{kind} {meta}: {why}"));
        findings.push(finding.about([meta]).shown_by([command]));
    };
    for Definition { meta, problem, other_pool, .. } in &inventory.definitions {
        if let Some(other) = other_pool {
            let cause = match other.network_name.as_str() {
                "" => "whereabouts before 0.6.2 ignores its network_name".to_owned(),
                name => format!("the network_name {name} seems to come from whereabouts.conf"),
            };
            let why = format!("whereabouts uses the pool {} for it: {cause}", other.name);
            note("definition", meta, &why, show.definition(meta));
        }
        if let Some(problem) = problem {
            note("definition", meta, problem, show.definition(meta));
        }
    }
    for pool in &inventory.pools {
        if let Some(key) = pool.invalid.first() {
            let why = format!("keys such as {key:?} are not an offset in its range");
            note("pool", &pool.meta, &why, show.pool(pool));
        }
        if !pool.entries.is_empty() && inventory.users(pool).next().is_none() {
            note("pool", &pool.meta, "no definition has its range", show.pool(pool));
        }
    }
    for one in inventory.reservations.iter().filter(|one| one.address.is_none()) {
        note("reservation", &one.meta, "its name contains no address", show.reservation(one));
    }
    findings
}
