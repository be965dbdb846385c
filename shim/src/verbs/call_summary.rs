//! The outcome of one call, collected while it runs: a line in the log and a datagram to the node's agent.

use quorate_netconf::cni::{Env, Failure};

use super::Invocation;
use crate::clock::Instant;
use crate::notice::{self, Notice};
use crate::session::Session;
use crate::statedir::{self, StateDir};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct CallSummary {
    /// The plugin's state folder, once it is known.
    pub dir: Option<StateDir>,
    /// Addresses that ADD assigned or DEL released, or the full pools that STATUS found.
    pub addresses: Vec<String>,
    /// Requests sent to the cluster.
    pub attempts: u32,
    /// Whether a call was left in the spool.
    pub spooled: bool,
    /// Reason code if the call succeeded but hit a problem, e.g. `NODE_FILE`.
    pub degraded_reason: &'static str,
}

impl CallSummary {
    /// Copies what the session knows about the call.
    pub(super) fn add_session(&mut self, session: &Session) {
        self.dir = Some(session.dir.clone());
        self.attempts = session.attempts();
        self.spooled |= session.spooled;
    }

    /// Writes the log line and notifies the agent. The log's span names the attachment.
    pub(super) fn report(self, invocation: &Invocation, failure: Option<&Failure>) {
        let CallSummary { dir, addresses, attempts, spooled, degraded_reason } = self;
        let (code, reason) =
            failure.map_or((0, degraded_reason), |failure| (failure.code.number(), failure.reason));
        let msg = failure.map_or("", |failure| failure.msg.as_str());
        let Invocation { started, env, network, .. } = invocation;
        let notice = Notice {
            network: network.name.clone(),
            code,
            reason: reason.to_owned(),
            attempts,
            spooled,
            ..notice_of(env, *started)
        };
        let ms = notice.ms;
        if reason.is_empty() {
            tracing::info!(?addresses, attempts, ms, spooled, "done");
        } else {
            tracing::warn!(?addresses, attempts, ms, spooled, code, reason, msg, "done");
        }
        notify_agent(&dir.unwrap_or_else(|| invocation.likely_dir()).of_node(), &notice);
    }
}

/// Notifies the agent of a call whose configuration could not be read. The default state folder is used, because
/// the configuration would have named another one.
pub(super) fn report_unreadable(env: &Env, started: Instant, failure: &Failure) {
    let (code, reason) = (failure.code.number(), failure.reason.to_owned());
    let notice = Notice { code, reason, ..notice_of(env, started) };
    notify_agent(&StateDir::new(statedir::DEFAULT), &notice);
}

fn notice_of(env: &Env, started: Instant) -> Notice {
    Notice {
        version: notice::VERSION,
        verb: env.verb.as_str().to_owned(),
        container_id: env.container_id.clone(),
        ifname: env.ifname.clone(),
        ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        ..Notice::default()
    }
}

fn notify_agent(dir: &StateDir, notice: &Notice) {
    if let Err(error) = notice::send(dir, notice) {
        tracing::debug!(%error, "agent not notified of this call");
    }
}
