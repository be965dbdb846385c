//! Acts before the disk is full, because a failed write stops the replica.
//!
//! A leader that is short of disk space hands over to a voter that is not. If too few voters have space for a majority, the
//! leader refuses writes and still answers reads, until there is space again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::future::join_all;
use quorate_proto::raft::v1::IdentifyRequest;

use crate::raft::replica::{Leading, Replica};
use crate::raft::transport::peers::Purpose;
use crate::runtime::Runtime;

/// How often the free space is checked.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long another voter may take to say whether it has space.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// What is known about free disk space. Clones share it.
#[derive(Clone, Debug)]
pub struct DiskSpace(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// The disk is short of space below this many bytes; 0 turns the check off.
    least: u64,
    free: AtomicU64,
    short: AtomicBool,
    /// On the leader: too few voters have space for a majority.
    majority_short: AtomicBool,
}

impl DiskSpace {
    /// Free bytes below which the disk is short of space.
    pub fn least(&self) -> u64 {
        self.0.least
    }

    pub(crate) fn new(least: u64) -> DiskSpace {
        let (free, short) = (AtomicU64::new(u64::MAX), AtomicBool::new(false));
        DiskSpace(Arc::new(Shared { least, free, short, majority_short: AtomicBool::new(false) }))
    }

    /// Free bytes at the last check.
    pub fn free(&self) -> u64 {
        self.0.free.load(Relaxed)
    }

    /// Whether the disk of this replica is short of space.
    pub fn is_short(&self) -> bool {
        self.0.short.load(Relaxed)
    }

    /// Whether a leader must refuse writes, because its own disk or those of too many voters are short of space.
    pub(crate) fn blocks_writes(&self) -> bool {
        self.is_short() || self.0.majority_short.load(Relaxed)
    }

    /// Records the free space. A shortage ends only at a quarter more than the limit, so that it does not come and go.
    fn note(&self, free: u64) {
        let Shared { least, .. } = *self.0;
        self.0.free.store(free, Relaxed);
        let before = self.is_short();
        let short = free < if before { least.saturating_add(least / 4) } else { least };
        self.0.short.store(short, Relaxed);
        if short && !before {
            tracing::error!(
                free,
                least,
                "disk nearly full: handing leadership to a replica with free space, if there is one"
            );
        } else if before && !short {
            tracing::info!(free, least, "the disk has enough free space again");
        }
    }
}

/// Checks the free space for as long as the replica runs.
pub async fn run<RT: Runtime>(replica: Replica<RT>) {
    loop {
        match replica.disk.free() {
            Ok(free) => replica.disk_space.note(free),
            Err(error) => tracing::warn!(%error, "cannot determine free disk space"),
        }
        let leads = replica.leading() == Leading::Here;
        let majority_short = leads && check_voters(&replica).await;
        replica.disk_space.0.majority_short.store(majority_short, Relaxed);
        RT::sleep(INTERVAL).await;
    }
}

/// Asks the other voters about their space, and hands over if this leader is short of it and another voter is not.
/// Returns whether too few voters have space for a majority.
async fn check_voters<RT: Runtime>(replica: &Replica<RT>) -> bool {
    let successors = replica.successors();
    let has_space = join_all(successors.iter().map(|id| has_space(replica, *id))).await;
    let short = replica.disk_space.is_short();
    let successor = successors.iter().zip(&has_space).find(|(_, has)| **has == Some(true));
    if short && let Some((successor, _)) = successor {
        replica.hand_over_to(*successor).await;
    }
    // A voter that does not respond counts as having space: a machine that is busy or restarting must not stop writes.
    let voters = replica.membership().voter_ids().count();
    let short = usize::from(short) + has_space.iter().filter(|has| **has == Some(false)).count();
    voters.saturating_sub(short) * 2 <= voters
}

/// Whether a voter has enough free space; `None` if it does not respond.
async fn has_space<RT: Runtime>(replica: &Replica<RT>, id: u64) -> Option<bool> {
    let membership = replica.membership();
    let member = membership.get_node(&id)?;
    let mut client = replica.peers.raft(&member.name, &member.address, Purpose::Control).ok()?;
    let request = IdentifyRequest { name: replica.identity.name.clone() };
    let response = RT::timeout(RESPONSE_TIMEOUT, client.identify(request)).await.ok()?.ok()?;
    Some(!response.get_ref().short_of_room)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_ends_with_a_quarter_more_than_it_began_with() {
        let space = DiskSpace::new(1000);
        let short_at = |free| {
            space.note(free);
            space.is_short()
        };
        assert!(!short_at(1000));
        assert!(short_at(999));
        assert!(short_at(1249));
        assert!(!short_at(1250));
        assert!(!short_at(1000));
        let never = DiskSpace::new(0);
        never.note(0);
        assert!(!never.is_short());
    }
}
