//! When the cluster may know less than its nodes (docs/develop/semantics.md#doubt).
//!
//! An ADD gets its addresses all the same, and its answer says so. The plugin then needs a probe, or waits. The doubt after a
//! start of all replicas is not here, because a state cannot know that it is an old copy.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_bugs::planted;

use crate::index::packed::Packed;
use crate::index::state::State;
use crate::index::stored::Write;
use crate::model::command::Allocate;
use crate::model::number::number;
use crate::model::outcome::{Done, Vacancy};
use crate::model::record::{Allocation, Assigned, Pool};
use crate::model::types::{PoolKey, Revision};
use crate::rules::allocate::choice::Pick;
use crate::rules::apply::Apply;
use crate::rules::recovery::certainty::Certainty;

/// What speaks against a pod that is about to use its addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rival {
    /// A recovery has begun since its ADD.
    Recovery,
    /// An unrelated pod owns this address too.
    Pod(IpAddr),
    /// A pod of the same network has this address in that space. So the network's space has probably changed.
    Space(IpAddr, String),
}

impl State {
    /// The revision whose pools the agents must have checked before a pod may use its addresses without a probe; `None` if
    /// they have.
    pub fn unchecked(&self, allocation: &Allocation) -> Option<Revision> {
        planted!(TrustsNewPool => return None);
        allocation.own().filter_map(|held| self.unchecked_pool(&held.pool)).max()
    }

    /// The same for one pool.
    pub(crate) fn unchecked_pool(&self, pool: &PoolKey) -> Option<Revision> {
        self.outer_pool(pool)?.first_add.filter(|first| Some(*first) > self.cluster.pools_checked)
    }

    /// What speaks against the pod of an allocation, if that does not run yet.
    pub fn rival_of_new(&self, allocation: &Allocation) -> Option<Rival> {
        if self.certainty(allocation) < Certainty::InLedger {
            return Some(Rival::Recovery);
        }
        let in_same_space = |held| self.rival_pod(allocation, held);
        let in_other_space = |held| self.rival_in_other_space(allocation, held);
        (allocation.own().find_map(in_same_space))
            .or_else(|| allocation.own().find_map(in_other_space))
    }

    fn rival_pod(&self, own: &Allocation, held: &Assigned) -> Option<Rival> {
        planted!(GivesDisputedAddress => return None);
        let (space, address) = (&held.pool.space, held.address.addr());
        let mut owners = self.owners_of(space, address).map(Packed::unpack);
        (self.is_shared(space, address) && owners.any(|other| !self.is_related(own, &other)))
            .then_some(Rival::Pod(address))
    }

    fn rival_in_other_space(&self, own: &Allocation, held: &Assigned) -> Option<Rival> {
        planted!(TrustsChangedSpace => return None);
        let address = held.address.addr();
        let is_neighbour = |other: Arc<Allocation>| {
            other.attachment.network == own.attachment.network
                && other.attachment.node.cluster == own.attachment.node.cluster
                && !self.is_related(own, &other)
        };
        let mut others = self.spaces.keys().filter(|space| **space != held.pool.space);
        others
            .find(|space| self.owners_of(space, address).map(Packed::unpack).any(is_neighbour))
            .map(|space| Rival::Space(address, space.clone()))
    }

    /// Whether two allocations are of one pod, or of one virtual machine.
    fn is_related(&self, own: &Allocation, other: &Allocation) -> bool {
        own.attachment == other.attachment
            || !own.pod.uid.is_empty() && own.pod.uid == other.pod.uid
            || self.is_same_vm(&own.attachment, &own.pod, other)
    }

    /// Whether an unreported node may use one of the picked addresses. Call this before they change hands.
    pub(crate) fn doubts_picks(&self, request: &Allocate, picks: &[Pick<'_>]) -> bool {
        picks.iter().any(|pick| self.doubts_pick(request, pick))
    }

    fn doubts_pick(&self, request: &Allocate, pick: &Pick<'_>) -> bool {
        let Pick { choice, address } = *pick;
        let space = &choice.pool.space;
        let is_returning = || {
            let index = self.family_index(space, choice.span.family);
            let cooling = index.and_then(|index| index.cooling.get(&number(address)));
            cooling.is_some_and(|it| !it.may_be_used && self.is_waiter(request, it))
        };
        // An owner is an older sandbox of the pod, or a launcher pod of its virtual machine.
        self.doubts(&choice.pool)
            && !self.is_vacated_address(space, address)
            && !is_returning()
            && self.owners_of(space, address).all(|owner| owner.unpack().is_in_doubt)
    }

    /// The same for an allocation of which it is not known how its addresses were picked.
    pub(crate) fn doubts_any(&self, allocation: &Allocation) -> bool {
        allocation.own().any(|held| {
            self.doubts(&held.pool)
                && !self.is_vacated_address(&held.pool.space, held.address.addr())
        })
    }

    /// What the answer to an ADD says about its addresses.
    pub(crate) fn vacancy(&self, allocation: &Allocation, is_in_doubt: bool) -> Vacancy {
        planted!(TrustsUnreportedNode => let is_in_doubt = false);
        match (is_in_doubt, self.is_vacated(allocation)) {
            (true, _) => Vacancy::InDoubt,
            (false, true) => Vacancy::Vacated,
            (false, false) => Vacancy::Unknown,
        }
    }

    /// A pool, or its parent if it is a subnet. Agents check the whole of a parent.
    fn outer_pool(&self, key: &PoolKey) -> Option<&Arc<Pool>> {
        let pool = self.pool(key)?;
        self.parent_of(&pool.spec).or(Some(pool))
    }
}

impl Apply<'_> {
    /// The first ADD counts, and not the creation of a pool: until a network uses Quorate, its earlier plugin goes on assigning.
    pub(crate) fn note_first_add(&mut self, allocation: &Allocation) {
        if !self.state.has_version_5() {
            return;
        }
        for held in allocation.own() {
            if let Some(old) = self.state.outer_pool(&held.pool).filter(|it| it.first_add.is_none())
            {
                // What that plugin has assigned so far is no sign that both assign.
                let pool = Pool {
                    first_add: Some(self.at.revision),
                    foreign_wall_ms: 0,
                    ..Pool::clone(old)
                };
                self.write(Write::Pool(pool.spec.key.clone(), Some(Arc::new(pool))));
            }
        }
    }

    pub(crate) fn pools_checked(&mut self, revision: Revision) -> Done {
        let checked = &mut self.state.cluster.pools_checked;
        *checked = (*checked).max(Some(revision.min(self.at.revision)));
        Done::Noted
    }
}
