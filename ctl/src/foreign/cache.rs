//! The results that libcni keeps of each ADD. They show which container really has an address, and
//! the range of its network, which host-local's own files do not.

use std::fs::File;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_shim::config::address::parse_ip_of;
use quorate_shim::config::fields::Fields;
use quorate_shim::config::range::Rules;
use serde_json::Value;

use super::{DefinedRange, Definition, Meta, address, hostlocal, number};
use crate::error::Result;

/// The result of one ADD that may have come from host-local.
pub(crate) struct LocalResult {
    pub(crate) path: PathBuf,
    pub(crate) network: String,
    pub(crate) container_id: String,
    /// `NAMESPACE/NAME`.
    pub(crate) pod: Option<String>,
    pub(crate) addresses: Vec<IpAddr>,
    /// Where host-local keeps its files, if it is known to have given the addresses.
    pub(crate) data_dir: Option<PathBuf>,
    /// Each set of ranges gives one address. Empty if the main plugin chooses the range, as flannel does.
    pub(crate) sets: Vec<Vec<DefinedRange>>,
}

/// Reads a folder. Results of other IPAM plugins are left out, and other files are added to `damaged`.
pub(crate) fn read(folder: &Path, damaged: &mut Vec<PathBuf>) -> Result<Vec<LocalResult>> {
    let mut results = Vec::new();
    for path in hostlocal::list(folder)? {
        match parse(path.clone()) {
            Some(result) => results.extend(result),
            // A DEL may have removed it meanwhile.
            None => damaged.extend(path.is_file().then_some(path)),
        }
    }
    Ok(results)
}

/// `None` if the file cannot be read, and `Some(None)` if it is of another plugin.
fn parse(path: PathBuf) -> Option<Option<LocalResult>> {
    let text = File::open(&path).and_then(hostlocal::text).ok()?;
    let file: Value = serde_json::from_str(&text).ok()?;
    let config = BASE64_STANDARD.decode(file["config"].as_str().unwrap_or_default()).ok()?;
    let definition = Definition::new(Meta::default(), String::from_utf8(config).ok()?);
    let config: Value = serde_json::from_str(&definition.config).unwrap_or_default();
    let sets = match definition.ipam_type.as_str() {
        "host-local" => sets(config.pointer(&definition.ipam_pointer)?),
        "" => Vec::new(),
        _ => return Some(None),
    };
    let plugins = || elements(&config["plugins"]).chain([&config]);
    let is_local = !sets.is_empty() || plugins().any(|plugin| plugin["type"] == "flannel");
    let named = plugins().find_map(|plugin| plugin["ipam"]["dataDir"].as_str());
    let data_dir = is_local.then(|| named.unwrap_or(hostlocal::DATA_DIR).into());
    let argument = |key: &str| elements(&file["cniArgs"]).find(|pair| pair[0] == key)?[1].as_str();
    let pod = argument("K8S_POD_NAMESPACE").zip(argument("K8S_POD_NAME"));
    let result = &file["result"];
    let before_0_3 = [&result["ip4"]["ip"], &result["ip6"]["ip"]];
    let addresses = elements(&result["ips"]).map(|ip| &ip["address"]).chain(before_0_3);
    Some(Some(LocalResult {
        path,
        network: file["networkName"].as_str()?.to_owned(),
        container_id: file["containerId"].as_str()?.to_owned(),
        pod: pod.map(|(namespace, name)| format!("{namespace}/{name}")),
        addresses: addresses.filter_map(|ip| parse_ip_of(ip.as_str()?)).collect(),
        data_dir,
        sets,
    }))
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn sets(ipam: &Value) -> Vec<Vec<DefinedRange>> {
    let sets = elements(&ipam["ranges"]).map(|set| elements(set).filter_map(range).collect());
    sets.chain([Vec::from_iter(range(ipam))]).filter(|set| !set.is_empty()).collect()
}

fn range(object: &Value) -> Option<DefinedRange> {
    let rules = Rules { lenient: true, off_subnet_gateway: true, ..Rules::default() };
    let mut fields = Fields::of("", object.clone()).ok()?;
    let range = quorate_shim::config::hostlocal::range(&mut fields, None, rules, &mut Vec::new());
    let mut range = DefinedRange::new(range.ok()??, rules)?;
    // host-local has no `exclude`. It skips the gateway, which is the first address by default.
    let gateway = range.gateway.unwrap_or(address(range.net, number(range.net.network()) + 1));
    range.exclude = vec![gateway.into()];
    // In IPv6 it also gives the last address of the network.
    if range.last.is_ipv6() && object.get("rangeEnd").is_none() {
        range.last = range.net.broadcast();
    }
    Some(range)
}
