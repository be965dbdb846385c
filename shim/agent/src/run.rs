//! `run`: starts the parts of the agent, and stops them in order.

use std::sync::Arc;
use std::time::Duration;

use quorate_shim::clock::{sleep, timeout};
use quorate_shim::statedir::StateDir;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::agent::{Agent, StopReason};
use crate::dra::Provider;
use crate::error::Error;
use crate::folders::Folders;
use crate::health::Part;
use crate::install::Plugin;
use crate::notices::Listener;
use crate::reconcile::Reconciler;
use crate::settings::Run;
use crate::{
    delivery, enrolment, http, lock, nodefile, publish, reconcile_loop, relay,
    uninstall_when_empty, upkeep,
};

/// How long to wait for another agent to exit, for example during an update.
const LOCK_WAIT: Duration = Duration::from_secs(2);
/// Time limit for stopping all parts, including a delivery that is still running.
const GRACE: Duration = Duration::from_secs(8);
/// How often to check that the notification socket is in place, and the pause before trying again.
const SOCKET_LOOK: Duration = Duration::from_secs(5);

/// Rejects settings that can never work.
///
/// # Errors
/// If settings contradict each other, or no valid node file can be made of them.
pub fn check(settings: &Run) -> Result<(), Error> {
    settings.check()?;
    Ok(nodefile::check(&settings.identity, &settings.paths)?)
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// Runs the agent until it receives SIGTERM or SIGINT.
///
/// # Errors
/// If it cannot start, or a mounted folder was replaced on the host.
pub async fn run(settings: &Run) -> Result<(), Error> {
    check(settings)?;
    let mut signals = Signals {
        terminate: signal(SignalKind::terminate()).map_err(Error::Start)?,
        interrupt: signal(SignalKind::interrupt()).map_err(Error::Start)?,
    };
    // Created here, so that its observations survive an attempt to uninstall.
    let mut reconciler = Reconciler::new(reconcile_loop::pass_settings(&settings.runtime));
    loop {
        if settings.uninstall_when_empty && uninstall_when_empty::try_uninstall(settings).await {
            return wait_after_uninstall(settings, &mut signals).await;
        }
        match run_parts(settings, &mut reconciler, &mut signals).await? {
            StopReason::Stopped => return Ok(()),
            StopReason::FolderGone(gone) => return Err(gone.into()),
            StopReason::Empty => {}
        }
    }
}

/// Serves HTTP after the agent has uninstalled, until it receives a signal.
async fn wait_after_uninstall(settings: &Run, signals: &mut Signals) -> Result<(), Error> {
    let listener = http::listen(settings.http_listen).await?;
    let address = listener.local_addr().map_err(Error::Start)?;
    let agent = Arc::new(Agent::new(settings));
    uninstall_when_empty::note_uninstalled(&agent);
    tracing::info!(http = %address, "agent has uninstalled from this node, and waits to be stopped");
    let (stop, stopped) = watch::channel(false);
    let serving = tokio::spawn(serve(listener, agent, stopped));
    signals.received().await;
    stop.send_replace(true);
    // Do not wait for clients that keep their connection open.
    drop(timeout(GRACE, serving).await);
    Ok(())
}

/// Runs all parts until one of them, or a signal, stops the agent.
async fn run_parts(
    settings: &Run,
    reconciler: &mut Reconciler,
    signals: &mut Signals,
) -> Result<StopReason, Error> {
    // If the services were created after this container, only a restart shows them. So exit instead
    // of waiting.
    nodefile::endpoints(&settings.identity).map_err(nodefile::Error::from)?;
    let dir = StateDir::new(&settings.paths.state_dir);
    // Held until all parts have stopped.
    let _lock = lock::take(&dir, LOCK_WAIT)?;
    let listener = http::listen(settings.http_listen).await?;
    let address = listener.local_addr().map_err(Error::Start)?;
    let agent = Arc::new(Agent::new(settings));
    let mut plugin = Plugin::new(settings.source.plugin.clone(), &settings.paths.cni_bin_dir)?;
    let (stop, stopped) = watch::channel(false);
    let mut parts = JoinSet::new();
    // First, because DRANET exits if the socket does not answer.
    let provider = Provider::new(&agent, settings, plugin.target(), reconciler.requests());
    if let Some(provider) = &provider {
        parts.spawn(provider.serve(settings.refresh_interval, stopped.clone()));
    }
    // Install plugin and node file before the agent reports that it runs.
    upkeep::check(&agent, &mut plugin);
    provider.inspect(|provider| provider.allow_plugin());
    let folders = Folders::new(&settings.folders());

    let (end, mut ended) = mpsc::channel(1);
    if settings.uninstall_when_empty {
        agent.health.note(
            Part::Emptiness,
            Err("this node still holds addresses. The agent uninstalls once it holds none"
                .to_owned()),
        );
        parts.spawn(uninstall_when_empty::watch(
            Arc::clone(&agent),
            settings.refresh_interval,
            !settings.no_reconcile,
            end.clone(),
            stopped.clone(),
        ));
    }
    parts.spawn(upkeep::run(
        Arc::clone(&agent),
        plugin,
        folders,
        settings.refresh_interval,
        end,
        stopped.clone(),
    ));
    parts.spawn(receive(Arc::clone(&agent), stopped.clone()));
    parts.spawn(relay::run(Arc::clone(&agent), stopped.clone()));
    parts.spawn(serve(listener, Arc::clone(&agent), stopped.clone()));
    let calls = call_cluster(&agent, settings, reconciler, stopped.clone());
    tracing::info!(http = %address, state = %dir.path().display(), "agent runs");
    let mut why = StopReason::Stopped;
    let stopping = async {
        tokio::select! {
            () = signals.received() => {}
            Some(reason) = ended.recv() => why = reason,
        }
        tracing::info!(?why, "agent is stopping. Plugin, node file and spool stay in place");
        stop.send_replace(true);
    };
    let all = async { tokio::join!(calls, stopping, parts.join_all()) };
    tokio::select! {
        _ = Box::pin(all) => {}
        () = end_of_grace(stopped) => tracing::warn!("some parts did not stop in time"),
    }
    Ok(why)
}

/// Runs the parts that call the cluster, until the agent stops. They use sessions, which stay on
/// this thread, as in the plugin. Parts that must always answer have other threads.
pub async fn call_cluster(
    agent: &Arc<Agent>,
    settings: &Run,
    reconciler: &mut Reconciler,
    stop: watch::Receiver<bool>,
) {
    let (releases, every) = (!settings.no_reconcile, settings.reconcile_interval);
    tokio::join!(
        enrolment::run(agent, &settings.identity, stop.clone()),
        delivery::run(Arc::clone(agent), stop.clone()),
        reconcile_loop::run(Arc::clone(agent), reconciler, releases, every, stop.clone()),
        publish::run(agent, settings.status_interval, stop),
    );
}

async fn end_of_grace(mut stop: watch::Receiver<bool>) {
    drop(stop.changed().await);
    sleep(GRACE).await;
}

async fn serve(
    listener: tokio::net::TcpListener,
    agent: Arc<Agent>,
    mut stop: watch::Receiver<bool>,
) {
    let serving = axum::serve(listener, http::router(agent))
        .with_graceful_shutdown(async move { drop(stop.changed().await) });
    if let Err(error) = serving.await {
        tracing::error!(%error, "HTTP server failed");
    }
}

/// Receives the plugin's notifications, and keeps their socket in place.
async fn receive(agent: Arc<Agent>, mut stop: watch::Receiver<bool>) {
    loop {
        match Listener::open(&agent.dir) {
            Ok(listener) => {
                let path = listener.path().display().to_string();
                agent.health.note(Part::Notices, Ok(path));
                tokio::select! {
                    () = receive_from(&agent, &listener) => {}
                    _ = stop.changed() => return,
                }
            }
            Err(error) => {
                agent.health.note(Part::Notices, Err(error.to_string()));
                tokio::select! {
                    () = sleep(SOCKET_LOOK) => {}
                    _ = stop.changed() => return,
                }
            }
        }
    }
}

/// Counts notifications and wakes the delivery, until the socket fails or its path is gone.
async fn receive_from(agent: &Agent, listener: &Listener) {
    loop {
        match timeout(SOCKET_LOOK, listener.next()).await {
            Err(_quiet) if listener.is_in_place() => {}
            Err(_quiet) => return,
            Ok(Ok(Some(notice))) => agent.on_notice(&notice),
            Ok(Ok(None)) => agent.metrics.count_ignored(),
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot receive notifications from the plugin");
                return;
            }
        }
    }
}
