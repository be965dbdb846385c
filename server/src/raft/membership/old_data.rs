//! Raises a cluster that has started on the data of an early release (docs/develop/replication.md#old-data).
//!
//! Such a cluster replays its log by the old rules. Its leader then proposes nothing but the raise to [`LOWEST_VERSION`], and
//! calls wait for that. So no new command is ever decided by an old rule.

use std::time::Duration;

use futures::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use quorate_proto::storage::v1::{Command, command};
use quorate_state::LOWEST_VERSION;

use super::upgrade;
use crate::raft::replica::{Leading, Replica};
use crate::runtime::Runtime;
use crate::types::Moment;

/// Most time for one attempt.
const ATTEMPT: Duration = Duration::from_secs(1);
/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// The raise has not come before a call's deadline, or before the leader lost its majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the data is of an early release, and is raised to cluster version {LOWEST_VERSION} only once a majority of the replicas \
     supports that. Start the other replicas with this release"
)]
pub struct NotRaised;

/// Raises the cluster whenever this replica leads, and returns once the state needs no raise.
pub async fn raise<RT: Runtime>(replica: Replica<RT>) {
    let mut metrics = replica.raft.metrics();
    while replica.applied_version() < LOWEST_VERSION {
        if replica.has_old_data() && replica.leading() == Leading::Here {
            attempt(&replica).await;
            RT::sleep(PAUSE).await;
        } else if metrics.changed().await.is_err() {
            return;
        }
    }
}

async fn attempt<RT: Runtime>(replica: &Replica<RT>) {
    if !has_supporting_majority(replica).await {
        return;
    }
    // It leaves no event. After old volumes have returned, the time of the last event tells the operator what was lost.
    let raise = Command {
        command: Some(command::Command::RaiseVersion(LOWEST_VERSION)),
        ..Command::default()
    };
    match replica.propose_at_any_version(raise, Moment::<RT>::now() + ATTEMPT).await {
        Ok(_) => tracing::info!(version = LOWEST_VERSION, "raised the data of an early release"),
        Err(error) => tracing::debug!(%error, "raising the data again"),
    }
}

/// A replica of an early release stops at the raise, and there is no way back. So the others must be able to go on alone.
async fn has_supporting_majority<RT: Runtime>(replica: &Replica<RT>) -> bool {
    let membership = replica.membership();
    let supported = membership.nodes().map(async |(id, member)| {
        (upgrade::supports(replica, member).await >= Some(LOWEST_VERSION)).then_some(*id)
    });
    let supporting = Vec::from_iter(join_all(supported).await.into_iter().flatten());
    membership
        .get_joint_config()
        .iter()
        .all(|voters| 2 * voters.iter().filter(|id| supporting.contains(id)).count() > voters.len())
}

impl<RT: Runtime> Replica<RT> {
    fn has_old_data(&self) -> bool {
        (1..LOWEST_VERSION).contains(&self.applied_version())
    }

    /// Waits while this replica leads a cluster that is not raised yet. The raise is then in the log before anything that
    /// the caller proposes.
    pub(in crate::raft) async fn wait_for_raise(
        &self,
        deadline: Moment<RT>,
    ) -> Result<(), NotRaised> {
        if !self.has_old_data() {
            return Ok(());
        }
        let wait = self.raft.wait(None);
        let ended = wait.metrics(|_| !self.has_old_data() || !self.has_majority(), "the raise");
        drop(Box::pin(RT::timeout_at(deadline, ended)).await);
        if self.has_old_data() { Err(NotRaised) } else { Ok(()) }
    }
}
