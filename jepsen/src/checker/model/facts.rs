//! Prepares a history for replay: the decided calls, with names replaced by numbers, and the effects that other
//! calls may have had.
//!
//! A call with unknown outcome has no fixed position. Its effect is kept as *possible* from the start of the call
//! on, and is considered where an answer cannot be explained without it.
//!
//! Each call is proposed at most once: an acknowledged call took effect at the log position in its answer and at no
//! other.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::pools;
use super::pools::Assignable;
use crate::history::call::{Answer, Call, Revision, Stamp};
use crate::history::event::Nanos;
use crate::history::operation::{Operation, Outcome};
use crate::history::owner::Owner;

/// Page size of listings. A listing of up to this many owners shows a single moment.
const PAGE: usize = 1_000;

/// Number of an owner, address, pool or pod.
pub(crate) type Id = usize;

/// An ADD of unknown outcome.
#[derive(Clone, Debug)]
pub(crate) struct PossibleAdd {
    pub(crate) stamp: Stamp,
    pub(crate) began: Nanos,
    pub(crate) slots: Vec<Vec<Id>>,
}

/// What can end an owner's allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndKind {
    /// DEL.
    Release,
    /// The abort of its ADD.
    Abort,
    /// ADD of a newer container of the same pod.
    TakeOver,
}

/// A call that may have ended an allocation.
#[derive(Clone, Debug)]
pub(crate) struct PossibleEnd {
    pub(crate) kind: EndKind,
    pub(crate) stamp: Stamp,
    pub(crate) began: Nanos,
}

/// What was decided about a call.
#[derive(Clone, Debug)]
pub(crate) enum Decision {
    Allocate { owner: Id, stamp: Stamp, addresses: Vec<Id>, fresh: bool, pod: Option<Id> },
    End { kind: EndKind, owner: Id, stamp: Stamp, addresses: Vec<Id> },
    List { pool: Id, owners: BTreeMap<Id, Id>, last: bool },
    Fenced { owner: Id, stamp: Stamp },
    Exhausted { owner: Id, stamp: Stamp, pool: Id },
}

/// A call that was acknowledged or refused.
#[derive(Clone, Debug)]
pub(crate) struct DecidedCall {
    /// Index of the operation, for findings.
    pub(crate) index: u64,
    pub(crate) began: Nanos,
    pub(crate) ended: Nanos,
    /// Log position; refusals have none.
    pub(crate) revision: Option<Revision>,
    /// Whether it is a read that may return stale data.
    pub(crate) stale: bool,
    pub(crate) decision: Decision,
}

/// A history prepared for replay.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) calls: Vec<DecidedCall>,
    pub(crate) owners: Names,
    pub(crate) addresses: Names,
    pub(crate) pools: Names,
    pods: Names,
    /// ADDs of unknown outcome, by owner.
    pub(crate) adds: Vec<Vec<PossibleAdd>>,
    /// Calls that may have ended an allocation, by owner.
    pub(crate) ends: Vec<Vec<PossibleEnd>>,
    /// Pools that contain an address, by address.
    pub(crate) pools_of: Vec<BTreeSet<Id>>,
    /// Addresses of each pool; unset if its definition changed or is not known.
    pub(crate) ranges: Vec<Option<Assignable>>,
    /// Number of calls with unknown outcome.
    pub(crate) unknown: u64,
    sandboxes: Vec<Sandbox>,
    /// Pools, addresses and pods that each owner had or asked for.
    links: Vec<(Id, Node)>,
}

/// An ADD for a pod interface that succeeded or may have.
#[derive(Debug)]
struct Sandbox {
    pod: Id,
    owner: Id,
    stamp: Stamp,
    began: Nanos,
}

/// Something that relates owners to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Node {
    Pool(Id),
    Address(Id),
    Pod(Id),
}

/// Assigns numbers to strings.
#[derive(Debug, Default)]
pub(crate) struct Names {
    ids: BTreeMap<String, Id>,
    names: Vec<String>,
}

impl Names {
    fn id(&mut self, name: &str) -> Id {
        if let Some(id) = self.ids.get(name) {
            return *id;
        }
        let id = self.names.len();
        self.ids.insert(name.to_owned(), id);
        self.names.push(name.to_owned());
        id
    }

    pub(crate) fn name(&self, id: Id) -> &str {
        &self.names[id]
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }
}

impl Facts {
    /// Prepares a history as it was known at time `until`: calls that ended later count as unknown.
    pub(crate) fn of(operations: &[Operation], until: Nanos) -> Facts {
        let mut facts = Facts::default();
        let listings = final_listings(operations);
        for operation in operations.iter().filter(|operation| operation.began <= until) {
            let ended = operation.ended.filter(|ended| *ended <= until);
            match (&operation.outcome, ended) {
                (Outcome::Ok(answer), Some(ended)) => {
                    let last = listings.values().any(|listing| listing.index == operation.index);
                    facts.acknowledged(operation, answer, ended, last);
                }
                (Outcome::Fail(refused), Some(ended)) if refused.decided => {
                    facts.refused(operation, &refused.reason, ended);
                }
                (Outcome::Fail(_), _) => {}
                (Outcome::Ok(_) | Outcome::Unknown(_), _) => facts.unknown(operation),
            }
        }
        facts.finish(operations);
        facts
    }

    fn owner(&mut self, owner: &Owner) -> Id {
        let id = self.owners.id(&owner.0);
        self.adds.resize_with(self.owners.len(), Vec::new);
        self.ends.resize_with(self.owners.len(), Vec::new);
        id
    }

    /// Number of an address. Different spellings of one address get the same number.
    fn address(&mut self, address: &str) -> Id {
        match address.parse::<IpAddr>() {
            Ok(parsed) => self.addresses.id(&parsed.to_string()),
            Err(_invalid) => self.addresses.id(address),
        }
    }

    fn addresses(&mut self, owner: Id, addresses: &[String]) -> Vec<Id> {
        let ids: Vec<Id> = addresses.iter().map(|address| self.address(address)).collect();
        self.links.extend(ids.iter().map(|id| (owner, Node::Address(*id))));
        ids
    }

    fn slots(&mut self, owner: Id, slots: &[Vec<String>]) -> Vec<Vec<Id>> {
        let slots: Vec<Vec<Id>> = slots
            .iter()
            .map(|slot| slot.iter().map(|pool| self.pools.id(pool)).collect())
            .collect();
        self.links.extend(slots.iter().flatten().map(|pool| (owner, Node::Pool(*pool))));
        slots
    }

    /// Number of the pod interface that an ADD is for.
    fn pod(&mut self, owner: &Owner, pod: &str) -> Option<Id> {
        let key = || format!("{}/{}/{}/{pod}", owner.node(), owner.network(), owner.ifname());
        (!pod.is_empty()).then(|| self.pods.id(&key()))
    }

    fn sandbox(&mut self, pod: Id, owner: Id, stamp: Stamp, began: Nanos) {
        self.sandboxes.push(Sandbox { pod, owner, stamp, began });
        self.links.push((owner, Node::Pod(pod)));
    }

    fn acknowledged(&mut self, operation: &Operation, answer: &Answer, ended: Nanos, last: bool) {
        let mut stale = false;
        let decision = match (&operation.call, answer) {
            (
                Call::Allocate { owner, slots, stamp, pod, .. },
                Answer::Allocate { addresses, fresh, .. },
            ) => {
                let pod = self.pod(owner, pod);
                let owner = self.owner(owner);
                self.slots(owner, slots);
                if let Some(pod) = pod {
                    self.sandbox(pod, owner, *stamp, operation.began);
                }
                let addresses = self.addresses(owner, addresses);
                Decision::Allocate { owner, stamp: *stamp, addresses, fresh: *fresh, pod }
            }
            (Call::Release { owner, stamp }, Answer::Release { addresses, .. }) => {
                let owner = self.owner(owner);
                let addresses = self.addresses(owner, addresses);
                Decision::End { kind: EndKind::Release, owner, stamp: *stamp, addresses }
            }
            (Call::Abort { owner, stamp }, Answer::Abort { addresses, .. }) => {
                let owner = self.owner(owner);
                let addresses = self.addresses(owner, addresses);
                Decision::End { kind: EndKind::Abort, owner, stamp: *stamp, addresses }
            }
            // Pages of a longer listing are read at different moments, unless nothing changes meanwhile.
            (Call::List { .. }, Answer::List { owners, .. }) if owners.len() > PAGE && !last => {
                return;
            }
            (Call::List { pool, read }, Answer::List { owners, .. }) => {
                stale = read.stale;
                let pool = self.pools.id(pool);
                let listed = owners.iter().map(|(address, owner)| {
                    let owner = self.owner(owner);
                    let address = self.address(address);
                    self.links.push((owner, Node::Address(address)));
                    self.links.push((owner, Node::Pool(pool)));
                    (address, owner)
                });
                Decision::List { pool, owners: listed.collect(), last }
            }
            _other => return,
        };
        self.calls.push(DecidedCall {
            index: operation.index,
            began: operation.began,
            ended,
            revision: answer.revision(),
            stale,
            decision,
        });
    }

    fn refused(&mut self, operation: &Operation, reason: &str, ended: Nanos) {
        let Call::Allocate { owner, slots, stamp, .. } = &operation.call else { return };
        let owner = self.owner(owner);
        let slots = self.slots(owner, slots);
        let decision = match (reason, slots.as_slice()) {
            ("FENCED", _) => Decision::Fenced { owner, stamp: *stamp },
            ("POOL_EXHAUSTED", [slot]) if slot.len() == 1 => {
                Decision::Exhausted { owner, stamp: *stamp, pool: slot[0] }
            }
            _other => return,
        };
        let (index, began) = (operation.index, operation.began);
        self.calls.push(DecidedCall {
            index,
            began,
            ended,
            revision: None,
            stale: false,
            decision,
        });
    }

    fn unknown(&mut self, operation: &Operation) {
        let began = operation.began;
        match &operation.call {
            Call::Allocate { owner, slots, stamp, pod, .. } => {
                let pod = self.pod(owner, pod);
                let owner = self.owner(owner);
                let slots = self.slots(owner, slots);
                self.adds[owner].push(PossibleAdd { stamp: *stamp, began, slots });
                if let Some(pod) = pod {
                    self.sandbox(pod, owner, *stamp, began);
                }
            }
            Call::Release { owner, stamp } => self.may_end(EndKind::Release, owner, *stamp, began),
            Call::Abort { owner, stamp } => self.may_end(EndKind::Abort, owner, *stamp, began),
            _other => return,
        }
        self.unknown += 1;
    }

    fn may_end(&mut self, kind: EndKind, owner: &Owner, stamp: Stamp, began: Nanos) {
        let owner = self.owner(owner);
        self.ends[owner].push(PossibleEnd { kind, stamp, began });
    }

    fn finish(&mut self, operations: &[Operation]) {
        // A container inherits the addresses of other containers of its pod interface.
        let mut owners: BTreeMap<Id, BTreeSet<Id>> = BTreeMap::new();
        for sandbox in &self.sandboxes {
            owners.entry(sandbox.pod).or_default().insert(sandbox.owner);
        }
        for Sandbox { pod, owner, stamp, began } in &self.sandboxes {
            for other in owners[pod].iter().filter(|other| *other != owner) {
                let (kind, stamp, began) = (EndKind::TakeOver, *stamp, *began);
                self.ends[*other].push(PossibleEnd { kind, stamp, began });
            }
        }
        let ranges = pools::stable(operations);
        self.ranges = self.pools.names.iter().map(|name| ranges.get(name).cloned()).collect();
        let over = |address: &String| {
            let holds = |pool: &Id| {
                self.ranges[*pool].as_ref().is_some_and(|range| range.contains(address))
            };
            (0..self.ranges.len()).filter(holds).collect()
        };
        self.pools_of = self.addresses.names.iter().map(over).collect();
    }

    /// Splits the decided calls into parts that have no owner, pool, pod or address in common.
    pub(crate) fn parts(&self) -> Vec<Vec<&DecidedCall>> {
        let mut leader: Vec<Id> = (0..self.owners.len()).collect();
        fn root(leader: &mut [Id], mut id: Id) -> Id {
            while leader[id] != id {
                leader[id] = leader[leader[id]];
                id = leader[id];
            }
            id
        }
        let over = self.links.iter().filter_map(|(owner, node)| match node {
            Node::Address(address) => Some((*owner, *address)),
            Node::Pool(_) | Node::Pod(_) => None,
        });
        let over = over.flat_map(|(owner, address)| {
            self.pools_of[address].iter().map(move |pool| (owner, Node::Pool(*pool)))
        });
        let mut seen: BTreeMap<Node, Id> = BTreeMap::new();
        for (owner, node) in self.links.iter().copied().chain(over) {
            let other = *seen.entry(node).or_insert(owner);
            let (a, b) = (root(&mut leader, owner), root(&mut leader, other));
            leader[a] = b;
        }
        let mut parts: BTreeMap<Id, Vec<&DecidedCall>> = BTreeMap::new();
        for call in &self.calls {
            let owner = match &call.decision {
                Decision::Allocate { owner, .. }
                | Decision::End { owner, .. }
                | Decision::Fenced { owner, .. }
                | Decision::Exhausted { owner, .. } => Some(*owner),
                Decision::List { pool, .. } => seen.get(&Node::Pool(*pool)).copied(),
            };
            // A listing of a pool that no owner is related to proves nothing.
            if let Some(owner) = owner {
                parts.entry(root(&mut leader, owner)).or_default().push(call);
            }
        }
        parts.into_values().collect()
    }
}

/// The last linearizable listing of each pool, if it started after all writes were over.
pub(crate) fn final_listings(operations: &[Operation]) -> BTreeMap<&str, &Operation> {
    let writes = operations.iter().filter(|operation| !operation.call.is_read());
    let last_write = writes.map(|write| write.ended.unwrap_or(write.began)).max().unwrap_or(0);
    let mut last = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.began >= last_write) {
        if let (Call::List { pool, read }, Outcome::Ok(_)) = (&operation.call, &operation.outcome)
            && !read.stale
        {
            last.insert(pool.as_str(), operation);
        }
    }
    last
}
