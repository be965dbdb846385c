//! `quoratectl member remove`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::members::{MemberError, Members, only_voter};
use crate::verb::Verb;

/// Remove a member
///
/// The process of a removed replica exits. If it is started again, it sets its old data aside, asks to
/// rejoin, and waits. The command is refused if the remaining voters would not have a reachable majority.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl member remove quorate-4")]
pub(crate) struct Remove {
    /// Name of the member
    name: String,
    /// Remove only the member with this id. Needed while a lost disk is being replaced, when two members
    /// have the same name
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: Option<u64>,
}

impl Verb for Remove {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let members = Members::read(session, format!("{} was not removed", self.name)).await?;
        self.check(&members.list)?;
        let request = v1::RemoveMemberRequest { name: self.name, id: self.id.unwrap_or_default() };
        let left = members.time_left();
        members.show(session.client.remove_member(request, left).await)
    }
}

impl Remove {
    pub(super) fn check(&self, list: &v1::ListMembersResponse) -> Result<(), MemberError> {
        // An id may be that of a learner of the same name.
        match only_voter(list, &self.name) {
            Some(voter) if self.id.is_none_or(|id| id == voter.id) => {
                Err(MemberError::LastVoter(self.name.clone()))
            }
            _ => Ok(()),
        }
    }
}
