//! `quoratectl certs node-authority`

use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::certs::{Authority, Folder, NODE_AUTHORITY, certificate_file, key_file};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;

use super::files::write;
use super::view::list;
use crate::verb::Verb;

/// Create the authority with which replicas sign the certificates of nodes
///
/// Give ca-nodes.crt and ca-nodes.key to every replica, as --node-ca-cert and --node-ca-key. In Kubernetes,
/// certs secrets does that. Replicas accept this authority for nodes only. It does not need ca.key.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl certs node-authority")]
pub(crate) struct NodeAuthority {
    /// Folder to write to
    #[arg(long, value_name = "DIR", default_value = "quorate-certs")]
    dir: PathBuf,
    /// Overwrite existing files. Once the replicas have only the new ones, every node must enrol again
    #[arg(long)]
    force: bool,
}

impl Verb for NodeAuthority {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let folder = Folder::make(&self.dir)?;
        if !self.force {
            folder.must_not_have(&[certificate_file(NODE_AUTHORITY), key_file(NODE_AUTHORITY)])?;
        }
        write(&folder, NODE_AUTHORITY, &Authority::for_nodes()?, self.force)?;
        output::print_note(
            "Next: give ca-nodes.crt and ca-nodes.key to every replica, as --node-ca-cert and --node-ca-key.",
        );
        output::write(options.output(), &list(&folder, [NODE_AUTHORITY.to_owned()].into_iter())?)
    }
}
