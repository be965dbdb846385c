//! Copies the labels of the Nodes that pools use. Labels that an operator has set in Quorate stay.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::Node;
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query::{placement, spaces};
use quorate_ctl_core::view;
use quorate_proto::v1;

use super::nodes::{Labels, NODES, labels_of};
use super::{AT_ONCE, Controller, Keys, keys_of, set_keys, wait};

pub(super) async fn run(controller: &Controller) {
    let (mut nodes, mut keys) =
        (controller.nodes.subscribe(), controller.declared_keys.subscribe());
    let mut catch_up = controller.catch_up.follow();
    loop {
        // The watch reports its own failures.
        drop(nodes.wait_for(Option::is_some).await);
        keys.mark_unchanged();
        catch_up.begin_round();
        let result = round(controller).await;
        if result.is_ok() && *controller.watched_keys.borrow() == *controller.copied_keys.borrow() {
            catch_up.complete_round();
        }
        let pause = controller.end_round("labels", result);
        let change = async {
            tokio::select! {
                _ = nodes.changed() => {}
                _ = keys.changed() => {}
                () = catch_up.asked() => {}
            }
        };
        wait(pause, change).await;
    }
}

async fn round(controller: &Controller) -> Result<()> {
    let session = &controller.session;
    controller.standing().await?;
    let pools = spaces::pools(session, "", session.budget()).await?;
    let mut keys: Keys =
        pools.iter().filter_map(|pool| pool.spec.as_ref()).flat_map(keys_of).collect();
    keys.extend(controller.declared_keys.borrow().iter().cloned());
    if *controller.watched_keys.borrow() != keys {
        controller.nodes.clear();
        set_keys(&controller.watched_keys, &keys);
        // The new listing begins the next round.
        return Ok(());
    }
    let nodes = controller.nodes.listing(NODES)?;
    // A second controller may know of an object that this one has not seen yet. So without keys, it removes nothing.
    if keys.is_empty() {
        set_keys(&controller.copied_keys, &keys);
        return Ok(());
    }
    let stored = placement::labels(session, Some(&controller.node(""))).await?;
    let stored = BTreeMap::from_iter(stored.into_iter().map(Stored::with_name));
    let names: BTreeSet<&String> = nodes.keys().chain(stored.keys()).collect();
    let differing = names
        .into_iter()
        .filter(|name| !agrees(stored.get(*name), nodes.get(*name).map(|it| &it.labels)));
    let copies = differing.map(|name| copy(controller, name, &keys, stored.get(name)));
    let refusals: Vec<_> = stream::iter(copies).buffer_unordered(AT_ONCE).try_collect().await?;
    set_keys(&controller.copied_keys, &keys);
    refusals.into_iter().flatten().next().map_or(Ok(()), Err)
}

/// The labels of a node in Quorate.
struct Stored {
    all: Labels,
    /// `None` if no controller has copied any.
    copied: Option<Labels>,
    /// False below cluster version 5, where all labels count as an operator's.
    marks_copies: bool,
}

impl Stored {
    fn with_name(node: v1::NodeLabels) -> (String, Stored) {
        let copied = node.copied.map(|it| view::placement::labels(it.labels));
        (
            node.node.unwrap_or_default().name,
            Stored {
                all: view::placement::labels(node.labels),
                copied,
                marks_copies: node.marks_copies,
            },
        )
    }
}

/// Whether Quorate needs no change for a Node with these labels, or for a name without a Node.
fn agrees(stored: Option<&Stored>, node: Option<&Labels>) -> bool {
    match (stored, node) {
        (None, _) => node.is_none(),
        (Some(stored), None) => stored.copied.is_none(),
        (Some(stored), Some(node)) if stored.marks_copies => stored.copied.as_ref() == Some(node),
        (Some(stored), Some(node)) => {
            node.iter().all(|(key, value)| stored.all.get(key) == Some(value))
        }
    }
}

/// Gives Quorate the present labels of a Node. The labels of a deleted one become unknown, since the next of its name may stand
/// in another rack. A refusal that concerns only this node is returned, so that the others go on.
async fn copy(
    controller: &Controller,
    name: &str,
    keys: &Keys,
    stored: Option<&Stored>,
) -> Result<Option<Error>> {
    let Controller { kubernetes, session, health, .. } = controller;
    let api = kubernetes.cluster_api::<Node>();
    let node = kubernetes.request(format!("read Node {name}"), api.get_metadata_opt(name)).await?;
    let labels = node.map(|node| labels_of(node.metadata, keys));
    if agrees(stored, labels.as_ref()) {
        return Ok(None);
    }
    let set = labels.clone().into_iter().flatten().map(|(key, value)| v1::Label { key, value });
    let request = v1::LabelNodeRequest {
        node: Some(controller.node(name)),
        set: set.collect(),
        copy: labels.is_some(),
        forget: labels.is_none(),
        ..Default::default()
    };
    let failed = Error::call(format!("the labels of node {name} were not copied"));
    match session.client.label_node(request, session.budget()).await {
        Ok(_) => {
            match labels.as_ref().map(view::placement::labels_text) {
                Some(labels) => tracing::info!(node = name, labels, "copied the labels"),
                None => tracing::info!(node = name, "removed the labels of a deleted Node"),
            }
            health.count("labels_copied");
            Ok(None)
        }
        Err(error) if error.reason == Some(Reason::InvalidArgument) => Ok(Some(failed(error))),
        Err(error) => Err(failed(error)),
    }
}
