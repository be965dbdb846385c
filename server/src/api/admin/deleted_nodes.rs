//! `quorate.v1.Controller`: the nodes that Kubernetes no longer has.

use std::fmt::Display;

use quorate_proto::limits::{MAX_NODES, MAX_PROBLEMS};
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::RetireNode;
use quorate_proto::v1;
use quorate_state::Refusal;
use quorate_state::types::NodeKey;
use tonic::Code;

use super::nodes::retire;
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::{parse, view};
use crate::runtime::Runtime;

impl Handler for v1::PublishDeletedNodesRequest {
    fn route(&self) -> Route {
        // The list must prove that the leader has a majority.
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let v1::PublishDeletedNodesRequest { cluster, mut nodes, rule, status } = self;
        parse::name("cluster", &cluster)?;
        parse::each("nodes", &nodes, MAX_NODES, |field: &dyn Display, node| {
            parse::name(format_args!("{field}.name"), &node.name)?;
            parse::optional_name(format_args!("{field}.machine_id"), &node.machine_id)
        })?;
        if let Some(status) = &status {
            parse::each("status.problems", &status.problems, MAX_PROBLEMS, |field, text| {
                parse::text(field, text)
            })?;
        }
        let (header, is_recovering) = edge.read(|state| {
            // So the state limits the number of lists.
            nodes.retain(|node| {
                let key = NodeKey { cluster: cluster.clone(), name: node.name.clone() };
                state.node(&key).is_some() || state.holds_any(&key)
            });
            state.cluster().recovering.is_some()
        });
        let now = edge.replica.tenure();
        edge.controllers.hear(&cluster, status, now);
        edge.deleted.replace(&cluster, &nodes, now);
        if is_recovering {
            edge.deleted.restart_all(&cluster);
        }
        let due = rule.map(|rule| edge.deleted.due(&cluster, nodes, rule, now));
        Ok(v1::PublishDeletedNodesResponse { header, due: due.unwrap_or_default() })
    }
}

impl Handler for v1::RetireDeletedNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.node(&self.node).field("machine-id", &self.machine_id))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let v1::RetireDeletedNodeRequest { node, machine_id, rule } = self;
        let (key, rule) = (parse::node("node", &node)?, *parse::required("rule", &rule)?);
        // Read first: the state then refuses the command if a call has slipped in after the check of the silence.
        let cluster = edge.replica.machine.read(|state| state.cluster().clone());
        if cluster.recovering.is_some() {
            return Err(status::refusal(&Refusal::Recovering));
        }
        edge.deleted.take(&key, &machine_id, rule, edge.replica.tenure()).map_err(|why| {
            let message = format!("node {key} is not retired yet: {why}");
            status::refused(Code::Aborted, Reason::RevisionMismatch, &message)
        })?;
        let silent_at = Some(view::revision(cluster.revision));
        retire(edge, RetireNode { node, machine_id, silent_at }, call).await
    }
}
