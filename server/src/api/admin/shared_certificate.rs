//! Ends the certificate that all nodes share, once none needs it (docs/operate/enrolment.md#move-from-the-shared-certificate).
//!
//! That is an ordinary revocation, so it is listed and backed up. Its note tells it from an operator's.

use std::time::{Duration, Instant};

use openraft::Instant as _;
use openraft_rt_tokio::TokioRuntime;
use quorate_proto::storage::v1::Revoke;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1::{self, CertificateKind};

use super::nodes::certificate;
use crate::api::edge::{Call, Edge};
use crate::raft::replica::Leading;
use crate::runtime::Runtime;
use crate::types::Moment;

pub(super) const SHARED: &str = "node/*";
const NOTE: &str = "all nodes have their own certificates";
/// Time between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Time limit of a write. The next look repeats one that fails.
const PATIENCE: Duration = Duration::from_secs(3);

/// Revokes the shared certificate when no node has needed it for that time. With a time of zero, undoes such a revocation. Never ends.
pub async fn end_shared_certificate(edge: Edge, unused_for: Duration) {
    let (mut calls, mut unused_since) = (0, Instant::now());
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        // Only the leader hears the nodes.
        let leads = edge.replica.leading() == Leading::Here;
        let earlier_calls = std::mem::replace(&mut calls, edge.contacts.shared_calls());
        if !leads || calls != earlier_calls {
            unused_since = Instant::now();
        }
        let is_revoked =
            edge.replica.machine.read(|state| state.revocations().contains_key(SHARED));
        let undo = unused_for.is_zero();
        let is_due = match undo {
            true => has_ended(&edge),
            false => {
                !is_revoked && unused_since.elapsed() >= unused_for && have_all_enrolled(&edge)
            }
        };
        if leads && is_due {
            revoke(&edge, undo).await;
        }
    }
}

/// Whether a leader has revoked it, and no operator.
pub(super) fn has_ended<RT: Runtime>(edge: &Edge<RT>) -> bool {
    edge.replica
        .machine
        .read(|state| state.revocations().get(SHARED).is_some_and(|it| it.note == NOTE))
}

/// A silent node without addresses does not count: it may be gone, and can enrol if it returns.
fn have_all_enrolled(edge: &Edge) -> bool {
    // A recovery may not know all nodes yet.
    let nodes = edge.replica.machine.read(|state| {
        let nodes = state.active_nodes(None).filter(|_| !state.is_recovering());
        Vec::from_iter(nodes.map(|node| (state.may_hold_any(&node), node)))
    });
    let mut has_enrolled_node = false;
    for (has_addresses, node) in nodes {
        match certificate(edge, &node) {
            CertificateKind::Shared | CertificateKind::Unspecified if has_addresses => {
                return false;
            }
            kind => has_enrolled_node |= kind == CertificateKind::Enrolled,
        }
    }
    has_enrolled_node
}

async fn revoke(edge: &Edge, undo: bool) {
    let note = if undo { "" } else { NOTE }.to_owned();
    let request = Some(v1::RevokeRequest { subject: SHARED.to_owned(), note, undo });
    let command = Command::Revoke(Revoke { request, serial: TokioRuntime::wall_ms() });
    let call = Call { deadline: Moment::<TokioRuntime>::now() + PATIENCE, caller: None };
    match Box::pin(edge.write(command, call)).await {
        Ok(_) if undo => tracing::info!(
            "the shared certificate works again, since --end-shared-certificate-s is 0"
        ),
        Ok(_) => tracing::info!("the shared certificate is revoked, since {NOTE}"),
        Err(error) => tracing::debug!(%error, "the shared certificate stays as it is"),
    }
}
