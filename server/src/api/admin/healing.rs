//! The calls with which controllers end a recovery (docs/develop/replication.md#healing).

use std::sync::atomic::Ordering;

use quorate_proto::limits::{MAX_NODES, MAX_SHOWN, MAX_SHOWN_IN_LIST, MAX_SHOWN_OWNERS};
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use tonic::Status;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::{Malformed, parse};
use crate::runtime::Runtime;

impl Handler for v1::PublishNodeListRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let list = self.list.unwrap_or_default();
        check_list(&list)?;
        edge.node_lists.publish(list, edge.uptime());
        Ok(v1::PublishNodeListResponse { header: edge.present_header() })
    }
}

/// Another controller sends these values back, and must not be refused for them.
fn check_list(list: &v1::NodeList) -> Result<(), Malformed> {
    parse::name("list.cluster", &list.cluster)?;
    parse::name("list.incarnation", &list.incarnation)?;
    parse::each("list.nodes", &list.nodes, MAX_NODES, |field, node| {
        parse::bounded(format_args!("{field}.addresses"), &node.addresses, MAX_SHOWN)?;
        parse::name(format_args!("{field}.name"), &node.name)
    })?;
    let owners = Vec::from_iter(list.nodes.iter().flat_map(|node| &node.owners));
    parse::each("list.nodes.owners", &owners, MAX_SHOWN_OWNERS, |field, it| {
        crate::codec::command::shown_owner(field, it)
    })?;
    let all = Vec::from_iter(list.nodes.iter().flat_map(|node| &node.addresses));
    parse::each("list.nodes.addresses", &all, MAX_SHOWN_IN_LIST, |field, it| {
        parse::address(field, it)
    })
    .map(drop)
}

impl Handler for v1::NextNodeListRequest {
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let (header, incarnation) = edge.read(|state| state.cluster().incarnation.clone());
        let list = edge.node_lists.next(&self.after, &incarnation, edge.uptime());
        Ok(v1::NextNodeListResponse { header, list })
    }
}

impl Handler for v1::SkipSilentNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.node(&self.node).list("addresses", &self.addresses))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let node = parse::node("node", &self.node)?;
        let (header, _skipped) = edge.write(Command::SkipSilentNode(self), call).await?;
        edge.checks.forget(&node);
        Ok(v1::SkipSilentNodeResponse { header })
    }
}

impl Handler for v1::FinishHealingRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.nodes(&self.nodes))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        // If another recovery begins after this check, the state refuses: the nodes have not reported to that one.
        check_is_in_recovery(edge, &self.incarnation)?;
        let command = Command::FinishRecovery(v1::FinishRecoveryRequest {
            nodes: self.nodes,
            ..Default::default()
        });
        let (header, _recovered) = edge.write(command, call).await?;
        edge.healed_wall_ms.store(RT::wall_ms(), Ordering::Relaxed);
        Ok(v1::FinishHealingResponse { header })
    }
}

fn check_is_in_recovery<RT: Runtime>(edge: &Edge<RT>, incarnation: &str) -> Result<(), Status> {
    let checked = edge.replica.machine.read(|state| state.check_is_in_recovery(incarnation));
    checked.map_err(|refusal| status::refusal(&refusal))
}
