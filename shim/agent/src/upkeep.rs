//! Checks the plugin, the node file and the state folder every few seconds, and repairs them if
//! needed.

use std::sync::Arc;
use std::time::Duration;

use quorate_shim::clock::sleep;
use quorate_shim::durable;
use quorate_shim::machine::hardware;
use tokio::sync::{mpsc, watch};

use crate::agent::{Agent, StopReason};
use crate::certificate;
use crate::folders::Folders;
use crate::health::Part;
use crate::install::Plugin;

/// Runs checks until the agent stops.
pub async fn run(
    agent: Arc<Agent>,
    mut plugin: Plugin,
    folders: Folders,
    every: Duration,
    end: mpsc::Sender<StopReason>,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        sleep_or_stop(every, &mut stop).await;
        if *stop.borrow() {
            return;
        }
        if let Err(gone) = folders.check() {
            drop(end.try_send(StopReason::FolderGone(gone)));
            return;
        }
        let agent = Arc::clone(&agent);
        // Copying and syncing may block for as long as the disk needs.
        let checked = tokio::task::spawn_blocking(move || {
            check(&agent, &mut plugin);
            plugin
        });
        plugin = match checked.await {
            Ok(plugin) => plugin,
            Err(error) => {
                tracing::error!(%error, "checking plugin and node file crashed, and will not be repeated");
                return;
            }
        };
    }
}

async fn sleep_or_stop(time: Duration, stop: &mut watch::Receiver<bool>) {
    tokio::select! {
        () = sleep(time) => {}
        _ = stop.changed() => {}
    }
}

/// Checks and repairs everything once.
pub fn check(agent: &Agent, plugin: &mut Plugin) {
    check_plugin(agent, plugin);
    check_files(agent);
}

/// Checks and repairs the node file and the state folder.
pub fn check_files(agent: &Agent) {
    check_node_file(agent);
    agent.health.note(Part::Spool, check_state_dir(agent));
}

fn check_plugin(agent: &Agent, plugin: &mut Plugin) {
    let place = plugin.target().display().to_string();
    let state = match plugin.ensure() {
        Ok(written) => {
            agent.metrics.plugin_installs.inc_by(u64::from(written));
            agent.metrics.set_plugin_version(plugin.version());
            if written {
                tracing::info!(path = place, "plugin installed");
            }
            Ok(place)
        }
        Err(error) => Err(error.to_string()),
    };
    agent.metrics.plugin_installed.set(i64::from(state.is_ok()));
    agent.health.note(Part::Plugin, state);
}

pub(crate) fn check_node_file(agent: &Agent) {
    // Even without a node file: the disk can be copied while the node waits for its certificate.
    let machine_id = agent.node_file_writer().machine_id();
    if let Err(error) = hardware::record(&agent.dir, &machine_id) {
        tracing::debug!(%error, "cannot record the hardware of this machine");
    }
    let kept = agent.node_file_writer().refresh();
    let state = match kept {
        Ok(kept) => {
            agent.metrics.node_file_writes.inc_by(u64::from(kept.written));
            let count = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
            agent.metrics.replicas_known.set(count(kept.replicas.known));
            agent.metrics.replicas_expected.set(count(kept.replicas.expected));
            agent.health.note(Part::Replicas, kept.replicas.state());
            let expires = kept.expires.map_or(0, |moment| moment.unix());
            agent.metrics.certificate_expires.set(i64::try_from(expires).unwrap_or(i64::MAX));
            if kept.written {
                let endpoints = kept.node.endpoints.iter().map(ToString::to_string);
                let endpoints: Vec<String> = endpoints.collect();
                tracing::info!(
                    ?endpoints,
                    incarnation = kept.node.incarnation,
                    "node file written"
                );
                // Servers may be reachable at the new addresses.
                agent.reached.notify_one();
            }
            let until = kept.expires.map(|moment| format!(", certificate valid until {moment}"));
            Ok(format!("{}{}", agent.node_file().display(), until.unwrap_or_default()))
        }
        Err(error) => Err(error.to_string()),
    };
    // The key may be gone, as after the loss of the state folder. The next regular check can be ten minutes away.
    if (state.is_err() || !certificate::path(&agent.dir).exists())
        && agent.health.is_ok(Part::Certificate)
    {
        agent.check_certificate.notify_one();
    }
    agent.health.note(Part::NodeFile, state);
}

/// Checks that ledger and spool are writable: an ADD needs the ledger, a DEL the spool.
fn check_state_dir(agent: &Agent) -> Result<String, String> {
    for folder in [agent.dir.spool(), agent.dir.ledger()] {
        durable::probe(&folder).map_err(|error| {
            format!(
                "cannot write to {}: {error}. Check its permissions and free space",
                folder.display()
            )
        })?;
    }
    Ok(agent.dir.path().display().to_string())
}
