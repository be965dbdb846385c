//! Sends the agent's status to the leader, at the start, every minute, and when a pass has news. The
//! agent itself listens on loopback only, so this is how monitoring sees it.

use std::error::Error;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_proto::v1;
use quorate_shim::clock::sleep;
use quorate_shim::node::{Name, NodeFile};
use tokio::sync::watch;

use crate::agent::Agent;
use crate::delivery::nearly;
use crate::health::Part;

/// Time limit of a call.
const BUDGET: Duration = Duration::from_secs(2);
/// Longest pause after a status did not arrive.
const RETRY: Duration = Duration::from_secs(15);

/// Sends statuses until the agent stops.
pub async fn run(agent: &Agent, every: Duration, mut stop: watch::Receiver<bool>) {
    let sending = async {
        loop {
            let pause = match send(agent).await {
                Ok(()) => every,
                Err(error) => {
                    // The delivery already logs an unreachable cluster and a bad node file.
                    tracing::debug!(%error, "cannot send the status");
                    every.min(RETRY)
                }
            };
            tokio::select! {
                biased;
                () = sleep(nearly(pause)) => {}
                () = agent.news.notified() => {}
            }
        }
    };
    tokio::select! {
        biased;
        () = sending => {}
        _ = stop.changed() => {}
    }
}

/// Fails if an early retry may help.
async fn send(agent: &Agent) -> Result<(), Box<dyn Error>> {
    let session = agent.connection.session(NodeFile::read(agent.node_file())?, BUDGET)?;
    agent.metrics.refresh(&agent.health, agent.node_file());
    let (handovers_checked, checked_incarnation) = agent.handovers_checked();
    let unrecorded = agent.unrecorded();
    let request = v1::PublishStatusRequest {
        node: Some(session.node.identity()),
        machine_id: session.node.machine_id.clone(),
        earlier_names: session.node.earlier_names.iter().map(Name::to_wire).collect(),
        status: Some(v1::AgentStatus {
            findings: agent.findings(),
            handovers_checked,
            checked_incarnation,
            enrolled: session.node.is_enrolled(),
            certificate_problem: agent.health.problem(Part::Certificate).unwrap_or_default(),
            dra_problem: [Part::DraSocket, Part::DraProfiles]
                .into_iter()
                .find_map(|part| agent.health.problem(part))
                .unwrap_or_default(),
            proxied_network: agent.proxied_network().unwrap_or_default(),
            unreadable_records: agent.unreadable_records.load(Ordering::Relaxed) as u64,
            ledger_unchecked: unrecorded.is_none(),
            unrecorded: unrecorded.unwrap_or_default(),
            ..agent.metrics.status(&agent.dir)
        }),
    };
    session.client().publish_status(request, BUDGET).await?;
    Ok(())
}
