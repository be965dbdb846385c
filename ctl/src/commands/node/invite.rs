//! `quoratectl node invite`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::{output, parse, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

use crate::verb::Verb;

/// Print a token with which a node gets its own certificate
///
/// Put it into the file that the node's agent has as --token-file. It works once, for that node only, and for an
/// hour. A new token ends the node's earlier one.
///
/// The chart's agents need none on Kubernetes 1.30 and later.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl node invite east/worker-7 >token")]
pub(crate) struct Invite {
    /// The agent's --cluster and --node-name
    #[arg(value_name = "CLUSTER/NODE", value_parser = parse::node)]
    node: (String, String),
}

impl Verb for Invite {
    async fn run(self, options: &Options) -> Result<()> {
        let (session, (cluster, name)) = (connect(options).await?, self.node);
        let request = v1::InviteNodeRequest { node: Some(v1::Node { cluster, name }) };
        let answer = session.client.invite_node(request, session.budget()).await;
        let answer = answer.map_err(Error::call("the node was not invited"))?;
        output::write(
            session.output,
            &JoinToken { token: answer.token, expires: time::rfc3339(answer.expires_wall_ms) },
        )
    }
}

#[derive(Serialize)]
struct JoinToken {
    token: String,
    expires: Option<String>,
}

impl View for JoinToken {
    fn table(&self, _style: Style) -> String {
        escape(&self.token)
    }
}
