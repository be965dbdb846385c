//! A program that uses what `quorate-client` and `quorate-proto` gained in 0.3.0.
//!
//! **Never edit this file.** If it no longer compiles, other people's programs do not either. As the changelog of 0.2.0
//! asks, it builds messages with `..Default::default()`, and ends lists of values with `_ =>`.

#![allow(
    dead_code,
    unreachable_patterns,
    clippy::all,
    clippy::let_underscore_must_use,
    reason = "frozen, and parts of it only have to compile"
)]

use std::time::Duration;

use anyhow::{Context, Result};
use quorate_client::{CallError, Client, Options};
use quorate_proto::v1::pool_choice::Choice;
use quorate_proto::{identity, limits, reason, resource_claim, v1};

const BUDGET: Duration = Duration::from_secs(30);
const TEXTS: [&str; 3] = [reason::INTERNAL, reason::NO_POOL_FITS, quorate_proto::CONFLICT_NOTE];
const IS_CUT: fn(&str) -> bool = identity::is_cut;
const LIMITS: [usize; 9] = [
    limits::MAX_KEPT,
    limits::MAX_CLUSTERS,
    limits::MAX_KEY_SET_BYTES,
    limits::MAX_TOKEN_BYTES,
    limits::MAX_REVOCATIONS,
    limits::MAX_LABELS,
    limits::MAX_LABEL_KEY_BYTES,
    limits::MAX_ALIKE,
    limits::MAX_DECLARED_POOLS,
];

/// Gets an address for a claim from the subnet of a labelled node. Returns what it would print.
pub(crate) async fn main(options: Options) -> Result<Vec<String>> {
    let client = Client::long_lived(options)?;
    let rack = vec![v1::Label { key: "rack".into(), value: "r1".into(), ..Default::default() }];
    let per_node = Some(v1::PerNode { prefix: 28, gateway_index: Some(1), ..Default::default() });
    let placement =
        Some(v1::Placement { node_labels: rack.clone(), per_node, ..Default::default() });
    let spec = Some(v1::PoolSpec {
        name: "rail".into(),
        cidr: "10.9.0.0/24".into(),
        placement,
        ..Default::default()
    });
    client.create_pool(v1::CreatePoolRequest { spec, ..Default::default() }, BUDGET).await?;

    let node = Some(v1::Node { cluster: "k".into(), name: "n".into(), ..Default::default() });
    let choice = v1::PoolChoice { choice: Some(Choice::Pool("rail".into())), ..Default::default() };
    let add = v1::AllocateRequest {
        attachment: Some(v1::Attachment {
            node: node.clone(),
            network: "rail".into(),
            container_id: "uid".into(),
            ifname: "vf0".into(),
            ..Default::default()
        }),
        netns: Some(v1::Netns { path: resource_claim::mark("nics"), ..Default::default() }),
        stamp: Some(v1::Stamp { epoch: 1, boot_ns: 1, ..Default::default() }),
        slots: vec![v1::Slot { choices: vec![choice], ..Default::default() }],
        routers: vec!["10.9.0.14".into()],
        ..Default::default()
    };
    let without_labels = refusal(client.allocate(add.clone(), BUDGET).await)?;
    client
        .label_node(v1::LabelNodeRequest { node, set: rack, ..Default::default() }, BUDGET)
        .await?;
    let held = client.allocate(add.clone(), BUDGET).await?.allocation.context("no allocation")?;
    let claim = held.netns.as_ref().and_then(resource_claim::name).context("no claim")?;
    let pinned = refusal(client.with_incarnation("another".into()).allocate(add, BUDGET).await)?;
    Ok(vec![without_labels, format!("{} for claim {claim}", held.addresses[0].cidr), pinned])
}

fn refusal<T>(answer: Result<T, CallError>) -> Result<String> {
    let error = answer.err().context("it was not refused")?;
    Ok(error.reason.context("no reason")?.name(error.metadata.get(reason::CAUSE)).to_owned())
}

async fn other_calls(client: &Client) -> Result<(), CallError> {
    let _: v1::ListLabelsResponse =
        client.list_labels(v1::ListLabelsRequest::default(), BUDGET).await?;
    let _: v1::PublishDeletedNodesResponse =
        client.publish_deleted_nodes(v1::PublishDeletedNodesRequest::default(), BUDGET).await?;
    let _: v1::RetireNodeResponse =
        client.retire_deleted_node(v1::RetireDeletedNodeRequest::default(), BUDGET).await?;
    let _: v1::NodeCertificate = client.enrol(v1::EnrolRequest::default(), BUDGET).await?;
    let _: v1::CheckCertificateResponse =
        client.check_certificate(v1::CheckCertificateRequest::default(), BUDGET).await?;
    let _: v1::NodeCertificate =
        client.renew_certificate(v1::RenewCertificateRequest::default(), BUDGET).await?;
    let _: v1::InviteNodeResponse =
        client.invite_node(v1::InviteNodeRequest::default(), BUDGET).await?;
    let _: v1::RevokeResponse = client.revoke(v1::RevokeRequest::default(), BUDGET).await?;
    let _: v1::ListRevocationsResponse =
        client.list_revocations(v1::ListRevocationsRequest::default(), BUDGET).await?;
    let _: v1::RegisterClusterResponse =
        client.register_cluster(v1::RegisterClusterRequest::default(), BUDGET).await?;
    let _: v1::ForgetClusterResponse =
        client.forget_cluster(v1::ForgetClusterRequest::default(), BUDGET).await?;
    let _: v1::ListClustersResponse =
        client.list_clusters(v1::ListClustersRequest::default(), BUDGET).await?;
    Ok(())
}
