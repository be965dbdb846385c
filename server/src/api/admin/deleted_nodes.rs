//! `quorate.v1.Controller`: the nodes that Kubernetes no longer has.

use std::fmt::Display;

use quorate_proto::limits::{MAX_NODES, MAX_PROBLEMS};
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::RetireNode;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::types::NodeKey;
use quorate_state::{Done, Refusal, State};
use tonic::{Code, Status};

use super::nodes::retire;
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::{parse, view};
use crate::nodes::deleted::{NotDue, Retirement};
use crate::runtime::Runtime;

impl Handler for v1::PublishDeletedNodesRequest {
    fn route(&self) -> Route {
        // The list must prove that the leader has a majority.
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let v1::PublishDeletedNodesRequest { cluster, mut nodes, rule, status, subnets_after_ms } =
            self;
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
        let key_of =
            |node: &v1::DeletedNode| NodeKey { cluster: cluster.clone(), name: node.name.clone() };
        let (header, is_recovering) = edge.read(|state| {
            // So the state limits the number of lists.
            nodes.retain(|node| {
                state.node(&key_of(node)).is_some() || state.holds_any(&key_of(node))
            });
            state.cluster().recovering.is_some()
        });
        let now = edge.replica.tenure();
        edge.controllers.hear(&cluster, status, now);
        edge.deleted.replace(&cluster, &nodes, now);
        if is_recovering {
            edge.deleted.restart_all(&cluster);
        }
        let mut answer = v1::PublishDeletedNodesResponse { header, ..Default::default() };
        for deleted in nodes {
            let (node, machine_id) = (&key_of(&deleted), deleted.machine_id.as_str());
            let has_empty_subnets = |state: &State| state.idle_subnets_of(node).next().is_some();
            if subnets_after_ms
                .is_some_and(|after| edge.deleted.check_subnets_due(node, after, now).is_ok())
                && edge.replica.machine.read(has_empty_subnets)
            {
                answer.with_empty_subnets.push(node.name.clone());
            }
            let frees_addresses =
                || edge.replica.machine.read(|state| may_have_addresses(state, node));
            let retirement = rule.map(|rule| Retirement {
                node,
                machine_id,
                rule,
                frees_addresses: frees_addresses(),
            });
            if retirement.is_some_and(|it| edge.deleted.check_due(it, now).is_ok()) {
                answer.due.push(deleted);
            }
        }
        Ok(answer)
    }
}

fn may_have_addresses(state: &State, node: &NodeKey) -> bool {
    state.holds_any(node) || state.is_unreported(node)
}

fn not_due(what: &str, why: NotDue) -> Status {
    status::refused(Code::Aborted, Reason::RevisionMismatch, &format!("{what}: {why}"))
}

impl Handler for v1::ReleaseSubnetsRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.node(&self.node))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let node = parse::node("node", &self.node)?;
        let due = edge.deleted.check_subnets_due(&node, self.after_ms, edge.replica.tenure());
        due.map_err(|why| not_due(&format!("node {node} keeps its subnets"), why))?;
        // If an ADD slips in now, its subnet is not empty, and the state keeps it.
        let (header, done) = edge.write(Command::ReleaseSubnets(view::node(&node)), call).await?;
        let Done::SubnetsReleased(released) = done else { return Err(status::unexpected(&done)) };
        Ok(v1::ReleaseSubnetsResponse {
            header,
            released: released.iter().map(ToString::to_string).collect(),
        })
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
        let (cluster, frees_addresses) = edge
            .replica
            .machine
            .read(|state| (state.cluster().clone(), may_have_addresses(state, &key)));
        if cluster.recovering.is_some() {
            return Err(status::refusal(&Refusal::Recovering));
        }
        let what = Retirement { node: &key, machine_id: &machine_id, rule, frees_addresses };
        let taken = edge.deleted.take(what, edge.replica.tenure());
        taken.map_err(|why| not_due(&format!("node {key} is not retired yet"), why))?;
        let silent_at = Some(view::revision(cluster.revision));
        retire(edge, RetireNode { node, machine_id, silent_at }, call).await
    }
}
