//! Finds ADDs that were refused because the pool was full although an address was certainly free.
//!
//! An address is busy if it may have an owner or may still be in its cool-down. It is certainly free if it was never
//! assigned, or if it was released long ago and no fault occurred since: without a leader the cluster's clock stops,
//! and cool-downs do not progress. Each ADD with unknown outcome may keep one address busy.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::checker::model::pools::Assignable;
use crate::checker::{Finding, MIN_COOL_DOWN, Subject};
use crate::history::call::{Answer, Call, Revision, Stamp};
use crate::history::event::Nanos;
use crate::history::operation::{Operation, Outcome};
use crate::history::owner::Owner;

/// How far the cluster's clock may lag behind without any fault.
const MAX_CLOCK_LAG: Nanos = 15_000_000_000;

/// Finds ADDs that were refused with `POOL_EXHAUSTED` while their pool had a free address.
pub(super) fn refused_while_free(
    subject: Subject<'_>,
    ranges: &BTreeMap<String, Assignable>,
) -> Vec<Finding> {
    ranges.iter().flat_map(|(pool, range)| of_pool(subject, pool, range)).collect()
}

fn of_pool(subject: Subject<'_>, pool: &str, range: &Assignable) -> Vec<Finding> {
    let capacity = range.capacity();
    let uses = Uses::of(subject, pool, range);
    let mut findings = Vec::new();
    for operation in subject.operations {
        let (Call::Allocate { owner, slots, requested, .. }, Outcome::Fail(refused)) =
            (&operation.call, &operation.outcome)
        else {
            continue;
        };
        let of_it_alone = matches!(&slots[..], [slot] if matches!(&slot[..], [one] if one == pool));
        let exhausted = refused.decided && refused.reason == "POOL_EXHAUSTED";
        if !exhausted || !of_it_alone || !requested.is_empty() {
            continue;
        }
        let busy = uses.busy(operation);
        if busy < capacity {
            let what = format!(
                "{owner} was refused because pool {pool} is full, but at most {busy} of its {capacity} \
                 addresses had owners or were cooling down"
            );
            findings.push(Finding::of("exhausted", what, &[operation]));
        }
    }
    findings
}

/// When the addresses of a pool were assigned and released.
struct Uses<'a> {
    subject: Subject<'a>,
    cool_down: Nanos,
    of_address: BTreeMap<IpAddr, Vec<Use>>,
    /// ADDs of unknown outcome.
    unknown_adds: Vec<(&'a Owner, Stamp, &'a Operation)>,
    /// Acknowledged DELs: stamp, start and end.
    dels: BTreeMap<&'a Owner, Vec<(Stamp, Nanos, Nanos)>>,
}

/// An address was assigned or released.
struct Use {
    revision: Revision,
    began: Nanos,
    ended: Nanos,
    frees: bool,
}

impl<'a> Uses<'a> {
    fn of(subject: Subject<'a>, pool: &str, range: &Assignable) -> Uses<'a> {
        let cool_down = (range.cool_down_ms.saturating_mul(1_000_000)).min(MIN_COOL_DOWN);
        let (of_address, unknown_adds, dels) = (BTreeMap::new(), Vec::new(), BTreeMap::new());
        let mut uses = Uses { subject, cool_down, of_address, unknown_adds, dels };
        for operation in subject.operations {
            let (revision, addresses, frees) = match (&operation.call, &operation.outcome) {
                (_, Outcome::Ok(Answer::Allocate { revision, addresses, .. })) => {
                    (revision, addresses, false)
                }
                (call, Outcome::Ok(Answer::Release { revision, addresses })) => {
                    uses.del(call, operation);
                    (revision, addresses, true)
                }
                (_, Outcome::Ok(Answer::Abort { revision, addresses })) => {
                    (revision, addresses, true)
                }
                (Call::Allocate { owner, slots, stamp, .. }, Outcome::Unknown(_)) => {
                    if slots.iter().flatten().any(|name| name == pool) {
                        uses.unknown_adds.push((owner, *stamp, operation));
                    }
                    continue;
                }
                _other => continue,
            };
            let (began, ended) = (operation.began, operation.ended.unwrap_or(Nanos::MAX));
            for address in addresses.iter().filter_map(|address| address.parse().ok()) {
                if range.contains_ip(address) {
                    let one = Use { revision: *revision, began, ended, frees };
                    uses.of_address.entry(address).or_default().push(one);
                }
            }
        }
        uses
    }

    fn del(&mut self, call: &'a Call, operation: &Operation) {
        if let (Call::Release { owner, stamp }, Some(ended)) = (call, operation.ended) {
            self.dels.entry(owner).or_default().push((*stamp, operation.began, ended));
        }
    }

    /// The maximum number of addresses that were not available at the time of a refusal.
    fn busy(&self, refusal: &Operation) -> u64 {
        let ended = refusal.ended.unwrap_or(Nanos::MAX);
        let is_busy = |uses: &&Vec<Use>| {
            let free_since = uses
                .iter()
                .filter(|one| one.frees && self.is_over(one.began, one.ended, refusal))
                .map(|one| one.revision)
                .max();
            let behind = |one: &&Use| free_since.is_none_or(|since| one.revision > since);
            uses.iter().filter(behind).any(|one| one.began < ended)
        };
        let known = self.of_address.values().filter(is_busy).count();
        let uncertain = self.unknown_adds.iter().filter(|(owner, stamp, operation)| {
            let dels = self.dels.get(owner).into_iter().flatten();
            let mut over = dels.filter(|(del, _, _)| stamp <= del);
            operation.began < ended
                && !over.any(|(_, began, ended)| self.is_over(*began, *ended, refusal))
        });
        (known + uncertain.count()) as u64
    }

    /// Whether an address released in this period had certainly finished its cool-down before a refusal.
    fn is_over(&self, began: Nanos, ended: Nanos, refusal: &Operation) -> bool {
        let until = refusal.ended.unwrap_or(Nanos::MAX);
        let calm = |from: Nanos, to: Nanos| to < began || until < from;
        ended.saturating_add(self.cool_down + MAX_CLOCK_LAG) < refusal.began
            && self.subject.windows.iter().all(|window| calm(window.began, window.ended))
    }
}
