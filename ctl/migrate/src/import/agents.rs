//! Waits for the agents after an import. Only its agent knows a container whose pod was deleted by force.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_text::words::some_of;
use tokio::time::Instant;

use crate::calls;
use crate::handover::HandoverError;
use crate::handover::imports::Imports;
use crate::handover::owners::order;

/// Agents check their containers, and send their status, once a minute each.
const PATIENCE: Duration = Duration::from_secs(600);
/// The cluster refuses only if a node has appeared since the wait, so more refusals than this are a fault.
const MAX_REFUSALS: usize = 20;

/// The nodes that must check their containers: those with addresses to import, and all that Quorate knows in the cluster.
pub(crate) struct Agents<'a> {
    cluster: String,
    skipped: &'a [String],
    with_pods: BTreeSet<String>,
    /// Every node that this run has seen, with its last check.
    seen: BTreeMap<String, Option<v1::Revision>>,
    refusals: usize,
}

impl<'a> Agents<'a> {
    pub(crate) async fn new(
        session: &Session,
        cluster: &str,
        skipped: &'a [String],
    ) -> Result<Agents<'a>> {
        let mut agents = Agents {
            cluster: cluster.to_owned(),
            skipped,
            with_pods: BTreeSet::new(),
            seen: BTreeMap::new(),
            refusals: 0,
        };
        agents.read(session).await?;
        Ok(agents)
    }

    /// Also waits for the nodes of these pods, which may have no agent yet.
    pub(crate) fn expect(&mut self, imports: &Imports<'_>) {
        self.with_pods = imports.owned.iter().map(|import| import.pod.node.clone()).collect();
    }

    /// The nodes that have not checked yet.
    pub(crate) async fn unchecked(
        &mut self,
        session: &Session,
        wait: &Wait,
    ) -> Result<Vec<String>> {
        self.read(session).await?;
        let nodes: BTreeSet<_> = self.with_pods.iter().chain(self.seen.keys()).collect();
        let has_checked =
            |node: &String| self.seen.get(node).is_some_and(|at| order(*at) >= order(wait.since));
        let missing =
            nodes.into_iter().filter(|one| !has_checked(one) && !self.skipped.contains(one));
        Ok(missing.cloned().collect())
    }

    async fn read(&mut self, session: &Session) -> Result<()> {
        let agents = query::agents(session, None).await?;
        let mut unlisted: BTreeSet<_> = self.seen.keys().cloned().collect();
        for agent in agents {
            let Some(node) = agent.node.filter(|node| node.cluster == self.cluster) else {
                continue;
            };
            unlisted.remove(&node.name);
            self.seen.insert(node.name, agent.handovers_checked);
        }
        if !unlisted.is_empty() {
            // Those that the state knows were retired. The others were silent since before a restore.
            for node in query::node_infos(session).await?.into_iter().filter_map(|info| info.node) {
                if node.cluster == self.cluster && unlisted.contains(&node.name) {
                    self.seen.remove(&node.name);
                }
            }
        }
        Ok(())
    }

    /// Makes a change that opens addresses, on the condition that all have checked after the revision. Returns false if
    /// the cluster knows a node that has not: the caller must wait again.
    pub(crate) async fn open(
        &mut self,
        session: &Session,
        since: Option<v1::Revision>,
        handover: &mut v1::Handover,
        end: bool,
    ) -> Result<bool> {
        let (cluster, skipped) = (self.cluster.clone(), self.skipped.to_vec());
        match calls::set(session, handover, end, Some(v1::CheckedBy { cluster, since, skipped }))
            .await
        {
            Err(Error::Call { source, .. })
                if source.reason == Some(Reason::NodesSilent) && self.refusals < MAX_REFUSALS =>
            {
                self.refusals += 1;
                Ok(false)
            }
            result => result.map(|()| true),
        }
    }
}

/// One wait for the agents.
pub(crate) struct Wait {
    since: Option<v1::Revision>,
    start: Instant,
    next_note: Duration,
}

impl Wait {
    /// Begins to wait until all have checked after the revision.
    pub(crate) fn after(since: Option<v1::Revision>) -> Wait {
        Wait { since, start: Instant::now(), next_note: Duration::ZERO }
    }

    /// Sleeps until the next look at the nodes that are missing. Fails if they have taken too long.
    pub(crate) async fn pause(&mut self, missing: &[String]) -> Result<()> {
        let (waited, names) = (self.start.elapsed(), some_of(missing));
        if waited > PATIENCE {
            return Err(HandoverError::AgentsMissing(names).into());
        }
        if waited >= self.next_note {
            print_note(&format!("Waiting for agents to check their containers: {names}"));
            self.next_note = waited + Duration::from_secs(30);
        }
        let pause = (waited / 4).clamp(Duration::from_millis(200), Duration::from_secs(5));
        tokio::time::sleep(pause).await;
        Ok(())
    }
}
