//! Reports the ledger and runs a reconciliation pass, at the start and then every minute. Carries out the leader's
//! [checks](crate::check) in between.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_client::Effect;
use quorate_shim::clock::sleep;
use quorate_shim::node::NodeFile;
use quorate_shim::session::Session;
use tokio::sync::watch;

use crate::agent::Agent;
use crate::error::Error;
use crate::health::Part;
use crate::reconcile::{self, Deletions, Keep, Outcome, Reconciler, Sockets};
use crate::report::{self, Difference, LedgerReport};
use crate::settings::Runtime;
use crate::{host, incarnation, retirement};

/// Time limit of a pass: enough for two listings of a slow runtime, and some pages of the cluster's
/// list.
pub const BUDGET: Duration = Duration::from_secs(60);

/// Settings of a pass, from the command line.
pub fn pass_settings(runtime: &Runtime) -> reconcile::PassSettings {
    let sockets = match &runtime.runtime_sockets[..] {
        [] => Sockets::Usual,
        given => Sockets::Given(given.to_vec()),
    };
    reconcile::PassSettings {
        sockets,
        kubelet: runtime.kubelet_socket.clone(),
        min_age: runtime.min_age,
        apart: runtime.listings_apart,
        agree: runtime.guard_time,
        cache_dirs: runtime.cni_cache_dirs.clone(),
    }
}

/// Runs passes until the agent stops. With `releases` false it only reports the ledger and the
/// addresses of other plugins.
pub async fn run(
    agent: Arc<Agent>,
    reconciler: &mut Reconciler,
    releases: bool,
    every: Duration,
    mut stop: watch::Receiver<bool>,
) {
    let deletions = reconciler.deletions();
    tokio::select! {
        biased;
        () = Box::pin(passes(&agent, reconciler, releases, every)) => {}
        () = release_deleted(&agent, deletions), if releases => {}
        // A pass can be interrupted anywhere: the next one finds what is left.
        _ = stop.changed() => {}
    }
}

async fn passes(agent: &Agent, reconciler: &mut Reconciler, releases: bool, every: Duration) {
    let mut logged = Vec::new();
    let mut was_interrupted = false;
    loop {
        if report_and_check(agent, reconciler, &mut logged).await {
            // Pods may wait for a check, and a pass takes seconds. But frequent checks must not keep every pass from ending.
            was_interrupted = tokio::select! {
                biased;
                () = Box::pin(pass(agent, reconciler, releases)) => false,
                () = agent.checks.asked(), if !was_interrupted => true,
            };
            if was_interrupted {
                continue;
            }
        }
        // Vary the pause, so that nodes which started together do not keep asking at the same time.
        let mut pause = pin!(sleep(every.mul_f64(host::random(0.9..=1.1))));
        loop {
            tokio::select! {
                biased;
                () = &mut pause => break,
                () = agent.compare.notified() => break,
                () = agent.checks.asked() => report_and_check(agent, reconciler, &mut logged).await,
            };
        }
    }
}

/// Runs beside the passes, which take seconds: the next pod of a name does not wait that long.
async fn release_deleted(agent: &Agent, mut deletions: Deletions) {
    loop {
        deletions.due().await;
        let released = match session(agent) {
            Ok(mut session) => deletions.release(&mut session).await.map_err(Error::from),
            Err(error) => Err(error),
        };
        // The next pass reports what lasts.
        if let Err(error) = released {
            tracing::debug!(%error, "cannot release imported addresses after their DEL");
        }
    }
}

/// Reports the ledger, and carries out the check that the leader waits for. Returns whether a pass may follow. `logged` has the
/// differences of the last report.
async fn report_and_check(
    agent: &Agent,
    reconciler: &mut Reconciler,
    logged: &mut Vec<Difference>,
) -> bool {
    // Nothing to do until the cluster answers. The first answer wakes the loop.
    if !agent.health.is_ok(Part::Servers) {
        return false;
    }
    let wanted = agent.checks.wanted();
    let Some(mut session) = open(agent) else { return false };
    // Report before releasing. If the cluster has lost the allocation of a running container, an
    // older allocation of the same address may be all that keeps it from being assigned again.
    match compare(reconciler, &mut session).await {
        Ok(report) => {
            report.log(logged);
            host::simulated().inspect(|host| host.on_report(&report));
            incarnation::on_report(agent, &session.node, &report);
            if agent.unreadable_records.swap(report.damaged.len(), Ordering::Relaxed)
                != report.damaged.len()
            {
                agent.news.notify_one();
            }
            // This sends a status, which must have the new number of differences.
            agent.set_unrecorded(report.unrecorded());
            *logged = report.differences;
            if let Some(wanted) = wanted.filter(|_| report.damaged.is_empty())
                && let Some(mut session) = open(agent)
                && reconciler.watch(&mut session).await.is_ok_and(|it| it.has_all_foreign)
            {
                agent.checks.finish(wanted);
            }
        }
        Err(error) => {
            tracing::warn!(%error, "the report has failed");
            if may_be_undelivered(&error) {
                agent.health.note(Part::Reconciliation, Err(error.to_string()));
                return false;
            }
        }
    }
    // The part `certificate` then shows the retirement.
    if retirement::is_marked(&agent.dir) {
        agent.check_certificate.notify_one();
    }
    true
}

async fn pass(agent: &Agent, reconciler: &mut Reconciler, releases: bool) {
    // Open a new session, since the report may have pinned a new incarnation.
    let Some(mut session) = open(agent) else { return };
    let pass = if releases {
        let pass = reconciler.pass(&mut session, false).await;
        agent.metrics.count_pass(pass.as_ref());
        pass
    } else {
        reconciler.watch(&mut session).await
    };
    if let (Some(host), Ok(outcome)) = (host::simulated(), &pass) {
        host.on_pass(outcome);
    }
    let checked = pass.as_ref().ok().and_then(|outcome| outcome.handovers_checked);
    agent.set_handovers_checked(checked, &session.node.incarnation);
    match pass {
        Ok(outcome) if releases => {
            agent.set_held(outcome.given);
            agent.health.note(Part::Reconciliation, status(&outcome));
            let runtime_missing = outcome.runtime_problem.is_some();
            agent.set_findings(quorate_proto::v1::Findings { runtime_missing, ..outcome.findings });
        }
        Ok(outcome) => {
            let text = "releasing is switched off".to_owned();
            agent.health.note(Part::Reconciliation, outcome.import_problem.map_or(Ok(text), Err));
        }
        Err(reconcile::Error::Call(error)) if incarnation::is_wrong(&error) => {
            incarnation::on_mismatch(agent, &session.node, &error);
        }
        Err(error) => agent.health.note(Part::Reconciliation, Err(error.to_string())),
    }
}

fn open(agent: &Agent) -> Option<Session> {
    let opened = session(agent);
    opened.inspect_err(|error| agent.health.note(Part::Reconciliation, Err(error.to_string()))).ok()
}

fn session(agent: &Agent) -> Result<Session, Error> {
    Ok(agent.connection.session(NodeFile::read(agent.node_file())?, BUDGET)?)
}

async fn compare(
    reconciler: &mut Reconciler,
    session: &mut Session,
) -> Result<LedgerReport, Error> {
    let visibility = reconciler.visibility(session).await?;
    Ok(report::report_twice(session, reconciler, &visibility, report::CONFIRM_AFTER).await?)
}

/// True unless the cluster has received the report and refused it. A refusal, for example because
/// of an invalid record, must not stop releases.
fn may_be_undelivered(error: &Error) -> bool {
    let Error::Report(error) = error else { return false };
    matches!(&**error, report::Error::Call(call) if call.effect != Effect::Refused)
}

/// Status text after a pass.
fn status(outcome: &Outcome) -> Result<String, String> {
    if let Some(problem) = &outcome.runtime_problem {
        return Err(format!("releasing only addresses left over from earlier boots: {problem}"));
    }
    if let Some(problem) = &outcome.import_problem {
        return Err(format!("not all imported addresses are confirmed: {problem}"));
    }
    if let Some(why) = &outcome.blind {
        return Err(format!("keeping the addresses of this boot's sandboxes: {why}"));
    }
    if let Some(problem) = &outcome.kubelet_problem {
        return Err(format!("keeping the addresses of claims: {problem}"));
    }
    if let Some(problem) = &outcome.earlier_problem {
        return Err(problem.clone());
    }
    let mut text = format!("compared with {}", outcome.runtimes.join(", "));
    for name in outcome.earlier_names.keys() {
        text.push_str(&format!("; still holds addresses under its earlier name {name}"));
    }
    let without = outcome.kept_by().get(&Keep::NoSandbox).copied().unwrap_or(0);
    if without != 0 {
        text.push_str(&format!(
            "; {without} attachments without a pod sandbox are kept until their DEL or a reboot (see \
             `quorate-agent reconcile --dry-run`)"
        ));
    }
    if let Some(why) = &outcome.unseen {
        text.push_str(&format!("; {why}"));
    }
    Ok(text)
}
