//! Stands in for the agent of a node without containers: it reports that it has checked the handovers.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_client::Client;
use quorate_proto::v1;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use crate::cluster::PATIENCE;

const ROUND: Duration = Duration::from_millis(100);

/// Checks again and again, until it is paused or dropped.
#[derive(Debug)]
pub struct Checker {
    client: Client,
    node: v1::Node,
    /// Locked during a round, so that none is under way after `pause`.
    is_paused: Arc<Mutex<bool>>,
    task: JoinHandle<()>,
}

impl Checker {
    /// Returns after the first check.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub async fn start(client: &Client, node: v1::Node) -> Result<Checker> {
        check(client, &node).await?;
        let is_paused = Arc::new(Mutex::new(false));
        let own = (client.clone(), node.clone(), is_paused.clone());
        let task = tokio::spawn(async move {
            let (client, node, is_paused) = own;
            loop {
                tokio::time::sleep(ROUND).await;
                let is_paused = is_paused.lock().await;
                if !*is_paused {
                    // The test may have stopped the cluster for a while.
                    drop(check(&client, &node).await);
                }
            }
        });
        Ok(Checker { client: client.clone(), node, is_paused, task })
    }

    /// Makes it silent.
    pub async fn pause(&self) {
        *self.is_paused.lock().await = true;
    }

    /// Checks once, also while it is paused.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub async fn check(&self) -> Result<()> {
        check(&self.client, &self.node).await
    }
}

impl Drop for Checker {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn check(client: &Client, node: &v1::Node) -> Result<()> {
    let seen = client.list_handovers(v1::ListHandoversRequest::default(), PATIENCE).await?;
    let v1::Header { revision: handovers_checked, incarnation: checked_incarnation, .. } =
        seen.header.context("no header")?;
    let status =
        Some(v1::AgentStatus { handovers_checked, checked_incarnation, ..Default::default() });
    let request =
        v1::PublishStatusRequest { node: Some(node.clone()), status, ..Default::default() };
    client.publish_status(request, PATIENCE).await?;
    Ok(())
}
