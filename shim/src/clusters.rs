//! Other Quorate clusters, which networks of this node name in `ipam.endpoints`.
//!
//! Ledger, spool, epoch and breaker belong to one cluster. The main state folder is for the cluster of the node file.
//! Each other cluster has a folder in `other-clusters/` with the same layout, and a file `servers` that tells how to
//! reach it.
//!
//! Endpoints count as another cluster if they share no address with the node file's. If they are the same cluster
//! after all, for example behind a load balancer, everything still works: the ledger record then goes to the main
//! folder, which the agent reports.

use std::fs;
use std::path::Path;

use quorate_client::Endpoint;
use quorate_netconf::config::servers::Servers;
use quorate_tls::Pem;
use xxhash_rust::xxh3::xxh3_64;

use crate::attachment::Attachment;
use crate::durable::{self, Kind};
use crate::ledger;
use crate::node::{Error, NodeFile, Tls};
use crate::statedir::StateDir;

const FILE: &str = "servers";

/// Another cluster that this node uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Its state folder.
    pub dir: StateDir,
    /// Its endpoints and certificates.
    pub servers: Servers,
}

impl NodeFile {
    /// Replaces endpoints and certificates by those that the network configuration names. Another cluster gets its
    /// own state folder.
    ///
    /// # Errors
    /// If the result is invalid.
    pub fn with(mut self, servers: &Servers, path: &Path) -> Result<NodeFile, Error> {
        if servers.endpoints.is_empty() && servers.tls.is_none() {
            return Ok(self);
        }
        let invalid = |problem| Error { path: path.to_owned(), problem };
        if !servers.endpoints.is_empty() {
            if let Some(folder) = folder(&self, servers) {
                folder.path().clone_into(&mut self.state_dir);
            }
            self.endpoints.clone_from(&servers.endpoints);
        }
        if let Some(files) = &servers.tls {
            let pem = Pem::read(&files.ca, &files.certificate, &files.key)
                .map_err(|error| invalid(error.into()))?;
            let own = |text: &str| text.to_owned();
            let (ca, certificate, key) = (own(pem.ca()), own(pem.certificate()), own(pem.key()));
            self.tls = Some(Tls { ca, certificate, key });
            self.insecure = false;
        }
        self.check().map_err(invalid)?;
        Ok(self)
    }
}

/// The state folders of all clusters, that of the node's own first.
pub fn folders(own: &StateDir) -> Vec<StateDir> {
    let listing = fs::read_dir(own.clusters()).into_iter().flatten();
    let mut names: Vec<_> = listing.filter_map(|entry| Some(entry.ok()?.file_name())).collect();
    names.sort_unstable();
    let others = names.iter().map(|name| own.of_cluster(name));
    std::iter::once(own.clone()).chain(others).collect()
}

/// The other clusters that this node has used. Those whose `servers` file cannot be read are left out.
pub fn known(own: &StateDir) -> Vec<Cluster> {
    let read = |dir: StateDir| match durable::read_single(dir.path(), FILE, Kind::Servers) {
        Ok(found) => found.map(|servers| Cluster { dir, servers }),
        Err(error) => {
            tracing::warn!(
                %error,
                folder = %dir.path().display(),
                "cannot read how to reach this cluster; its spool is not delivered until a network names \
                 its endpoints again"
            );
            None
        }
    };
    folders(own).into_iter().skip(1).filter_map(read).collect()
}

/// The state folder for the cluster of these servers; `None` if it is that of the node file.
pub fn folder(node: &NodeFile, servers: &Servers) -> Option<StateDir> {
    let endpoints = &servers.endpoints;
    if endpoints.is_empty() || have_one_in_common(endpoints, &node.endpoints) {
        return None;
    }
    let own = node.state();
    let is_meant = |one: &Cluster| have_one_in_common(&one.servers.endpoints, endpoints);
    if let Some(known) = known(&own).into_iter().find(is_meant) {
        return Some(known.dir);
    }
    let mut addresses: Vec<&str> = endpoints.iter().map(|one| one.address.as_str()).collect();
    addresses.sort_unstable();
    let name = format!("{:016x}", xxh3_64(addresses.join(",").as_bytes()));
    Some(own.of_cluster(name))
}

fn have_one_in_common(some: &[Endpoint], others: &[Endpoint]) -> bool {
    some.iter().any(|one| others.iter().any(|other| one.address == other.address))
}

/// Writes the `servers` file of another cluster, for later runs that deliver its spool.
pub fn record_servers(dir: &StateDir, servers: &Servers) {
    if !dir.is_of_another_cluster()
        || durable::read_single(dir.path(), FILE, Kind::Servers)
            .is_ok_and(|found| found.as_ref() == Some(servers))
    {
        return;
    }
    if let Err(error) = durable::write_single(dir.path(), FILE, Kind::Servers, servers) {
        tracing::warn!(
            %error,
            folder = %dir.path().display(),
            "cannot write down how to reach this cluster"
        );
    }
}

/// The servers that must release an attachment: those of the cluster that assigned its addresses according to the
/// ledgers, or else those that the network names. A DEL may come without the network's configuration, or with another
/// one than its ADD.
pub fn holding(node: &NodeFile, attachment: &Attachment, named: &Servers) -> Servers {
    let own = node.state();
    let name = attachment.file_name();
    let Ok(Some(record)) = ledger::read(&own.ledger().join(&name)) else {
        let other = known(&own).into_iter().find(|one| one.dir.ledger().join(&name).exists());
        return other.map_or_else(|| named.clone(), |other| other.servers);
    };
    let is_pinned = !record.incarnation.is_empty() && record.incarnation == node.incarnation;
    let is_of_node = record.is_of_ledger || is_pinned;
    if is_of_node && folder(node, named).is_some() { Servers::default() } else { named.clone() }
}

/// The state folder in which to spool a release while there is no node file: that of the cluster that assigned the
/// addresses, or else that of the cluster with the named servers.
pub fn folder_without_node_file(
    own: StateDir,
    attachment: &Attachment,
    named: &Servers,
) -> StateDir {
    let name = attachment.file_name();
    if own.ledger().join(&name).exists() {
        return own;
    }
    let known = known(&own);
    let holds = |one: &&Cluster| one.dir.ledger().join(&name).exists();
    let is_named = |one: &&Cluster| have_one_in_common(&one.servers.endpoints, &named.endpoints);
    let found = known.iter().find(holds).or_else(|| known.iter().find(is_named));
    found.map_or(own, |one| one.dir.clone())
}
