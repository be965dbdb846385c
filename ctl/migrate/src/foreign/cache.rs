//! The results that libcni keeps of each ADD. They show which container really has an address, and
//! the range of its network, which host-local's own files do not.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use quorate_ctl_core::error::Result;
use quorate_netconf::addresses::step;
use quorate_netconf::cni::cache::{CacheFile, MAX_BYTES, elements, plugins};
use quorate_netconf::config::address::parse_ip_of;
use quorate_netconf::config::fields::Fields;
use quorate_netconf::config::range::Rules;
use quorate_text::bounded;
use serde_json::Value;

use super::{DefinedRange, Definition, Meta, hostlocal};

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
    let file = CacheFile::parse(&bounded::read(&path, MAX_BYTES).ok()?).ok()?;
    let definition = Definition::new(Meta::default(), file.config().ok()?);
    let config: Value = serde_json::from_str(&definition.config).unwrap_or_default();
    let sets = match definition.ipam_type.as_str() {
        "host-local" => sets(config.pointer(&definition.ipam_pointer)?),
        "" => Vec::new(),
        _ => return Some(None),
    };
    let is_local = !sets.is_empty() || plugins(&config).any(|plugin| plugin["type"] == "flannel");
    let named = plugins(&config).find_map(|plugin| plugin["ipam"]["dataDir"].as_str());
    let data_dir = is_local.then(|| named.unwrap_or(hostlocal::DATA_DIR).into());
    let pod = file.argument("K8S_POD_NAMESPACE").zip(file.argument("K8S_POD_NAME"));
    Some(Some(LocalResult {
        path,
        pod: pod.map(|(namespace, name)| format!("{namespace}/{name}")),
        addresses: file.addresses().filter_map(parse_ip_of).collect(),
        network: Some(file.network_name).filter(|name| !name.is_empty())?,
        container_id: Some(file.container_id).filter(|id| !id.is_empty())?,
        data_dir,
        sets,
    }))
}

fn sets(ipam: &Value) -> Vec<Vec<DefinedRange>> {
    let sets = elements(&ipam["ranges"]).map(|set| elements(set).filter_map(range).collect());
    sets.chain([Vec::from_iter(range(ipam))]).filter(|set| !set.is_empty()).collect()
}

fn range(object: &Value) -> Option<DefinedRange> {
    let rules = Rules { lenient: true, off_subnet_gateway: true, ..Rules::default() };
    let mut fields = Fields::of("", object.clone()).ok()?;
    let range =
        quorate_netconf::config::hostlocal::range(&mut fields, None, rules, &mut Vec::new());
    let mut range = DefinedRange::new(range.ok()??, rules)?;
    // host-local has no `exclude`. It skips the gateway, which is the first address by default.
    let gateway = range.gateway.or(step(range.net.network(), 1))?;
    range.exclude = vec![gateway.into()];
    // In IPv6 it also gives the last address of the network.
    if range.last.is_ipv6() && object.get("rangeEnd").is_none() {
        range.last = range.net.broadcast();
    }
    Some(range)
}
