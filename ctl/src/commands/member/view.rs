//! The members, and the replicas that ask to be members.

use quorate_ctl_core::output::{Cell, Column, List, Row};
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

/// A member, with what the leader knows of it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MemberState {
    id: u64,
    id_text: String,
    name: String,
    address: String,
    /// `voter` or `learner`.
    role: &'static str,
    leader: bool,
    /// Whether the leader has heard from it lately. Null if the replica that answered has lost the leadership.
    answers: Option<bool>,
    /// Last log entry that the leader knows it to have.
    matched: Option<u64>,
    /// Number of log entries that it lacks.
    behind: Option<u64>,
}

impl Row for MemberState {
    const KEY: &'static str = "members";
    const EMPTY: &'static str = "no members";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("MEMBER", |member| Cell::whole(&member.name)),
        Column::new("ADDRESS", |member| Cell::Name(member.address.clone())),
        Column::new("ROLE", |member| {
            Cell::whole(if member.leader { "leader" } else { member.role })
        }),
        Column::new("ANSWERS", |member| {
            Cell::whole(member.answers.map_or("", |yes| if yes { "yes" } else { "no" }))
        }),
        Column::new("BEHIND", |member| {
            Cell::Whole(member.behind.iter().map(u64::to_string).collect())
        }),
        Column::new("ID", |member| Cell::whole(member.id)),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }
}

/// A replica that asks to be a member.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Applicant {
    id: u64,
    id_text: String,
    name: String,
    address: String,
}

/// Members, ordered by name.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MemberList {
    pub(crate) members: Vec<MemberState>,
    applicants: Vec<Applicant>,
    /// A change of the members is in progress.
    changing: bool,
}

impl From<v1::ListMembersResponse> for MemberList {
    fn from(answer: v1::ListMembersResponse) -> MemberList {
        let end = answer.members.iter().filter_map(|member| member.matched).max();
        let state = |member: v1::Member| MemberState {
            leader: member.name == answer.leader && member.voter,
            role: if member.voter { "voter" } else { "learner" },
            behind: end.zip(member.matched).map(|(end, matched)| end - matched),
            id: member.id,
            id_text: member.id.to_string(),
            name: member.name,
            address: member.address,
            answers: member.answers,
            matched: member.matched,
        };
        let mut members: Vec<MemberState> = answer.members.into_iter().map(state).collect();
        members.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
        let applicant = |a: v1::Applicant| Applicant {
            id: a.id,
            id_text: a.id.to_string(),
            name: a.name,
            address: a.address,
        };
        let applicants = answer.applicants.into_iter().map(applicant).collect();
        MemberList { members, applicants, changing: answer.changing }
    }
}

impl View for MemberList {
    fn table(&self, style: Style) -> String {
        let mut text = List::inside(style).into_table(&self.members);
        if self.changing {
            text.push_str("\na change of the members is in progress");
        }
        for Applicant { id, name, address, .. } in &self.applicants {
            let (name, address) = (escape(name), escape(address));
            text.push_str(&format!(
                "\n{name} at {address} (id {id}) asks to be a member: run `quoratectl member add {name}`"
            ));
        }
        text
    }
}
