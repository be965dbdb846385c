//! `quoratectl member …`

mod add;
mod list;
mod members;
mod promote;
mod remove;
mod replace;
mod transfer_leader;
mod view;

use crate::verb::verbs;

verbs! {
    /// List the members; add, remove and replace replicas
    enum Member {
        List(list::List),
        Add(add::Add),
        Remove(remove::Remove),
        Replace(replace::Replace),
        Promote(promote::Promote),
        TransferLeader(transfer_leader::TransferLeader),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use quorate_proto::v1;

    use super::Member;
    use super::members::{MemberError, check_joined};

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

    fn check(words: &str, list: &v1::ListMembersResponse) -> Result<(), MemberError> {
        #[derive(Parser)]
        struct Line {
            #[command(subcommand)]
            verb: Member,
        }
        match Line::parse_from(["member"].into_iter().chain(words.split(' '))).verb {
            Member::Remove(verb) => verb.check(list),
            Member::Replace(verb) => verb.check(list),
            Member::TransferLeader(verb) => verb.check(list),
            other => panic!("{other:?} has no check"),
        }
    }

    #[test]
    fn what_the_only_voter_cannot_do_is_refused_with_a_way_that_works() {
        let alone = list(&[("a", true), ("b", false)], &["c"]);
        let name = str::to_owned;
        for (words, expected) in [
            ("remove a", MemberError::LastVoter(name("a"))),
            ("replace a c", MemberError::OnlyVoter { old: name("a"), new: name("c") }),
            ("replace a a", MemberError::Itself(name("a"))),
            ("transfer-leader", MemberError::NoOtherLeader(name("a"))),
            ("transfer-leader b", MemberError::Learner(name("b"))),
            ("transfer-leader c", MemberError::NotYet(name("c"))),
        ] {
            assert_eq!(check(words, &alone), Err(expected), "{words}");
        }
        assert_eq!(check_joined(&alone, "c"), Err(MemberError::NotYet(name("c"))));
        // The ways that the messages name.
        assert_eq!(check_joined(&alone, "b"), Ok(()));
        assert_eq!(check("remove a --id 7", &alone), Ok(()));
        let two = list(&[("a", true), ("c", true)], &[]);
        for words in ["remove a", "transfer-leader", "transfer-leader c"] {
            assert_eq!(check(words, &two), Ok(()), "{words}");
        }
    }
}
