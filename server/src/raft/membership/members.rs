//! How the leader changes the members: one change at a time, and none that would cost the majority.
//!
//! A new member starts as a learner, catches up with the log, and then gets its vote by joint consensus, in which a
//! majority of both the old and the new voters must agree. Every step first looks at the present membership, so each is
//! safe to repeat, also on another leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::ChangeMembers;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use quorate_proto::raft::v1::DigestsRequest;

use super::applicants::{self, Applicant, Applicants, QUIET_LIMIT};
use super::change_error::ChangeError;
use crate::codec::raft::Membership;
use crate::raft::replica::{Leading, Replica};
use crate::raft::transport::peers::Purpose;
use crate::runtime::Runtime;
use crate::types::{Member, Moment};

/// Entries that a learner may still lack when it becomes a voter: fewer than are written in a second.
pub(super) const CATCH_UP_LIMIT: u64 = 500;
/// How often a change looks whether the member that it waits for is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often the leader cleans up.
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(1);
/// How long a member may take to respond when it is asked whether it is up.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// Most time for a change that nobody asked for.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Membership changes on the leader. Clones share them.
#[derive(Debug)]
pub struct Changes<RT: Runtime> {
    /// Held during a change.
    pub(super) lock: Arc<tokio::sync::Mutex<()>>,
    /// Replicas that ask to join.
    pub applicants: Applicants<RT>,
}

impl<RT: Runtime> Default for Changes<RT> {
    fn default() -> Self {
        Changes { lock: Arc::default(), applicants: Applicants::default() }
    }
}

impl<RT: Runtime> Clone for Changes<RT> {
    fn clone(&self) -> Self {
        Changes { lock: self.lock.clone(), applicants: self.applicants.clone() }
    }
}

/// Held by whoever changes the members.
pub type ChangeLock = tokio::sync::OwnedMutexGuard<()>;

/// Waits for the lock, and until this leader knows all that was committed before.
pub(super) async fn lock_changes<RT: Runtime>(
    replica: &Replica<RT>,
    deadline: Moment<RT>,
) -> Result<ChangeLock, ChangeError> {
    let lock = RT::timeout_at(deadline, replica.changes.lock.clone().lock_owned());
    let lock = lock.await.map_err(|_elapsed| ChangeError::Busy)?;
    replica.read_barrier(deadline).await?;
    if replica.membership().get_joint_config().len() > 1 {
        return Err(ChangeError::Busy);
    }
    Ok(lock)
}

/// Adds a replica that asks to join, as a voter or as a learner.
pub async fn add<RT: Runtime>(
    replica: &Replica<RT>,
    name: &str,
    learner: bool,
    deadline: Moment<RT>,
) -> Result<(), ChangeError> {
    let is_member = |replica: &Replica<RT>| !ids_of(&replica.membership(), name).is_empty();
    // Applicants ask once a second, so a leader that was just elected may not have heard from this one yet.
    let patience = deadline.min(Moment::<RT>::now() + QUIET_LIMIT);
    while !is_member(replica) && !replica.has_applicant(name).await {
        if Moment::<RT>::now() + POLL_INTERVAL >= patience {
            return Err(no_applicant(replica, name));
        }
        RT::sleep(POLL_INTERVAL).await;
    }
    while !is_member(replica) && !applicants::ensure_recent_snapshot(replica).await {
        if replica.leading() != Leading::Here {
            return Err(ChangeError::NotLeader);
        }
        if Moment::<RT>::now() + POLL_INTERVAL >= deadline {
            let why = "the snapshot for the new member is not ready yet. Try again";
            return Err(ChangeError::Raft(why.to_owned()));
        }
        RT::sleep(POLL_INTERVAL).await;
    }
    let lock = lock_changes(replica, deadline).await?;
    if is_member(replica) {
        drop(lock);
    } else {
        let applicant = replica.changes.applicants.get(name);
        let Applicant { id, member, supports } =
            applicant.ok_or_else(|| no_applicant(replica, name))?;
        let version = replica.cluster_version();
        if supports < version {
            return Err(ChangeError::TooOld { name: name.to_owned(), version, supports });
        }
        tracing::info!(id, name, "adding a learner");
        change(replica, ChangeMembers::AddNodes([(id, member)].into()), lock, deadline).await?;
    }
    if learner { Ok(()) } else { promote(replica, name, deadline).await }
}

fn no_applicant<RT: Runtime>(replica: &Replica<RT>, name: &str) -> ChangeError {
    match replica.changes.applicants.last(name) {
        Some((Applicant { member: Member { name, address }, .. }, ago)) => {
            ChangeError::ApplicantGone { name, address, seconds: ago.as_secs() }
        }
        None => ChangeError::NoApplicant(name.to_owned()),
    }
}

/// Makes a learner a voter, once it has caught up with the log.
pub async fn promote<RT: Runtime>(
    replica: &Replica<RT>,
    name: &str,
    deadline: Moment<RT>,
) -> Result<(), ChangeError> {
    let id = only_id(&replica.membership(), name)?;
    wait_for_log(replica, id, name, deadline).await?;
    let lock = lock_changes(replica, deadline).await?;
    let mut new = voters(&replica.membership());
    if !new.insert(id) {
        return Ok(());
    }
    replica.check_majority(&new).await?;
    tracing::info!(id, name, "making a learner a voter");
    change(replica, ChangeMembers::AddVoterIds([id].into()), lock, deadline).await
}

/// Removes the members of that name, or only the one with that id.
pub async fn remove<RT: Runtime>(
    replica: &Replica<RT>,
    name: &str,
    id: Option<u64>,
    deadline: Moment<RT>,
) -> Result<(), ChangeError> {
    let lock = lock_changes(replica, deadline).await?;
    let membership = replica.membership();
    let mut removed = ids_of(&membership, name);
    if removed.is_empty() {
        return Err(ChangeError::NoMember(name.to_owned()));
    }
    if let Some(id) = id {
        if !removed.contains(&id) {
            let ids: Vec<String> = removed.iter().map(u64::to_string).collect();
            return Err(ChangeError::NoSuchId { name: name.to_owned(), id, ids: ids.join(", ") });
        }
        removed = [id].into();
    }
    let old = voters(&membership);
    let new: BTreeSet<u64> = old.difference(&removed).copied().collect();
    if new != old {
        replica.check_majority(&new).await?;
    }
    if removed.contains(&replica.identity.id) {
        // A leader that removes itself would go on leading without a vote. The next leader removes it.
        replica.hand_over().await;
        return Err(ChangeError::NotLeader);
    }
    tracing::info!(name, ids = ?removed, "removing a member");
    replica.changes.applicants.forget(name);
    let learners = removed.difference(&old).copied().collect();
    let removal = ChangeMembers::Batch(vec![
        ChangeMembers::ReplaceAllVoters(new),
        ChangeMembers::RemoveNodes(learners),
    ]);
    change(replica, removal, lock, deadline).await
}

/// Replaces a member by a replica of another name that asks to join, in one step.
pub async fn replace<RT: Runtime>(
    replica: &Replica<RT>,
    old: &str,
    new: &str,
    deadline: Moment<RT>,
) -> Result<(), ChangeError> {
    let old_ids = ids_of(&replica.membership(), old);
    if old_ids.is_empty() {
        // The call may be a retry of one that succeeded: then the new one is a voter.
        let done = only_id(&replica.membership(), new);
        let done = done.is_ok_and(|id| voters(&replica.membership()).contains(&id));
        return if done { Ok(()) } else { Err(ChangeError::NoMember(old.to_owned())) };
    }
    // While a replacement is in progress, the two are in different voter sets of the joint configuration.
    let new_ids = ids_of(&replica.membership(), new);
    let has_both =
        |voters: &BTreeSet<u64>| !voters.is_disjoint(&old_ids) && !voters.is_disjoint(&new_ids);
    if replica.membership().get_joint_config().iter().any(has_both) {
        return Err(ChangeError::AlreadyVoter(new.to_owned()));
    }
    add(replica, new, true, deadline).await?;
    // The next leader continues: to add the new replica again changes nothing.
    if old_ids.contains(&replica.identity.id) {
        replica.hand_over().await;
        return Err(ChangeError::NotLeader);
    }
    let id = only_id(&replica.membership(), new)?;
    wait_for_log(replica, id, new, deadline).await?;
    let lock = lock_changes(replica, deadline).await?;
    let before = voters(&replica.membership());
    let mut after: BTreeSet<u64> = before.difference(&old_ids).copied().collect();
    after.insert(id);
    replica.check_majority(&after).await?;
    tracing::info!(id, new, old, "replacing a member");
    let learners = old_ids.difference(&before).copied().collect();
    let replacement = ChangeMembers::Batch(vec![
        ChangeMembers::ReplaceAllVoters(after),
        ChangeMembers::RemoveNodes(learners),
    ]);
    change(replica, replacement, lock, deadline).await
}

/// Hands the leadership to the voter of that name, or to any that responds if the name is empty. Returns the name of
/// the new leader.
pub async fn transfer_leader<RT: Runtime>(
    replica: &Replica<RT>,
    name: &str,
) -> Result<String, ChangeError> {
    if name == replica.identity.name {
        return Ok(name.to_owned());
    }
    if name.is_empty() {
        replica.hand_over().await;
    } else {
        let membership = replica.membership();
        let id = only_id(&membership, name)?;
        if !voters(&membership).contains(&id) {
            return Err(ChangeError::NotVoter(name.to_owned()));
        }
        if !replica.answered_lately(id) {
            return Err(ChangeError::Unreachable(name.to_owned()));
        }
        replica.hand_over_to(id).await;
    }
    match replica.leading() {
        Leading::There(member) => Ok(member.name),
        Leading::Here => Err(ChangeError::StillLeader),
        Leading::Unknown => Err(ChangeError::NotLeader),
    }
}

/// While this replica leads: finishes changes that an earlier leader began, and removes learners that are not needed
/// any more.
pub async fn clean_up<RT: Runtime>(replica: Replica<RT>) {
    loop {
        RT::sleep(CLEAN_UP_INTERVAL).await;
        if replica.leading() != Leading::Here || !replica.has_majority() {
            continue;
        }
        let Ok(lock) = replica.changes.lock.clone().try_lock_owned() else { continue };
        let deadline = Moment::<RT>::now() + CHANGE_TIMEOUT;
        // A leader that was just elected, or was replaced, may not know the committed membership. So the change is
        // chosen again after the barrier.
        if next_clean_up(&replica).is_none() || replica.read_barrier(deadline).await.is_err() {
            continue;
        }
        let Some(next) = next_clean_up(&replica) else { continue };
        if let Err(error) = change(&replica, next, lock, deadline).await {
            tracing::warn!(%error, "could not finish an earlier membership change; trying again");
        }
    }
}

/// The change that the present membership needs, if any.
fn next_clean_up<RT: Runtime>(replica: &Replica<RT>) -> Option<ChangeMembers<u64, Member>> {
    let membership = replica.membership();
    if membership.get_joint_config().len() > 1 {
        return Some(ChangeMembers::ReplaceAllVoters(voters(&membership)));
    }
    let stale = abandoned_learners(replica, &membership);
    (!stale.is_empty()).then_some(ChangeMembers::RemoveNodes(stale))
}

/// Learners that do not respond while a voter of the same name does: the replica was about to be replaced when its old
/// disk came back.
fn abandoned_learners<RT: Runtime>(
    replica: &Replica<RT>,
    membership: &Membership,
) -> BTreeSet<u64> {
    let voters = voters(membership);
    let is_up = |name: &str| {
        let mut ids = ids_of(membership, name).into_iter();
        ids.any(|id| voters.contains(&id) && replica.answered_lately(id))
    };
    let learners = membership.nodes().filter(|(id, _)| !voters.contains(id));
    let abandoned =
        learners.filter(|(id, member)| !replica.answered_lately(**id) && is_up(&member.name));
    abandoned.map(|(id, _)| *id).collect()
}

pub(super) fn ids_of(membership: &Membership, name: &str) -> BTreeSet<u64> {
    membership.nodes().filter(|(_, member)| member.name == name).map(|(id, _)| *id).collect()
}

/// The voters, or during a change those that will be.
pub(super) fn voters(membership: &Membership) -> BTreeSet<u64> {
    membership.get_joint_config().last().cloned().unwrap_or_default()
}

/// The id of the one member of that name.
fn only_id(membership: &Membership, name: &str) -> Result<u64, ChangeError> {
    let ids = ids_of(membership, name);
    match ids.first() {
        None => Err(ChangeError::NoMember(name.to_owned())),
        Some(id) if ids.len() == 1 => Ok(*id),
        Some(_) => {
            let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
            Err(ChangeError::Ambiguous { name: name.to_owned(), ids: ids.join(", ") })
        }
    }
}

async fn wait_for_log<RT: Runtime>(
    replica: &Replica<RT>,
    id: u64,
    name: &str,
    deadline: Moment<RT>,
) -> Result<(), ChangeError> {
    loop {
        let behind = replica.behind(id);
        if behind <= CATCH_UP_LIMIT && replica.answered_lately(id) {
            return Ok(());
        }
        if replica.leading() != Leading::Here {
            return Err(ChangeError::NotLeader);
        }
        if Moment::<RT>::now() + POLL_INTERVAL >= deadline {
            return Err(ChangeError::Behind { name: name.to_owned(), behind });
        }
        RT::sleep(POLL_INTERVAL).await;
    }
}

/// Runs a change in a task of its own, so that it is finished even if the caller gives up. If it succeeds,
/// [`Replica::membership`] shows it.
pub(super) async fn change<RT: Runtime>(
    replica: &Replica<RT>,
    change: ChangeMembers<u64, Member>,
    lock: ChangeLock,
    deadline: Moment<RT>,
) -> Result<(), ChangeError> {
    let raft = replica.raft.clone();
    let changing = RT::spawn(async move {
        let _lock = lock;
        let changed = raft.change_membership(change, false).await;
        let entry = Some(changed.map_err(|error| error.to_string())?.log_id);
        // The answer comes from the state machine. Raft publishes its metrics at the end of a round of its own loop,
        // which can be later: a sole voter commits within the round in which it was asked.
        let mut metrics = raft.metrics();
        while *metrics.borrow_watched().membership_config.log_id() < entry {
            metrics.changed().await.map_err(|_closed| "it has stopped".to_owned())?;
        }
        Ok(())
    });
    match RT::timeout_at(deadline, changing).await {
        Ok(Ok(Ok(()))) => Ok(()),
        Ok(Ok(Err(error))) => Err(ChangeError::Raft(error)),
        Ok(Err(ended)) => Err(ChangeError::Raft(ended.to_string())),
        Err(_elapsed) => Err(ChangeError::Raft(
            "no majority has agreed yet, but it still may. Check `quoratectl member list`"
                .to_owned(),
        )),
    }
}

impl<RT: Runtime> Replica<RT> {
    /// The cluster version that a new member must support. The state knows it once the first entry is applied; until
    /// then it is the one that the cluster was initialized with, which is on the disk of every founding member.
    pub(super) fn cluster_version(&self) -> u32 {
        let initial = self.disk.identity().version;
        self.machine.read(|state| state.cluster().version).max(initial)
    }

    /// Log entries that a member lacks, as far as the leader knows.
    pub(super) fn behind(&self, id: u64) -> u64 {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let last = metrics.last_log_index.unwrap_or(0);
        let matched = metrics.replication.as_ref().and_then(|all| all.get(&id)?.as_ref());
        last.saturating_sub(matched.map_or(0, |matched| matched.index))
    }

    /// Refuses a set of voters without a majority that can be reached now. Such a change could not be committed, and
    /// would block every later one.
    pub(super) async fn check_majority(&self, new: &BTreeSet<u64>) -> Result<(), ChangeError> {
        let membership = self.membership();
        let responses = new.iter().map(|id| self.is_reachable(*id, membership.get_node(id)));
        let answering = join_all(responses).await.into_iter().filter(|is_up| *is_up).count();
        if new.is_empty() || answering < new.len() / 2 + 1 {
            return Err(ChangeError::NoMajority { voters: new.len(), answering });
        }
        Ok(())
    }

    /// Whether a replica of that name is asking to join, and still runs.
    async fn has_applicant(&self, name: &str) -> bool {
        let Some(applicant) = self.changes.applicants.get(name) else { return false };
        self.is_reachable(applicant.id, Some(&applicant.member)).await
    }

    /// Asks a member whether it is up under that id. An acknowledgement of a moment ago would prove less: the member
    /// may have lost its disk since.
    async fn is_reachable(&self, id: u64, member: Option<&Member>) -> bool {
        if id == self.identity.id {
            return true;
        }
        let Some(member) = member else { return false };
        let client = self.peers.raft(&member.name, &member.address, Purpose::Control);
        let Ok(mut client) = client else { return false };
        let request = DigestsRequest { envelope: Some(self.identity.envelope(id)) };
        let response = RT::timeout(RESPONSE_TIMEOUT, client.digests(request)).await;
        response.is_ok_and(|response| response.is_ok())
    }
}
