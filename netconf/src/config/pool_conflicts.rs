//! Warns of addresses that pods must not get by this configuration, but could get from a stored pool.
//!
//! A request can exclude such addresses from its own ranges (`reserved`), but not from a stored pool. Only the
//! cluster knows whether the pool excludes them itself. So `quorate validate` warns of each one, and an ADD only if
//! its container got one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::Addressing;
use super::address::{parse_cidr, parse_ip};
use super::range::{first_host, is_link_local, meet, same_family};
use super::remark::Remark;
use super::reserved::PoolConflicts;

impl Addressing {
    /// Warnings about all addresses that the configured pools might assign against this configuration.
    pub fn pool_warnings(&self) -> Vec<Remark> {
        let choices = || self.slots.iter().flat_map(|slot| &slot.choices);
        let pools: Vec<&str> = choices().filter_map(pool_name).collect();
        let (names, name) = match pools.as_slice() {
            [] => return Vec::new(),
            [pool] => ((*pool).to_owned(), *pool),
            pools => (pools.join(" or "), "NAME"),
        };
        // An address in one of the ranges is already excluded there.
        let ranges: Vec<IpNet> = choices().filter_map(range_net).collect();
        let is_elsewhere = |net: IpNet| !ranges.iter().any(|range| meet(*range, net));
        let PoolConflicts { addresses, exclude, .. } = &self.pool_conflicts;
        let mut seen = BTreeSet::new();
        let mut remarks = Vec::new();
        for (field, ip) in addresses {
            if !is_link_local(*ip) && is_elsewhere((*ip).into()) && seen.insert(*ip) {
                let reserve = self.reserve(&ip.to_string());
                let text = format!(
                    "may be assigned to a pod, because this key does not affect pool {names}: run {reserve}, unless the \
                     pool already excludes it"
                );
                remarks.push(Remark::warning(field, text).of(ip));
            }
        }
        let exclude: Vec<IpNet> =
            exclude.iter().copied().filter(|net| is_elsewhere(*net)).collect();
        if !exclude.is_empty() {
            let text = format!(
                "does not affect pool {names}: run {}, unless the pool already excludes it",
                self.exclude(name, &exclude)
            );
            remarks.push(Remark::warning("ipam.exclude", text).of(joined(&exclude)));
        }
        remarks
    }

    /// The address that the bridge plugin takes in the network of an assigned address, if it is the gateway and gets none.
    pub fn bridge_address(&self, given: &v1::Address) -> Option<IpAddr> {
        let net = self.pool_conflicts.bridge.and(parse_cidr(&given.cidr))?;
        let has_gateway = !given.gateway.is_empty()
            || self.gateway.is_some_and(|gateway| same_family(net, gateway));
        first_host(net.trunc()).filter(|_| !has_gateway)
    }

    /// A warning if a pool has assigned an address that pods must not get by this configuration.
    pub fn warning_of_given(&self, given: &v1::Address) -> Option<Remark> {
        let net = parse_cidr(&given.cidr)?;
        let (ip, pool) = (net.addr(), given.pool.as_str());
        let mut choices = self.slots.iter().flat_map(|slot| &slot.choices);
        // If a pool assigns its own gateway, that is on purpose: a pod is the router.
        if !choices.any(|choice| pool_name(choice) == Some(pool))
            || parse_ip(&given.gateway) == Some(ip)
        {
            return None;
        }
        let PoolConflicts { addresses, exclude, .. } = &self.pool_conflicts;
        let named =
            addresses.iter().find(|(_, other)| *other == ip).map(|(field, _)| field.as_str());
        let (field, remedy) = if let Some(field) = named {
            (field, self.reserve(&ip.to_string()))
        } else if exclude.iter().any(|out| out.contains(&ip)) {
            let exclude: Vec<IpNet> =
                exclude.iter().copied().filter(|out| meet(net, *out)).collect();
            ("ipam.exclude", self.exclude(pool, &exclude))
        } else {
            return None;
        };
        let text = format!(
            "reserves {ip}, but does not affect pool {pool}, which assigned it to this container: run {remedy}, then \
             recreate the pod"
        );
        Some(Remark::warning(field, text))
    }

    /// The command that reserves an address in all pools of the space. `pool update --gateway` would be refused while
    /// a pod has the address.
    pub fn reserve(&self, address: &str) -> String {
        format!("`quoratectl reservation create {address}{}`", self.space_flag())
    }

    /// The command that excludes networks from one pool. Others may assign addresses of them.
    fn exclude(&self, pool: &str, exclude: &[IpNet]) -> String {
        let flags: String = exclude.iter().map(|net| format!(" --exclude {net}")).collect();
        let space = self.space_flag();
        format!(
            "`quoratectl pool update {pool}{space}{flags}` (repeat the pool's own exclusions, because this replaces them)"
        )
    }

    fn space_flag(&self) -> String {
        match self.space.as_str() {
            "" | DEFAULT_SPACE => String::new(),
            space => format!(" --space {space}"),
        }
    }
}

fn joined(nets: &[IpNet]) -> String {
    nets.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

fn pool_name(choice: &v1::PoolChoice) -> Option<&str> {
    match choice.choice.as_ref()? {
        v1::pool_choice::Choice::Pool(name) => Some(name),
        v1::pool_choice::Choice::Range(_) => None,
    }
}

fn range_net(choice: &v1::PoolChoice) -> Option<IpNet> {
    match choice.choice.as_ref()? {
        v1::pool_choice::Choice::Pool(_) => None,
        v1::pool_choice::Choice::Range(range) => parse_cidr(&range.cidr),
    }
}
