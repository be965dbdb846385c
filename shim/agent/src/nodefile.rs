//! Writes the node file from settings, environment and certificates, and keeps it up to date.
//!
//! The file is written only if its contents or its mode must change. The pinned incarnation is
//! kept; only [`NodeFileWriter::pin`] changes it.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use quorate_client::Endpoint;
use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_shim::node::{self, Name, NodeFile, Problem, Tls};
use quorate_shim::node_copy;
use quorate_shim::statedir::StateDir;
use quorate_shim::{durable, machine};
use quorate_text::bounded;
use quorate_tls::{Client, Identity as Certificate, IdentityError, Moment, Pem};

use crate::certificate::{self, OwnCertificate, is_another_machine};
use crate::endpoints;
use crate::settings::{Identity, Paths};

/// The plugin reads no more than this.
const MAX_BYTES: usize = 256 << 10;
const MODE: u32 = 0o600;
/// Earlier names that are kept. Nodes are rarely renamed more than once or twice.
const MAX_EARLIER_NAMES: usize = 8;

/// The replicas: from `--endpoint`, otherwise from the services in the environment.
///
/// # Errors
/// If neither names one. Trying again is pointless, since the environment of a process does not
/// change.
pub fn endpoints(identity: &Identity) -> Result<Vec<Endpoint>, endpoints::Error> {
    if identity.endpoints.is_empty() {
        endpoints::of_services(&identity.service, |name| std::env::var(name).ok())
    } else {
        Ok(identity.endpoints.clone())
    }
}

/// Rejects settings that can never give a valid node file. Missing certificates and services are
/// accepted, since they may exist later.
///
/// # Errors
/// The setting that is invalid.
pub fn check(identity: &Identity, paths: &Paths) -> Result<(), Error> {
    if identity.tls.token_file.is_some() {
        Certificate::of_node(&identity.cluster, &identity.node_name)?;
    }
    let endpoints = endpoints(identity).unwrap_or_default();
    match of_settings(identity, &paths.state_dir, endpoints).check() {
        Ok(()) | Err(Problem::NoTls | Problem::NoEndpoint) => Ok(()),
        Err(problem) => Err(node::Error { path: paths.node_file.clone(), problem }.into()),
    }
}

/// The node file as the settings define it, without machine id and certificates.
fn of_settings(identity: &Identity, state_dir: &Path, endpoints: Vec<Endpoint>) -> NodeFile {
    NodeFile {
        cluster: identity.cluster.clone(),
        node: identity.node_name.clone(),
        machine_id: String::new(),
        earlier_names: Vec::new(),
        incarnation: String::new(),
        endpoints,
        tls: None,
        insecure: identity.tls.insecure,
        state_dir: state_dir.to_owned(),
        add_timeout_ms: identity.add_timeout_ms,
        del_timeout_ms: identity.del_timeout_ms,
    }
}

/// Why the node file is not up to date.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No replica is known.
    #[error(transparent)]
    Endpoints(#[from] endpoints::Error),
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] quorate_tls::Error),
    /// The node has no certificate yet.
    #[error(
        "this node has not enrolled yet with this --cluster and --node-name: see the part `certificate`"
    )]
    NotEnrolled,
    /// The node cannot enrol under its name.
    #[error("--cluster and --node-name do not fit into a certificate: {0}")]
    Name(#[from] IdentityError),
    /// The file with the node's own certificate cannot be used.
    #[error(transparent)]
    Own(#[from] certificate::Error),
    /// The certificate is for another node or role.
    #[error(
        "certificate {} is for {found}, but this node needs quorate://node/{node} or the shared \
         quorate://node/*. Create one with `quoratectl certs`",
        file.display()
    )]
    Certificate {
        /// The file.
        file: PathBuf,
        /// The identity in it.
        found: Certificate,
        /// Name of this node.
        node: String,
    },
    /// The file would be invalid, or cannot be read or written.
    #[error(transparent)]
    File(#[from] node::Error),
    /// The file cannot be removed.
    #[error("cannot remove node file {}: {source}", path.display())]
    Remove {
        /// The file.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// Another process has changed the file.
    #[error(
        "node file {} was changed meanwhile: it pins {found}, not {expected}",
        path.display()
    )]
    Moved {
        /// The file.
        path: PathBuf,
        /// Incarnation in the file.
        found: String,
        /// Incarnation that was expected there.
        expected: String,
    },
}

/// The only writer of the node file on this node.
#[derive(Debug)]
pub struct NodeFileWriter {
    identity: Identity,
    path: PathBuf,
    state_dir: PathBuf,
    machine_id_is_missing: bool,
    prefers_own: bool,
}

/// The current node file.
#[derive(Clone, Debug)]
pub struct Refreshed {
    /// Its contents.
    pub node: NodeFile,
    /// True if it had to be written.
    pub written: bool,
    /// When its certificate expires, unless the agent renews it.
    pub expires: Option<Moment>,
    /// Numbers of replicas.
    pub replicas: Replicas,
}

/// How many replicas this node knows and expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replicas {
    /// In the settings or the environment.
    pub named: usize,
    /// In the node file.
    pub known: usize,
    /// Value of `--replicas`; 0 if it is not set.
    pub expected: usize,
}

impl Replicas {
    /// Status text for people.
    ///
    /// # Errors
    /// If fewer replicas are configured than expected.
    pub fn state(self) -> Result<String, String> {
        let Replicas { named, known, expected } = self;
        if named >= expected {
            return Ok(format!("{known} known"));
        }
        Err(format!(
            "this agent was started with {named} of {expected} replicas; the node file has {known}. Check that each \
             replica has its service, then restart this pod: services are only read at the start"
        ))
    }
}

impl NodeFileWriter {
    /// A writer for the node file at this path.
    pub fn new(identity: Identity, paths: &Paths) -> NodeFileWriter {
        NodeFileWriter {
            identity,
            path: paths.node_file.clone(),
            state_dir: paths.state_dir.clone(),
            machine_id_is_missing: false,
            prefers_own: true,
        }
    }

    /// Path of the node file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the node file if it is not up to date.
    ///
    /// # Errors
    /// If settings, services or certificates are missing or invalid, or the file cannot be written.
    /// The existing file stays, unless it was written for another machine.
    pub fn refresh(&mut self) -> Result<Refreshed, Error> {
        let found = self.read_existing();
        let machine_id = self.machine_id();
        let wanted = self.desired(&machine_id);
        // A copy that has kept the machine id may have to wait long for its own certificate.
        if let (Err(error), Some(found)) = (&wanted, &found)
            && self.path.exists()
            && (is_another_machine(&found.machine_id, &machine_id)
                || (matches!(error, Error::NotEnrolled) && found.node != self.identity.node_name))
        {
            let path = self.path.display();
            tracing::error!(
                %path, %error, was = found.machine_id, is = machine_id,
                "removing the node file, because it was written for another machine or node: this disk is probably a copy. With \
                 it, this node could release addresses of the other machine"
            );
            remove_copy(&StateDir::new(&self.state_dir))?;
            // If the node was only renamed, its next file needs the pin and the names.
            std::fs::rename(&self.path, set_aside(&self.path))
                .map_err(|source| Error::Remove { path: self.path.clone(), source })?;
        }
        let (mut node, expires) = wanted?;
        let named = node.endpoints.len();
        let expected = usize::from(self.identity.replicas.unwrap_or(0));
        if let Some(found) = &found {
            if named < expected {
                keep_replicas(found, &mut node, &self.identity.service, expected);
            } else if expected == 0 && named < found.endpoints.len() {
                tracing::warn!(
                    before = found.endpoints.len(),
                    now = named,
                    "fewer replicas are configured than before"
                );
            }
        }
        let replicas = Replicas { named, known: node.endpoints.len(), expected };
        if let Some(found) = &found
            && (is_same_node(found, &node) || is_same_machine(found, &node))
        {
            node.incarnation.clone_from(&found.incarnation);
        }
        if let Some(found) = &found {
            node.earlier_names = earlier_names(found, &node);
        }
        let written = found.as_ref() != Some(&node) || !has_mode(&self.path);
        if written {
            node.write(&self.path)?;
            remove_one(&set_aside(&self.path))?;
        }
        node_copy::keep(&node);
        Ok(Refreshed { node, written, expires, replicas })
    }

    /// Replaces the pinned incarnation `old` by `new`.
    ///
    /// # Errors
    /// If the file pins neither of them, or cannot be written.
    pub fn pin(&self, old: &str, new: &str) -> Result<(), Error> {
        let mut node = NodeFile::read(&self.path)?;
        if node.incarnation == new {
            return Ok(());
        }
        if node.incarnation != old {
            let (expected, found) = (old.to_owned(), node.incarnation);
            return Err(Error::Moved { path: self.path.clone(), found, expected });
        }
        new.clone_into(&mut node.incarnation);
        node.write(&self.path)?;
        node_copy::keep(&node);
        Ok(())
    }

    /// The existing node file, or the one that was set aside. `None` if it is missing or unreadable, so that a new one is written.
    fn read_existing(&self) -> Option<NodeFile> {
        let path = if self.path.exists() { self.path.clone() } else { set_aside(&self.path) };
        let error = match bounded::read(&path, MAX_BYTES) {
            Ok(bytes) => match serde_json::from_slice(&bytes) {
                Ok(node) => return Some(node),
                Err(error) => error.to_string(),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => error.to_string(),
        };
        tracing::warn!(path = %self.path.display(), %error, "cannot read the node file, writing a new one");
        None
    }

    fn desired(&self, machine_id: &str) -> Result<(NodeFile, Option<Moment>), Error> {
        let machine_id = machine_id.to_owned();
        let endpoints = endpoints(&self.identity)?;
        let (tls, expires) = self.certificates(&machine_id)?;
        let node = of_settings(&self.identity, &self.state_dir, endpoints);
        Ok((NodeFile { machine_id, tls, ..node }, expires))
    }

    /// The machine id, or an empty text. Without one, this machine cannot tell its earlier boots
    /// from other machines. Warns about that once.
    pub fn machine_id(&mut self) -> String {
        let path = &self.identity.machine_id_file;
        let read = bounded::read(path, MAX_NAME_BYTES);
        let id = read.as_deref().map(String::from_utf8_lossy).unwrap_or_default();
        // systemd writes this during the first boot, before the id is set.
        let id = machine::id::known(&id).unwrap_or_default();
        if id.is_empty() && !self.machine_id_is_missing {
            let error = read.as_ref().err().map(ToString::to_string);
            let path = path.display();
            tracing::warn!(
                %path,
                error,
                "no machine id, so an address whose DEL is lost in a reboot will not be released. In a container, \
                 mount the host's file, or set --machine-id-file"
            );
        }
        self.machine_id_is_missing = id.is_empty();
        id.to_owned()
    }

    /// Chooses between the node's own certificate and that of `--tls-cert`, if it has both. The
    /// latter helps after the replicas have gone back to a release or a state without enrolment.
    pub fn prefer_own_certificate(&mut self, own: bool) {
        self.prefers_own = own;
    }

    /// Reads the certificate to use, and returns its file too.
    fn pem(&self, ca: &Path, machine_id: &str) -> Result<(Pem, PathBuf), Error> {
        let (tls, dir) = (&self.identity.tls, StateDir::new(&self.state_dir));
        let mut given = tls.tls_cert.as_ref().zip(tls.tls_key.as_ref());
        if tls.token_file.is_some() {
            // The chart names the files even if its Secret has no shared certificate.
            given = given.filter(|(file, _)| file.metadata().is_ok_and(|file| file.len() > 0));
            let own = OwnCertificate::read(&dir, &self.identity, machine_id)?.signed;
            if let Some(own) = own.filter(|_| self.prefers_own || given.is_none()) {
                let file = certificate::path(&dir);
                return Ok((Pem::with_ca_file(ca, &file, &own.certificate, &own.key)?, file));
            }
        }
        let (certificate, key) = given.ok_or(Error::NotEnrolled)?;
        Ok((Pem::read(ca, certificate, key)?, certificate.clone()))
    }

    /// Reads and checks the certificates. Files that do not match, as while they are being
    /// replaced, are an error.
    fn certificates(&self, machine_id: &str) -> Result<(Option<Tls>, Option<Moment>), Error> {
        let Some(ca) = &self.identity.tls.tls_ca else { return Ok((None, None)) };
        let (pem, file) = self.pem(ca, machine_id)?;
        let client = Client::new(&pem)?;
        let (found, Identity { cluster, node_name, .. }) = (client.identity(), &self.identity);
        if !found.is_node(cluster, node_name) {
            return Err(Error::Certificate { file, found, node: format!("{cluster}/{node_name}") });
        }
        let tls = Tls {
            ca: pem.ca().to_owned(),
            certificate: pem.certificate().to_owned(),
            key: pem.key().to_owned(),
        };
        Ok((Some(tls), (!client.is_enrolled()).then(|| client.expires())))
    }
}

fn is_same_node(one: &NodeFile, other: &NodeFile) -> bool {
    (&one.cluster, &one.node) == (&other.cluster, &other.node)
}

/// False if the machine id is unknown.
fn is_same_machine(one: &NodeFile, other: &NodeFile) -> bool {
    !one.machine_id.is_empty() && one.machine_id == other.machine_id
}

/// Adds replicas from the existing file, until the expected number is reached.
fn keep_replicas(found: &NodeFile, node: &mut NodeFile, service: &str, expected: usize) {
    for position in 0..expected {
        let name = format!("{service}-{position}");
        let is_known = node.endpoints.iter().any(|endpoint| endpoint.name == name);
        let before = found.endpoints.iter().find(|endpoint| endpoint.name == name);
        if let (false, Some(endpoint)) = (is_known, before)
            && node.endpoints.len() < expected
        {
            node.endpoints.push(endpoint.clone());
        }
    }
    node.endpoints.sort_by(|a, b| a.name.cmp(&b.name));
}

/// Earlier names of this machine, from the existing file. The node still has to release the
/// addresses that it holds under them. Empty if the file is from another machine.
fn earlier_names(found: &NodeFile, node: &NodeFile) -> Vec<Name> {
    if !is_same_machine(found, node) {
        return Vec::new();
    }
    let name = |file: &NodeFile| Name { cluster: file.cluster.clone(), node: file.node.clone() };
    let (old, new) = (name(found), name(node));
    let mut names = found.earlier_names.clone();
    if old != new {
        tracing::warn!(
            ?old,
            ?new,
            "this node has another name now. Containers that are already running keep their addresses under the \
             old name"
        );
        names.push(old);
    }
    // Keep the newest names: containers are most likely left under those.
    names.retain(|name| *name != new);
    names.drain(..names.len().saturating_sub(MAX_EARLIER_NAMES));
    names
}

/// Removes the node file. True if it was there.
///
/// # Errors
/// If the file cannot be removed.
pub fn remove(path: &Path, dir: &StateDir) -> Result<bool, Error> {
    remove_copy(dir)?;
    remove_one(&set_aside(path))?;
    remove_one(path)
}

/// Where a node file waits that the plugin must not use.
fn set_aside(path: &Path) -> PathBuf {
    path.with_extension("earlier")
}

fn remove_copy(dir: &StateDir) -> Result<(), Error> {
    node_copy::remove(dir).map_err(|source| Error::Remove { path: dir.path().to_owned(), source })
}

fn remove_one(path: &Path) -> Result<bool, Error> {
    durable::remove(path).map_err(|source| Error::Remove { path: path.to_owned(), source })
}

fn has_mode(path: &Path) -> bool {
    std::fs::symlink_metadata(path)
        .is_ok_and(|metadata| metadata.is_file() && metadata.mode() & 0o777 == MODE)
}
