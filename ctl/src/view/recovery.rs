//! The progress of a recovery.

use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::or_dash;
use serde::Serialize;

use super::Node;

/// The nodes, and which of them have reported the addresses that they hold.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Recovery {
    /// Whether the cluster is recovering, and assigns no new address.
    pub(crate) recovering: bool,
    pub(crate) nodes: Vec<Node>,
}

impl Recovery {
    /// Names of the nodes that have not reported, and that the cluster takes for gone if these are all nodes.
    pub(crate) fn gone(&self, all: &[v1::Node]) -> String {
        let gone = self.nodes.iter().filter(|node| node.is_gone(all));
        let names: Vec<String> = gone.map(Node::full_name).collect();
        names.join(", ")
    }
}

impl View for Recovery {
    fn table(&self, style: Style) -> String {
        if !self.recovering {
            return "the cluster is not recovering: it assigns new addresses".to_owned();
        }
        let row = |node: &Node| -> [Value; 4] {
            [
                node.full_name().into(),
                node.report(),
                node.attachments().into(),
                or_dash(node.last_contact().unwrap_or_default()).into(),
            ]
        };
        let header = ["NODE", "REPORT", "ATTACHMENTS", "LAST CONTACT"];
        let nodes = grid(style, header, self.nodes.iter().map(row), "no node has reported yet");
        let next = if self.nodes.is_empty() {
            "Wait for the agents of all nodes that may run pods. If there are no nodes yet, run `quoratectl recovery \
             skip-node` for a node that will be added, then `quoratectl recovery finish --nodes FILE` with that node in \
             FILE."
        } else if self.nodes.iter().any(Node::is_awaited) {
            "Wait for the nodes that are missing or waiting. For a node that cannot report, run `quoratectl recovery \
             skip-node`; for one that is dead, `quoratectl node retire`."
        } else {
            "All nodes that the cluster knows have reported. If there are no others, end the recovery with `quoratectl \
             recovery finish --nodes FILE`."
        };
        format!(
            "the cluster is recovering: no new addresses until every node has reported\n\n{nodes}\n\n{next}"
        )
    }
}
