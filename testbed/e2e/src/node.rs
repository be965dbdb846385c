//! A node of a scenario: a machine with a container runtime and an agent.

use std::path::PathBuf;

use anyhow::{Context, Result};
use quorate_cri::v1::PodSandboxState;
use quorate_testbed::plugin::files_in;
use quorate_testbed::process::tail;

use super::addresses::Dead;
use crate::runtime::agent::Agent;
use crate::runtime::containerd::Containerd;
use crate::runtime::machine::{Machine, STATE};
use crate::runtime::network::Network;
use crate::runtime::pod::Cri;

/// The logs of a machine that are shown when a scenario fails.
const LOGS: [&str; 4] =
    ["var-lib/cni/quorate.log", "log/agent.log", "log/agent-pod.log", "log/containerd.log"];

/// A node.
pub(crate) struct Node {
    // Dropped before the machine that they run on.
    pub(super) agent: Option<Agent>,
    pub(super) containerd: Option<Containerd>,
    /// The machine.
    pub(crate) machine: Machine,
    pub(super) networks: Vec<Network>,
}

impl Node {
    /// A client of its containerd.
    ///
    /// # Errors
    /// containerd does not run.
    pub(crate) fn cri(&self) -> Result<Cri> {
        let none = || format!("containerd does not run on {}", self.machine.name());
        Ok(self.containerd.as_ref().with_context(none)?.cri())
    }

    /// The namespaces of sandboxes that are not ready, with the uids of their pods.
    pub(super) async fn dead(&self) -> Result<Dead> {
        let mut dead = Dead::new();
        let Ok(cri) = self.cri() else { return Ok(dead) };
        for sandbox in cri.sandboxes().await? {
            if sandbox.state() == PodSandboxState::SandboxNotready {
                let path = cri.netns(&sandbox.id).await?;
                // `/var/run` is a link to `/run`.
                let path = path.strip_prefix("/var").unwrap_or(&path).to_owned();
                dead.insert(
                    (self.machine.name().to_owned(), path),
                    sandbox.metadata.unwrap_or_default().uid,
                );
            }
        }
        Ok(dead)
    }

    /// Cuts the power of the machine.
    pub(crate) fn power_off(&mut self) {
        self.agent = None;
        self.containerd = None;
        self.machine.power_off();
    }

    /// The files in the plugin's spool.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub(crate) fn spooled(&self) -> Result<Vec<PathBuf>> {
        files_in(&self.machine.outside(STATE)?.join("spool"))
    }

    /// The last lines of its logs.
    pub(super) fn logs(&self) -> String {
        let mut logs = String::new();
        for log in LOGS {
            let tail = tail(&self.machine.folder().join(log), 12);
            if !tail.is_empty() {
                logs += &format!("--- {} {log}\n{tail}\n", self.machine.name());
            }
        }
        logs
    }
}
