//! Steps 3 and 5: one plugin learns the addresses of the other.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_proto::v1;
use tokio::time::Instant;

use super::progress::Stage;
use super::{POLL, Takeover};
use crate::command::{export, handovers, import, leaks, print_note};
use crate::error::Result;
use crate::foreign::Kind;
use crate::handover::HandoverError;
use crate::handover::claims::Claims;
use crate::handover::export::Export;
use crate::view::takeover::some_of;

/// Agents check their containers, and send their status, once a minute each.
const AGENT_PATIENCE: Duration = Duration::from_secs(600);
/// An export fails if whereabouts changes the same object meanwhile.
const EXPORT_ATTEMPTS: usize = 10;

impl Takeover<'_> {
    /// Returns whether the copy is complete, and the definitions are unchanged.
    pub(super) async fn copy(&mut self) -> Result<bool> {
        if !self.arguments.back {
            return self.import().await;
        }
        if self.stage() == Stage::CopyAgain {
            self.ranges.iter_mut().for_each(|moving| moving.handover.part.clear());
        }
        self.export().await?;
        self.is_on_course().await
    }

    /// Quorate goes on giving addresses meanwhile: the imported ones are outside of what is open.
    async fn import(&mut self) -> Result<bool> {
        let inventory = self.read(&import::KINDS)?;
        let scope = self.scope(&inventory)?;
        let mut claims = Claims::of(&scope);
        let nodes = claims.owned.iter().map(|claim| claim.pod.node.clone()).collect();
        if self.stage() == Stage::CopyAgain {
            // Quorate gave these itself, and may have given them again since the pods were listed.
            for moving in &self.ranges {
                let own = moving.open().without(&scope.recorded(&moving.range));
                claims.owned.retain(|one| {
                    !(moving.range.has(one.space, one.address) && own.contains(one.address))
                });
            }
        }
        handovers::show(
            self.session,
            &import::send(self.session, &self.cluster, &scope, &claims, false).await?,
        );
        self.ranges.iter_mut().for_each(|moving| moving.handover.importing = false);
        // Gives the handovers a revision after the import, for the agents to reach.
        self.go_to(self.stage()).await?;
        if !self.wait_for_agents(&nodes).await? {
            return Ok(false);
        }
        for moving in &mut self.ranges {
            moving.set_open(&moving.part().without(&scope.recorded(&moving.range)));
        }
        Ok(true)
    }

    /// Only its agent knows a container whose pod was deleted by force.
    async fn wait_for_agents(&mut self, with_pods: &BTreeSet<String>) -> Result<bool> {
        let (start, mut next_note) = (Instant::now(), Duration::ZERO);
        loop {
            let missing = self.unchecked_nodes(with_pods.clone()).await?;
            let is_on_course = self.is_on_course().await?;
            if missing.is_empty() || !is_on_course {
                return Ok(is_on_course);
            }
            let waited = start.elapsed();
            if waited > AGENT_PATIENCE {
                return Err(HandoverError::AgentsMissing(some_of(missing)).into());
            }
            if waited >= next_note {
                print_note(&format!(
                    "Waiting for agents to check their containers: {}",
                    some_of(missing)
                ));
                next_note = waited + Duration::from_secs(30);
            }
            tokio::time::sleep((waited / 4).clamp(Duration::from_millis(200), POLL)).await;
        }
    }

    async fn unchecked_nodes(&self, mut nodes: BTreeSet<String>) -> Result<BTreeSet<String>> {
        let order = |revision: v1::Revision| (revision.index, revision.position);
        let needed =
            self.ranges.iter().filter_map(|moving| moving.handover.revision).map(order).max();
        for agent in leaks::agents(self.session, None).await? {
            let Some(node) = agent.node.filter(|node| node.cluster == self.cluster) else {
                continue;
            };
            if agent.status.and_then(|status| status.handovers_checked).map(order) >= needed {
                nodes.remove(&node.name);
            } else {
                nodes.insert(node.name);
            }
        }
        nodes.retain(|node| !self.arguments.skip_node.contains(node));
        Ok(nodes)
    }

    async fn export(&mut self) -> Result<()> {
        let mut attempts = 1..EXPORT_ATTEMPTS;
        loop {
            let inventory = self.read(&Kind::ALL)?;
            let scope = self.scope(&inventory)?;
            let mut export = Export::new(&scope, self.arguments.whereabouts_namespace.as_deref())?;
            for moving in &mut self.ranges {
                moving.set_open(&moving.open().without(&scope.recorded(&moving.range)));
                moving.save(self.session).await?;
                let mut holdings =
                    handovers::holdings(self.session, &moving.range, &self.cluster).await?;
                // With an entry, whereabouts could give an address that Quorate gives too.
                let open = moving.open();
                holdings.retain(|holding| !open.contains(holding.address));
                export.add(&moving.range, holdings, &moving.part());
            }
            match export::write(self.kubectl, &export) {
                Err(error) if attempts.next().is_some() => {
                    print_note(&format!("Trying again: {error}"))
                }
                result => return result,
            }
        }
    }
}
