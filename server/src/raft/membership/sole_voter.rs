//! A replica whose disk lists it as the only voter could elect itself without asking anybody.
//!
//! But the disk may be an old copy, from before other voters were added. Or the other replicas may have a new cluster by
//! now, for example because one of them was recovered. In both cases this replica would assign addresses that are in use
//! (G1). So it leads only after a majority of its configured replicas, itself included, has responded and none of them
//! objects.

use std::time::Duration;

use openraft::StorageHelper;

use super::identity::Identity;
use super::startup_check;
use crate::raft::replica::Replica;
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::storage::{LogStore, StateMachine, StopReason};
use crate::types::{LogId, StoredMembership, TypeConfig};

/// How often the other replicas are asked.
const INTERVAL: Duration = Duration::from_millis(250);

/// What the disk of a sole voter says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SoleVoter {
    /// Log id of the membership in which it is the only voter.
    pub membership: Option<LogId>,
    /// End of its log.
    pub last: Option<LogId>,
}

/// Why a sole voter must not lead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Objection {
    /// Not yet: it is waiting for this.
    WaitFor(String),
    /// Never: other replicas have committed entries that this disk lacks. They can only have come from this replica, so
    /// its disk is an old copy.
    OldCopy,
}

/// Whether this replica is the only voter of that membership although its settings name other replicas.
pub(crate) fn detect(
    members: &StoredMembership,
    identity: &Identity,
    configured: &[PeerAddress],
    last: Option<LogId>,
) -> Option<SoleVoter> {
    if configured.iter().all(|peer| peer.name == identity.name) {
        return None;
    }
    let voters: Vec<u64> = members.voter_ids().collect();
    (voters == [identity.id]).then_some(SoleVoter { membership: *members.log_id(), last })
}

/// The latest membership on the disk, committed or not.
pub(crate) async fn stored_members<RT: Runtime>(
    log: &LogStore,
    machine: &StateMachine,
) -> Result<StoredMembership, openraft::StorageError<TypeConfig<RT>>> {
    // If the state has several voters, that is enough to know. Reading a long log would only delay the start.
    let members = machine.membership();
    if members.voter_ids().count() > 1 {
        return Ok(members);
    }
    let (mut log, mut machine) = (log.clone(), machine.clone());
    let mut storage = StorageHelper::<TypeConfig<RT>, _, _>::new(&mut log, &mut machine);
    let members = storage.get_membership().await?;
    Ok(StoredMembership::clone(members.effective()))
}

/// Returns once this replica may lead: at once if there are other voters.
pub(super) async fn wait_for_peers<RT: Runtime>(replica: &Replica<RT>) {
    let Some(sole_voter) = replica.sole_voter else { return };
    loop {
        let (identity, configured) = (&replica.identity, &replica.configured);
        let answers = startup_check::ask_peers::<RT>(identity, configured, &replica.peers).await;
        if answers.is_replaced(configured) {
            replica.log.fail(StopReason::ClusterLost);
            return;
        }
        match answers.check_sole_voter(sole_voter, configured) {
            Ok(()) => break,
            Err(Objection::WaitFor(reason)) => replica.joining.set(Some(reason)),
            Err(Objection::OldCopy) => {
                replica.log.fail(StopReason::OldCopy);
                return;
            }
        }
        RT::sleep(INTERVAL).await;
    }
    replica.set_may_lead(true);
}
