//! `quoratectl certs issue`

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use quorate_ctl_core::certs::{
    self, AUTHORITY, Authority, Error as CertsError, Folder, certificate_file, key_file,
};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_tls::{Identity, Role};

use super::files::{check_dns, dns_of, text, write};
use super::view::list;
use crate::verb::Verb;

/// Create one more certificate
///
/// Signs it with the authority in --dir. With --force, it replaces a certificate that exists. To renew all of them, use
/// certs renew.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl certs issue --role admin --name alice")]
pub(crate) struct Issue {
    /// Role of the holder
    #[arg(long, value_enum)]
    role: RoleName,
    /// Name of the replica, person or tool, or CLUSTER/NAME of a node. For nodes, * means every node
    #[arg(long, value_name = "NAME")]
    name: String,
    /// Folder that has the authority, and to write to
    #[arg(long, value_name = "DIR", default_value = "quorate-certs")]
    dir: PathBuf,
    /// Host name to put into the certificate of a replica; repeat for more
    #[arg(long, value_name = "NAME")]
    dns: Vec<String>,
    /// Days until the certificate expires. It never outlives the authority
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
    /// Overwrite existing files
    #[arg(long)]
    force: bool,
}

impl Verb for Issue {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let holder = match self.role.into() {
            Role::Peer => certs::replica(&self.name)?,
            role => Identity::new(role, &self.name).map_err(CertsError::from)?,
        };
        if holder.role() != Role::Peer && !self.dns.is_empty() {
            return Err(CertsError::DnsOfOther(holder).into());
        }
        check_dns(&self.dns)?;
        let folder = Folder::at(&self.dir);
        let authority = authority(&folder)?;
        let stem = certs::stem(&holder);
        if !self.force {
            folder.must_not_have(&[certificate_file(&stem), key_file(&stem)])?;
        }
        let issued = authority.issue(&holder, &dns_of(&holder, &self.dns), self.days)?;
        write(&folder, &stem, &issued, self.force)?;
        output::write(options.output(), &list(&folder, [stem].into_iter())?)
    }
}

/// Role of a certificate, as a value of --role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleName {
    /// A replica
    Peer,
    /// The plugin and agent of a node
    Node,
    /// A person or tool that may run every command
    Admin,
    /// A person or tool that may only read
    Viewer,
    /// A job that may only make backups
    Backup,
    /// The jobs of the Kubernetes cluster of that name, which register it
    Cluster,
    /// The controller of the Kubernetes cluster of that name
    Controller,
}

impl From<RoleName> for Role {
    fn from(name: RoleName) -> Role {
        match name {
            RoleName::Peer => Role::Peer,
            RoleName::Node => Role::Node,
            RoleName::Admin => Role::Admin,
            RoleName::Viewer => Role::Viewer,
            RoleName::Cluster => Role::Cluster,
            RoleName::Controller => Role::Controller,
            RoleName::Backup => Role::Backup,
        }
    }
}

/// Opens the authority of a folder.
pub(super) fn authority(folder: &Folder) -> certs::Result<Authority> {
    let path = folder.file(&certificate_file(AUTHORITY));
    let key = folder.file(&key_file(AUTHORITY));
    if !path.exists() {
        return Err(CertsError::NoAuthority(folder.path().to_owned()));
    }
    if !key.exists() {
        return Err(CertsError::NoAuthorityKey(key));
    }
    // Names the file, if it has no certificate.
    certs::read(&path)?;
    Authority::open(folder.path(), &text(&path)?, &text(&key)?)
}
