//! `quorate.v1.Labels`: the labels of nodes.

use std::sync::Arc;

use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::Done;
use quorate_state::placement::Labels;
use quorate_state::types::NodeKey;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::{pages, parse, placement};
use crate::runtime::Runtime;

/// Most nodes of a page. With the longest labels, a full page of other lists would not fit into a response.
const MAX_NODES: usize = 200;

impl Handler for v1::LabelNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| {
            let labelled =
                call.node(&self.node).labels("set", &self.set).list("remove", &self.remove);
            labelled
                .flag("replace", self.replace)
                .flag("forget", self.forget)
                .flag("copy", self.copy)
        })
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let node = parse::node("node", &self.node)?;
        let (header, done) = edge.write(Command::LabelNode(self), call).await?;
        let Done::Labelled(labels) = done else { return Err(status::unexpected(&done)) };
        let labels = labels.map(|labels| placement::node_labels(&node, &labels));
        Ok(v1::LabelNodeResponse { header, labels })
    }
}

impl Handler for v1::ListLabelsRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let wanted = self.node.as_ref().map(|node| parse::node_filter("node", node)).transpose()?;
        let wanted = wanted.unwrap_or_default();
        let after = pages::node(&self.page_token)?;
        let size = pages::size(self.page_size).min(MAX_NODES);
        let (header, (nodes, next_page_token)) = edge.read(|state| {
            let all = state.labelled_from(&after.clone().unwrap_or_default());
            let all =
                all.filter(|(node, _)| Some(*node) != after.as_ref() && is_wanted(node, &wanted));
            let (page, next) =
                pages::cut(all, size, |(node, _)| pages::join(&[&node.cluster, &node.name]));
            let view = |(node, labels): (&NodeKey, &Arc<Labels>)| v1::NodeLabels {
                copied: state.copied_labels(node).map(|it| placement::copied_labels(it)),
                marks_copies: state.has_version_5(),
                ..placement::node_labels(node, labels)
            };
            (page.into_iter().map(view).collect(), next)
        });
        Ok(v1::ListLabelsResponse { header, nodes, next_page_token })
    }
}

/// An empty name in the filter fits every name.
pub(super) fn is_wanted(node: &NodeKey, filter: &NodeKey) -> bool {
    [(&filter.cluster, &node.cluster), (&filter.name, &node.name)]
        .iter()
        .all(|(wanted, name)| wanted.is_empty() || wanted == name)
}
