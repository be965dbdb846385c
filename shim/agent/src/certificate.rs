//! The file `certificate` in the state folder: the node's own key, and what the replicas have signed.

use std::io;
use std::path::PathBuf;

use quorate_shim::durable::{self, Kind, ReadError};
use quorate_shim::statedir::StateDir;
use serde::{Deserialize, Serialize};

use crate::settings::Identity;

const FILE: &str = "certificate";

/// The contents of the file. It has no `Debug`, so that no key gets into a log.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OwnCertificate {
    cluster: String,
    node: String,
    machine_id: String,
    /// The newest certificate, if the node has enrolled.
    pub signed: Option<SignedKey>,
    /// The key of a request that may have reached the cluster. Only a request for the same key can
    /// be repeated, so it is stored before it is sent.
    pub next_key: Option<String>,
    /// The certificate of another name or machine id. It stays until this node has enrolled, so that a
    /// mistyped setting does not destroy it.
    earlier: Option<Box<OwnCertificate>>,
}

/// A key with its certificate, both in PEM.
#[derive(Clone, Serialize, Deserialize)]
pub struct SignedKey {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// The file cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot {verb} {}: {source}. Check its permissions and the free space", path.display())]
pub struct Error {
    verb: &'static str,
    path: PathBuf,
    source: io::Error,
}

/// Where the file is.
pub fn path(dir: &StateDir) -> PathBuf {
    dir.path().join(FILE)
}

/// Removes the file. True if it was there.
///
/// # Errors
/// If it cannot be removed.
pub fn remove(dir: &StateDir) -> Result<bool, Error> {
    durable::remove(&path(dir)).map_err(|source| Error { verb: "remove", path: path(dir), source })
}

impl OwnCertificate {
    /// Reads the file. It counts as empty if it is damaged, or was written for another node or
    /// machine, as on a copied disk.
    ///
    /// # Errors
    /// If the system refuses to read it.
    pub fn read(
        dir: &StateDir,
        identity: &Identity,
        machine_id: &str,
    ) -> Result<OwnCertificate, Error> {
        let mut found: Option<OwnCertificate> =
            match durable::read_single(dir.path(), FILE, Kind::Certificate) {
                Err(ReadError::Io(source)) => {
                    return Err(Error { verb: "read", path: path(dir), source });
                }
                other => other.unwrap_or_default(),
            };
        let (cluster, node) = (identity.cluster.clone(), identity.node_name.clone());
        let earlier = found.as_mut().and_then(|found| found.earlier.take()).map(|one| *one);
        let (mut ours, others): (Vec<_>, Vec<_>) =
            found.into_iter().chain(earlier).partition(|found| {
                found.cluster == cluster
                    && found.node == node
                    && !is_another_machine(&found.machine_id, machine_id)
            });
        Ok(OwnCertificate {
            cluster,
            node,
            machine_id: machine_id.to_owned(),
            earlier: others.into_iter().find(|one| one.signed.is_some()).map(Box::new),
            ..ours.pop().unwrap_or_default()
        })
    }

    /// Takes a new certificate in place of all others.
    pub fn replace(&mut self, signed: SignedKey) {
        (self.signed, self.earlier) = (Some(signed), None);
    }

    /// Writes the file durably. Only its owner can read it.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn write(&self, dir: &StateDir) -> Result<(), Error> {
        durable::write_single(dir.path(), FILE, Kind::Certificate, self).map_err(|source| Error {
            verb: "write",
            path: path(dir),
            source,
        })
    }
}

/// False if one of the ids is unknown.
pub(crate) fn is_another_machine(one: &str, other: &str) -> bool {
    !one.is_empty() && !other.is_empty() && one != other
}
