//! Finds the addresses of IPAM plugins in the results that libcni caches.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ipnet::IpNet;
use quorate_netconf::cni::Verb;
use quorate_netconf::cni::args::Args;
use quorate_netconf::cni::cache::{CacheFile, MAX_BYTES, plugins};
use quorate_netconf::config::fields::Fields;
use quorate_netconf::config::{Addressing, Network};
use quorate_proto::limits::{MAX_LIST, MAX_SLOTS};
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_text::bounded;
use serde_json::Value;

use super::Address;
use crate::install::NAME;
use crate::reconcile::runtimes::Listing;

/// Most files of containers that no runtime lists. A sandbox that is starting has such files, but so
/// do dead ones, which Multus can leave by the hundred thousand. If there are more, none is read.
const MAX_UNLISTED: usize = 1_000;
/// Most parsed configurations that are kept for further files.
const MAX_CONFIGS: usize = 16;
const WHEREABOUTS: &str = "whereabouts";

/// The IPAM plugins whose results count.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Plugins {
    /// All but Quorate.
    #[default]
    Others,
    /// The one that goes on assigning from a range while Quorate takes it over.
    Whereabouts,
    Quorate,
}

impl Plugins {
    fn has(self, kind: &str) -> bool {
        match self {
            Plugins::Others => !["", NAME].contains(&kind),
            Plugins::Whereabouts => kind == WHEREABOUTS,
            Plugins::Quorate => kind == NAME,
        }
    }
}

/// An interface with addresses from such a plugin. Its container may be gone.
#[derive(Debug)]
pub(super) struct CachedResult {
    /// Without a node.
    pub(super) attachment: v1::Attachment,
    pub(super) pod: v1::Pod,
    /// Path of the network namespace. Older versions of libcni leave it out.
    pub(super) netns: String,
    pub(super) addresses: Vec<Address>,
    /// Its gateways and next hops.
    pub(super) routers: Vec<String>,
    /// The file, which the interface's DEL removes.
    pub(super) path: PathBuf,
}

/// The content of all folders.
#[derive(Debug, Default)]
pub(super) struct Cache {
    pub(super) results: Vec<CachedResult>,
    /// Why the result of a running sandbox may be missing, and what to do.
    pub(super) problem: Option<String>,
    /// At least one of the folders exists.
    pub(super) exists: bool,
    /// Files of containers that no runtime lists were not read.
    pub(super) skipped: bool,
    plugins: Plugins,
    /// What each configuration would mean to our plugin; `None` if its results do not count.
    configs: BTreeMap<String, Option<Addressing>>,
}

impl Cache {
    /// Reads the files of the listed sandboxes in the folders that exist, for the results of these plugins.
    pub(super) fn read(folders: &[PathBuf], listing: &Listing, plugins: Plugins) -> Cache {
        let mut cache = Cache { plugins, ..Cache::default() };
        for folder in folders {
            match cache.read_folder(folder, listing) {
                Ok(()) => cache.exists = true,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    cache.problem =
                        Some(format!("cannot read {folder:?}: {error}. Check --cni-cache-dir"));
                }
            }
        }
        cache
    }

    /// Whether it is certain that these plugins have no result here.
    pub(super) fn is_empty(&self) -> bool {
        self.results.is_empty() && !self.skipped && self.problem.is_none()
    }

    fn read_folder(&mut self, folder: &Path, listing: &Listing) -> io::Result<()> {
        // Each file with whether its sandbox runs. Damaged files of others, as a power cut leaves
        // them, do not matter.
        let (mut listed, mut unlisted) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(folder)? {
            let name = entry?.file_name();
            let text = name.to_string_lossy();
            match container_ids(&text).find(|id| listing.all.contains_key(*id)) {
                Some(_) => listed.push((
                    folder.join(&name),
                    container_ids(&text).any(|id| listing.is_ready(id)),
                )),
                None if unlisted.len() <= MAX_UNLISTED => {
                    unlisted.push((folder.join(&name), false))
                }
                None => {}
            }
        }
        self.skipped |= unlisted.len() > MAX_UNLISTED;
        if unlisted.len() <= MAX_UNLISTED {
            listed.append(&mut unlisted);
        }
        listed.sort_unstable();
        for (path, runs) in listed {
            if let (Err(error), true) = (self.read_file(&path), runs) {
                self.problem.get_or_insert_with(|| {
                    format!("cannot read the cached CNI result {path:?}: {error}. If this lasts, delete its pod")
                });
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
        let file = CacheFile::parse(&bytes)?;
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
            self.configs.insert(file.config.clone(), config(&file, self.plugins)?);
        }
        let Some(Some(addressing)) = self.configs.get(&file.config) else {
            return Ok(());
        };
        let argument = |key| file.argument(key).unwrap_or_default().to_owned();
        let name = argument("K8S_POD_NAME");
        let pod = v1::Pod {
            namespace: argument("K8S_POD_NAMESPACE"),
            uid: argument("K8S_POD_UID"),
            identity: addressing.identity.of(&name),
            name,
        };
        self.results.push(CachedResult {
            addresses: addresses(&file, addressing)?,
            routers: file.routers().iter().take(MAX_LIST).map(ToString::to_string).collect(),
            path: path.to_owned(),
            attachment: v1::Attachment {
                node: None,
                network: file.network_name,
                container_id: file.container_id,
                ifname: file.if_name,
            },
            pod,
            netns: file.netns,
        });
        Ok(())
    }
}

/// The possible container ids in a file name. That is `NETWORK-CONTAINER-INTERFACE`, and each of the
/// three can have dashes.
fn container_ids(name: &str) -> impl Iterator<Item = &str> {
    let dashes = move || name.match_indices('-').map(|(at, _)| at);
    dashes().flat_map(move |first| dashes().filter_map(move |last| name.get(first + 1..last)))
}

/// `Ok(None)` unless the configuration uses one of these plugins, and names no endpoints of its own.
fn config(file: &CacheFile, wanted: Plugins) -> Result<Option<Addressing>, Box<dyn Error>> {
    let config: Value = serde_json::from_str(&file.config()?)?;
    let with_kind = |plugin| {
        let kind = Fields::of("", Value::clone(plugin))
            .and_then(|mut top| top.object("ipam")?.string("type"));
        let kind = kind.ok().flatten().filter(|kind| wanted.has(kind))?;
        Some((plugin, kind))
    };
    let Some((plugin, kind)) = plugins(&config).find_map(with_kind) else { return Ok(None) };
    // The keys of any other plugin may mean something else than ours, so its addresses count in the default space.
    if ![WHEREABOUTS, NAME].contains(&kind.as_str()) {
        return Ok(Some(Addressing::default()));
    }
    // The other plugin has accepted it, so our objections do not matter.
    let (mut network, _errors) = Network::read(Verb::Add, plugin.to_string().as_bytes())?;
    if kind == NAME && !network.servers.endpoints.is_empty() {
        return Ok(None);
    }
    let (addressing, _errors) = Addressing::read(&mut network, &Args::default());
    Ok(Some(addressing))
}

/// The addresses of a result, without the static ones that all pods of the network get.
fn addresses(file: &CacheFile, addressing: &Addressing) -> Result<Vec<Address>, Box<dyn Error>> {
    let mut addresses = Vec::new();
    for text in file.addresses() {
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
