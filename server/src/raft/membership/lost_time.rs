//! Shuts out the replicas that may have the log of a time that the cluster has lost
//! (docs/develop/replication.md#replicas-of-a-lost-time).
//!
//! If a majority has started from old volumes, a replica that returns with its own, newer log could win an election and undo the
//! recovery. So the others exchange no messages with it, and tell it that it was removed. It then joins as after the loss of its disk.

use std::time::Duration;

use openraft::Instant as _;

use crate::raft::replica::Replica;
use crate::runtime::Runtime;
use crate::types::Moment;

/// How long after an election the members have to answer the leader.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// How long the leader may take to confirm that it still leads.
const CONFIRM_WITHIN: Duration = Duration::from_secs(5);

/// Shuts out the members that have not answered this leader in its term.
pub(crate) async fn shut_out_silent<RT: Runtime>(replica: Replica<RT>) {
    RT::sleep(ANSWER_WITHIN.saturating_sub(replica.tenure().elapsed)).await;
    // So those that remain are a majority.
    let term = replica.term();
    if replica.read_barrier(Moment::<RT>::now() + CONFIRM_WITHIN).await.is_err() {
        return;
    }
    let has_answered = |id: &u64| {
        *id == replica.identity.id
            || replica.peer_progress.of(*id).is_some_and(|it| it.term >= term)
    };
    let membership = replica.membership();
    let silent =
        Vec::from_iter(membership.nodes().map(|(id, _)| *id).filter(|id| !has_answered(id)));
    if let Err(error) = replica.identity.shut_out(&silent, |all| replica.disk.shut_out(all)) {
        tracing::error!(%error, "cannot shut out the replicas that did not answer. Wipe their data folders before they start");
    }
}
