//! Passes the calls of the plugin on over the agent's connection (docs/develop/agent.md#the-relay).
//!
//! It adds nothing to a call, and keeps nothing of it. So the agent can end at any moment.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_shim::clock::{Instant, sleep, timeout};
use quorate_shim::node::NodeFile;
use quorate_shim::relay::SOCKET;
use quorate_shim::relay::wire::{self, Answer, Call, Socket};
use rustix::process::geteuid;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::agent::Agent;
use crate::health::Part;
use crate::socket_file::SocketFile;

/// Most calls at the same time. The plugin sends further ones to the replicas itself.
const MAX_CALLS: usize = 128;
/// Longest wait for a plugin to send its call, or to take the answer.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often to check that the socket is in place, and the pause before trying again.
const LOOK: Duration = Duration::from_secs(5);

/// Keeps the socket in place and serves it, until the agent stops. Calls that have begun may end.
pub async fn run(agent: Arc<Agent>, mut stop: watch::Receiver<bool>) {
    let (path, mut calls) = (agent.dir.path().join(SOCKET), JoinSet::new());
    let listen = async {
        loop {
            let bound = SocketFile::bind(&path, |path| UnixListener::bind(path));
            let served = match &bound {
                Ok((listener, file)) => {
                    agent.health.note(Part::Relay, Ok(path.display().to_string()));
                    accept(&agent, (listener, file), &mut calls).await.map_err(|it| it.to_string())
                }
                Err(error) => Err(error.to_string()),
            };
            drop(bound);
            if let Err(error) = served {
                let path = path.display();
                let problem = format!(
                    "cannot use socket {path}: {error}. The plugin calls the replicas itself, which is slower"
                );
                agent.health.note(Part::Relay, Err(problem));
                sleep(LOOK).await;
            }
        }
    };
    tokio::select! {
        () = listen => {}
        _ = stop.changed() => {}
    }
    calls.join_all().await;
}

/// Returns when the path no longer leads to the socket.
async fn accept(
    agent: &Arc<Agent>,
    (listener, file): (&UnixListener, &SocketFile),
    calls: &mut JoinSet<()>,
) -> io::Result<()> {
    while file.is_in_place() {
        while let Ok(accepted) = timeout(LOOK, listener.accept()).await {
            let (socket, agent) = (accepted?.0, Arc::clone(agent));
            while calls.try_join_next().is_some() {}
            // The socket's file gets its mode only after it was made.
            let is_own = socket
                .peer_cred()
                .is_ok_and(|peer| peer.uid() == geteuid().as_raw() || peer.uid() == 0);
            if is_own && calls.len() < MAX_CALLS {
                calls.spawn(async move { serve(&agent, socket).await });
            }
        }
    }
    Ok(())
}

/// Serves one connection of the plugin.
pub async fn serve(agent: &Agent, mut socket: impl Socket) {
    if let Err(error) = pass_on(agent, &mut socket).await {
        tracing::debug!(%error, "a call of the plugin was not passed on");
    }
}

async fn pass_on(agent: &Agent, socket: &mut impl Socket) -> io::Result<()> {
    let node = NodeFile::read(agent.node_file()).map_err(io::Error::other)?;
    // After the greeting, a failure here would leave the plugin in doubt whether the call was sent.
    let client = agent.connection.client(&node).map_err(io::Error::other)?;
    // If this agent hangs from here on, the call loses that time, and is not sent after the plugin has given up.
    let greeted = Instant::now();
    socket.write_u128(wire::greeting(&node)).await?;
    let call: Call = in_time(wire::receive(socket)).await?;
    let budget = Duration::from_micros(call.budget_us).saturating_sub(greeted.elapsed());
    if budget.is_zero() {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let answer = tokio::select! {
        biased;
        _ = socket.read_u8() => None,
        answer = Box::pin(client.pass_on(call, budget)) => answer,
    };
    agent.metrics.count_relayed(answer.as_ref().is_some_and(Answer::is_decided));
    let answer = answer.ok_or(io::ErrorKind::ConnectionAborted)?;
    in_time(wire::send(socket, &answer)).await
}

async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(PATIENCE, work).await.unwrap_or_else(|_late| Err(io::ErrorKind::TimedOut.into()))
}
