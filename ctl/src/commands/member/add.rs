//! `quoratectl member add`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::members::Members;
use crate::verb::Verb;

/// Add a replica that asks to be a member
///
/// Start the replica first, with an empty data folder, a new --name, and the members and itself as
/// --peer. It receives the log and then becomes a voter; with --learner it stays a learner. The command
/// is safe to repeat.
///
/// Three voters survive the loss of one, five the loss of two. A fourth or sixth voter makes the cluster
/// no safer. The command is refused if a majority of the voters would not be reachable afterwards.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl member add quorate-3 --timeout 60s")]
pub(crate) struct Add {
    /// Name of the replica
    name: String,
    /// Add it as a learner, which receives the log but does not vote
    #[arg(long)]
    learner: bool,
}

impl Verb for Add {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Add { name, learner } = self;
        let members = Members::read(session, format!("{name} was not added")).await?;
        members.note_if_voter(&name);
        let left = members.time_left();
        members.show(session.client.add_member(v1::AddMemberRequest { name, learner }, left).await)
    }
}
