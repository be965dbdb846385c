//! The result of `cluster init`.

use quorate_text::view::{Style, Value, View, fields, grid};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;

use super::member::Member;

/// A cluster that is initialized, by this command or before.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InitializedCluster {
    pub(crate) cluster_id: String,
    pub(crate) incarnation: String,
    pub(crate) leader: String,
    /// The cluster was initialized before this command.
    pub(crate) already_initialized: bool,
    /// The cluster assigns no address until every node has reported.
    pub(crate) recovering: bool,
    pub(crate) members: Vec<Member>,
}

impl View for InitializedCluster {
    fn table(&self, style: Style) -> String {
        let cluster = fields(
            style,
            [
                ("Cluster", escape(&self.cluster_id).into()),
                ("Incarnation", or_dash(&self.incarnation).into()),
                ("Leader", Value::Good(escape(&self.leader))),
                ("Initialized", if self.already_initialized { "before" } else { "now" }.into()),
            ],
        );
        let row = |member: &Member| -> [Value; 4] {
            [
                escape(&member.name).into(),
                member.id.into(),
                if member.voter { "voter" } else { "learner" }.into(),
                escape(&member.address).into(),
            ]
        };
        let header = ["NAME", "ID", "ROLE", "ADDRESS"];
        let members = grid(style, header, self.members.iter().map(row), "no members");
        format!("{cluster}\n\n{members}")
    }
}
