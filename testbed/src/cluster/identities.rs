//! Certificates for the clients of a test cluster. A test is an administrator unless it asks for another identity.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use quorate_client::{Endpoint, Options};

use super::Cluster;
use crate::binaries::Binaries;
use crate::certificates::{Authority, Files};
use crate::plugin::Node;
use crate::process::output_of;

/// The CA of a cluster, and the administrator's certificate.
pub(super) struct Security {
    pub(super) authority: Arc<Authority>,
    pub(super) admin: Files,
}

impl Security {
    pub(super) fn create(
        binaries: &Binaries,
        folder: &Path,
        endpoints: &[Endpoint],
    ) -> Result<Security> {
        let folder = folder.join("certificates");
        let mut init = Command::new(binaries.ctl());
        init.args(["certs", "init", "--dir"]).arg(&folder);
        output_of(
            init.args(endpoints.iter().map(|replica| format!("--replica={}", replica.name))),
        )?;
        let authority = Arc::new(Authority::open(&folder)?);
        let admin = authority.files("admin");
        Ok(Security { authority, admin })
    }
}

impl Cluster {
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
