//! `quoratectl kubernetes register`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output;
use quorate_ctl_core::parse;
use quorate_ctl_core::view::Message;
use quorate_ctl_kube::{connect, registration};

use crate::verb::Verb;

/// Let the nodes of a Kubernetes cluster enrol with their service account tokens
///
/// Stores the public keys with which the cluster of your kubeconfig signs its tokens. Run it again when they change,
/// and after Quorate has lost its data. The chart does all this by itself.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl kubernetes register east")]
pub(crate) struct Register {
    /// The --cluster of its agents. If it is registered under another name, an admin renames it
    #[arg(value_name = "NAME")]
    cluster: String,
    /// The service account of the agents. No other one counts
    #[arg(long, value_name = "NAMESPACE/NAME", default_value = "quorate/quorate-agent", value_parser = parse::pod)]
    account: (String, String),
}

impl Verb for Register {
    async fn run(self, options: &Options) -> Result<()> {
        let (session, (namespace, name)) = (connect(options).await?, &self.account);
        let done =
            registration::register(options, &session, &self.cluster, (namespace, name)).await?;
        output::write(session.output, &Message(done))
    }
}
