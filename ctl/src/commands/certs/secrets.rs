//! `quoratectl certs secrets`

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use quorate_ctl_core::certs::{
    self, AUTHORITY, Error as CertsError, ExistingSecrets, Folder, Issued, NODE_AUTHORITY, SECRETS,
    certificate_file, key_file,
};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::print_note;
use quorate_text::bounded;
use quorate_tls::Role;

use super::files::{holders, text};
use crate::verb::Verb;

const SECRETS_HELP: &str = "\
Write the certificates as Kubernetes Secrets

Writes secrets.yaml into --dir, from the certificates that are there:

  quorate-server-tls  ca.crt, and NAME.crt and NAME.key of every replica
  quorate-node-tls    ca.crt, and tls.crt and tls.key of the shared node certificate, if there is one
  quorate-admin-tls   the same of the admin certificate, only with --with-admin
  quorate-node-ca     the authority for nodes, if there is one

All replicas share one Secret because the pods of a StatefulSet share one template; each pod uses the files of its \
own name. ca.key is in none of them.

Use kubectl apply --server-side: a plain kubectl apply keeps a second copy of every key in an annotation.";

/// Write the certificates as Kubernetes Secrets
#[derive(Debug, Args)]
#[command(
    long_about = SECRETS_HELP,
    after_help = "\
Example:
  quoratectl certs secrets --namespace quorate
  kubectl apply --server-side -f quorate-certs/secrets.yaml"
)]
pub(crate) struct Secrets {
    /// Folder that has the certificates, and to write to
    #[arg(long, value_name = "DIR", default_value = "quorate-certs")]
    dir: PathBuf,
    /// Namespace of the Secrets [default: that in the existing secrets.yaml]
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Include a Secret with the admin certificate. Read access to the Secrets of the namespace
    /// then gives admin rights
    #[arg(long)]
    with_admin: bool,
}

impl Verb for Secrets {
    const CAN_BE_STALE: bool = true;

    async fn run(self, _options: &Options) -> Result<()> {
        let folder = Folder::at(&self.dir);
        let file = folder.file(SECRETS);
        let existing = read_existing(&file)?;
        let Some(namespace) = self.namespace.clone().or(existing.namespace) else {
            return Err(CertsError::NoNamespace(file).into());
        };
        write_secrets(&folder, &namespace, self.with_admin, true)?;
        if existing.admin && !self.with_admin {
            print_note(
                "note: quorate-admin-tls is no longer in the file. If the cluster has that Secret, delete it there, or \
             use --with-admin to renew it",
            );
        }
        Ok(())
    }
}

/// Writes the certificates in the folder as Secrets.
pub(super) fn write_secrets(
    folder: &Folder,
    namespace: &str,
    with_admin: bool,
    replace: bool,
) -> certs::Result<()> {
    let ca = folder.file(&certificate_file(AUTHORITY));
    if !ca.exists() {
        return Err(CertsError::NoAuthority(folder.path().to_owned()));
    }
    let mut replicas = BTreeMap::new();
    let mut clients = BTreeMap::new();
    for (holder, issued) in holders(folder)? {
        match (holder.role(), certs::stem(&holder).as_str()) {
            (Role::Peer, name) => drop(replicas.insert(name.to_owned(), issued)),
            (Role::Node, "node") => drop(clients.insert(certs::NODE_SECRET, issued)),
            (Role::Admin, "admin") if with_admin => {
                drop(clients.insert(certs::ADMIN_SECRET, issued))
            }
            (Role::Backup, "backup") => drop(clients.insert(certs::BACKUP_SECRET, issued)),
            (Role::Node | Role::Admin | Role::Viewer | Role::Backup, _) => {}
            // These name a cluster, and the folder may have those of several.
            (Role::Cluster | Role::Controller, _) => {}
        }
    }
    // Agents need its ca.crt even without a shared certificate.
    clients.entry(certs::NODE_SECRET).or_default();
    let [certificate, key] =
        [certificate_file, key_file].map(|name| folder.file(&name(NODE_AUTHORITY)));
    if key.exists() {
        clients.insert(
            certs::NODE_AUTHORITY_SECRET,
            Issued { certificate: text(&certificate)?, key: text(&key)? },
        );
    }
    let manifests = certs::manifests(namespace, &text(&ca)?, &replicas, &clients)?;
    folder.write(SECRETS, &manifests, replace)?;
    print_note(&format!("the Secrets are in {}", folder.file(SECRETS).display()));
    Ok(())
}

/// The settings of a file of Secrets. They are empty if there is no such file.
pub(super) fn read_existing(file: &Path) -> certs::Result<ExistingSecrets> {
    /// Kubernetes takes no larger Secret.
    const MAX_BYTES: usize = 1 << 20;
    if !file.exists() {
        return Ok(ExistingSecrets::default());
    }
    let failed = |source| CertsError::Io { what: "read", path: file.to_owned(), source };
    Ok(certs::existing(&String::from_utf8_lossy(&bounded::read(file, MAX_BYTES).map_err(failed)?)))
}
