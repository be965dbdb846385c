//! `quoratectl certs init`

use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::certs::{
    self, AUTHORITY, Authority, Error as CertsError, Folder, NODE_AUTHORITY, SECRETS,
    certificate_file, key_file,
};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_tls::{Identity, Role};

use super::files::{check_dns, dns_of, write};
use super::secrets::write_secrets;
use super::view::list;
use crate::verb::Verb;

// Lists need their line ends, which doc comments lose.
const INIT_HELP: &str = "\
Create a certificate authority and the certificates of a cluster

Creates a certificate for each replica, one for an admin and one for a viewer. With ca-nodes.crt and ca-nodes.key, the \
replicas give each node its own. Nodes that cannot enrol share node.crt. \
A URI in the certificate says who its holder is:

  quorate://peer/NAME    the replica of that name
  quorate://node/*       the plugin and agent of any node
  quorate://admin/NAME   may run every command
  quorate://viewer/NAME  may only read

Clients expect the certificate of a replica at the endpoint of its name. Host names are not checked. A holder of \
the shared node certificate can act for every node. So the replicas revoke it once all nodes have enrolled, and with \
--enrolment it is not made at all.

Keep ca.key off the cluster: it signs certificates for any role, and only certs issue and certs renew need it. The folder gets \
mode 0700, each file in it 0600.

Nothing is overwritten without --force, which creates a new authority. Certificates of the old authority are \
worthless to the new one.";

/// Create a certificate authority and the certificates of a cluster
#[derive(Debug, Args)]
#[command(
    long_about = INIT_HELP,
    after_help = "Example:\n  quoratectl certs init --dns quorate-0.quorate.quorate.svc"
)]
pub(crate) struct Init {
    /// Folder to write to
    #[arg(long, value_name = "DIR", default_value = "quorate-certs")]
    dir: PathBuf,
    /// Name of a replica; repeat for each replica
    #[arg(
        long = "replica", value_name = "NAME",
        default_values = ["quorate-0", "quorate-1", "quorate-2"]
    )]
    replicas: Vec<String>,
    /// Host name to put into the replicas' certificates, for tools that check host names; repeat for more
    #[arg(long, value_name = "NAME")]
    dns: Vec<String>,
    /// Days until the certificates expire. The authority lasts ten years
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
    /// Overwrite existing files, and create a new authority. Every certificate of the old one must then be
    /// replaced
    #[arg(long)]
    force: bool,
    /// All nodes will enrol, so make no shared node certificate
    #[arg(long)]
    enrolment: bool,
    /// Write secrets.yaml too, as certs secrets does
    #[arg(long)]
    kubernetes: bool,
    /// Include a Secret with the admin certificate. Read access to the Secrets of the namespace
    /// then gives admin rights
    #[arg(long, requires = "kubernetes")]
    with_admin: bool,
    /// Namespace of the Secrets
    #[arg(long, value_name = "NAMESPACE", default_value = "quorate", requires = "kubernetes")]
    namespace: String,
}

impl Verb for Init {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let mut holders = certs::replicas(&self.replicas)?;
        for (role, name) in [(Role::Node, "*"), (Role::Admin, "admin"), (Role::Viewer, "viewer")] {
            holders.push(Identity::new(role, name).map_err(CertsError::from)?);
        }
        holders.retain(|holder| !(self.enrolment && holder.is_shared()));
        check_dns(&self.dns)?;

        let folder = Folder::make(&self.dir)?;
        warn_if_open(&folder)?;
        let stems = || {
            [AUTHORITY, NODE_AUTHORITY]
                .map(str::to_owned)
                .into_iter()
                .chain(holders.iter().map(certs::stem))
        };
        if !self.force {
            must_have_no_authority(&folder)?;
            let mut names: Vec<String> =
                stems().flat_map(|stem| [certificate_file(&stem), key_file(&stem)]).collect();
            if self.kubernetes {
                names.push(SECRETS.to_owned());
            }
            folder.must_not_have(&names)?;
        }
        let (authority, made) = Authority::new()?;
        write(&folder, AUTHORITY, &made, self.force)?;
        write(&folder, NODE_AUTHORITY, &Authority::for_nodes()?, self.force)?;
        for holder in &holders {
            let issued = authority.issue(holder, &dns_of(holder, &self.dns), self.days)?;
            write(&folder, &certs::stem(holder), &issued, self.force)?;
        }
        if self.kubernetes {
            write_secrets(&folder, &self.namespace, self.with_admin, self.force)?;
        }
        next_steps(&folder, &holders[0], &self);
        output::write(options.output(), &list(&folder, stems())?)
    }
}

/// Refuses a folder with an authority, also one whose key is kept elsewhere, as it should be.
fn must_have_no_authority(folder: &Folder) -> certs::Result<()> {
    let names = [certificate_file(AUTHORITY), key_file(AUTHORITY)];
    folder.must_not_have(&names).map_err(|error| match error {
        CertsError::Exists(path) => CertsError::HasAuthority(path),
        other => other,
    })
}

fn warn_if_open(folder: &Folder) -> certs::Result<()> {
    if folder.is_open()? {
        let path = folder.path().display();
        print_note(&format!("warning: other users can read {path}. Run chmod 700 {path}"));
    }
    Ok(())
}

fn next_steps(folder: &Folder, replica: &Identity, init: &Init) {
    let dir = folder.path().display();
    let name = replica.name();
    if init.kubernetes {
        print_note(&format!("Next: kubectl apply --server-side -f {dir}/{SECRETS}"));
    } else {
        for line in [
            "Next, give each replica ca.crt, its own two files, and those of ca-nodes:".to_owned(),
            format!(
                "  quorate-server --name {name} --tls-ca {dir}/ca.crt --tls-cert {dir}/{name}.crt \
                 --tls-key {dir}/{name}.key --node-ca-cert {dir}/ca-nodes.crt --node-ca-key {dir}/ca-nodes.key ..."
            ),
            "Give each node's agent ca.crt and a token from `quoratectl node invite`. For quoratectl:".to_owned(),
            format!(
                "  export QUORATE_TLS_CA={dir}/ca.crt QUORATE_TLS_CERT={dir}/admin.crt \
                 QUORATE_TLS_KEY={dir}/admin.key"
            ),
        ] {
            print_note(&line);
        }
    }
    print_note(&format!(
        "Then move {dir}/ca.key to a safe place: you need it only to issue and renew certificates."
    ));
}
