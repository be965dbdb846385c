//! Delivers the spool, and checks the connection to the cluster.
//!
//! Each round pings the cluster, then delivers the spool entries in order. Failed rounds are
//! repeated for ever, with pauses that grow to half a minute, or to what the leader allows. When a call of the plugin reaches the
//! cluster, the pause ends early. The plugin delivers entries too, under the same lock: if the lock
//! is taken, the other process does the work.

use std::sync::Arc;
use std::time::Duration;

use quorate_client::{CallError, Effect};
use quorate_proto::v1;
use quorate_shim::clock::{Instant, sleep, timeout};
use quorate_shim::clusters::{self, Cluster};
use quorate_shim::deliver::{self, Bounds, Delivered, Stopped};
use quorate_shim::kernel::{self, NetnsState};
use quorate_shim::ledger::Record;
use quorate_shim::node::NodeFile;
use quorate_shim::session::{CallContext, Reached, Session, reached};
use quorate_shim::{failure, spool};
use tokio::sync::watch;
use tonic::Code;

use crate::agent::Agent;
use crate::health::Part;
use crate::reconcile::records;
use crate::{host, incarnation};

/// Time limit of a round. Entries that are left are delivered in the next one.
const ROUND: Duration = Duration::from_secs(30);
/// Time limit for delivering to another cluster that networks of this node use.
const ELSEWHERE: Duration = Duration::from_secs(10);
/// Time limit of a ping.
const CONTACT: Duration = Duration::from_secs(2);
/// How long a round may go on after the agent was asked to stop: enough for one call.
const GRACE: Duration = Duration::from_secs(5);
/// Shortest pause between two rounds.
const MIN_PAUSE: Duration = Duration::from_millis(250);
/// Longest pause after a failed round.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// How a round ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RoundEnd {
    /// No entries are left that this release can deliver.
    Idle,
    /// Time ran out while entries were being delivered.
    OutOfTime,
    /// The cluster did not answer.
    Unanswered,
    /// The cluster has refused the ping, or an entry could not be delivered.
    Failed,
}

/// Runs rounds until the agent stops.
pub async fn run(agent: Arc<Agent>, mut stop: watch::Receiver<bool>) {
    let mut failures = 0;
    let mut busy = None;
    loop {
        let end = {
            let round = round(&agent, &mut busy);
            tokio::pin!(round);
            tokio::select! {
                biased;
                end = &mut round => end,
                _ = stop.changed() => {
                    // An interrupted entry stays in the spool. Delivering it twice does no harm.
                    if timeout(GRACE, round).await.is_err() {
                        tracing::warn!("stopped while delivering the spool: the entry will be delivered again later");
                    }
                    return;
                }
            }
        };
        let has_failed = matches!(end, RoundEnd::Unanswered | RoundEnd::Failed);
        failures = if has_failed { failures + 1 } else { 0 };
        let pause = match end {
            RoundEnd::Idle => nearly(agent.deliver_interval.min(agent.checks.pause())),
            RoundEnd::OutOfTime => MIN_PAUSE,
            RoundEnd::Unanswered => jittered(back_off(failures).min(agent.checks.pause())),
            RoundEnd::Failed => jittered(back_off(failures)),
        };
        // While nothing can be delivered, a new entry changes nothing. A call that reached the
        // cluster does.
        let wake = if has_failed { &agent.reached } else { &agent.spooled };
        tokio::select! {
            biased;
            () = async { sleep(MIN_PAUSE).await; wake.notified().await } => {}
            () = agent.checks.finished.notified() => {}
            () = sleep(pause) => {}
            _ = stop.changed() => return,
        }
    }
}

/// Half a second after the first failure, then twice as long each time.
pub(crate) fn back_off(failures: u32) -> Duration {
    let doubled = Duration::from_millis(250).saturating_mul(2_u32.saturating_pow(failures.min(16)));
    doubled.min(MAX_PAUSE)
}

/// Shortens a pause by up to half, so that nodes do not all retry at the same moment.
pub(crate) fn jittered(pause: Duration) -> Duration {
    pause.mul_f64(host::random(0.5..=1.0))
}

/// Shortens a pause a little, so that nodes which started together do not keep calling together.
pub(crate) fn nearly(pause: Duration) -> Duration {
    pause.mul_f64(host::random(0.9..=1.0))
}

async fn round(agent: &Agent, busy: &mut Option<OtherDelivery>) -> RoundEnd {
    // Read with the code of the plugin, so that both accept the same files.
    let node = match NodeFile::read(agent.node_file()) {
        Ok(node) => node,
        Err(error) => {
            let text = format!("cannot contact the cluster without a node file: {error}");
            agent.health.note(Part::Servers, Err(text));
            return RoundEnd::Failed;
        }
    };
    let (end, ()) =
        tokio::join!(deliver_own(agent, busy, node.clone()), deliver_elsewhere(agent, &node));
    end
}

/// Delivers the spools of other clusters that networks of this node use. Failures there do not
/// count as failures of the node's own cluster.
async fn deliver_elsewhere(agent: &Agent, node: &NodeFile) {
    for Cluster { dir, servers } in clusters::known(&node.state()) {
        if spool::pending(&dir).is_ok_and(|names| names.is_empty()) {
            continue;
        }
        let node = node.clone().with(&servers, agent.node_file());
        let session = node.map_err(|error| error.to_string()).and_then(|node| {
            Session::open(node, CallContext::begin(ELSEWHERE)).map_err(|error| error.to_string())
        });
        match session {
            Ok(mut session) => {
                session.has_full_time = false;
                let bounds = Bounds { entries: spool::MAX_ENTRIES, time: ELSEWHERE };
                agent.metrics.count_delivery(&deliver::all(&mut session, bounds).await);
            }
            Err(error) => {
                let folder = dir.path().display();
                tracing::warn!(%folder, error, "cannot deliver the spool of another cluster");
            }
        }
    }
}

async fn deliver_own(agent: &Agent, busy: &mut Option<OtherDelivery>, node: NodeFile) -> RoundEnd {
    let mut session = match agent.connection.session(node, ROUND) {
        Ok(session) => session,
        Err(error) => {
            let text = format!("cannot contact the cluster: {error}");
            agent.health.note(Part::Servers, Err(text));
            return RoundEnd::Failed;
        }
    };
    if let Err(end) = contact(agent, &mut session).await {
        return end;
    }
    match spool::pending(&session.dir) {
        Ok(names) if names.is_empty() => {
            // Nothing is waiting, but `busy` stays: the other process may still be frozen.
            agent.metrics.delivery_blocked.set(0);
            RoundEnd::Idle
        }
        Ok(_) => deliver_spool(agent, &mut session, busy).await,
        Err(error) => {
            tracing::warn!(%error, "cannot list the spool");
            RoundEnd::Failed
        }
    }
}

/// Whether the replicas have refused the call or its certificate, as opposed to not answering.
pub(crate) fn is_refusal(error: &CallError) -> bool {
    error.effect == Effect::Refused || error.code == Code::Unauthenticated
}

/// Pings the cluster. Fails unless it answers and has the incarnation that this node has pinned.
async fn contact(agent: &Agent, session: &mut Session) -> Result<(), RoundEnd> {
    let deadline = session.deadline.min(Instant::now() + CONTACT);
    // Only empty replicas want to know, and those have not answered the last ping.
    let has_addresses = !agent.health.is_ok(Part::Servers) && may_use_addresses(session);
    let (node, checked) = (Some(session.node.identity()), Some(agent.checks.done()));
    let ping = v1::PingRequest { node, has_addresses, checked, ..Default::default() };
    let answer =
        session.call(deadline, async |client, left| client.ping(ping.clone(), left).await).await;
    // The certificate may have ended, or a restore may have lost its record.
    if answer.as_ref().is_err_and(is_refusal) {
        agent.check_certificate.notify_one();
    }
    match answer {
        Ok(answer) => {
            agent.checks.on_answer(&answer);
            let found = answer.header.unwrap_or_default().incarnation;
            let is_ours = incarnation::on_contact(agent, &session.node, &found);
            if agent.health.contacted() {
                agent.compare.notify_one();
            }
            is_ours.then_some(()).ok_or(RoundEnd::Failed)
        }
        Err(error) if incarnation::is_wrong(&error) => {
            agent.health.contacted();
            incarnation::on_mismatch(agent, &session.node, &error);
            // The ledger report decides whether the new incarnation can be pinned.
            agent.compare.notify_one();
            Err(RoundEnd::Failed)
        }
        Err(error) => {
            let what = match reached(&error) {
                Reached::NoMajority => "no majority answers",
                Reached::Majority | Reached::Unclear => "the servers refuse the call",
            };
            // In the words of the plugin, without duration and attempts: health logs every change
            // of the text.
            let text = format!("{what}: {}", failure::of_call(&error).msg);
            agent.health.note(Part::Servers, Err(text));
            Err(if is_refusal(&error) { RoundEnd::Failed } else { RoundEnd::Unanswered })
        }
    }
}

/// Whether the ledger has a container of this boot whose network namespace is not known to be gone.
fn may_use_addresses(session: &Session) -> bool {
    let may_run = |it: &Record| {
        it.boot_id == session.boot_id
            && kernel::netns_state(&it.network_namespace()) != NetnsState::Gone
    };
    records::read(&session.dir).is_ok_and(|ledger| ledger.records.iter().any(may_run))
}

/// Another process holds the spool's lock, probably because it delivers.
#[derive(Clone, Copy, Debug)]
struct OtherDelivery {
    since: Instant,
    logged: bool,
}

/// Measures how long another process holds the lock, and logs a warning once if that takes too
/// long.
fn track_other_delivery(
    agent: &Agent,
    busy: &mut Option<OtherDelivery>,
    holder: Option<Option<u32>>,
) {
    let Some(process) = holder else {
        if busy.take().is_some_and(|busy| busy.logged) {
            tracing::info!("the spool's lock is free again");
        }
        agent.metrics.delivery_blocked.set(0);
        return;
    };
    let busy = busy.get_or_insert(OtherDelivery { since: Instant::now(), logged: false });
    let seconds = busy.since.elapsed().as_secs();
    agent.metrics.delivery_blocked.set(i64::try_from(seconds).unwrap_or(i64::MAX));
    if !busy.logged && busy.since.elapsed() >= agent.delivery_patience / 10 {
        busy.logged = true;
        tracing::warn!(
            process,
            "spooled releases are not delivered, because another process has held the spool's lock for a long time. \
             Check whether that process is frozen, and kill it if it is"
        );
    }
}

async fn deliver_spool(
    agent: &Agent,
    session: &mut Session,
    busy: &mut Option<OtherDelivery>,
) -> RoundEnd {
    let bounds = Bounds { entries: spool::MAX_ENTRIES, time: ROUND };
    // Delivering an entry twice does no harm; never delivering it leaks an address.
    let is_late = busy.is_some_and(|busy| busy.since.elapsed() >= agent.delivery_patience);
    let delivered = if is_late {
        deliver::despite_lock(session, bounds).await
    } else {
        deliver::all(session, bounds).await
    };
    match &delivered.stopped {
        Some(Stopped::Busy(holder)) => track_other_delivery(agent, busy, Some(*holder)),
        _ if is_late && !delivered.is_alone => {}
        _ => track_other_delivery(agent, busy, None),
    }
    agent.metrics.count_delivery(&delivered);
    let Delivered { done, set_aside, kept, newer, stopped, is_alone: _ } = delivered;
    if done > 0 || !set_aside.is_empty() {
        tracing::info!(done, set_aside = set_aside.len(), kept, "spool delivered");
    }
    match stopped {
        None if kept == newer => RoundEnd::Idle,
        Some(Stopped::Time) => RoundEnd::OutOfTime,
        // The cause is already logged. If another process delivers, check soon: it may be frozen.
        None | Some(_) => RoundEnd::Failed,
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, MAX_PAUSE, back_off, jittered};

    #[test]
    fn pauses_grow_to_a_bound_and_differ() {
        assert_eq!(back_off(1), Duration::from_millis(500));
        assert_eq!(back_off(3), Duration::from_secs(2));
        assert_eq!((back_off(20), back_off(u32::MAX)), (MAX_PAUSE, MAX_PAUSE));
        let pauses: Vec<Duration> = (0..20).map(|_| jittered(MAX_PAUSE)).collect();
        assert!(pauses.iter().all(|pause| *pause >= MAX_PAUSE / 2 && *pause <= MAX_PAUSE));
        assert!(pauses.iter().any(|pause| *pause != pauses[0]));
    }
}
