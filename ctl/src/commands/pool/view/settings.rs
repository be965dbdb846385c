//! The settings of a pool.

use quorate_ctl_core::view::parts::{shown, some};
use quorate_ctl_core::view::placement::Placement;
use quorate_proto::v1;
use quorate_text::duration::duration_ms;
use quorate_text::words::{escape, or_dash};
use serde::Serialize;

/// Cool-down of a pool without one (see `PoolSpec.cool_down_ms`).
const DEFAULT_COOL_DOWN_MS: u64 = 30_000;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Route {
    dst: String,
    gw: Option<String>,
    mtu: Option<u32>,
    advmss: Option<u32>,
    priority: Option<u32>,
    table: Option<u32>,
    scope: Option<u32>,
}

#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Dns {
    nameservers: Vec<String>,
    domain: Option<String>,
    search: Vec<String>,
    options: Vec<String>,
}

/// What an operator can set.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Settings {
    pub(crate) space: String,
    pub(crate) name: String,
    pub(crate) cidr: String,
    first: Option<String>,
    last: Option<String>,
    exclude: Vec<String>,
    pub(super) gateway: Option<String>,
    allocate_gateway: bool,
    whole_prefix: bool,
    routes: Vec<Route>,
    dns: Dns,
    pub(super) order: &'static str,
    cool_down_ms: u64,
    pub(super) disabled: bool,
    #[serde(flatten)]
    pub(super) placement: Placement,
}

impl From<v1::PoolSpec> for Settings {
    fn from(spec: v1::PoolSpec) -> Settings {
        let order = match spec.order() {
            v1::Order::Unspecified | v1::Order::Lowest => "lowest",
            v1::Order::Sequential => "sequential",
        };
        let placement = Placement::from(&spec);
        let dns = spec.dns.unwrap_or_default();
        Settings {
            space: spec.space,
            name: spec.name,
            cidr: spec.cidr,
            first: some(spec.first),
            last: some(spec.last),
            exclude: spec.exclude,
            gateway: some(spec.gateway),
            allocate_gateway: spec.allocate_gateway,
            whole_prefix: spec.whole_prefix,
            routes: spec.routes.into_iter().map(Route::from).collect(),
            dns: Dns {
                nameservers: dns.nameservers,
                domain: some(dns.domain),
                search: dns.search,
                options: dns.options,
            },
            order,
            placement,
            cool_down_ms: spec.cool_down_ms.unwrap_or(DEFAULT_COOL_DOWN_MS),
            disabled: spec.disabled.unwrap_or_default(),
        }
    }
}

impl From<v1::Route> for Route {
    fn from(route: v1::Route) -> Route {
        Route {
            dst: route.dst,
            gw: some(route.gw),
            mtu: route.mtu,
            advmss: route.advmss,
            priority: route.priority,
            table: route.table,
            scope: route.scope,
        }
    }
}

impl Route {
    fn text(&self) -> String {
        let mut text = escape(&self.dst);
        if let Some(gw) = &self.gw {
            text.push_str(" via ");
            text.push_str(&escape(gw));
        }
        let numbers = [
            ("mtu", self.mtu),
            ("advmss", self.advmss),
            ("priority", self.priority),
            ("table", self.table),
            ("scope", self.scope),
        ];
        for (name, number) in numbers {
            if let Some(number) = number {
                text.push_str(&format!(" {name} {number}"));
            }
        }
        text
    }
}

fn list(items: &[String]) -> String {
    or_dash(&items.join(", "))
}

impl Settings {
    /// Each setting but space and name, for people.
    pub(crate) fn rows(&self) -> Vec<(&'static str, String)> {
        let placement = self.placement.rows().map(|(name, text)| (name, or_dash(&text)));
        self.rows_of_every_pool().into_iter().chain(placement).collect()
    }

    /// The same without the placement, which most pools do not have.
    pub(super) fn rows_of_every_pool(&self) -> Vec<(&'static str, String)> {
        let routes: Vec<String> = self.routes.iter().map(Route::text).collect();
        vec![
            ("Network", escape(&self.cidr)),
            ("First", shown(self.first.as_ref())),
            ("Last", shown(self.last.as_ref())),
            ("Excluded", list(&self.exclude)),
            ("Gateway", shown(self.gateway.as_ref())),
            ("Gateway assigned", self.allocate_gateway.to_string()),
            ("Whole prefix", self.whole_prefix.to_string()),
            ("Routes", list(&routes)),
            ("Name servers", list(&self.dns.nameservers)),
            ("Domain", shown(self.dns.domain.as_ref())),
            ("Search", list(&self.dns.search)),
            ("Resolver options", list(&self.dns.options)),
            ("Order", self.order.to_owned()),
            ("Cool-down", duration_ms(self.cool_down_ms)),
            ("Disabled", self.disabled.to_string()),
        ]
    }
}
