//! Keys that are copied into the result of an ADD: routes, DNS, static addresses.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use quorate_text::bounded;
use serde_json::Value;

use super::error::Error;
use super::fields::{Fields, objects};
use super::remark::Remark;
use super::{address, ignored_keys};
use crate::cni::result::{Dns, Ip, Route};

pub(super) const MAX_ROUTES: usize = 1_000;
const MAX_NAMES: usize = 64;
const MAX_STATIC: usize = 64;
/// Most bytes of a `resolv.conf`.
const MAX_RESOLV_CONF_BYTES: usize = 64 << 10;

/// Reads `routes`. Unknown keys become remarks, here and below.
///
/// # Errors
/// If a route is invalid.
pub fn routes(ipam: &mut Fields, remarks: &mut Vec<Remark>) -> Result<Vec<Route>, Error> {
    let list = ipam.list("routes", MAX_ROUTES)?;
    let elements = objects(&ipam.name("routes"), list)?.into_iter();
    elements.map(|mut fields| Ok(finish(route(&mut fields)?, fields, remarks))).collect()
}

/// Reports keys that were not read, and returns the value.
fn finish<T>(value: T, mut fields: Fields, remarks: &mut Vec<Remark>) -> T {
    remarks.extend(fields.rest().into_iter().map(ignored_keys::ignored));
    value
}

fn route(fields: &mut Fields) -> Result<Route, Error> {
    let field = fields.name("dst");
    let dst = fields.string("dst")?.ok_or_else(|| Error::Missing {
        field: field.clone(),
        remedy: "write a destination such as 10.0.0.0/8",
    })?;
    let gw_field = fields.name("gw");
    let gw = match fields.string("gw")? {
        Some(text) => Some(address::ip(&gw_field, &text)?),
        None => None,
    };
    let mut attribute = |key: &str| -> Result<Option<u32>, Error> {
        let Some(number) = fields.number(key)? else { return Ok(None) };
        match u32::try_from(number) {
            Ok(number) => Ok(Some(number)),
            Err(_too_large) => {
                let problem = "too large: write a number of at most 32 bits";
                Err(Error::invalid(fields.name(key), number.to_string(), problem))
            }
        }
    };
    Ok(Route {
        dst: address::cidr(&field, &dst)?,
        gw,
        mtu: attribute("mtu")?,
        advmss: attribute("advmss")?,
        priority: attribute("priority")?,
        table: attribute("table")?,
        scope: attribute("scope")?,
    })
}

/// Reads `dns`, or the file in `resolvConf` if that is empty.
///
/// # Errors
/// If a value is invalid, or the file cannot be read.
pub fn dns(ipam: &mut Fields, remarks: &mut Vec<Remark>) -> Result<Dns, Error> {
    let mut fields = ipam.object("dns")?;
    let dns = Dns {
        nameservers: fields.strings("nameservers", MAX_NAMES)?,
        domain: fields.string("domain")?.unwrap_or_default(),
        search: fields.strings("search", MAX_NAMES)?,
        options: fields.strings("options", MAX_NAMES)?,
    };
    let dns = finish(dns, fields, remarks);
    let field = ipam.name("resolvConf");
    match ipam.string("resolvConf")? {
        Some(path) if dns.is_empty() => resolv_conf(&field, &path),
        _ => Ok(dns),
    }
}

/// The addresses of these name servers, and of those that the main plugin names in `top`. People also write them with a port,
/// or several in one text.
pub fn name_servers(dns: &Dns, top: &Fields) -> Vec<IpAddr> {
    let beside = top.get("dns").and_then(|dns| dns.get("nameservers")?.as_array());
    let beside = beside.into_iter().flatten().filter_map(Value::as_str);
    let words = dns
        .nameservers
        .iter()
        .map(String::as_str)
        .chain(beside)
        .flat_map(|it| it.split([',', ' ']));
    let with_port = |word: &str| word.parse().ok().map(|it: SocketAddr| it.ip());
    words.filter_map(|word| address::parse_ip(word).or_else(|| with_port(word))).collect()
}

fn resolv_conf(field: &str, path: &str) -> Result<Dns, Error> {
    let text = bounded::read(Path::new(path), MAX_RESOLV_CONF_BYTES).map_err(|error| {
        let problem = format!("cannot be read ({error}): create it, or remove the key");
        Error::invalid(field, path, problem)
    })?;
    let mut dns = Dns::default();
    for line in String::from_utf8_lossy(&text).trim_start_matches('\u{feff}').lines() {
        let mut words = line.split_whitespace();
        let Some(keyword) = words.next().filter(|word| !word.starts_with(['#', ';'])) else {
            continue;
        };
        match keyword {
            "nameserver" => dns.nameservers.extend(words.next().map(ToOwned::to_owned)),
            "domain" => dns.domain = words.next().unwrap_or_default().to_owned(),
            "search" => dns.search.extend(words.map(ToOwned::to_owned)),
            "options" => dns.options.extend(words.map(ToOwned::to_owned)),
            _ => {}
        }
    }
    Ok(dns)
}

/// Reads `addresses`, which are added to the result without asking the cluster, as in whereabouts. If one of
/// `gateways` is in the network of an address, it replaces the configured gateway.
///
/// # Errors
/// If an address is invalid.
pub fn static_addresses(
    ipam: &mut Fields,
    gateways: &[IpAddr],
    remarks: &mut Vec<Remark>,
) -> Result<Vec<Ip>, Error> {
    let list = ipam.list("addresses", MAX_STATIC)?;
    let elements = objects(&ipam.name("addresses"), list)?;
    elements
        .into_iter()
        .map(|mut fields| {
            let field = fields.name("address");
            let text = fields.string("address")?.ok_or_else(|| Error::Missing {
                field: field.clone(),
                remedy: "write an address with its prefix length, such as 10.0.0.1/24",
            })?;
            let gateway_field = fields.name("gateway");
            let gateway = match fields.string("gateway")? {
                Some(text) => Some(address::ip(&gateway_field, &text)?),
                None => None,
            };
            let address = address::cidr(&field, &text)?;
            let requested = gateways.iter().rfind(|gateway| address.contains(*gateway));
            Ok(finish(Ip { address, gateway: requested.copied().or(gateway) }, fields, remarks))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{Fields, dns, routes};
    use serde_json::json;

    #[test]
    fn routes_keep_host_bits_and_attributes() {
        let value = json!({"routes": [
            {"dst": "3ffe:ffff:0:01ff::1/64", "gw": "3ffe:ffff:0::1"},
            {"dst": "0.0.0.0/0", "mtu": 1400, "table": 7, "gateway": "10.0.0.1"},
        ]});
        let mut remarks = Vec::new();
        let routes = routes(&mut Fields::of("ipam", value).unwrap(), &mut remarks).unwrap();
        assert_eq!(routes[0].dst.to_string(), "3ffe:ffff:0:1ff::1/64");
        assert_eq!(routes[0].gw.unwrap().to_string(), "3ffe:ffff::1");
        assert_eq!((routes[1].mtu, routes[1].table, routes[1].scope), (Some(1400), Some(7), None));
        let expected = "ipam.routes[1].gateway=\"10.0.0.1\" is an unknown field: \
                        did you mean \"gw\"?";
        assert_eq!(remarks[0].to_string(), expected);
    }

    #[test]
    fn a_resolv_conf_is_read_and_a_missing_one_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("resolv.conf");
        let text =
            "# comment\nnameserver 192.0.2.3\n;x\ndomain d\nsearch a b\noptions ndots:2\n\nx";
        std::fs::write(&path, text).unwrap();
        let read = |path: &std::path::Path| {
            dns(&mut Fields::of("ipam", json!({"resolvConf": path})).unwrap(), &mut Vec::new())
        };
        let dns = read(&path).unwrap();
        assert_eq!(dns.nameservers, ["192.0.2.3"]);
        assert_eq!((dns.domain.as_str(), dns.search.len(), dns.options.len()), ("d", 2, 1));
        assert!(read(&folder.path().join("none")).is_err());
    }
}
