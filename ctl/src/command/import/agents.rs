//! Waits for the agents after an import. Only its agent knows a container whose pod was deleted by force.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_proto::v1;
use tokio::time::Instant;

use crate::command::{leaks, print_note};
use crate::error::Result;
use crate::handover::HandoverError;
use crate::handover::claims::Claims;
use crate::session::Session;
use crate::view::takeover::some_of;

/// Agents check their containers, and send their status, once a minute each.
const PATIENCE: Duration = Duration::from_secs(600);

/// The nodes that must check their containers: those with claims, and all that Quorate knows in the cluster.
pub(crate) struct Agents<'a> {
    cluster: String,
    with_pods: BTreeSet<String>,
    skipped: &'a [String],
}

impl<'a> Agents<'a> {
    pub(crate) fn new(cluster: &str, claims: &Claims<'_>, skipped: &'a [String]) -> Agents<'a> {
        let with_pods = claims.owned.iter().map(|claim| claim.pod.node.clone()).collect();
        Agents { cluster: cluster.to_owned(), with_pods, skipped }
    }

    /// Waits until all have checked after the revision. Returns false as soon as `go_on` does.
    pub(crate) async fn wait(
        &self,
        session: &Session,
        revision: Option<v1::Revision>,
        mut go_on: impl AsyncFnMut() -> Result<bool>,
    ) -> Result<bool> {
        let (start, mut next_note) = (Instant::now(), Duration::ZERO);
        loop {
            let missing = self.unchecked(session, revision).await?;
            let goes_on = go_on().await?;
            if missing.is_empty() || !goes_on {
                return Ok(goes_on);
            }
            let (waited, names) = (start.elapsed(), some_of(missing));
            if waited > PATIENCE {
                return Err(HandoverError::AgentsMissing(names).into());
            }
            if waited >= next_note {
                print_note(&format!("Waiting for agents to check their containers: {names}"));
                next_note = waited + Duration::from_secs(30);
            }
            tokio::time::sleep(
                (waited / 4).clamp(Duration::from_millis(200), Duration::from_secs(5)),
            )
            .await;
        }
    }

    async fn unchecked(
        &self,
        session: &Session,
        needed: Option<v1::Revision>,
    ) -> Result<BTreeSet<String>> {
        let order = |revision: v1::Revision| (revision.index, revision.position);
        let mut nodes = self.with_pods.clone();
        for agent in leaks::agents(session, None).await? {
            let Some(node) = agent.node.filter(|node| node.cluster == self.cluster) else {
                continue;
            };
            if agent.status.and_then(|status| status.handovers_checked).map(order)
                >= needed.map(order)
            {
                nodes.remove(&node.name);
            } else {
                nodes.insert(node.name);
            }
        }
        nodes.retain(|node| !self.skipped.contains(node));
        Ok(nodes)
    }
}
