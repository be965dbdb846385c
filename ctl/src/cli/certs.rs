//! `quoratectl certs …`

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use quorate_tls::Role;

// Lists need their line ends, which doc comments lose.
const INIT_HELP: &str = "\
Create a certificate authority and the certificates of a cluster

Creates a certificate for each replica, one that all nodes share, one for an admin and one for a viewer. \
A URI in the certificate says who its holder is:

  quorate://peer/NAME    the replica of that name
  quorate://node/*       the plugin and agent of any node
  quorate://admin/NAME   may run every command
  quorate://viewer/NAME  may only read

Clients expect the certificate of a replica at the endpoint of its name. Host names are not checked. Whoever has \
the shared node certificate can act for every node; quoratectl certs issue makes one for a single node.

Keep ca.key off the cluster: it signs certificates for any role, and only certs issue needs it. The folder gets \
mode 0700, each file in it 0600.

Nothing is overwritten without --force, which creates a new authority. Certificates of the old authority are \
worthless to the new one.";

const SECRETS_HELP: &str = "\
Write the certificates as Kubernetes Secrets

Writes secrets.yaml into --dir, from the certificates that are there:

  quorate-server-tls  ca.crt, and NAME.crt and NAME.key of every replica
  quorate-node-tls    ca.crt, tls.crt and tls.key of the shared node certificate
  quorate-admin-tls   the same of the admin certificate, only with --with-admin

All replicas share one Secret because the pods of a StatefulSet share one template; each pod uses the files of its \
own name. ca.key is in none of them.

Use kubectl apply --server-side: a plain kubectl apply keeps a second copy of every key in an annotation.";

#[derive(Debug, Subcommand)]
pub(crate) enum CertsCommand {
    /// Create a certificate authority and the certificates of a cluster
    #[command(
        long_about = INIT_HELP,
        after_help = "Example:\n  quoratectl certs init --dns quorate-0.quorate.quorate.svc"
    )]
    Init(InitCerts),
    /// Create one more certificate, or renew one
    ///
    /// Signs it with the authority in --dir. To renew a certificate, use --force: replicas, agents and plugins
    /// load the new file without a restart.
    #[command(after_help = "Example:\n  quoratectl certs issue --role admin --name alice")]
    Issue(IssueCert),
    /// Show the holders of certificates, and when they expire
    ///
    /// Exit code: 0 if all of them are valid now, 1 if one has expired or is not valid yet.
    #[command(after_help = "Example:\n  quoratectl certs show quorate-certs/*.crt")]
    Show {
        /// Certificate files, in PEM
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Write the certificates as Kubernetes Secrets
    #[command(
        long_about = SECRETS_HELP,
        after_help = "\
Example:
  quoratectl certs secrets --namespace quorate
  kubectl apply --server-side -f quorate-certs/secrets.yaml"
    )]
    Secrets(SecretsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct InitCerts {
    /// Folder to write to
    #[arg(long, value_name = "DIR", default_value = "quorate-certs")]
    pub(crate) dir: PathBuf,
    /// Name of a replica; repeat for each replica
    #[arg(
        long = "replica", value_name = "NAME",
        default_values = ["quorate-0", "quorate-1", "quorate-2"]
    )]
    pub(crate) replicas: Vec<String>,
    /// Host name to put into the replicas' certificates, for tools that check host names; repeat for more
    #[arg(long, value_name = "NAME")]
    pub(crate) dns: Vec<String>,
    /// Days until the certificates expire. The authority lasts ten years
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: u32,
    /// Overwrite existing files, and create a new authority. Every certificate of the old one must then be
    /// replaced
    #[arg(long)]
    pub(crate) force: bool,
    /// Write secrets.yaml too, as certs secrets does
    #[arg(long)]
    pub(crate) kubernetes: bool,
    /// Include a Secret with the admin certificate. Whoever can read Secrets in the namespace is then an
    /// admin
    #[arg(long, requires = "kubernetes")]
    pub(crate) with_admin: bool,
    /// Namespace of the Secrets
    #[arg(long, value_name = "NAMESPACE", default_value = "quorate", requires = "kubernetes")]
    pub(crate) namespace: String,
}

#[derive(Debug, Args)]
pub(crate) struct IssueCert {
    /// Role of the holder
    #[arg(long, value_enum)]
    pub(crate) role: RoleName,
    /// Name of the replica, node, person or tool. For nodes, * means every node
    #[arg(long, value_name = "NAME")]
    pub(crate) name: String,
    /// Folder that has the authority, and to write to
    #[arg(long, value_name = "DIR", default_value = "quorate-certs")]
    pub(crate) dir: PathBuf,
    /// Host name to put into the certificate of a replica; repeat for more
    #[arg(long, value_name = "NAME")]
    pub(crate) dns: Vec<String>,
    /// Days until the certificate expires. It never outlives the authority
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: u32,
    /// Overwrite existing files
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SecretsArgs {
    /// Folder that has the certificates, and to write to
    #[arg(long, value_name = "DIR", default_value = "quorate-certs")]
    pub(crate) dir: PathBuf,
    /// Namespace of the Secrets [default: that in the existing secrets.yaml]
    #[arg(long, value_name = "NAMESPACE")]
    pub(crate) namespace: Option<String>,
    /// Include a Secret with the admin certificate. Whoever can read Secrets in the namespace is then an
    /// admin
    #[arg(long)]
    pub(crate) with_admin: bool,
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
}

impl From<RoleName> for Role {
    fn from(name: RoleName) -> Role {
        match name {
            RoleName::Peer => Role::Peer,
            RoleName::Node => Role::Node,
            RoleName::Admin => Role::Admin,
            RoleName::Viewer => Role::Viewer,
            RoleName::Backup => Role::Backup,
        }
    }
}
