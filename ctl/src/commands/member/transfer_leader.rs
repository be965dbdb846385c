//! `quoratectl member transfer-leader`

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

use super::members::{MemberError, Members, check_joined, only_voter};
use crate::verb::Verb;

/// Hand the leadership to another voter
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl member transfer-leader quorate-2")]
pub(crate) struct TransferLeader {
    /// Name of the voter that is to lead [default: any that is reachable and up to date]
    name: Option<String>,
}

impl Verb for TransferLeader {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let what = "the leadership was not transferred";
        let members = Members::read(session, what.to_owned()).await?;
        self.check(&members.list)?;
        if let Some(name) = self.name.as_ref().filter(|name| **name == members.list.leader) {
            print_note(&format!("{name} is the leader already: nothing to do"));
        }
        let request = v1::TransferLeaderRequest { name: self.name.unwrap_or_default() };
        let answer = session.client.transfer_leader(request, members.time_left()).await;
        let leader = answer.map_err(Error::call(what))?.leader;
        output::write(session.output, &LeaderTransferred { leader })
    }
}

impl TransferLeader {
    pub(super) fn check(&self, list: &v1::ListMembersResponse) -> Result<(), MemberError> {
        let Some(name) = &self.name else {
            let alone = only_voter(list, &list.leader);
            return alone
                .map_or(Ok(()), |voter| Err(MemberError::NoOtherLeader(voter.name.clone())));
        };
        match list.members.iter().find(|member| member.name == *name) {
            Some(member) if !member.voter => Err(MemberError::Learner(name.clone())),
            _ => check_joined(list, name),
        }
    }
}

/// The new leader.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LeaderTransferred {
    pub(crate) leader: String,
}

impl View for LeaderTransferred {
    fn table(&self, _style: Style) -> String {
        format!("{} is the leader", escape(&self.leader))
    }
}
