//! Judges each address of whereabouts: it must have one owner, and a record that names this owner.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_netconf::addresses::AddressSet;

use super::mentions::{ByAddress, Mentions, Scope, User};
use super::problem::Problem;
use super::report::AuditFinding;
use super::sets;
use super::show::Show;
use crate::foreign::{DefinedRange, Definition, Inventory, Phase};

/// One address that is being judged.
struct Case<'a> {
    inventory: &'a Inventory,
    show: &'a Show,
    address: IpAddr,
    mentions: &'a Mentions<'a>,
}

/// What the definitions of one scope give.
#[derive(Default)]
struct Supply {
    given: AddressSet,
    /// What those give that do not look at the reservations.
    unreserved: AddressSet,
    gateways: BTreeSet<IpAddr>,
}

fn supplies<'a>(
    inventory: &'a Inventory,
    by_address: &ByAddress<'a>,
) -> BTreeMap<Scope<'a>, Supply> {
    let mut ranges: BTreeMap<Scope<'_>, Vec<_>> = BTreeMap::new();
    for definition in inventory.definitions.iter().filter(|one| one.is_whereabouts()) {
        for range in &definition.ranges {
            let scope = by_address.scope(&definition.network_name, range.net);
            ranges.entry(scope).or_default().push((definition, range));
        }
    }
    let supply = |all: &[(&Definition, &DefinedRange)]| {
        let addresses =
            |(definition, range): &(&Definition, &DefinedRange)| sets::assigned(definition, range);
        Supply {
            given: AddressSet::union(all.iter().map(addresses)),
            unreserved: AddressSet::union(
                all.iter().filter(|(one, _)| !one.overlapping).map(addresses),
            ),
            gateways: all.iter().filter_map(|(_, range)| range.gateway).collect(),
        }
    };
    ranges.into_iter().map(|(scope, all)| (scope, supply(&all))).collect()
}

pub(super) fn check<'a>(
    inventory: &'a Inventory,
    by_address: &ByAddress<'a>,
    show: &Show,
) -> Vec<AuditFinding> {
    let unread =
        inventory.definitions.iter().filter(|it| it.is_whereabouts() && it.problem.is_some());
    let without_ranges: BTreeSet<_> = unread.map(|one| one.network_name.as_str()).collect();
    let (supplies, nothing) = (supplies(inventory, by_address), Supply::default());
    let mut findings = Vec::new();
    for (&(scope, address), mentions) in &by_address.by_address {
        let case = Case { inventory, show, address, mentions };
        // The record of an address in use is never called leaked: it keeps new pods away from it.
        if mentions.pods.is_empty() {
            findings.extend(case.leaked());
            continue;
        }
        let supply = supplies.get(&scope).unwrap_or(&nothing);
        let is_reserved =
            mentions.reservation.is_some_and(|it| mentions.pods.contains_key(&*it.pod));
        let can_be_given = match is_reserved {
            true => supply.unreserved.contains(address),
            false => without_ranges.contains(scope.0) || supply.given.contains(address),
        };
        findings.extend(case.duplicate().or_else(|| case.unrecorded(can_be_given)));
        // A definition of one address is the usual way to run a router in a pod.
        let is_accident = |user: &User<'_>| user.is_certain && !user.is_fixed;
        if mentions.needs_entry
            && supply.gateways.contains(&address)
            && mentions.pods.values().any(is_accident)
        {
            findings.push(case.in_use(Problem::Gateway));
        }
    }
    findings
}

/// The duplicates in `net` between two scopes that should have been one.
pub(super) fn across<'a>(
    inventory: &Inventory,
    by_address: &ByAddress<'a>,
    show: &Show,
    [a, b]: [Scope<'a>; 2],
    net: IpNet,
) -> Vec<AuditFinding> {
    let of_a = by_address.by_address.range((a, net.network())..=(a, net.broadcast()));
    let found = of_a.filter(|(_, one)| !one.pods.is_empty()).filter_map(|(&(_, address), one)| {
        let other =
            by_address.by_address.get(&(b, address)).filter(|other| !other.pods.is_empty())?;
        let mut both = one.clone();
        both.entries.extend(&other.entries);
        both.pods.extend(&other.pods);
        Case { inventory, show, address, mentions: &both }.duplicate()
    });
    found.collect()
}

impl Case<'_> {
    fn duplicate(&self) -> Option<AuditFinding> {
        let users = || self.mentions.pods.values();
        if owners(users()) < 2 {
            return None;
        }
        let is_certain =
            owners(users().filter(|user| user.is_certain && !user.pod.terminating)) > 1;
        Some(self.in_use(if is_certain { Problem::Duplicate } else { Problem::PossibleDuplicate }))
    }

    fn unrecorded(&self, can_be_given: bool) -> Option<AuditFinding> {
        let Mentions { entries, pods, needs_entry, .. } = self.mentions;
        let fits = |pod: &str| pod.is_empty() || pods.contains_key(pod);
        if !needs_entry || entries.iter().any(|(_, entry)| fits(&entry.pod)) {
            return None;
        }
        // The DEL of a terminating pod removes its entry before the pod disappears.
        let is_at_risk = can_be_given && pods.values().any(|user| !user.pod.terminating);
        Some(self.in_use(if is_at_risk { Problem::Unrecorded } else { Problem::Unmanaged }))
    }

    /// Says who uses the address, and for whom it is recorded.
    fn in_use(&self, kind: Problem) -> AuditFinding {
        let Mentions { entries, pods, reservation, .. } = self.mentions;
        let users: Vec<String> = pods.values().map(|user| describe(user, self.address)).collect();
        let mut records = Vec::new();
        let mut commands: Vec<String> = pods.keys().map(|pod| self.show.pod(pod)).collect();
        for (pool, entry) in entries {
            let owner = if entry.pod.is_empty() { &entry.container_id } else { &entry.pod };
            records.push(format!("pool {} records it for {owner}", pool.meta.name));
            commands.push(self.show.entry(pool, entry));
        }
        if entries.is_empty() {
            records.push("no pool records it".to_owned());
            commands.extend(pods.values().map(|user| self.show.entries_of(&user.pod.meta)));
            records
                .extend(reservation.map(|one| format!("a reservation keeps it for {}", one.pod)));
        }
        let unknown: BTreeSet<_> = pods.values().filter_map(|user| user.unknown_network).collect();
        records.extend(unknown.iter().map(|network| {
            format!(
                "the definition {network} is unknown, so first check that it is on the same link"
            )
        }));
        let detail = format!("is used by {}; {}", users.join(" and "), records.join("; "));
        AuditFinding::at(kind, self.address, &detail).about(pods.keys()).shown_by(commands)
    }

    fn leaked(&self) -> Vec<AuditFinding> {
        let Mentions { entries, reservation, .. } = self.mentions;
        let shows_reservation = reservation.map(|one| self.show.reservation(one));
        let mut findings = Vec::new();
        for (pool, entry) in entries {
            let commands = [Some(self.show.entry(pool, entry)), shows_reservation.clone()];
            let finding = self.left_by(&entry.pod, &format!("in pool {}", pool.meta.name));
            findings.extend(finding.map(|one| one.shown_by(commands.into_iter().flatten())));
        }
        if let Some(reservation) = reservation.filter(|_| entries.is_empty()) {
            let pod = self.inventory.pods.get(&reservation.pod);
            if !pod.is_some_and(|pod| pod.may_have(self.address, "")) {
                let finding = self.left_by(&reservation.pod, "in a reservation only");
                findings.extend(finding.map(|one| one.shown_by(shows_reservation)));
            }
        }
        findings
    }

    /// The finding for a record whose pod does not use the address.
    fn left_by(&self, name: &str, place: &str) -> Option<AuditFinding> {
        if name.is_empty() {
            let detail = format!("is recorded {place} without a pod's name, and no pod shows it");
            return Some(AuditFinding::at(Problem::Unchecked, self.address, &detail));
        }
        let state = match self.inventory.pods.get(name) {
            None if self.inventory.may_lack(name) => {
                let detail = format!(
                    "is recorded {place} for {name}, which is not in the files; they may be incomplete"
                );
                let finding = AuditFinding::at(Problem::Unchecked, self.address, &detail);
                return Some(finding.about([name]).shown_by([self.show.pod(name)]));
            }
            None => "does not exist",
            // Its next ADD takes the entry over, or its DEL removes it.
            Some(pod) if pod.phase == Phase::Starting || pod.terminating => return None,
            Some(pod) if pod.phase == Phase::Finished => "has finished",
            Some(_) => "now has other addresses",
        };
        let detail = format!("is recorded {place} for {name}, which {state}");
        let finding = AuditFinding::at(Problem::Leaked, self.address, &detail);
        Some(finding.about([name]).shown_by([self.show.pod(name)]))
    }
}

/// Counts pods. The launcher pods of a migrating virtual machine count as one.
fn owners<'a>(users: impl Iterator<Item = &'a User<'a>>) -> usize {
    users.map(|user| user.pod.workload()).collect::<BTreeSet<_>>().len()
}

fn describe(User { pod, .. }: &User<'_>, address: IpAddr) -> String {
    let state = match pod.phase {
        _ if pod.terminating => " (terminating)",
        Phase::Starting => " (starting)",
        _ if !pod.has(address) => " (which does not show it)",
        Phase::Running | Phase::Finished => "",
    };
    format!("{} on {}{state}", pod.meta, pod.node)
}
