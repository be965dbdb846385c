//! Changes of the membership by an operator, and checks whether it is complete.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_proto::v1::{AddMemberRequest, RemoveMemberRequest, UpgradeClusterRequest};

use super::{Cluster, Crash};
use crate::runtime::world;

/// Deadline of a change.
const PATIENCE: Duration = Duration::from_secs(3);
/// Time that a replica gets to shut down in order before it is killed.
const SHUTDOWN: Duration = Duration::from_secs(5);

/// The step of a fault that takes no disk away, because no cluster would survive that.
pub(crate) const DISK_SPARED: &str = "replica: keeps its disk while the members change";
const SNAPSHOT_SENT: &str = "replica: a snapshot is sent";
/// Too rare for a campaign. A saved plan has it.
pub(crate) const SNAPSHOT_INTERRUPTED: &str = "replica: a snapshot is interrupted";
/// What happens to members. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 2] = [DISK_SPARED, SNAPSHOT_SENT];

/// The right to take away a disk or a member, until it is dropped. See [`Cluster::lock_membership`].
pub struct MembershipLock(Cluster);

impl Drop for MembershipLock {
    fn drop(&mut self) {
        *self.0.0.membership_locked.lock() = false;
    }
}

impl Cluster {
    /// At the end of a run, records what became of the snapshots that replicas have sent to each other.
    pub(crate) fn record_snapshots(&self) {
        let counters = self.net().counters();
        if counters.snapshots_answered > 0 {
            self.record_step(SNAPSHOT_SENT);
        }
        if counters.snapshots_begun > counters.snapshots_answered {
            self.record_step(SNAPSHOT_INTERRUPTED);
        }
    }

    /// The right to take away a disk or a member. `None` if another fault has it, or if not all replicas are voters.
    ///
    /// No cluster survives both at once: if one of three members is removed, the majority of the other two is two,
    /// and neither may lose its disk.
    pub fn lock_membership(&self) -> Option<MembershipLock> {
        let mut locked = self.0.membership_locked.lock();
        if *locked || !self.is_whole() {
            return None;
        }
        *locked = true;
        Some(MembershipLock(self.clone()))
    }

    /// Do all replicas run, and does the leader have exactly them as voters and no other member?
    fn is_whole(&self) -> bool {
        let running_at = |seat| self.replica(seat).zip(self.process(seat));
        let Some((leader, process)) = self.leader().and_then(running_at) else { return false };
        // The leader notes the time of each answer by its own clock, which may drift.
        let has_majority = world::as_process(process, || leader.has_majority());
        let running = (0..self.size()).filter_map(|seat| self.replica(seat));
        let running: BTreeSet<u64> = running.map(|replica| replica.identity.id).collect();
        let membership = leader.membership();
        let members: BTreeSet<u64> = membership.nodes().map(|(id, _)| *id).collect();
        let uniform = membership.get_joint_config().len() == 1;
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        uniform
            && has_majority
            && running == voters
            && running == members
            && running.len() == self.size()
    }

    /// Has every running replica finished joining?
    pub fn is_settled(&self) -> bool {
        let replicas = (0..self.size()).filter_map(|seat| self.replica(seat));
        replicas.into_iter().all(|replica| replica.joining.waits_for().is_none())
    }

    /// Ends the process of a replica and wipes its disk. It starts again after `away`. False if it did not run.
    pub fn wipe(&self, seat: usize, away: Duration) -> bool {
        let ended = self.end(&[seat], Crash::Process, away) > 0;
        if ended {
            self.disk(seat).wipe();
        }
        ended
    }

    /// Removes a replica from the membership. False if no replica confirmed it; the change may then still happen, so
    /// this waits until it no longer can.
    pub async fn remove_replica(&self, seat: usize) -> bool {
        for asked in 0..self.size() {
            let message = RemoveMemberRequest { name: self.name(seat), id: 0 };
            let request = super::operator::timed(message, PATIENCE);
            if self.admin(asked).remove_member(request).await.is_ok() {
                return true;
            }
        }
        world::sleep(PATIENCE).await;
        false
    }

    /// Adds replicas that wait for an operator to add them.
    pub async fn admit_waiting(&self) {
        for seat in 0..self.size() {
            let waits_for = self.replica(seat).and_then(|replica| replica.joining.waits_for());
            if !waits_for.is_some_and(|what| what.starts_with("an operator")) {
                continue;
            }
            for asked in 0..self.size() {
                let message = AddMemberRequest { name: self.name(seat), learner: false };
                let request = super::operator::timed(message, PATIENCE);
                if self.admin(asked).add_member(request).await.is_ok() {
                    break;
                }
            }
        }
    }

    /// Restarts a replica with a newer build after `away`. It keeps that build. As in a rolling update, the old process
    /// gets some time to shut down in order.
    pub async fn upgrade(&self, seat: usize, away: Duration) {
        self.0.seats[seat].state.lock().newer = true;
        if let Some(replica) = self.replica(seat) {
            let shut_down = async {
                replica.hand_over().await;
                replica.stop().await.is_ok()
            };
            world::timeout(SHUTDOWN, shut_down).await.unwrap_or_default();
        }
        self.end(&[seat], Crash::Process, away);
    }

    /// Asks to use the features of the newer build. Returns the cluster's version, if all members support it.
    pub async fn raise_version(&self, asked: usize) -> Option<u32> {
        let version = quorate_state::VERSION;
        let request = super::operator::timed(UpgradeClusterRequest { version }, PATIENCE);
        Some(self.admin(asked).upgrade_cluster(request).await.ok()?.into_inner().version)
    }
}
