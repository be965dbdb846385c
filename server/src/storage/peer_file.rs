//! The file `peers`: the IP address at which each other replica last answered.
//!
//! It is only a hint for when DNS fails. A replica starts without it. The content
//! is text, one line for each replica: `NAME HOST:PORT IP:PORT`.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Disk;
use super::durable::{self, FileError, Format};
use super::volume::Volume;

const FORMAT: Format = Format { magic: *b"QUORPEER", version: 1 };

/// Where a replica last answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastAnswer {
    /// Name of the replica.
    pub name: String,
    /// Its address in the settings or in the membership, as `HOST:PORT`.
    pub address: String,
    /// The IP address and port at which it answered.
    pub at: SocketAddr,
}

/// The file in one data folder.
#[derive(Clone, Debug)]
pub struct PeerFile {
    volume: Arc<dyn Volume>,
    path: PathBuf,
}

impl PeerFile {
    /// The file of that disk. It need not exist.
    pub fn on(disk: &Disk) -> PeerFile {
        PeerFile { volume: disk.volume().clone(), path: disk.folder().join("peers") }
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Its entries; none if it does not exist.
    pub fn read(&self) -> Result<Vec<LastAnswer>, FileError> {
        let content = durable::read(&*self.volume, &self.path, FORMAT)?.unwrap_or_default();
        let parse = |line: &str| {
            let mut words = line.split(' ');
            let (name, address) = (words.next()?.to_owned(), words.next()?.to_owned());
            Some(LastAnswer { name, address, at: words.next()?.parse().ok()? })
        };
        Ok(String::from_utf8_lossy(&content).lines().filter_map(parse).collect())
    }

    /// Durably replaces its entries. Blocks.
    pub fn write(&self, answers: &[LastAnswer]) -> io::Result<()> {
        let line =
            |LastAnswer { name, address, at }: &LastAnswer| format!("{name} {address} {at}\n");
        let content: String = answers.iter().map(line).collect();
        durable::write(&*self.volume, &self.path, FORMAT, content.as_bytes())
    }
}
