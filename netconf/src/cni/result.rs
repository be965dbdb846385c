//! The result of ADD, which is written as JSON for every CNI version.

use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::{Map, Value, json};

use super::error::{Code, Failure};
use super::version::Version;

/// The result of an IPAM plugin: addresses, routes and DNS. The main plugin adds the interfaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddResult {
    /// Addresses, in the order of the slots.
    pub ips: Vec<Ip>,
    /// Routes for the container.
    pub routes: Vec<Route>,
    /// DNS settings for the container.
    pub dns: Dns,
}

/// An address of the container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ip {
    /// The address with its prefix length.
    pub address: IpNet,
    /// Its gateway.
    pub gateway: Option<IpAddr>,
}

/// A route. Attributes are written from version 0.3.0 on: the specification has them only since 1.1.0, but main
/// plugins already read them in earlier versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// Destination, with host bits as they were written.
    pub dst: IpNet,
    /// Next hop; `None` means the gateway.
    pub gw: Option<IpAddr>,
    /// Path MTU.
    pub mtu: Option<u32>,
    /// Advertised MSS.
    pub advmss: Option<u32>,
    /// Metric.
    pub priority: Option<u32>,
    /// Routing table.
    pub table: Option<u32>,
    /// Scope.
    pub scope: Option<u32>,
}

impl Route {
    /// The scope `RT_SCOPE_LINK`: the destination is reached without a gateway.
    pub const ON_LINK: u32 = 253;
}

/// Resolver settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dns {
    /// Addresses of name servers.
    pub nameservers: Vec<String>,
    /// Local domain.
    pub domain: String,
    /// Search list.
    pub search: Vec<String>,
    /// Resolver options.
    pub options: Vec<String>,
}

/// Why a result cannot be written in a CNI version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There are two addresses of one family. The text is that of the reference plugin.
    #[error("CNI version {0} does not support more than 1 address per family: use 0.3.0 or newer")]
    TwoOfAFamily(Version),
    /// There are no addresses.
    #[error(
        "the result would have no address: add a range, a pool or addresses to the ipam section"
    )]
    NoAddress,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::new(Code::InvalidConfig, error.to_string())
    }
}

impl Dns {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Dns::default()
    }

    fn to_json(&self) -> Value {
        let mut map = Map::new();
        let lists = [
            ("nameservers", &self.nameservers),
            ("search", &self.search),
            ("options", &self.options),
        ];
        for (key, list) in lists {
            if !list.is_empty() {
                map.insert(key.to_owned(), json!(list));
            }
        }
        if !self.domain.is_empty() {
            map.insert("domain".to_owned(), json!(self.domain));
        }
        Value::Object(map)
    }
}

impl Route {
    fn to_json(&self, version: Version) -> Value {
        let mut map = Map::new();
        map.insert("dst".to_owned(), json!(self.dst.to_string()));
        if let Some(gw) = self.gw {
            map.insert("gw".to_owned(), json!(gw.to_string()));
        }
        if version >= Version::V0_3_0 {
            let attributes = [
                ("mtu", self.mtu),
                ("advmss", self.advmss),
                ("priority", self.priority),
                ("table", self.table),
                ("scope", self.scope),
            ];
            for (key, value) in attributes {
                if let Some(value) = value {
                    map.insert(key.to_owned(), json!(value));
                }
            }
        }
        Value::Object(map)
    }
}

impl AddResult {
    /// The JSON document for a CNI version.
    ///
    /// # Errors
    /// If there is no address, or more than the version allows.
    pub fn to_json(&self, version: Version) -> Result<Value, Error> {
        if self.ips.is_empty() {
            return Err(Error::NoAddress);
        }
        if version.one_address_a_family() {
            self.by_family(version)
        } else {
            Ok(self.list(version))
        }
    }

    /// For 0.1.0 and 0.2.0: `ip4` and `ip6`, each with its routes.
    fn by_family(&self, version: Version) -> Result<Value, Error> {
        let mut document = json!({ "cniVersion": version.as_str(), "dns": self.dns.to_json() });
        for (key, is_v4) in [("ip4", true), ("ip6", false)] {
            let mut of_family = self.ips.iter().filter(|ip| ip.address.addr().is_ipv4() == is_v4);
            let Some(ip) = of_family.next() else { continue };
            if of_family.next().is_some() {
                return Err(Error::TwoOfAFamily(version));
            }
            let mut part = json!({ "ip": ip.address.to_string() });
            if let Some(gateway) = ip.gateway {
                part["gateway"] = json!(gateway.to_string());
            }
            let routes: Vec<Value> = self
                .routes
                .iter()
                .filter(|route| route.dst.addr().is_ipv4() == is_v4)
                .map(|route| route.to_json(version))
                .collect();
            if !routes.is_empty() {
                part["routes"] = Value::Array(routes);
            }
            document[key] = part;
        }
        Ok(document)
    }

    /// From 0.3.0 on: lists. Before 1.0.0 each address has a `version`, and `dns` is always present.
    fn list(&self, version: Version) -> Value {
        let with_family = version < Version::V1_0_0;
        let ips: Vec<Value> = self
            .ips
            .iter()
            .map(|ip| {
                let mut part = json!({ "address": ip.address.to_string() });
                if with_family {
                    part["version"] = json!(if ip.address.addr().is_ipv4() { "4" } else { "6" });
                }
                if let Some(gateway) = ip.gateway {
                    part["gateway"] = json!(gateway.to_string());
                }
                part
            })
            .collect();
        let mut document = json!({ "cniVersion": version.as_str(), "ips": ips });
        if !self.routes.is_empty() {
            let routes = self.routes.iter().map(|route| route.to_json(version)).collect();
            document["routes"] = Value::Array(routes);
        }
        if with_family || !self.dns.is_empty() {
            document["dns"] = self.dns.to_json();
        }
        document
    }
}
