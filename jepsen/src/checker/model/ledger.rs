//! Sequential model of allocation: takes the answers of a history one by one, and reports those that contradict
//! guarantees G1 to G5.
//!
//! It stores only what is certain. Where an answer does not follow from that, it considers calls with unknown
//! outcome ([`Facts`]), and accepts the answer if one of them can explain it. A correct service is therefore never
//! reported. This hides few real faults, because a DEL or an abort never affects an ADD with a newer stamp.

use std::collections::BTreeMap;

use super::facts::{DecidedCall, Decision, EndKind, Facts, Id, PossibleAdd, PossibleEnd};
use crate::checker::FENCES_MERGE_AFTER;
use crate::history::call::Stamp;
use crate::history::event::Nanos;

/// The addresses of an owner.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Held {
    addresses: Vec<Id>,
    /// Whether these are all of its addresses. A listing shows only those of one pool.
    complete: bool,
    /// Stamp of the ADD that created the allocation; unset if several ADDs may have.
    made: Option<Stamp>,
    /// Lower limit for the stamp of the owner's newest ADD.
    latest: Stamp,
    pod: Option<Id>,
    /// Whether the last answer about this owner proves that it had the addresses.
    sure: bool,
}

/// Current allocations and fences.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Ledger {
    held: BTreeMap<Id, Held>,
    /// Owner of each address.
    owner_of: BTreeMap<Id, Id>,
    fences: BTreeMap<Id, Stamp>,
}

/// A contradiction between an answer and the model.
#[derive(Clone, Debug)]
pub(crate) struct Breach {
    pub(crate) guarantee: &'static str,
    pub(crate) what: String,
    /// Owners whose operations prove it.
    pub(crate) owners: Vec<Id>,
}

/// An acknowledged ADD.
struct Add<'a> {
    owner: Id,
    stamp: Stamp,
    addresses: &'a [Id],
    fresh: bool,
    pod: Option<Id>,
}

/// An acknowledged DEL or abort.
struct End<'a> {
    kind: EndKind,
    owner: Id,
    stamp: Stamp,
    addresses: &'a [Id],
}

/// The part of the history that may have happened by `until`.
#[derive(Clone, Copy)]
struct Past<'a> {
    facts: &'a Facts,
    until: Nanos,
}

impl Ledger {
    /// Applies a decided call. `until` is the latest time at which it can have been decided. After a breach, the
    /// model continues as if the answer had been correct, so that one fault is not reported repeatedly.
    pub(crate) fn apply(&mut self, facts: &Facts, call: &DecidedCall, until: Nanos) -> Vec<Breach> {
        let past = Past { facts, until };
        let mut breaches = Vec::new();
        match &call.decision {
            Decision::Allocate { owner, stamp, addresses, fresh, pod } => {
                let (owner, stamp, fresh, pod) = (*owner, *stamp, *fresh, *pod);
                self.add(past, &Add { owner, stamp, addresses, fresh, pod }, &mut breaches);
            }
            Decision::End { kind, owner, stamp, addresses } => {
                let (kind, owner, stamp) = (*kind, *owner, *stamp);
                self.end(past, &End { kind, owner, stamp, addresses }, &mut breaches);
            }
            Decision::List { pool, owners, last } => {
                self.list(past, *pool, owners, *last, &mut breaches);
            }
            Decision::Fenced { owner, stamp } => self.fenced(past, *owner, *stamp, &mut breaches),
            Decision::Exhausted { owner, stamp, pool } => {
                self.exhausted(past, *owner, *stamp, *pool, &mut breaches);
            }
        }
        breaches
    }

    fn add(&mut self, past: Past<'_>, add: &Add<'_>, breaches: &mut Vec<Breach>) {
        let Add { owner, stamp, addresses, fresh, pod } = *add;
        let name = |id| past.owner(id);
        if let Some(fence) = self.fence(owner).filter(|fence| stamp <= *fence) {
            let what = format!(
                "an ADD of {} with stamp {} succeeded in spite of its fence at stamp {}",
                name(owner),
                show(stamp),
                show(fence)
            );
            breaches.push(Breach { guarantee: "G5", what, owners: vec![owner] });
        }
        let own = self.held.get(&owner).cloned();
        let firm = own.as_ref().filter(|own| past.surely_held(owner, own, Some(stamp)));
        if let Some(own) = firm.filter(|own| fresh || !own.agrees(addresses)) {
            let what = format!(
                "{} had {} and was assigned {}{}",
                name(owner),
                past.addresses(&own.addresses),
                past.addresses(addresses),
                if fresh { " as a new allocation" } else { "" }
            );
            breaches.push(Breach { guarantee: "G3", what, owners: vec![owner] });
        }
        let mut makers = past.unfenced_adds(owner, self.fence(owner));
        if !fresh && own.is_none() && makers.next().is_none() {
            let addresses = past.addresses(addresses);
            let what = format!(
                "an ADD of {} returned {addresses} as an existing allocation, but there was none",
                name(owner)
            );
            breaches.push(Breach { guarantee: "G3", what, owners: vec![owner] });
        }
        self.evict(past, add, breaches);
        self.take_over(past, add, breaches);
        let repeated = own.as_ref().filter(|own| !fresh && own.agrees(addresses));
        let (made, latest) = match repeated {
            Some(own) if past.surely_held(owner, own, None) => (own.made, own.latest.max(stamp)),
            Some(_) => (None, stamp),
            None if fresh => (Some(stamp), stamp),
            None => (past.only_possible_add(owner, self.fence(owner), stamp), stamp),
        };
        let addresses = addresses.to_vec();
        self.hold(owner, Held { addresses, complete: true, made, latest, pod, sure: true });
    }

    /// Previous owners of the assigned addresses must have lost them before.
    fn evict(&mut self, past: Past<'_>, add: &Add<'_>, breaches: &mut Vec<Breach>) {
        for address in add.addresses {
            let Some(other) =
                self.owner_of.get(address).copied().filter(|other| *other != add.owner)
            else {
                continue;
            };
            let Some(held) = self.held.get(&other) else { continue };
            let moved = add.pod.is_some() && held.pod == add.pod && held.latest < add.stamp;
            if !moved && past.surely_held(other, held, None) {
                let what = format!(
                    "{} was assigned to {} while {} had it",
                    past.facts.addresses.name(*address),
                    past.owner(add.owner),
                    past.owner(other)
                );
                let owners = vec![other, add.owner];
                breaches.push(Breach { guarantee: "G1", what, owners });
            }
            if !moved {
                self.drop_held(other);
            }
        }
    }

    /// Only the newest sandbox of a pod interface may have addresses.
    fn take_over(&mut self, past: Past<'_>, add: &Add<'_>, breaches: &mut Vec<Breach>) {
        if add.pod.is_none() {
            return;
        }
        let same = |(id, held): &(&Id, &Held)| **id != add.owner && held.pod == add.pod;
        let others: Vec<Id> = self.held.iter().filter(same).map(|(id, _)| *id).collect();
        for other in others {
            let Some(held) = self.held.get(&other) else { continue };
            let unless_taken_over = |end: &PossibleEnd| end.kind != EndKind::TakeOver;
            let firm = held.sure && !past.may_have_ended(other, held, None, unless_taken_over);
            if held.latest >= add.stamp && past.surely_held(other, held, None) {
                let what = format!(
                    "{} was assigned {} although its pod already had the newer sandbox {}",
                    past.owner(add.owner),
                    past.addresses(add.addresses),
                    past.owner(other)
                );
                let owners = vec![other, add.owner];
                breaches.push(Breach { guarantee: "G5", what, owners });
            } else if firm && add.fresh && !past.taken_by_another(other, held, add.stamp) {
                self.raise_fence(other, add.stamp);
            }
            self.drop_held(other);
        }
    }

    fn end(&mut self, past: Past<'_>, end: &End<'_>, breaches: &mut Vec<Breach>) {
        let End { kind, owner, stamp, addresses } = *end;
        let own = self.held.get(&owner).cloned();
        if addresses.is_empty() {
            if let Some(own) = own.filter(|own| kind.ends(stamp, own)) {
                self.check_empty_end(past, end, own, breaches);
            }
        } else {
            self.check_end(past, end, own.as_ref(), breaches);
            self.drop_held(owner);
        }
        self.raise_fence(owner, stamp);
    }

    /// A DEL or abort answered that there was nothing to free, but the model has an allocation that it ends.
    fn check_empty_end(
        &mut self,
        past: Past<'_>,
        end: &End<'_>,
        own: Held,
        breaches: &mut Vec<Breach>,
    ) {
        let End { kind, owner, stamp, .. } = *end;
        let raised = past.adds(owner).any(|add| add.stamp > stamp);
        if raised || (kind == EndKind::Abort && own.made.is_none()) {
            self.hold(owner, Held { sure: false, ..own });
            return;
        }
        if past.surely_held(owner, &own, None) {
            let what = format!(
                "{} of {} with stamp {} did not free {}",
                kind.verb(),
                past.owner(owner),
                show(stamp),
                past.addresses(&own.addresses)
            );
            breaches.push(Breach { guarantee: "G9", what, owners: vec![owner] });
        }
        self.drop_held(owner);
    }

    /// Checks the addresses that a DEL or abort says it freed.
    fn check_end(
        &mut self,
        past: Past<'_>,
        end: &End<'_>,
        own: Option<&Held>,
        breaches: &mut Vec<Breach>,
    ) {
        let End { kind, owner, stamp, addresses } = *end;
        let firm = own.filter(|own| past.surely_held(owner, own, None));
        let freed = past.addresses(addresses);
        let call = format!("{} of {} with stamp {}", kind.verb(), past.owner(owner), show(stamp));
        let mut breach = |guarantee, what, owners| {
            breaches.push(Breach { guarantee, what, owners });
        };
        match firm {
            Some(own) if !own.agrees(addresses) => {
                let what = format!(
                    "{call} freed {freed}, but the owner had {}",
                    past.addresses(&own.addresses)
                );
                breach("G4", what, vec![owner]);
            }
            Some(own) if !kind.ends(stamp, own) => {
                let what = format!(
                    "{call} freed {freed}, which belonged to an ADD with stamp {}",
                    show(own.latest)
                );
                breach("G7", what, vec![owner]);
            }
            Some(_) => {}
            None => {
                let known = own.is_some_and(|own| own.agrees(addresses) && kind.ends(stamp, own));
                let made = past
                    .unfenced_adds(owner, self.fence(owner))
                    .any(|add| kind.reaches(stamp, add.stamp));
                if !known && !made {
                    breach(
                        "G2",
                        format!("{call} freed {freed}, which was never assigned to it"),
                        vec![owner],
                    );
                }
            }
        }
        for address in addresses {
            let other = self.owner_of.get(address).copied().filter(|other| *other != owner);
            let Some(other) = other else { continue };
            if self.held.get(&other).is_some_and(|held| past.surely_held(other, held, None)) {
                let name = past.facts.addresses.name(*address);
                let what = format!("{call} freed {name} while {} had it", past.owner(other));
                breach("G1", what, vec![other, owner]);
            }
            self.drop_held(other);
        }
    }

    fn list(
        &mut self,
        past: Past<'_>,
        pool: Id,
        listed: &BTreeMap<Id, Id>,
        last: bool,
        breaches: &mut Vec<Breach>,
    ) {
        let inside = |address: &Id| past.facts.pools_of[*address].contains(&pool);
        let missing: Vec<Id> = self
            .held
            .iter()
            .filter(|(owner, held)| {
                let gone = |address: &Id| inside(address) && listed.get(address) != Some(*owner);
                held.addresses.iter().any(gone)
            })
            .map(|(owner, _)| *owner)
            .collect();
        for owner in missing {
            let Some(held) = self.held.get(&owner) else { continue };
            if past.surely_held(owner, held, None) {
                let guarantee = if last { "G9" } else { "G8" };
                let what = format!(
                    "{} has {} but is missing in the listing of {}",
                    past.owner(owner),
                    past.addresses(&held.addresses),
                    past.facts.pools.name(pool)
                );
                breaches.push(Breach { guarantee, what, owners: vec![owner] });
            }
            self.drop_held(owner);
        }
        for (address, owner) in listed {
            self.listed(past, *address, *owner, last, breaches);
        }
    }

    fn listed(
        &mut self,
        past: Past<'_>,
        address: Id,
        owner: Id,
        last: bool,
        breaches: &mut Vec<Breach>,
    ) {
        let other = self.owner_of.get(&address).copied().filter(|other| *other != owner);
        if let Some(other) = other {
            if self.held.get(&other).is_some_and(|held| past.surely_held(other, held, None)) {
                let what = format!(
                    "{} is listed as belonging to {} while {} had it",
                    past.facts.addresses.name(address),
                    past.owner(owner),
                    past.owner(other)
                );
                breaches.push(Breach { guarantee: "G1", what, owners: vec![other, owner] });
            }
            self.drop_held(other);
        }
        let own = self.held.get(&owner).cloned();
        if let Some(own) = own.as_ref().filter(|own| own.addresses.contains(&address)) {
            self.hold(owner, Held { sure: true, ..own.clone() });
            return;
        }
        let made: Vec<&PossibleAdd> = past.unfenced_adds(owner, self.fence(owner)).collect();
        let Some(latest) = made.iter().map(|add| add.stamp).min() else {
            let guarantee = if last { "G2" } else { "G8" };
            let what = format!(
                "{} is listed as belonging to {}, which never had it or has released it",
                past.facts.addresses.name(address),
                past.owner(owner)
            );
            breaches.push(Breach { guarantee, what, owners: vec![owner] });
            return;
        };
        let one = made.iter().all(|add| add.stamp == latest);
        let more = own.filter(|own| !own.complete).map(|own| own.addresses).unwrap_or_default();
        let addresses = more.into_iter().chain([address]).collect();
        let complete = made.iter().all(|add| add.slots.len() == 1);
        let made = one.then_some(latest);
        self.hold(owner, Held { addresses, complete, made, latest, pod: None, sure: true });
    }

    fn fenced(&self, past: Past<'_>, owner: Id, stamp: Stamp, breaches: &mut Vec<Breach>) {
        let certain = self.fence(owner).is_some_and(|fence| stamp <= fence);
        let ends = &past.facts.ends[owner];
        let possible = ends.iter().any(|end| end.began < past.until && stamp <= end.stamp);
        // Old fences of single owners are merged into one of their node, which this model does not have.
        let merged = past.until >= FENCES_MERGE_AFTER;
        if !certain && !possible && !merged {
            let what = format!(
                "an ADD of {} with stamp {} was refused as FENCED, but no call had fenced it",
                past.owner(owner),
                show(stamp)
            );
            breaches.push(Breach { guarantee: "G3", what, owners: vec![owner] });
        }
    }

    fn exhausted(
        &self,
        past: Past<'_>,
        owner: Id,
        stamp: Stamp,
        pool: Id,
        breaches: &mut Vec<Breach>,
    ) {
        if let Some(own) =
            self.held.get(&owner).filter(|own| past.surely_held(owner, own, Some(stamp)))
        {
            let what = format!(
                "{} has {}, but its repeated ADD was refused because the pool is full",
                past.owner(owner),
                past.addresses(&own.addresses)
            );
            breaches.push(Breach { guarantee: "G3", what, owners: vec![owner] });
        }
        let Some(range) = past.facts.ranges[pool].as_ref().filter(|range| range.cool_down_ms == 0)
        else {
            return;
        };
        let capacity = range.capacity();
        let inside = |address: &Id| past.facts.pools_of[*address].contains(&pool);
        let taken = self.owner_of.keys().filter(|address| inside(address)).count();
        let unseen: usize = (0..past.facts.adds.len())
            .filter(|other| *other != owner)
            .filter(|other| {
                self.held.get(other).is_none_or(|held| !held.addresses.iter().any(inside))
            })
            .map(|other| {
                let of = |add: &PossibleAdd| {
                    add.slots.iter().filter(|slot| slot.contains(&pool)).count()
                };
                past.unfenced_adds(other, self.fence(other)).map(of).max().unwrap_or(0)
            })
            .sum();
        if ((taken + unseen) as u64) < capacity {
            let what = format!(
                "{} was refused because pool {} is full, but at most {} of its {capacity} addresses had \
                 owners",
                past.owner(owner),
                past.facts.pools.name(pool),
                taken + unseen
            );
            breaches.push(Breach { guarantee: "exhausted", what, owners: vec![owner] });
        }
    }

    fn fence(&self, owner: Id) -> Option<Stamp> {
        self.fences.get(&owner).copied()
    }

    fn raise_fence(&mut self, owner: Id, stamp: Stamp) {
        let fence = self.fences.entry(owner).or_insert(stamp);
        *fence = stamp.max(*fence);
    }

    fn hold(&mut self, owner: Id, held: Held) {
        self.drop_held(owner);
        for address in &held.addresses {
            self.owner_of.insert(*address, owner);
        }
        self.held.insert(owner, held);
    }

    fn drop_held(&mut self, owner: Id) {
        let Some(held) = self.held.remove(&owner) else { return };
        for address in held.addresses {
            if self.owner_of.get(&address) == Some(&owner) {
                self.owner_of.remove(&address);
            }
        }
    }
}

impl Held {
    /// Whether an answer with these addresses fits.
    fn agrees(&self, addresses: &[Id]) -> bool {
        if self.complete {
            self.addresses == addresses
        } else {
            self.addresses.iter().all(|address| addresses.contains(address))
        }
    }
}

impl EndKind {
    /// Whether it would end this allocation, as far as known.
    fn ends(self, stamp: Stamp, held: &Held) -> bool {
        match self {
            EndKind::Release => held.latest <= stamp,
            // There may have been a newer ADD than `latest`.
            EndKind::Abort => held.latest <= stamp && held.made.is_none_or(|made| made == stamp),
            EndKind::TakeOver => held.latest < stamp,
        }
    }

    /// Whether it ends an allocation of an ADD with that stamp.
    fn reaches(self, stamp: Stamp, add: Stamp) -> bool {
        match self {
            EndKind::Release => add <= stamp,
            EndKind::Abort => add == stamp,
            EndKind::TakeOver => add < stamp,
        }
    }

    fn verb(self) -> &'static str {
        match self {
            EndKind::Release => "a DEL",
            EndKind::Abort => "an abort",
            EndKind::TakeOver => "a take-over",
        }
    }
}

impl<'a> Past<'a> {
    /// ADDs of unknown outcome that may have succeeded by now.
    fn adds(self, owner: Id) -> impl Iterator<Item = &'a PossibleAdd> {
        self.facts.adds[owner].iter().filter(move |add| add.began < self.until)
    }

    /// ADDs of unknown outcome that may have succeeded by now, and are newer than the fence.
    fn unfenced_adds(
        self,
        owner: Id,
        fence: Option<Stamp>,
    ) -> impl Iterator<Item = &'a PossibleAdd> {
        self.adds(owner).filter(move |add| fence.is_none_or(|fence| add.stamp > fence))
    }

    /// Whether a call of unknown outcome may have ended an allocation by now. With `before`, only calls that do
    /// not fence an ADD with that stamp count.
    fn may_have_ended(
        self,
        owner: Id,
        held: &Held,
        before: Option<Stamp>,
        among: impl Fn(&PossibleEnd) -> bool,
    ) -> bool {
        self.facts.ends[owner].iter().filter(|end| among(end)).any(|end| {
            end.began < self.until
                && before.is_none_or(|before| end.stamp < before)
                && end.kind.ends(end.stamp, held)
        })
    }

    /// Whether an owner certainly still has its allocation.
    fn surely_held(self, owner: Id, held: &Held, before: Option<Stamp>) -> bool {
        held.sure && !self.may_have_ended(owner, held, before, |_any| true)
    }

    /// Whether a sandbox other than the one with that stamp may have taken the addresses over.
    fn taken_by_another(self, owner: Id, held: &Held, stamp: Stamp) -> bool {
        let another = |end: &PossibleEnd| end.kind == EndKind::TakeOver && end.stamp != stamp;
        self.may_have_ended(owner, held, None, another)
    }

    /// For an ADD that found an existing allocation: the stamp of the ADD that created it, if only one can have.
    fn only_possible_add(self, owner: Id, fence: Option<Stamp>, stamp: Stamp) -> Option<Stamp> {
        self.unfenced_adds(owner, fence).all(|add| add.stamp == stamp).then_some(stamp)
    }

    fn owner(self, owner: Id) -> &'a str {
        self.facts.owners.name(owner)
    }

    fn addresses(self, addresses: &[Id]) -> String {
        let names: Vec<&str> = addresses.iter().map(|id| self.facts.addresses.name(*id)).collect();
        names.join(", ")
    }
}

fn show(stamp: Stamp) -> String {
    format!("{}.{}", stamp.epoch, stamp.at)
}
