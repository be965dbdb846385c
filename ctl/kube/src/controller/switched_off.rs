//! Releases the addresses of the nodes that Kubernetes calls out of service (docs/develop/semantics.md#nodes-that-are-off).
//!
//! The leader names the nodes to look at, so that no watch needs whole Nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_client::Reason;
use quorate_ctl_core::error::{Error, Result};
use quorate_proto::v1;
use quorate_text::words::counted;
use tokio::time::{Instant, sleep};

use super::Controller;
use super::nodes::{self, MAX_READS};

/// Pause between two rounds. A pod may be waiting for the next one.
const PAUSE: Duration = Duration::from_secs(2);

/// How long a taint still counts once its Node is deleted. That is long enough for the leader to find the node silent.
const TAINT_LASTS: Duration = Duration::from_secs(120);

/// What earlier rounds have read.
#[derive(Default)]
struct Seen {
    /// The silent nodes that were in service, each with the resource version of its Node then.
    in_service: BTreeMap<String, String>,
    /// When a Node last had the taint. It counts only while a pod waits for the node, so that each round reads it again.
    tainted: BTreeMap<String, Instant>,
}

pub(super) async fn run(controller: &Controller) {
    let mut seen = Seen::default();
    loop {
        let result = Box::pin(seen.round(controller)).await;
        sleep(controller.end_round("out_of_service", result).min(PAUSE)).await;
    }
}

impl Seen {
    async fn round(&mut self, controller: &Controller) -> Result<()> {
        let v1::AskAboutNodesResponse { silent, awaited, .. } = ask(controller, Vec::new()).await?;
        let (silent, awaited) = (BTreeSet::from_iter(silent), BTreeSet::from_iter(awaited));
        self.tainted.retain(|name, at| awaited.contains(name) && at.elapsed() < TAINT_LASTS);
        self.in_service.retain(|name, _| silent.contains(name));
        let mut need_no_wait = Vec::new();
        // The mirror may lag behind a taint that is only a moment old.
        for name in awaited.into_iter().take(MAX_READS) {
            if !self.is_off(controller, &name).await? {
                need_no_wait.push(name);
            } else if silent.contains(&name) {
                release(controller, &name).await?;
            }
        }
        if !need_no_wait.is_empty() {
            ask(controller, need_no_wait).await?;
        }
        let changed = silent.into_iter().filter_map(|name| {
            let version = controller.nodes.get(&name)?.resource_version.clone();
            let is_done =
                self.tainted.contains_key(&name) || self.in_service.get(&name) == Some(&version);
            (!is_done).then_some((name, version))
        });
        for (name, version) in Vec::from_iter(changed.take(MAX_READS)) {
            if self.is_off(controller, &name).await? {
                release(controller, &name).await?;
            } else {
                self.in_service.insert(name, version);
            }
        }
        Ok(())
    }

    /// A deleted Node alone proves nothing, since its machine can run on.
    async fn is_off(&mut self, controller: &Controller, name: &str) -> Result<bool> {
        if controller.settings.keep_out_of_service {
            return Ok(false);
        }
        match nodes::read(controller, name).await?.as_ref().map(nodes::is_out_of_service) {
            Some(true) => drop(self.tainted.insert(name.to_owned(), Instant::now())),
            Some(false) => drop(self.tainted.remove(name)),
            None => {}
        }
        Ok(self.tainted.contains_key(name))
    }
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

async fn release(controller: &Controller, name: &str) -> Result<()> {
    let (session, node) = (&controller.session, Some(controller.node(name)));
    let answer = session.client.release_node(v1::ReleaseNodeRequest { node }, session.budget());
    let released = match answer.await {
        // Another controller was faster, or the node was skipped.
        Ok(answer) if answer.released == 0 => "keeps no address for it".to_owned(),
        Ok(answer) => format!("has released {}", counted(answer.released, "attachment")),
        // The node has called.
        Err(error) if error.reason == Some(Reason::RevisionMismatch) => return Ok(()),
        Err(error) => {
            return Err(Error::call(format!("the addresses of node {name} were not released"))(
                error,
            ));
        }
    };
    controller.health.count("node_released");
    let note = format!("The node is out of service and silent, so Quorate {released}");
    controller.announce_node(name, "AddressesReleased", &note).await;
    Ok(())
}
