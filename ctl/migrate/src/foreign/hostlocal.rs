//! The files of host-local: a folder for each network, and in it a file for each address.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use quorate_ctl_core::error::{Error, Result};
use quorate_text::file::{self, Limited};

use super::kubectl::{self, ProgramError};

/// The default of `dataDir`.
pub(crate) const DATA_DIR: &str = "/var/lib/cni/networks";
/// Most entries of a folder.
const MAX_FILES: usize = 1_000_000;
/// Largest file in MiB.
const MAX_MIB: u64 = 4;
/// Length to which tools shorten the id of a container.
const SHORT_ID: usize = 12;

/// One address that host-local has given.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(crate) network: String,
    pub(crate) address: IpAddr,
    /// Empty if the node crashed before the file was on disk.
    pub(crate) container_id: String,
    /// Old versions do not record it.
    pub(crate) ifname: String,
    pub(crate) path: PathBuf,
    pub(crate) modified: Option<SystemTime>,
}

/// Reads the leases in the folders of networks.
pub(crate) fn read(networks: &[PathBuf]) -> Result<Vec<Lease>> {
    let mut leases = Vec::new();
    for folder in networks {
        for path in list(folder)? {
            let Ok(address) = name(&path).parse() else { continue };
            let text = match File::open(&path).and_then(text) {
                Ok(text) => text,
                // A DEL has removed it meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(source) => return Err(Error::File { path, source }),
            };
            let mut words = text.trim_matches('\0').split_whitespace().map(str::to_owned);
            leases.push(Lease {
                network: name(folder).to_owned(),
                address,
                container_id: words.next().unwrap_or_default(),
                ifname: words.next().unwrap_or_default(),
                modified: path.metadata().and_then(|file| file.modified()).ok(),
                path,
            });
        }
    }
    Ok(leases)
}

/// Whether a folder is that of one network, and has files of host-local.
pub(crate) fn has_files(folder: &Path) -> Result<bool> {
    Ok(list(folder)?.iter().any(|path| {
        let name = name(path);
        let fits = name == "lock" || name.starts_with("last_reserved_ip");
        (fits || name.parse::<IpAddr>().is_ok()) && path.is_file()
    }))
}

/// The folders of networks in a `dataDir`, also empty ones.
pub(crate) fn networks(data_dir: &Path) -> Result<Vec<PathBuf>> {
    let mut networks = Vec::new();
    for path in list(data_dir)? {
        if path.is_dir() && (has_files(&path)? || list(&path)?.is_empty()) {
            networks.push(path);
        }
    }
    Ok(networks)
}

/// The last part of a path.
pub(crate) fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// The regular files and the folders in a folder, sorted.
pub(super) fn list(folder: &Path) -> Result<Vec<PathBuf>> {
    let fail = |source| Error::File { path: folder.to_owned(), source };
    let entries = fs::read_dir(folder).map_err(fail)?.take(MAX_FILES + 1);
    let paths: io::Result<Vec<_>> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths.map_err(fail)?;
    if paths.len() > MAX_FILES {
        return Err(fail(io::Error::other(format!("it has more than {MAX_FILES} files"))));
    }
    paths.retain(|path| path.is_file() || path.is_dir());
    paths.sort();
    Ok(paths)
}

/// Reads a small text.
fn text(source: impl Read) -> io::Result<String> {
    Limited::new(source, MAX_MIB).into_text()
}

/// The ids of the sandboxes that run on a node.
pub(crate) struct RunningIds(BTreeSet<String>);

impl RunningIds {
    /// Reads a file with one id on each line. Without a file, it asks crictl.
    pub(crate) fn read(file: Option<&Path>) -> Result<RunningIds> {
        let Some(path) = file else {
            let arguments = ["pods", "--quiet", "--state", "ready"].map(OsString::from);
            let listed = kubectl::run("crictl", arguments, &[], |output| Self::parse(output));
            return listed.map_err(|error| ProgramError::NoCrictl(Box::new(error)).into());
        };
        let ids = file::open(path, MAX_MIB).and_then(Self::parse);
        // A failed command leaves an empty list, with which every address would look leaked.
        let ids = ids.and_then(|ids| match ids.0.is_empty() {
            true => Err(io::Error::other("it is empty. If no sandbox runs, write `none` into it")),
            false => Ok(ids),
        });
        ids.map_err(|source| Error::File { path: path.to_owned(), source })
    }

    fn parse(source: impl Read) -> io::Result<RunningIds> {
        let mut ids = BTreeSet::new();
        for (line, number) in text(source)?.lines().map(str::trim).zip(1..) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if !quorate_netconf::cni::env::is_identifier(line) {
                let remedy = "Give what `crictl pods --quiet --state ready` prints";
                return Err(io::Error::other(format!("line {number} is not one id. {remedy}")));
            }
            ids.insert(short(line).to_ascii_lowercase());
        }
        Ok(RunningIds(ids))
    }

    /// Whether the list is the word `none`.
    pub(crate) fn is_none(&self) -> bool {
        self.0.iter().eq(["none"])
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.0.contains(&short(id).to_ascii_lowercase())
    }
}

/// The beginning of a random id; other ids stay whole.
pub(crate) fn short(id: &str) -> &str {
    id.get(..SHORT_ID).filter(|_| id.bytes().all(|byte| byte.is_ascii_hexdigit())).unwrap_or(id)
}
