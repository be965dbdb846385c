//! `quoratectl member …`

use quorate_proto::v1;
use tokio::time::Instant;

use super::{print_note, until};
use crate::cli::{Format, MemberCommand};
use crate::error::{Error, MemberError, Result};
use crate::output::{self, List};
use crate::session::Session;
use crate::view::{LeaderTransferred, MemberList};

pub(super) async fn run(session: &Session, command: MemberCommand) -> Result<()> {
    let deadline = Instant::now() + session.budget();
    let client = &session.client;
    let what = not_done(&command);
    let list = client.list_members(v1::ListMembersRequest {}, until(deadline)).await;
    let list = list.map_err(Error::call(what.clone()))?;
    check(&command, &list)?;
    if let Some(note) = no_change(&command, &list) {
        print_note(&note);
    }
    let left = until(deadline);
    let answer = match command {
        MemberCommand::List if matches!(session.output.format, Format::Csv | Format::Name) => {
            return List::new(session.output).write_all(&MemberList::from(list).members);
        }
        MemberCommand::List => Ok(list),
        MemberCommand::Add { name, learner } => {
            client.add_member(v1::AddMemberRequest { name, learner }, left).await
        }
        MemberCommand::Remove { name, id } => {
            let id = id.unwrap_or_default();
            client.remove_member(v1::RemoveMemberRequest { name, id }, left).await
        }
        MemberCommand::Replace { old, new } => {
            client.replace_member(v1::ReplaceMemberRequest { old, new }, left).await
        }
        MemberCommand::Promote { name } => {
            client.promote_member(v1::PromoteMemberRequest { name }, left).await
        }
        MemberCommand::TransferLeader { name } => {
            let request = v1::TransferLeaderRequest { name: name.unwrap_or_default() };
            let answer = client.transfer_leader(request, left).await.map_err(Error::call(what))?;
            return output::write(session.output, &LeaderTransferred { leader: answer.leader });
        }
    };
    output::write(session.output, &MemberList::from(answer.map_err(Error::call(what))?))
}

/// What was not done if the command fails, as the beginning of a sentence.
fn not_done(command: &MemberCommand) -> String {
    match command {
        MemberCommand::List => "members were not listed".to_owned(),
        MemberCommand::Add { name, .. } => format!("{name} was not added"),
        MemberCommand::Remove { name, .. } => format!("{name} was not removed"),
        MemberCommand::Replace { old, .. } => format!("{old} was not replaced"),
        MemberCommand::Promote { name } => format!("{name} was not promoted"),
        MemberCommand::TransferLeader { .. } => "the leadership was not transferred".to_owned(),
    }
}

/// Refuses what cannot work. The service would try until the time is up, and then name another reason.
fn check(
    command: &MemberCommand,
    list: &v1::ListMembersResponse,
) -> std::result::Result<(), MemberError> {
    let member = |name: &String| list.members.iter().find(|member| member.name == *name);
    let mut voters = list.members.iter().filter(|member| member.voter);
    let only = voters.next().filter(|_| voters.next().is_none());
    let is_only_voter = |name: &String| only.is_some_and(|voter| voter.name == *name);
    let asks = |name: &String| {
        member(name).is_none() && list.applicants.iter().any(|applicant| applicant.name == *name)
    };
    match command {
        MemberCommand::Promote { name } | MemberCommand::TransferLeader { name: Some(name) }
            if asks(name) =>
        {
            Err(MemberError::NotYet(name.clone()))
        }
        MemberCommand::Replace { old, new } if old == new => Err(MemberError::Itself(old.clone())),
        MemberCommand::Replace { old, new } if is_only_voter(old) => {
            Err(MemberError::OnlyVoter { old: old.clone(), new: new.clone() })
        }
        // An id may be that of a learner of the same name.
        MemberCommand::Remove { name, id }
            if is_only_voter(name)
                && id.is_none_or(|id| only.is_some_and(|voter| voter.id == id)) =>
        {
            Err(MemberError::LastVoter(name.clone()))
        }
        MemberCommand::TransferLeader { name: Some(name) }
            if member(name).is_some_and(|member| !member.voter) =>
        {
            Err(MemberError::Learner(name.clone()))
        }
        MemberCommand::TransferLeader { name: None } if is_only_voter(&list.leader) => {
            Err(MemberError::NoOtherLeader(list.leader.clone()))
        }
        _ => Ok(()),
    }
}

/// A note for a command that succeeds because there is nothing to do.
fn no_change(command: &MemberCommand, list: &v1::ListMembersResponse) -> Option<String> {
    let is_voter =
        |name: &String| list.members.iter().any(|member| member.voter && member.name == *name);
    match command {
        MemberCommand::Add { name, .. } | MemberCommand::Promote { name } if is_voter(name) => {
            Some(format!("{name} is a voter already: nothing to do"))
        }
        MemberCommand::TransferLeader { name: Some(name) } if *name == list.leader => {
            Some(format!("{name} is the leader already: nothing to do"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(members: &[(&str, bool)], applicants: &[&str]) -> v1::ListMembersResponse {
        let member = |(name, voter): &(&str, bool)| v1::Member {
            name: (*name).to_owned(),
            voter: *voter,
            ..v1::Member::default()
        };
        let applicant =
            |name: &&str| v1::Applicant { name: (*name).to_owned(), ..v1::Applicant::default() };
        v1::ListMembersResponse {
            members: members.iter().map(member).collect(),
            applicants: applicants.iter().map(applicant).collect(),
            leader: "a".to_owned(),
            ..v1::ListMembersResponse::default()
        }
    }

    #[test]
    fn what_the_only_voter_cannot_do_is_refused_with_a_way_that_works() {
        let alone = list(&[("a", true), ("b", false)], &["c"]);
        let name = |name: &str| name.to_owned();
        let transfer =
            |name: Option<&str>| MemberCommand::TransferLeader { name: name.map(str::to_owned) };
        let replace = |old, new| MemberCommand::Replace { old: name(old), new: name(new) };
        for (command, expected) in [
            (MemberCommand::Promote { name: name("c") }, MemberError::NotYet(name("c"))),
            (
                MemberCommand::Remove { name: name("a"), id: None },
                MemberError::LastVoter(name("a")),
            ),
            (replace("a", "c"), MemberError::OnlyVoter { old: name("a"), new: name("c") }),
            (replace("a", "a"), MemberError::Itself(name("a"))),
            (transfer(None), MemberError::NoOtherLeader(name("a"))),
            (transfer(Some("b")), MemberError::Learner(name("b"))),
            (transfer(Some("c")), MemberError::NotYet(name("c"))),
        ] {
            assert_eq!(check(&command, &alone), Err(expected), "{command:?}");
        }
        // The ways that the messages name.
        let add = MemberCommand::Add { name: name("c"), learner: false };
        let promote = MemberCommand::Promote { name: name("b") };
        let remove_learner = MemberCommand::Remove { name: name("a"), id: Some(7) };
        for command in [add, promote, remove_learner, MemberCommand::List] {
            assert_eq!((check(&command, &alone), no_change(&command, &alone)), (Ok(()), None));
        }
        let two = list(&[("a", true), ("c", true)], &[]);
        let remove = MemberCommand::Remove { name: name("a"), id: None };
        for command in [remove, transfer(None), transfer(Some("c"))] {
            assert_eq!(check(&command, &two), Ok(()), "{command:?}");
        }
    }
}
