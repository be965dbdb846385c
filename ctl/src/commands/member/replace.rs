//! `quoratectl member replace`

use clap::Args;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use super::members::{MemberError, Members, only_voter};
use crate::verb::Verb;

/// Replace a member with a replica that asks to be one
///
/// For a machine that is replaced by another one under a new name. The number of voters never drops,
/// because the new replica takes the place of the old one in a single step.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl member replace quorate-1 quorate-5 --timeout 60s")]
pub(crate) struct Replace {
    /// Name of the member to remove
    old: String,
    /// Name of the replica that takes its place
    new: String,
}

impl Verb for Replace {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let members = Members::read(session, format!("{} was not replaced", self.old)).await?;
        self.check(&members.list)?;
        let request = v1::ReplaceMemberRequest { old: self.old, new: self.new };
        let left = members.time_left();
        members.show(session.client.replace_member(request, left).await)
    }
}

impl Replace {
    pub(super) fn check(&self, list: &v1::ListMembersResponse) -> Result<(), MemberError> {
        let (old, new) = (self.old.clone(), self.new.clone());
        match only_voter(list, &old) {
            _ if old == new => Err(MemberError::Itself(old)),
            Some(_) => Err(MemberError::OnlyVoter { old, new }),
            None => Ok(()),
        }
    }
}
