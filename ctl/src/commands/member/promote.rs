//! `quoratectl member promote`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::members::{Members, check_joined};
use crate::verb::Verb;

/// Turn a learner into a voter, once it has received the log
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl member promote quorate-4")]
pub(crate) struct Promote {
    /// Name of the learner
    name: String,
}

impl Verb for Promote {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Promote { name } = self;
        let members = Members::read(session, format!("{name} was not promoted")).await?;
        check_joined(&members.list, &name)?;
        members.note_if_voter(&name);
        let left = members.time_left();
        members.show(session.client.promote_member(v1::PromoteMemberRequest { name }, left).await)
    }
}
