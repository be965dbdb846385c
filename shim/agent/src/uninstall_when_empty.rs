//! `--uninstall-when-empty`: the agent works as usual until the node holds no addresses, then
//! uninstalls.
//!
//! If the plugin were removed earlier, later DELs would fail and their addresses would never be
//! released.

use std::sync::Arc;
use std::time::Duration;

use quorate_shim::clock::{Instant, sleep};
use quorate_shim::statedir::StateDir;
use quorate_shim::{clusters, spool};
use tokio::sync::{mpsc, watch};

use crate::agent::{Agent, StopReason};
use crate::command;
use crate::health::Part;
use crate::reconcile::records;
use crate::settings::{Run, Uninstall};

/// Pause after a refused attempt, since the agent stops its other work for each attempt.
const PAUSE: Duration = Duration::from_secs(60);

/// Uninstalls as the `uninstall` subcommand does. If that is refused, logs why and returns false.
pub async fn try_uninstall(settings: &Run) -> bool {
    let uninstall = Uninstall { paths: settings.paths.clone(), force: false };
    match tokio::task::spawn_blocking(move || command::uninstall(&uninstall)).await {
        Ok(Ok(())) => true,
        Ok(Err(error)) => {
            tracing::warn!("not uninstalling yet: {error}");
            false
        }
        Err(error) => {
            tracing::error!(%error, "uninstalling crashed");
            false
        }
    }
}

/// Sends [`StopReason::Empty`] when the node looks empty. With `compared`, the last reconciliation
/// pass must also have left no attachments in the cluster.
pub async fn watch(
    agent: Arc<Agent>,
    every: Duration,
    compared: bool,
    end: mpsc::Sender<StopReason>,
    mut stop: watch::Receiver<bool>,
) {
    let not_before = Instant::now() + PAUSE.min(every * 12);
    loop {
        tokio::select! {
            () = sleep(every) => {}
            _ = stop.changed() => return,
        }
        let is_free = !compared || agent.held() == Some(0);
        if is_free && Instant::now() >= not_before && is_empty(&agent.dir) {
            // A full channel already has a reason to stop.
            drop(end.try_send(StopReason::Empty));
            return;
        }
    }
}

/// True if ledger and spool have nothing but imported addresses, for every cluster that this node uses.
fn is_empty(dir: &StateDir) -> bool {
    clusters::folders(dir).iter().all(|dir| {
        let ledger = records::read(dir);
        ledger.is_ok_and(|ledger| {
            ledger.records.iter().all(|it| it.imported) && ledger.damaged.is_empty()
        }) && spool::pending(dir).is_ok_and(|entries| entries.is_empty())
    })
}

/// Marks all needed parts as fine, so that the agent is ready after it has uninstalled.
pub fn note_uninstalled(agent: &Agent) {
    for part in [Part::Plugin, Part::NodeFile, Part::Spool] {
        agent.health.note(part, Ok("uninstalled from this node".to_owned()));
    }
}
