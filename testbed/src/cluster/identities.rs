//! Certificates for the clients of a test cluster. A test is an administrator unless it asks for another identity.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use quorate_client::{Endpoint, Options};

use super::Cluster;
use crate::binaries::Binaries;
use crate::certificates::{Authority, Files};
use crate::plugin::{CLUSTER, Node};
use crate::process::output_of;

/// The CA of a cluster, and the administrator's certificate.
pub(super) struct Security {
    pub(super) authority: Arc<Authority>,
    pub(super) admin: Files,
    for_nodes: Authority,
}

impl Security {
    pub(super) fn create(
        binaries: &Binaries,
        folder: &Path,
        endpoints: &[Endpoint],
    ) -> Result<Security> {
        let for_nodes = Authority::create(&folder.join("node-certificates"))?;
        node_authority_files(folder).replace(&for_nodes.own())?;
        let folder = folder.join("certificates");
        let mut init = Command::new(binaries.ctl());
        init.args(["certs", "init", "--dir"]).arg(&folder);
        output_of(
            init.args(endpoints.iter().map(|replica| format!("--replica={}", replica.name))),
        )?;
        let authority = Arc::new(Authority::open(&folder)?);
        let admin = authority.files("admin");
        Ok(Security { authority, admin, for_nodes })
    }
}

/// Where the replicas of the cluster in that folder have their authority for nodes.
pub fn node_authority_files(folder: &Path) -> Files {
    Files::in_folder(folder, "ca-nodes")
}

impl Cluster {
    /// The authority for nodes that the replicas have started with.
    ///
    /// # Errors
    /// The cluster has no TLS.
    pub fn node_authority(&self) -> Result<&Authority> {
        Ok(&self.security.as_ref().context("a cluster without TLS has no CA")?.for_nodes)
    }

    /// Invites a node, and returns the flag with which its agent enrols.
    ///
    /// # Errors
    /// The cluster refuses.
    pub fn invite(&self, name: &str) -> Result<String> {
        let file = self.folder().join(format!("{name}.token"));
        std::fs::write(&file, self.ctl(&["node", "invite", &format!("{CLUSTER}/{name}")])?)?;
        Ok(format!("--token-file={}", file.display()))
    }

    /// The options of an administrator's client.
    ///
    /// # Errors
    /// The files of the certificate are gone.
    pub fn options(&self) -> Result<Options> {
        let mut options = Options::new(self.endpoints());
        options.tls = self.security.as_ref().map(|s| s.admin.client()).transpose()?;
        Ok(options)
    }

    /// The CA of the cluster.
    ///
    /// # Errors
    /// The cluster has no TLS.
    pub fn authority(&self) -> Result<&Arc<Authority>> {
        Ok(&self.security.as_ref().context("a cluster without TLS has no CA")?.authority)
    }

    /// Issues a new certificate for that identity.
    ///
    /// # Errors
    /// The cluster has no TLS, or the file system refuses.
    pub fn files(&self, identity: &str) -> Result<Files> {
        self.authority()?.issue_named(identity)
    }

    /// The files of a replica's certificate.
    ///
    /// # Errors
    /// The cluster has no TLS.
    pub fn replica_files(&self, i: usize) -> Result<Files> {
        Ok(self.authority()?.files(&self.endpoint(i).name))
    }

    /// Creates a node of this cluster, with a certificate for its name if the cluster has TLS.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn node(&self, name: &str) -> Result<Node> {
        let files = match &self.security {
            None => None,
            Some(_) => Some(self.files(&format!("quorate://node/{name}"))?),
        };
        Node::create_with(self.folder(), name, &self.endpoints(), files.as_ref())
    }
}
