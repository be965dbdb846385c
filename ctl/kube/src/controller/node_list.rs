//! During a recovery: tells the leader which nodes Kubernetes has, and what it knows of those that have not reported.
//!
//! The controller of every Kubernetes cluster does this. The one that heals reads all lists.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::core::PartialObjectMeta;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query;
use quorate_proto::limits::{MAX_SHOWN, MAX_SHOWN_IN_LIST, MAX_SHOWN_OWNERS};
use quorate_proto::v1::{self, CertificateKind, NodeCondition, ReportStanding};
use tokio::time::sleep;

use super::nodes::read;
use super::{Controller, shown};
use crate::installation::{is_ready, linux_name};

/// Pause between two rounds.
const PAUSE: Duration = Duration::from_secs(3);
/// A round looks at no further node after so many that are ready. The recovery waits for these anyway.
const MAX_READY: usize = 8;

pub(super) async fn run(controller: &Controller) {
    loop {
        let result = Box::pin(round(controller)).await;
        sleep(controller.end_round("node_list", result).min(PAUSE)).await;
    }
}

async fn round(controller: &Controller) -> Result<()> {
    let Controller { session, settings, .. } = controller;
    let standing = query::first_node(session, &settings.cluster).await?;
    let v1::Header { incarnation, .. } = standing.header.unwrap_or_default();
    if !standing.recovering {
        return Ok(());
    }
    let list = Some(v1::NodeList {
        cluster: settings.cluster.clone(),
        incarnation,
        nodes: nodes(controller).await?,
    });
    let answer = session
        .client
        .publish_node_list(v1::PublishNodeListRequest { list }, session.budget())
        .await;
    answer.map(drop).map_err(Error::call("the list of nodes was not published"))
}

async fn nodes(controller: &Controller) -> Result<Vec<v1::ListedNode>> {
    let Controller { kubernetes, session, settings, .. } = controller;
    let known = query::node_infos_of(session, &settings.cluster).await?;
    let known = BTreeMap::from_iter(
        known.iter().filter_map(|info| Some((&info.node.as_ref()?.name, info))),
    );
    let name = |node: PartialObjectMeta<Node>| linux_name(node.metadata);
    let (mut nodes, mut ready, mut room) = (Vec::new(), 0, MAX_SHOWN_IN_LIST);
    let mut room_for_owners = MAX_SHOWN_OWNERS;
    for name in kubernetes.list(kubernetes.cluster_api(), name).await? {
        let info = known.get(&name);
        let mut node = v1::ListedNode { name, ..v1::ListedNode::default() };
        if ready < MAX_READY && info.is_none_or(|it| it.standing() != ReportStanding::Reported) {
            let is_revoked = info.is_some_and(|it| it.certificate() == CertificateKind::Revoked);
            look_at(controller, &mut node, is_revoked, room.min(MAX_SHOWN)).await?;
        }
        ready += usize::from(node.condition() == NodeCondition::Ready);
        room -= node.addresses.len();
        node.owners.truncate(room_for_owners);
        room_for_owners -= node.owners.len();
        nodes.push(node);
    }
    Ok(nodes)
}

/// Sets the condition of a node, and at most `room` addresses. A revoked node cannot report, so it does not count as ready.
async fn look_at(
    controller: &Controller,
    node: &mut v1::ListedNode,
    is_revoked: bool,
    room: usize,
) -> Result<()> {
    let Some(found) = read(controller, &node.name).await? else { return Ok(()) };
    if is_ready(&found) && !is_revoked {
        node.set_condition(NodeCondition::Ready);
        return Ok(());
    }
    let shown = shown::on_node(&controller.kubernetes, &node.name).await?;
    node.addresses = shown.addresses.iter().take(room).map(ToString::to_string).collect();
    node.owners = shown.owners;
    node.set_condition(match shown.may_lack_some || shown.addresses.len() > room {
        true => NodeCondition::AddressesUnknown,
        false => NodeCondition::AddressesKnown,
    });
    Ok(())
}
