//! The flags for the settings of a pool.

use std::net::IpAddr;
use std::time::Duration;

use clap::{Args, ValueEnum};
use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::parse::{self, OrNone};
use quorate_netconf::addresses::AddressSet;
use quorate_netconf::config::address::parse_cidr_or_ip;
use quorate_proto::v1;
use quorate_text::words::some_of;

use super::placement::PlacementFields;

/// Order in which free addresses are assigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Order {
    /// The lowest free address first
    Lowest,
    /// The next free address after the one assigned last, then from the beginning again
    Sequential,
}

/// Settings of a pool that can change. `None` and `[]` mean "not given"; an empty value clears the setting.
#[derive(Args, Clone, Debug, Default, PartialEq)]
pub(crate) struct PoolFields {
    /// First address that may be assigned
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    first: Option<OrNone<IpAddr>>,
    /// Last address that may be assigned
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    last: Option<OrNone<IpAddr>>,
    /// Address, network or range that is never assigned; repeat for more
    #[arg(long, value_parser = parse::exclusion, value_name = "ADDRESS|CIDR|FIRST-LAST")]
    exclude: Vec<parse::Exclusion>,
    /// Gateway of the pods, which no pod of the space gets as its address. For IPv6 it may be link-local, such as
    /// fe80::1
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    gateway: Option<OrNone<IpAddr>>,
    /// Assign the addresses of the gateway and of the routes' next hops too, for pods that are routers
    #[arg(
        long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
        value_name = "BOOL"
    )]
    allocate_gateway: Option<bool>,
    /// Assign the first and last address of the network too. Needed for /31, /32, /127 and /128
    #[arg(
        long, num_args = 0..=1, require_equals = true, default_missing_value = "true",
        value_name = "BOOL"
    )]
    whole_prefix: Option<bool>,
    /// Route for the pods, through the pool's gateway or another one; repeat for more
    #[arg(long, value_parser = parse::route, value_name = "CIDR[,GATEWAY]")]
    route: Vec<OrNone<parse::Route>>,
    /// Name server for the pods; repeat for more
    #[arg(long, value_parser = parse::address, value_name = "ADDRESS")]
    dns_nameserver: Vec<OrNone<IpAddr>>,
    /// Local domain for the pods
    #[arg(long, value_name = "DOMAIN")]
    dns_domain: Option<String>,
    /// Search domain for the pods; repeat for more
    #[arg(long, value_name = "DOMAIN")]
    dns_search: Vec<String>,
    /// Resolver option for the pods, such as ndots:2; repeat for more
    #[arg(long, value_name = "OPTION")]
    dns_option: Vec<String>,
    /// Order in which free addresses are assigned
    #[arg(long, value_enum)]
    order: Option<Order>,
    /// How long a released address stays unused before another pod gets it. With 0s, no address waits for a
    /// StatefulSet or virtual machine either [default: 30s]
    #[arg(long, value_parser = parse::duration, value_name = "DURATION")]
    cool_down: Option<Duration>,
    #[command(flatten)]
    placement: Box<PlacementFields>,
}

impl PoolFields {
    /// Whether no setting was given.
    pub(crate) fn is_empty(&self) -> bool {
        *self == PoolFields::default()
    }

    /// Applies the given settings to a pool's definition. A list must not open addresses that the old one has kept back,
    /// unless it also has the empty value.
    pub(crate) fn apply(self, spec: &mut v1::PoolSpec) -> Result<()> {
        let old_lists = [
            ("--exclude", self.exclude.iter().any(|it| it.0.is_empty()), spec.exclude.clone()),
            ("--route", self.route.iter().any(|it| it.0.is_none()), next_hops(spec)),
            (
                "--dns-nameserver",
                self.dns_nameserver.iter().any(|it| it.0.is_none()),
                name_servers(spec),
            ),
        ];
        let was_kept = kept_back(spec);
        self.set(spec)?;
        let opened = was_kept.without(&kept_back(spec)).within(&addresses([&spec.cidr]));
        for (flag, is_cleared, mut lost) in old_lists {
            lost.retain(|it| !is_cleared && !addresses([it]).within(&opened).is_empty());
            if !lost.is_empty() {
                return Err(Opens { flag, lost: some_of(&lost) }.into());
            }
        }
        Ok(())
    }

    fn set(self, spec: &mut v1::PoolSpec) -> Result<()> {
        set_address(&mut spec.first, self.first);
        set_address(&mut spec.last, self.last);
        set_address(&mut spec.gateway, self.gateway);
        set(&mut spec.allocate_gateway, self.allocate_gateway);
        set(&mut spec.whole_prefix, self.whole_prefix);
        if !self.exclude.is_empty() {
            spec.exclude = self.exclude.into_iter().flat_map(|given| given.0).collect();
        }
        if !self.route.is_empty() {
            spec.routes = self.route.into_iter().filter_map(|given| given.0).map(route).collect();
        }
        let mut dns = spec.dns.take().unwrap_or_default();
        if !self.dns_nameserver.is_empty() {
            dns.nameservers =
                self.dns_nameserver.into_iter().filter_map(|given| given.0).map(text).collect();
        }
        set(&mut dns.domain, self.dns_domain);
        set_list(&mut dns.search, self.dns_search);
        set_list(&mut dns.options, self.dns_option);
        spec.dns = (dns != v1::Dns::default()).then_some(dns);
        match self.order {
            Some(Order::Lowest) => spec.set_order(v1::Order::Lowest),
            Some(Order::Sequential) => spec.set_order(v1::Order::Sequential),
            None => {}
        }
        if let Some(cool_down) = self.cool_down {
            // Fits: it was parsed from a `u64` of milliseconds.
            spec.cool_down_ms = Some(u64::try_from(cool_down.as_millis()).unwrap_or(u64::MAX));
        }
        self.placement.apply(spec)
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "nothing was changed: {flag} replaces the whole list, so pods would get {lost}. Repeat the entries that should stay, \
     or add {flag} '' to drop them"
)]
pub(super) struct Opens {
    pub(super) flag: &'static str,
    pub(super) lost: String,
}

impl PartError for Opens {}

fn addresses<'a>(texts: impl IntoIterator<Item = &'a String>) -> AddressSet {
    AddressSet::of(texts.into_iter().filter_map(|text| parse_cidr_or_ip(text)))
}

fn next_hops(spec: &v1::PoolSpec) -> Vec<String> {
    spec.routes.iter().map(|route| route.gw.clone()).collect()
}

fn name_servers(spec: &v1::PoolSpec) -> Vec<String> {
    spec.dns.as_ref().map(|dns| dns.nameservers.clone()).unwrap_or_default()
}

/// The addresses that a pool's lists and its gateway name.
fn kept_back(spec: &v1::PoolSpec) -> AddressSet {
    addresses(
        spec.exclude
            .iter()
            .chain(&next_hops(spec))
            .chain(&name_servers(spec))
            .chain([&spec.gateway]),
    )
}

fn set<T>(field: &mut T, given: Option<T>) {
    if let Some(value) = given {
        *field = value;
    }
}

fn set_address(field: &mut String, given: Option<OrNone<IpAddr>>) {
    set(field, given.map(|address| address.0.map(text).unwrap_or_default()));
}

fn set_list(field: &mut Vec<String>, given: Vec<String>) {
    if !given.is_empty() {
        *field = given.into_iter().filter(|item| !item.is_empty()).collect();
    }
}

fn text(address: IpAddr) -> String {
    address.to_string()
}

fn route(route: parse::Route) -> v1::Route {
    v1::Route {
        dst: route.dst.to_string(),
        gw: route.gw.map(text).unwrap_or_default(),
        ..v1::Route::default()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{PoolFields, v1};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        fields: PoolFields,
    }

    /// Changes a pool that excludes 10.0.0.0/28, has a route through 10.0.0.99, and the name server 10.0.0.53.
    fn update(flags: &[&str]) -> Result<v1::PoolSpec, String> {
        let mut spec = v1::PoolSpec { cidr: "10.0.0.0/24".into(), ..Default::default() };
        for flags in [
            &[
                "--exclude=10.0.0.0/28",
                "--route=10.9.0.0/16,10.0.0.99",
                "--dns-nameserver=10.0.0.53",
                "--per-node=26",
                "--exclude-indexes=2-5",
            ],
            flags,
        ] {
            let line = Line::parse_from(["update"].iter().chain(flags));
            line.fields.apply(&mut spec).map_err(|error| error.to_string())?;
        }
        Ok(spec)
    }

    #[test]
    fn a_list_opens_addresses_only_with_the_empty_value() {
        for (flag, value, lost, old) in [
            ("--exclude", "10.0.0.200", "10.0.0.0/28", "10.0.0.0/28"),
            ("--exclude", "10.0.0.0/29", "10.0.0.0/28", "10.0.0.0/28"),
            ("--route", "0.0.0.0/0", "10.0.0.99", "10.9.0.0/16,10.0.0.99"),
            ("--dns-nameserver", "10.0.0.54", "10.0.0.53", "10.0.0.53"),
            ("--exclude-indexes", "9", "position 2 of each subnet", "2-5"),
            ("--exclude-indexes", "1-4", "position 5 of each subnet", "5"),
        ] {
            let refusal = update(&[flag, value]).unwrap_err();
            assert!(refusal.contains(&format!("pods would get {lost}.")), "{refusal}");
            update(&[flag, value, flag, old]).unwrap();
            update(&[flag, value, flag, ""]).unwrap();
        }
    }

    #[test]
    fn a_list_that_keeps_all_addresses_back_needs_nothing_more() {
        assert_eq!(update(&["--exclude=10.0.0.0/27"]).unwrap().exclude, ["10.0.0.0/27"]);
        update(&["--route=0.0.0.0/0", "--gateway=10.0.0.99"]).unwrap();
    }
}
