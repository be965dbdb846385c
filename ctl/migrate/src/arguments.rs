//! Arguments that `import`, `takeover` and `export-whereabouts` share.

use clap::Args;
use quorate_ctl_core::parse;

#[derive(Debug, Args)]
pub(crate) struct ClusterName {
    /// Name of the Kubernetes cluster, as in quoratectl node list [default: the only one]
    #[arg(long = "cluster")]
    pub(crate) name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Consent {
    /// Show the plan, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for a confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}

pub(crate) fn network(text: &str) -> Result<String, &'static str> {
    parse::pod(text)
        .map(|_| text.to_owned())
        .or(Err("write NAMESPACE/NETWORK, such as default/blue"))
}
