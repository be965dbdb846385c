//! Releases the addresses of the nodes that Kubernetes calls out of service (docs/develop/semantics.md#nodes-that-are-off).
//!
//! The leader names the nodes to look at, so that no watch needs whole Nodes. This task keeps no time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_client::Reason;
use quorate_ctl_core::error::{Error, Result};
use quorate_proto::v1;
use quorate_text::words::counted;
use tokio::time::sleep;

use super::Controller;
use super::nodes::{self, MAX_READS};

/// Pause between two rounds. A pod may be waiting for the next one.
const PAUSE: Duration = Duration::from_secs(2);

/// The silent nodes that were found in service, each with the resource version of its Node then.
type InService = BTreeMap<String, String>;

pub(super) async fn run(controller: &Controller) {
    let mut in_service = InService::new();
    loop {
        let result = Box::pin(round(controller, &mut in_service)).await;
        sleep(controller.end_round("out_of_service", result).min(PAUSE)).await;
    }
}

async fn round(controller: &Controller, in_service: &mut InService) -> Result<()> {
    let v1::AskAboutNodesResponse { silent, awaited, .. } = ask(controller, Vec::new()).await?;
    let (silent, mut need_no_wait) = (BTreeSet::from_iter(silent), Vec::new());
    // The mirror may lag behind a taint that is only a moment old.
    for name in awaited.into_iter().take(MAX_READS) {
        in_service.remove(&name);
        if !is_off(controller, &name).await? {
            need_no_wait.push(name);
        }
    }
    if !need_no_wait.is_empty() {
        ask(controller, need_no_wait).await?;
    }
    in_service.retain(|name, _| silent.contains(name));
    let changed = silent.into_iter().filter_map(|name| {
        let version = controller.nodes.get(&name)?.resource_version.clone();
        (in_service.get(&name) != Some(&version)).then_some((name, version))
    });
    for (name, version) in Vec::from_iter(changed.take(MAX_READS)) {
        if is_off(controller, &name).await? {
            release(controller, &name).await?;
        } else {
            in_service.insert(name, version);
        }
    }
    Ok(())
}

async fn ask(
    controller: &Controller,
    in_service: Vec<String>,
) -> Result<v1::AskAboutNodesResponse> {
    let Controller { session, settings, .. } = controller;
    let request = v1::AskAboutNodesRequest { cluster: settings.cluster.clone(), in_service };
    let answer = session.client.ask_about_nodes(request, session.budget()).await;
    answer.map_err(Error::call("the silent nodes were not read"))
}

/// A deleted Node proves nothing, since its machine can run on.
async fn is_off(controller: &Controller, name: &str) -> Result<bool> {
    Ok(!controller.settings.keep_out_of_service
        && nodes::read(controller, name).await?.as_ref().is_some_and(nodes::is_out_of_service))
}

async fn release(controller: &Controller, name: &str) -> Result<()> {
    let (session, node) = (&controller.session, Some(controller.node(name)));
    let answer = session.client.release_node(v1::ReleaseNodeRequest { node }, session.budget());
    let released = match answer.await {
        Ok(answer) => counted(answer.released, "attachment"),
        // The node has called.
        Err(error) if error.reason == Some(Reason::RevisionMismatch) => return Ok(()),
        Err(error) => {
            return Err(Error::call(format!("the addresses of node {name} were not released"))(
                error,
            ));
        }
    };
    controller.health.count("node_released");
    let note = format!("The node is out of service and silent, so Quorate has released {released}");
    controller.announce_node(name, "AddressesReleased", &note).await;
    Ok(())
}
