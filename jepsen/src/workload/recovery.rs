//! The steps of a recovery, for workloads that have neither agents nor `quoratectl`.

use std::time::Duration;

use anyhow::Result;
use quorate_client::Client;
use quorate_proto::v1;

use super::definition::Setting;
use super::task::Task;
use crate::history::call::Answer;
use crate::history::site::{Act, Job};

/// The deadline of a call.
pub(super) const CALL: Duration = Duration::from_millis(500);
/// The pause between two rounds of calls.
pub(super) const ROUND: Duration = Duration::from_millis(100);

/// What a ledger would have after this answer.
pub(super) fn record(answer: v1::AllocateResponse) -> v1::Claim {
    let v1::Allocation { attachment, addresses, latest, pod, .. } =
        answer.allocation.unwrap_or_default();
    let (addresses, spaces) = addresses.into_iter().map(|one| (one.cidr, one.space)).unzip();
    let incarnation = answer.header.unwrap_or_default().incarnation;
    v1::Claim {
        attachment,
        addresses,
        spaces,
        pod,
        stamp: latest,
        incarnation,
        ..Default::default()
    }
}

/// Whether the cluster is recovering.
pub(super) async fn is_running(client: &Client, task: &mut Task) -> Result<bool> {
    task.begin(Act::Survey);
    let request = v1::ListNodesRequest { page_size: 1, ..Default::default() };
    let answer = client.list_nodes(request, CALL).await;
    let recovering = answer.inspect_err(|error| task.fail(error.to_string()))?.recovering;
    task.succeed(Answer::Survey { recovering, addresses: Vec::new(), of_guests: Vec::new() });
    Ok(recovering)
}

/// Tries to finish the recovery. The fault that began it may kill the leader meanwhile.
pub(super) async fn finish(
    setting: &Setting,
    client: &Client,
    task: &mut Task,
    nodes: Vec<v1::Node>,
) {
    if let Some(fault) = setting.stage.finish_cue.lock().await.take() {
        // The fault may have ended.
        fault.send(Duration::from_millis(5)).unwrap_or_default();
    }
    task.begin(Act::Operate { job: Job::FinishRecovery, target: String::new() });
    let answer = client
        .finish_recovery(v1::FinishRecoveryRequest { nodes, ..Default::default() }, CALL)
        .await;
    task.end(answer.as_ref().map(|_| Answer::Done));
}
