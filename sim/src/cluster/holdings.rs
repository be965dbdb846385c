//! The states of the replicas, read from their memory without a call.

use std::net::{IpAddr, Ipv4Addr};

use quorate_state::record::Origin;

use super::Cluster;
use crate::event::{Attachment, LeaderState, RangeService, ReplicaState, RunEvent};
use crate::whereabouts::ROUTER;

/// The address space of all pools.
const SPACE: &str = "default";

impl Cluster {
    /// The last log index that a replica has applied, and the digest of its state.
    pub fn applied(&self, seat: usize) -> Option<(u64, u128)> {
        let replica = self.replica(seat)?;
        Some(
            replica
                .machine
                .read_applied(|applied, state| (applied.map_or(0, |id| id.index), state.digest())),
        )
    }

    /// Records the state of each replica that serves.
    pub fn record_holdings(&self) {
        for seat in 0..self.size() {
            if let Some(holding) = self.holding(seat) {
                self.record(RunEvent::ReplicaHolds(holding));
            }
        }
        self.record_leader();
    }

    /// Records what the state of the leader says about the cluster, if there is one.
    pub fn record_leader(&self) {
        if let Some(state) = self.leader_state() {
            self.record(RunEvent::LeaderHolds(state));
        }
    }

    pub(super) fn leader_state(&self) -> Option<LeaderState> {
        let leader = self.replica(self.leader()?)?;
        Some(leader.machine.read_applied(|applied, state| LeaderState {
            applied: applied.map_or(0, |id| id.index),
            version: state.cluster().version,
            is_recovering: state.cluster().recovering.is_some(),
            range: match state.handovers().next() {
                Some(handover) if handover.spec.returned => RangeService::Returned,
                None if state.pools_of_address(SPACE, ROUTER).is_empty() => RangeService::Unserved,
                _ => RangeService::Served,
            },
        }))
    }

    /// Whether the leader has an address for a pod of this node, and for an unrelated pod too.
    pub(crate) fn has_conflict_on(&self, node: &str) -> bool {
        let Some(leader) = self.leader().and_then(|seat| self.replica(seat)) else { return false };
        let unrecorded = std::collections::BTreeMap::new();
        leader.machine.read(|state| {
            let mut users = state.duplicates(&unrecorded, |_| false).flat_map(|(_, users)| users);
            users.any(|user| user.attachment.node.name == node)
        })
    }

    fn holding(&self, seat: usize) -> Option<ReplicaState> {
        let replica = self.replica(seat)?;
        Some(replica.machine.read_applied(|applied, state| {
            ReplicaState {
                replica: self.name(seat),
                applied: applied.map_or(0, |id| id.index),
                digest: state.digest(),
                rows: state
                    .owners_from(SPACE, IpAddr::V4(Ipv4Addr::UNSPECIFIED))
                    .filter(|(address, owner)| {
                        owner.origin == Origin::Given
                            && owner.own().any(|held| held.address.addr() == *address)
                    })
                    .map(|(address, allocation)| {
                        let key = &allocation.attachment;
                        let attachment = Attachment {
                            node: key.node.name.clone(),
                            network: key.network.clone(),
                            container: key.container_id.clone(),
                            ifname: key.ifname.clone(),
                        };
                        (address, attachment)
                    })
                    .collect(),
            }
        }))
    }
}
