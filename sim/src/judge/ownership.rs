//! Who owned each address, in the order of revisions: one entry for every change of owner.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::history::{Observation, RunHistory, Shows};
use crate::event::{Attachment, CallId, Moment, Revision};

/// An address and its owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ownership {
    pub owner: Attachment,
    /// The last revision that showed it.
    pub revision: Revision,
    /// ADDs that were answered with this address since the owner has it.
    pub adds: Option<AnsweredAdds>,
}

/// The answered ADDs of one owner. A container lives in a single boot, so the times of their stamps are enough to
/// order them. Epochs are not compared, since the epoch may be raised during the boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AnsweredAdds {
    pub first_ns: u64,
    pub last_ns: u64,
    pub revision: Revision,
}

/// An observation that shows another owner than the one before it.
#[derive(Clone, Debug)]
pub(super) struct OwnerChange {
    pub address: IpAddr,
    pub before: Option<Ownership>,
    pub after: Option<Attachment>,
    /// The last revision that showed that the new owner did not have the address.
    pub absent: Revision,
    /// The previous owner, if the address was free in between, and the call that released it.
    pub previous: Option<(Ownership, Option<CallId>)>,
    pub source: ChangeSource,
}

/// The observation that showed a change.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChangeSource {
    pub revision: Revision,
    pub at: Moment,
    pub call: Option<CallId>,
    /// It is the answer to an ADD of the owner.
    pub by_add: bool,
}

#[derive(Default)]
struct Replay {
    owned: BTreeMap<IpAddr, Vec<Ownership>>,
    /// Free addresses: since which revision, who owned them before, and which call released them.
    free: BTreeMap<IpAddr, (Revision, Ownership, Option<CallId>)>,
    by_owner: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// The revision of the last listing of all allocations.
    listed: Revision,
    /// The same for the listings of one node.
    listed_of_node: BTreeMap<String, Revision>,
    changes: Vec<OwnerChange>,
}

/// All changes of owner, in the order of revisions.
pub(super) fn changes(history: &RunHistory) -> Vec<OwnerChange> {
    let mut observations: Vec<&Observation> = history.observations.iter().collect();
    // A listing at a revision includes the change of that revision.
    observations.sort_by_key(|seen| (seen.revision, matches!(seen.shows, Shows::All { .. })));
    let mut replay = Replay::default();
    for observation in observations {
        replay.apply(history, observation);
    }
    replay.changes
}

impl Replay {
    fn apply(&mut self, history: &RunHistory, seen: &Observation) {
        let by_add = matches!(seen.shows, Shows::Allocated { .. });
        let source = ChangeSource { revision: seen.revision, at: seen.at, call: seen.call, by_add };
        match &seen.shows {
            Shows::Allocated { owner, addresses, stamp, fresh } => {
                let (first_ns, last_ns) = (stamp.ns, stamp.ns);
                let adds = AnsweredAdds { first_ns, last_ns, revision: seen.revision };
                self.lose_others(owner, addresses, source);
                for address in addresses {
                    self.own(history, (*address, owner), Some(adds), *fresh, source);
                }
            }
            Shows::Released { owner, addresses } => {
                for address in addresses {
                    self.own(history, (*address, owner), None, false, source);
                    self.release(*address, owner, source.call, source);
                }
            }
            Shows::All { node, rows } => {
                for (address, owner) in rows {
                    self.own(history, (*address, owner), None, false, source);
                }
                let rows: BTreeSet<_> =
                    rows.iter().map(|(address, owner)| (address, owner)).collect();
                let all = self.owned.iter().flat_map(|(address, all)| {
                    all.iter().map(move |owned| (address, &owned.owner))
                });
                let gone: Vec<(IpAddr, Attachment)> = all
                    .filter(|(_, owner)| node.as_ref().is_none_or(|node| *node == owner.node))
                    .filter(|row| !rows.contains(row))
                    .map(|(address, owner)| (*address, owner.clone()))
                    .collect();
                for (address, owner) in gone {
                    self.lose(address, &owner, source);
                }
                match node {
                    Some(node) => drop(self.listed_of_node.insert(node.clone(), seen.revision)),
                    None => self.listed = seen.revision,
                }
            }
        }
    }

    /// The answer to an ADD names all addresses of its owner, so it has lost any other one.
    fn lose_others(&mut self, owner: &Attachment, addresses: &[IpAddr], source: ChangeSource) {
        let had = self.by_owner.get(owner).into_iter().flatten();
        let gone: Vec<IpAddr> =
            had.filter(|address| !addresses.contains(address)).copied().collect();
        for address in gone {
            self.lose(address, owner, source);
        }
    }

    fn own(
        &mut self,
        history: &RunHistory,
        (address, owner): (IpAddr, &Attachment),
        adds: Option<AnsweredAdds>,
        fresh: bool,
        source: ChangeSource,
    ) {
        // Other launcher pods of the owner's virtual machine keep the address. So do all owners unless an ADD has assigned it.
        let present = self.owned.entry(address).or_default();
        let stays = |other: &Attachment| match fresh {
            true => history.may_share(other, owner),
            false => history.may_be_listed_together(other, owner),
        };
        let replaced: Vec<Ownership> =
            present.extract_if(.., |owned| !stays(&owned.owner)).collect();
        // An answer calls an allocation fresh only if the owner did not have it before.
        let kept = replaced.first().filter(|owned| owned.owner == *owner && !fresh);
        let old = kept.and_then(|owned| owned.adds);
        if replaced.is_empty() {
            self.note_change(history, (address, owner), None, source);
        } else if kept.is_none() {
            for before in replaced {
                self.by_owner.entry(before.owner.clone()).or_default().remove(&address);
                self.note_change(history, (address, owner), Some(before), source);
            }
        }
        let adds = match (old, adds) {
            (Some(old), Some(new)) => Some(AnsweredAdds {
                first_ns: old.first_ns.min(new.first_ns),
                last_ns: old.last_ns.max(new.last_ns),
                revision: new.revision,
            }),
            (old, new) => new.or(old),
        };
        self.by_owner.entry(owner.clone()).or_default().insert(address);
        let ownership = Ownership { owner: owner.clone(), revision: source.revision, adds };
        self.owned.entry(address).or_default().push(ownership);
    }

    fn note_change(
        &mut self,
        history: &RunHistory,
        (address, owner): (IpAddr, &Attachment),
        before: Option<Ownership>,
        source: ChangeSource,
    ) {
        // The end of another launcher pod does not show that this one lacked the address.
        let free = self
            .free
            .remove(&address)
            .filter(|(_, last, _)| !history.may_share(&last.owner, owner));
        let absent = [
            before.as_ref().filter(|owned| owned.owner != *owner).map(|owned| owned.revision),
            free.as_ref().map(|(revision, ..)| *revision),
            self.listed_of_node.get(&owner.node).copied(),
            Some(self.listed),
        ];
        self.changes.push(OwnerChange {
            address,
            before,
            after: Some(owner.clone()),
            absent: absent.into_iter().flatten().max().unwrap_or_default(),
            previous: free.map(|(_, owned, call)| (owned, call)),
            source,
        });
    }

    fn lose(&mut self, address: IpAddr, owner: &Attachment, source: ChangeSource) {
        let Some(before) = self.release(address, owner, None, source) else { return };
        self.changes.push(OwnerChange {
            address,
            before: Some(before),
            after: None,
            absent: source.revision,
            previous: None,
            source,
        });
    }

    fn release(
        &mut self,
        address: IpAddr,
        owner: &Attachment,
        call: Option<CallId>,
        source: ChangeSource,
    ) -> Option<Ownership> {
        let owned =
            self.owned.get_mut(&address)?.extract_if(.., |owned| owned.owner == *owner).next()?;
        self.by_owner.entry(owned.owner.clone()).or_default().remove(&address);
        self.free.insert(address, (source.revision, owned.clone(), call));
        Some(owned)
    }
}
