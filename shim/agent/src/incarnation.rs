//! Pins the incarnation of the cluster in the node file (`docs/develop/agent.md`).
//!
//! A cluster gets a new incarnation when it is initialized or restored. It may then know fewer
//! addresses than this node uses. So the agent pins a new incarnation only after the cluster has
//! confirmed every address that may be in use here. Until then the plugin's calls fail with an
//! error that says so. The same applies if the node file was lost and the ledger was not. A node
//! that holds no addresses pins the first incarnation that answers.

use quorate_client::{CallError, Reason};
use quorate_shim::node::NodeFile;
use quorate_shim::statedir::StateDir;

use crate::agent::Agent;
use crate::health::Part;
use crate::reconcile::records;
use crate::report::LedgerReport;

/// True if the call failed because the cluster has another incarnation than this node has pinned.
pub fn is_wrong(error: &CallError) -> bool {
    error.reason == Some(Reason::WrongIncarnation)
}

/// Handles a successful call, whose answer has the incarnation `found`. Returns false if this may
/// not be the cluster that holds this node's addresses: then send it the ledger report only, and no
/// releases.
pub fn on_contact(agent: &Agent, node: &NodeFile, found: &str) -> bool {
    end_mismatch(agent);
    if found.is_empty() {
        return true;
    }
    if node.incarnation == found {
        agent.health.note(Part::Incarnation, Ok(format!("{found} is pinned")));
        return true;
    }
    if !node.incarnation.is_empty() {
        return true;
    }
    if holds_nothing(&agent.dir) {
        return pin(agent, node, found);
    }
    // If a report has already failed, its text explains more than this one.
    if !agent.health.is_known(Part::Incarnation) {
        let text = format!(
            "none is pinned yet: the agent is reporting the addresses in use on this node to the cluster \
             (incarnation {found}). New pods get addresses once that is done"
        );
        agent.health.note(Part::Incarnation, Err(text));
    }
    agent.compare.notify_one();
    false
}

/// Sends a status at once, or `doctor` would say for another minute that new pods get no address here.
fn end_mismatch(agent: &Agent) {
    if agent.metrics.incarnation_mismatch.set(0) != 0 {
        agent.news.notify_one();
    }
}

fn holds_nothing(dir: &StateDir) -> bool {
    records::read(dir).is_ok_and(|found| found.records.is_empty() && found.damaged.is_empty())
}

/// Handles a call that was refused because of another incarnation.
pub fn on_mismatch(agent: &Agent, node: &NodeFile, error: &CallError) {
    agent.metrics.incarnation_mismatch.set(1);
    let text = format!(
        "this node has pinned {}, but the cluster was initialized or restored since. The agent is reporting \
         the addresses in use on this node to it; new pods get addresses once that is done ({})",
        node.incarnation, error.message
    );
    // If a report has already failed, its text explains more than this one.
    if agent.health.is_ok(Part::Incarnation) || !agent.health.is_known(Part::Incarnation) {
        agent.health.note(Part::Incarnation, Err(text));
    }
}

/// Pins the incarnation of a ledger report if nothing speaks against it. The differences are
/// already logged.
pub fn on_report(agent: &Agent, node: &NodeFile, report: &LedgerReport) {
    let living = report.differences.iter().filter(|difference| difference.alive).count();
    agent.metrics.ledger_differences.set(i64::try_from(living).unwrap_or(i64::MAX));
    if report.incarnation.is_empty() || report.incarnation == node.incarnation {
        return;
    }
    if report.may_pin() {
        if !node.incarnation.is_empty() {
            tracing::warn!(
                old = node.incarnation,
                new = report.incarnation,
                "pinning the new incarnation of the cluster"
            );
        }
        if pin(agent, node, &report.incarnation) {
            end_mismatch(agent);
            // The spool can be delivered now.
            agent.reached.notify_one();
        }
        return;
    }
    let open = report.differences.iter().filter(|difference| difference.is_unprotected()).count();
    let pinned = if node.incarnation.is_empty() { "none" } else { &node.incarnation };
    let renamed = match report.under_earlier_name {
        0 => String::new(),
        count => {
            format!("; {count} containers on it were started under an earlier name of the node")
        }
    };
    let text = format!(
        "{pinned} is pinned, but the cluster is {} now and does not know {open} addresses that are in use on \
         this node{renamed}. New pods get no addresses here. Drain the node, or bring the old cluster back{}",
        report.incarnation,
        unreadable(&report.damaged)
    );
    agent.health.note(Part::Incarnation, Err(text));
}

/// Advice for ledger files that cannot be read, or an empty text.
fn unreadable(names: &[String]) -> String {
    if names.is_empty() {
        return String::new();
    }
    let names = names.join(", ");
    format!(". These ledger files cannot be read; delete each one whose container is gone: {names}")
}

/// Pins the incarnation in the node file. True if it is pinned, also by an earlier call.
fn pin(agent: &Agent, node: &NodeFile, found: &str) -> bool {
    let pinned = agent.node_file_writer().pin(&node.incarnation, found);
    let state = match &pinned {
        Ok(()) => Ok(format!("{found} is pinned")),
        Err(error) => Err(format!("cannot pin {found}: {error}")),
    };
    // The cluster may have lost the record of this node's certificate, and so accept earlier ones.
    agent.check_certificate.notify_one();
    agent.health.note(Part::Incarnation, state);
    pinned.is_ok()
}
