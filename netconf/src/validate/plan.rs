//! What an ADD of a network would do.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use serde_json::{Value, json};

use crate::addresses::Span;
use crate::cni::Version;
use crate::cni::result::{AddResult, Dns};
use crate::config::address::{parse_cidr, parse_ip};
use crate::config::probe::When;
use crate::config::range::Rules;
use crate::config::{Addressing, Network, settings, usable};

/// See the module.
#[derive(Clone, Debug)]
pub struct Plan {
    /// `cniVersion`.
    pub version: Version,
    /// The pod gets one address from each.
    pub slots: Vec<Slot>,
    /// Static addresses, routes and DNS, which are copied into the result.
    pub result: AddResult,
    /// Addresses that the configuration requests.
    pub requested: Vec<IpAddr>,
    /// `args.cni.among`, in words. Empty without a set.
    pub among: String,
    /// `identity`.
    pub identity: crate::config::identity::Configured,
    /// `liveMigration`.
    pub live_migration: bool,
    /// `probe`.
    pub probe: When,
    /// Time limit of an ADD, if configured.
    pub add: Option<Duration>,
    /// Time limit of a DEL, if configured.
    pub del: Option<Duration>,
    /// Path of the node file.
    pub node_file: PathBuf,
    /// Endpoints that replace those of the node file.
    pub endpoints: Vec<String>,
    /// Certificate files that replace the node file's: CA, certificate, key.
    pub certificates: Option<[PathBuf; 3]>,
    /// Whether a full pool makes STATUS fail.
    pub status_on_exhaustion: bool,
    /// Log file; `None` for stderr.
    pub log_file: Option<PathBuf>,
}

/// The source of one address.
#[derive(Clone, Debug)]
pub struct Slot {
    /// Address space.
    pub space: String,
    /// Pools and ranges, tried in this order.
    pub choices: Vec<Choice>,
}

/// A pool or a range.
#[derive(Clone, Debug)]
pub enum Choice {
    /// Name of a stored pool. Only the cluster knows its addresses.
    Pool(String),
    /// A range of the configuration.
    Range {
        /// The range as the request contains it.
        range: v1::InlineRange,
        /// First and last address, before exclusions.
        usable: Option<Span>,
        /// Number of addresses without exclusions and gateways.
        count: u128,
    },
}

impl Plan {
    /// The plan for a parsed configuration.
    pub fn of(network: Network, addressing: Addressing) -> Plan {
        let space = |slot: &v1::Slot| match (slot.space.as_str(), addressing.space.as_str()) {
            ("", "") => DEFAULT_SPACE.to_owned(),
            ("", space) | (space, _) => space.to_owned(),
        };
        let gateways: Vec<IpAddr> = addressing
            .slots
            .iter()
            .flat_map(|slot| &slot.choices)
            .filter_map(|choice| match choice.choice.as_ref()? {
                v1::pool_choice::Choice::Range(range) => parse_ip(&range.gateway),
                v1::pool_choice::Choice::Pool(_) => None,
            })
            .collect();
        let slot = |slot: &v1::Slot| Slot {
            space: space(slot),
            choices: slot.choices.iter().filter_map(|c| Choice::of(c, &gateways)).collect(),
        };
        Plan {
            version: network.version,
            slots: addressing.slots.iter().map(slot).collect(),
            result: AddResult {
                ips: addressing.fixed,
                routes: addressing.routes,
                dns: addressing.dns,
            },
            among: addressing.among.to_string(),
            requested: addressing.requested,
            identity: addressing.identity,
            live_migration: addressing.live_migration,
            probe: addressing.probe.when,
            add: network.add_timeout,
            del: network.del_timeout,
            node_file: network
                .node_file
                .unwrap_or_else(|| Path::new(settings::NODE_FILE).to_owned()),
            endpoints: network.servers.endpoints.iter().map(ToString::to_string).collect(),
            certificates: network.servers.tls.map(|tls| [tls.ca, tls.certificate, tls.key]),
            status_on_exhaustion: network.status_on_exhaustion,
            log_file: network.log_file,
        }
    }

    /// A requested address that no range can provide, and why. The rule is that of the cluster: each requested
    /// address takes the first remaining slot that contains it. If there are stored pools, only the cluster can
    /// decide.
    pub fn misplaced(&self) -> Option<(IpAddr, &'static str)> {
        let mut slots: Vec<&Slot> = self.slots.iter().collect();
        let ranges = || self.slots.iter().flat_map(|slot| &slot.choices);
        if ranges().any(|choice| matches!(choice, Choice::Pool(_))) {
            return None;
        }
        for ip in &self.requested {
            let holds = |slot: &&Slot| slot.choices.iter().any(|choice| choice.can_hold(*ip));
            let Some(position) = slots.iter().position(holds) else {
                return Some((
                    *ip,
                    "no range contains it, or more addresses are requested than there are ranges",
                ));
            };
            slots.remove(position);
            let text = ip.to_string();
            let is_gateway = |choice: &Choice| matches!(choice, Choice::Range { range, .. } if range.gateway == text);
            if ranges().any(is_gateway) {
                return Some((*ip, "it is a gateway: request another address"));
            }
        }
        None
    }

    /// Time limits of ADD and DEL in milliseconds, with defaults.
    pub fn timeouts_ms(&self) -> (u128, u128) {
        let add = self.add.unwrap_or(settings::ADD_BUDGET);
        let del = self.del.unwrap_or(settings::DEL_BUDGET);
        (add.as_millis(), del.as_millis())
    }

    /// The plan for `-o json`.
    pub fn to_json(&self) -> Value {
        // Only the newest version includes every field.
        let result = self.result.to_json(Version::NEWEST).unwrap_or_default();
        let (add, del) = self.timeouts_ms();
        json!({
            "cniVersion": self.version.as_str(),
            "addresses": self.slots.iter().map(Slot::to_json).collect::<Vec<Value>>(),
            "static": result.get("ips").cloned().unwrap_or_else(|| json!([])),
            "routes": self.routes(),
            "dns": dns(&self.result.dns),
            "requested": self.requested.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "identity": self.identity.of(""),
            "liveMigration": self.live_migration,
            "probeMs": self.probe.wait(true).and_then(|wait| u64::try_from(wait.as_millis()).ok()),
        "probesUnknown": self.probe != When::Never,
            "addTimeoutMs": u64::try_from(add).unwrap_or(u64::MAX),
            "delTimeoutMs": u64::try_from(del).unwrap_or(u64::MAX),
            "nodeFile": self.node_file,
            "endpoints": self.endpoints,
            "certificates": self.certificates,
            "statusOnExhaustion": self.status_on_exhaustion,
            "logFile": self.log_file,
        })
    }

    /// The routes, each as `DESTINATION` or `DESTINATION via GATEWAY`.
    pub fn routes(&self) -> Vec<String> {
        let route = |route: &crate::cni::result::Route| match route.gw {
            Some(gw) => format!("{} via {gw}", route.dst),
            None => route.dst.to_string(),
        };
        self.result.routes.iter().map(route).collect()
    }
}

fn dns(dns: &Dns) -> Value {
    json!({"nameservers": dns.nameservers, "domain": dns.domain, "search": dns.search,
        "options": dns.options})
}

impl Slot {
    fn to_json(&self) -> Value {
        let choices: Vec<Value> = self.choices.iter().map(Choice::to_json).collect();
        json!({"space": self.space, "choices": choices})
    }
}

impl Choice {
    fn of(choice: &v1::PoolChoice, gateways: &[IpAddr]) -> Option<Choice> {
        let range = match choice.choice.clone()? {
            v1::pool_choice::Choice::Pool(name) => return Some(Choice::Pool(name)),
            v1::pool_choice::Choice::Range(range) => range,
        };
        let net = parse_cidr(&range.cidr)?;
        let rules = Rules { whole_prefix: range.whole_prefix, ..Rules::default() };
        let usable = usable::between(net, parse_ip(&range.first), parse_ip(&range.last), rules);
        let exclude: Vec<_> = range.exclude.iter().filter_map(|text| parse_cidr(text)).collect();
        let count = usable.map_or(0, |span| usable::count(span, &exclude, gateways));
        Some(Choice::Range { range, usable, count })
    }

    fn can_hold(&self, ip: IpAddr) -> bool {
        let Choice::Range { range, usable, .. } = self else { return false };
        let excluded = || range.exclude.iter().filter_map(|text| parse_cidr(text));
        usable.is_some_and(|usable| usable.contains(ip)) && !excluded().any(|out| out.contains(&ip))
    }

    fn to_json(&self) -> Value {
        match self {
            Choice::Pool(name) => json!({ "pool": name }),
            Choice::Range { range, usable, count } => json!({
                "range": range.cidr,
                "first": usable.map(|usable| usable.first.to_string()),
                "last": usable.map(|usable| usable.last.to_string()),
                // A string, because many JSON readers lose precision above 2^53.
                "count": count.to_string(),
                "gateway": range.gateway,
                "exclude": range.exclude,
            }),
        }
    }
}
