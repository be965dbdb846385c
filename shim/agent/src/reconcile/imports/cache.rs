//! Reads the results that libcni caches for each interface from its ADD to its DEL. They are the
//! node's only record of the addresses that another plugin has given.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::{fs, io};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ipnet::IpNet;
use quorate_proto::limits::MAX_SLOTS;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_shim::bounded;
use quorate_shim::cni::{Verb, args::Args};
use quorate_shim::config::fields::Fields;
use quorate_shim::config::{Addressing, Network, encoding};
use serde::Deserialize;
use serde_json::Value;

use super::Address;

/// Most files in a folder.
const MAX_FILES: usize = 100_000;
/// Longest file. It can contain the annotations of its pod.
const MAX_BYTES: usize = 4 << 20;
/// Most parsed configurations that are kept for further files.
const MAX_CONFIGS: usize = 16;
/// The plugins whose addresses can be imported.
const PLUGINS: [&str; 2] = ["whereabouts", "host-local"];

/// An interface with addresses from another plugin. Its container may be gone.
#[derive(Debug)]
pub(super) struct CachedResult {
    /// Without a node.
    pub(super) attachment: v1::Attachment,
    pub(super) pod: v1::Pod,
    /// Path of the network namespace. Older versions of libcni leave it out.
    pub(super) netns: String,
    pub(super) addresses: Vec<Address>,
}

/// The content of all folders.
#[derive(Debug, Default)]
pub(super) struct Cache {
    pub(super) results: Vec<CachedResult>,
    /// Why the result of a running sandbox may be missing, and what to do.
    pub(super) problem: Option<String>,
    configs: BTreeMap<String, Option<Addressing>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct File {
    kind: String,
    container_id: String,
    if_name: String,
    network_name: String,
    /// The network configuration, in base64.
    config: String,
    netns: String,
    cni_args: Option<Vec<(String, String)>>,
    result: Value,
}

impl Cache {
    /// Reads the folders that exist. `ready` are the ids of running sandboxes: damaged files of
    /// others, as a power cut leaves them, do not matter.
    pub(super) fn read(folders: &[PathBuf], ready: &[&str]) -> Cache {
        let mut cache = Cache::default();
        let mut missing = 0;
        for folder in folders {
            match cache.read_folder(folder, ready) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => missing += 1,
                Err(error) => {
                    cache.problem =
                        Some(format!("cannot read {folder:?}: {error}. Check --cni-cache-dir"));
                }
            }
        }
        if missing == folders.len() && !ready.is_empty() {
            cache.problem = Some(format!(
                "there is no folder of cached CNI results at {folders:?}. Mount it, or set --cni-cache-dir"
            ));
        }
        cache
    }

    fn read_folder(&mut self, folder: &Path, ready: &[&str]) -> io::Result<()> {
        let paths = fs::read_dir(folder)?.take(MAX_FILES + 1).map(|entry| Ok(entry?.path()));
        let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
        if paths.len() > MAX_FILES {
            return Err(io::Error::other(format!("it has more than {MAX_FILES} files")));
        }
        paths.sort_unstable();
        for path in paths {
            let Err(error) = self.read_file(&path) else { continue };
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if self.problem.is_none() && ready.iter().any(|id| name.contains(id)) {
                self.problem = Some(format!(
                    "cannot read the cached CNI result {path:?}: {error}. If this lasts, delete its pod"
                ));
            }
        }
        Ok(())
    }

    fn read_file(&mut self, path: &Path) -> Result<(), Box<dyn Error>> {
        let bytes = match bounded::read(path, MAX_BYTES) {
            // A DEL has removed it meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            other => other?,
        };
        let file: File = serde_json::from_str(&encoding::text(&bytes)?)?;
        if file.kind != "cniCacheV1" {
            return Err("its format is not cniCacheV1".into());
        }
        let name = format!("{}-{}-{}", file.network_name, file.container_id, file.if_name);
        if path.file_name() != Some(name.as_ref()) {
            return Err("its network, container and interface differ from its name".into());
        }
        if !self.configs.contains_key(&file.config) {
            if self.configs.len() == MAX_CONFIGS {
                self.configs.clear();
            }
            self.configs.insert(file.config.clone(), addressing(&file.config)?);
        }
        let Some(Some(addressing)) = self.configs.get(&file.config) else { return Ok(()) };
        let mut args: BTreeMap<String, String> = file.cni_args.into_iter().flatten().collect();
        let mut arg = |key: &str| args.remove(key).unwrap_or_default();
        self.results.push(CachedResult {
            addresses: addresses(&file.result, addressing)?,
            attachment: v1::Attachment {
                node: None,
                network: file.network_name,
                container_id: file.container_id,
                ifname: file.if_name,
            },
            pod: v1::Pod {
                namespace: arg("K8S_POD_NAMESPACE"),
                name: arg("K8S_POD_NAME"),
                uid: arg("K8S_POD_UID"),
                identity: addressing.identity.clone(),
            },
            netns: file.netns,
        });
        Ok(())
    }
}

/// What the configuration would mean to our plugin. `Ok(None)` unless it uses one of [`PLUGINS`].
fn addressing(encoded: &str) -> Result<Option<Addressing>, Box<dyn Error>> {
    let config: Value = serde_json::from_slice(&BASE64_STANDARD.decode(encoded)?)?;
    let is_foreign = |plugin: &&Value| {
        let kind = Fields::of("", (*plugin).clone())
            .and_then(|mut top| top.object("ipam")?.string("type"));
        matches!(kind, Ok(Some(kind)) if PLUGINS.contains(&kind.as_str()))
    };
    let mut plugins = config["plugins"].as_array().into_iter().flatten().chain([&config]);
    let Some(plugin) = plugins.find(is_foreign) else { return Ok(None) };
    // The other plugin has accepted it, so our objections do not matter.
    let (mut network, _errors) = Network::read(Verb::Add, plugin.to_string().as_bytes())?;
    Ok(Some(Addressing::read(&mut network, &Args::default()).0))
}

/// The addresses of a result, without the static ones that all pods of the network get.
fn addresses(result: &Value, addressing: &Addressing) -> Result<Vec<Address>, Box<dyn Error>> {
    let listed = result["ips"].as_array().into_iter().flatten().map(|ip| &ip["address"]);
    let before_0_3 = [&result["ip4"]["ip"], &result["ip6"]["ip"]];
    let mut addresses = Vec::new();
    for text in listed.chain(before_0_3).filter_map(Value::as_str) {
        let cidr: IpNet = text.parse()?;
        if !addressing.fixed.iter().any(|fixed| fixed.address == cidr) {
            addresses.push(Address { cidr, space: space(cidr, addressing).to_owned() });
        }
    }
    if addresses.len() > MAX_SLOTS {
        return Err(format!("it has more than {MAX_SLOTS} addresses").into());
    }
    Ok(addresses)
}

fn space(address: IpNet, addressing: &Addressing) -> &str {
    let has_it = |choice: &v1::PoolChoice| {
        matches!(&choice.choice, Some(v1::pool_choice::Choice::Range(range))
            if range.cidr.parse() == Ok(address.trunc()))
    };
    let of_slots = addressing.slots.iter().filter(|slot| slot.choices.iter().any(has_it));
    let mut spaces = of_slots.map(|slot| &slot.space).chain([&addressing.space]);
    spaces.find(|space| !space.is_empty()).map_or(DEFAULT_SPACE, String::as_str)
}
