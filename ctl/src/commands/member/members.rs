//! The members as they are before a change. Each verb refuses what cannot work: the service would try until the time
//! is up, and then name another reason.

use std::time::Duration;

use quorate_client::CallError;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::time::until;
use quorate_proto::v1;
use tokio::time::Instant;

use super::view::MemberList;

/// Why a change of the members is not even sent to the cluster.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MemberError {
    /// A replica that asks to be a member, where a member is needed.
    #[error("{0} is not a member yet, it asks to be one: run `quoratectl member add {0}` first")]
    NotYet(String),
    /// `member replace` with one and the same name.
    #[error(
        "{0} cannot replace itself: the second name is that of the replica that takes its place. `quoratectl member list` \
         shows replicas that ask to be members"
    )]
    Itself(String),
    /// `member transfer-leader` to a learner.
    #[error(
        "{0} is a learner, and only a voter can lead: run `quoratectl member promote {0}` first"
    )]
    Learner(String),
    /// `member transfer-leader` without another voter.
    #[error(
        "{0} is the only voter, so no other replica can lead. Start another replica and add it with `quoratectl member \
         add`"
    )]
    NoOtherLeader(String),
    /// `member remove` of the only voter.
    #[error(
        "{0} is the only voter, and a cluster cannot be without one. Add another replica first, with `quoratectl member \
         add`"
    )]
    LastVoter(String),
    /// `member replace` of the only voter, which would have to hand over first.
    #[error(
        "{old} is the only voter, so it cannot be replaced in one step. Run `quoratectl member add {new}`, then \
         `quoratectl member remove {old}`"
    )]
    OnlyVoter {
        /// The only voter.
        old: String,
        /// The replica that was to take its place.
        new: String,
    },
}

impl PartError for MemberError {}

/// The members, and what is left of a verb's time.
pub(super) struct Members<'a> {
    pub(super) list: v1::ListMembersResponse,
    session: &'a Session,
    deadline: Instant,
    /// What was not done if the verb fails, as the beginning of a sentence.
    what: String,
}

impl<'a> Members<'a> {
    pub(super) async fn read(session: &'a Session, what: String) -> Result<Members<'a>> {
        let deadline = Instant::now() + session.budget();
        let list = session.client.list_members(v1::ListMembersRequest {}, until(deadline)).await;
        Ok(Members { list: list.map_err(Error::call(what.clone()))?, session, deadline, what })
    }

    pub(super) fn time_left(&self) -> Duration {
        until(self.deadline)
    }

    /// Shows the members as they are after a change.
    pub(super) fn show(self, answer: Result<v1::ListMembersResponse, CallError>) -> Result<()> {
        output::write(
            self.session.output,
            &MemberList::from(answer.map_err(Error::call(self.what))?),
        )
    }

    pub(super) fn note_if_voter(&self, name: &str) {
        if self.list.members.iter().any(|member| member.voter && member.name == name) {
            print_note(&format!("{name} is a voter already: nothing to do"));
        }
    }
}

/// The member of this name, if it is the only voter.
pub(super) fn only_voter<'a>(
    list: &'a v1::ListMembersResponse,
    name: &str,
) -> Option<&'a v1::Member> {
    let mut voters = list.members.iter().filter(|member| member.voter);
    voters.next().filter(|voter| voter.name == name && voters.next().is_none())
}

/// Refuses a replica that only asks to be a member.
pub(super) fn check_joined(list: &v1::ListMembersResponse, name: &str) -> Result<(), MemberError> {
    let asks = list.applicants.iter().any(|applicant| applicant.name == name);
    let is_member = list.members.iter().any(|member| member.name == name);
    if asks && !is_member { Err(MemberError::NotYet(name.to_owned())) } else { Ok(()) }
}
