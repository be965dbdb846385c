//! Nodes, their agents, and what an operator knows about them.

use quorate_proto::storage::v1::command::Command;
use quorate_proto::storage::v1::{AcceptNode, RetireNode};
use quorate_proto::v1;
use quorate_proto::v1::list_agents_request::Rehearsed;
use quorate_state::types::NodeKey;
use quorate_state::{Done, NodeSummary};
use quorate_tls::{Credential, Identity};

use super::running_pods::{check_acceptance, check_retirement};
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::{pages, parse, view};
use crate::runtime::Runtime;

/// How long a call of a node counts as a sign of life: five rounds of an agent.
const HEARD_MS: u64 = 300_000;
/// Most nodes of a page. Fewer than in other lists, because the allocations of each node are counted.
const MAX_NODES: usize = 250;
/// Most lost pools in a response.
const MAX_LOST_POOLS: usize = 100;

impl Handler for v1::ListNodesRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let cluster = parse::optional_name("cluster", &self.cluster)?;
        let before_all = NodeKey { cluster: cluster.clone(), name: String::new() };
        let after = pages::node(&self.page_token)?.max(Some(before_all));
        let is_wanted = |node: &NodeSummary| cluster.is_empty() || node.key.cluster == cluster;
        let size = pages::size(self.page_size).min(MAX_NODES);
        let (header, (recovering, (nodes, next_page_token))) = edge.read(|state| {
            let nodes =
                pages::cut(state.nodes(after.as_ref()).take_while(is_wanted), size, |node| {
                    pages::join(&[&node.key.cluster, &node.key.name])
                });
            (state.cluster().recovering.is_some(), nodes)
        });
        let (now_ms, led) = (RT::wall_ms(), edge.replica.tenure().elapsed);
        let view = |node: NodeSummary| {
            let contact = edge.contacts.of(&node.key);
            v1::NodeInfo {
                silent_ms: contact.silence(now_ms, led).as_millis().try_into().unwrap_or(u64::MAX),
                version: contact.version,
                last_contact_wall_ms: contact.wall_ms,
                last_machine_id: contact.machine_id,
                certificate: certificate(edge, &node.key).into(),
                ..view::node_info(&node)
            }
        };
        let nodes = nodes.into_iter().map(view).collect();
        let page = v1::ListNodesResponse { header, nodes, next_page_token, ..Default::default() };
        if !recovering {
            return Ok(page);
        }
        let machine = &edge.replica.machine;
        let lost_pools = machine.read(|state| {
            state.lost_pools().iter().take(MAX_LOST_POOLS).map(ToString::to_string).collect()
        });
        let survived_wall_ms = machine.survived_wall_ms();
        Ok(v1::ListNodesResponse { recovering, lost_pools, survived_wall_ms, ..page })
    }
}

impl Handler for v1::ListAgentsRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        match &self.rehearsed {
            Some(Rehearsed::Retire(request)) => check_retirement(edge, request)?,
            Some(Rehearsed::Accept(request)) => check_acceptance(edge, request)?,
            None => {}
        }
        let (cluster, mut page) = edge.agents.page(&edge.replica, &edge.deleted, &self)?;
        for agent in &mut page.agents {
            let key = parse::node("node", &agent.node)?;
            agent.set_certificate(certificate(edge, &key));
            let machine_id = edge.contacts.of(&key).machine_id;
            if edge.replica.machine.read(|state| state.check_machine(&key, &machine_id).is_err()) {
                agent.retired_machine = machine_id;
            }
            // The calls of a successor say nothing about the machine that it has replaced.
            if agent.deleted.as_ref().is_none_or(|it| it.machine_id.is_empty()) {
                agent.is_heard =
                    RT::wall_ms().saturating_sub(edge.contacts.of(&key).wall_ms) < HEARD_MS;
            }
        }
        let header = Some(edge.header_of(&cluster, cluster.revision));
        Ok(v1::ListAgentsResponse { header, ..page })
    }
}

/// The certificate that a node uses, as far as this replica knows.
pub(super) fn certificate<RT: Runtime>(edge: &Edge<RT>, node: &NodeKey) -> v1::CertificateKind {
    // `None` if it has never enrolled, or is retired.
    let has_current = edge.replica.machine.read(|state| {
        let enrolment = state.enrolment(node).filter(|it| it.serial > 0 && !it.retired);
        enrolment.map(|it| it.current.is_some())
    });
    let seen = edge.contacts.of(node).certificate;
    let by_name = || Identity::of_node(&node.cluster, &node.name).ok().map(Credential::from);
    if seen.as_ref().is_some_and(|it| it.identity.is_shared())
        && super::shared_certificate::has_ended(edge)
    {
        return v1::CertificateKind::Ended;
    }
    if seen.clone().or_else(by_name).is_some_and(|it| edge.access.is_revoked(&it)) {
        return v1::CertificateKind::Revoked;
    }
    match (seen, has_current) {
        (Some(it), _) if it.identity.is_shared() => v1::CertificateKind::Shared,
        (Some(it), _) if it.enrolled.is_none() => v1::CertificateKind::Provided,
        (_, Some(false)) => v1::CertificateKind::Ended,
        (Some(_), _) | (None, Some(true)) => v1::CertificateKind::Enrolled,
        (None, None) => v1::CertificateKind::Unspecified,
    }
}

impl Handler for v1::RetireNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| {
            call.node(&self.node).field("machine-id", &self.machine_id).flag("force", self.force)
        })
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_retirement(edge, &self)?;
        let v1::RetireNodeRequest { node, machine_id, .. } = self;
        retire(edge, RetireNode { node, machine_id, silent_at: None }, call).await
    }
}

pub(super) async fn retire<RT: Runtime>(
    edge: &Edge<RT>,
    command: RetireNode,
    call: Call<'_, RT>,
) -> Answer<v1::RetireNodeRequest> {
    let key = parse::node("node", &command.node)?;
    let (header, done) = edge.write(Command::RetireNode(command), call).await?;
    let Done::Retired(released) = done else { return Err(status::unexpected(&done)) };
    edge.agents.forget(&key);
    edge.checks.forget(&key);
    let released = released.iter().map(view::attachment).collect();
    Ok(v1::RetireNodeResponse { header, released })
}

impl Handler for v1::AcceptNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| {
            call.node(&self.node).field("machine-id", &self.machine_id).flag("force", self.force)
        })
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        check_acceptance(edge, &self)?;
        let v1::AcceptNodeRequest { node, machine_id, .. } = self;
        let command = Command::AcceptNode(AcceptNode { node, machine_id });
        let (header, done) = edge.write(command, call).await?;
        let Done::Accepted(accepted) = done else { return Err(status::unexpected(&done)) };
        Ok(v1::AcceptNodeResponse { header, accepted })
    }
}

impl Handler for v1::ExcuseNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.node(&self.node).flag("force", self.force))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let key = parse::node("node", &self.node)?;
        // Below version 5, every skip accepts the risk.
        let by_force = self.force && edge.replica.machine.read(|state| state.has_version_5());
        let command = if by_force { Command::SkipNodeByForce } else { Command::ExcuseNode };
        let (header, _skipped) = edge.write(command(view::node(&key)), call).await?;
        edge.checks.forget(&key);
        Ok(v1::ExcuseNodeResponse { header })
    }
}
