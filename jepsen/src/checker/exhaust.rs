//! Checks a pool with more clients than addresses: there are never more owners than addresses, released addresses
//! finish their cool-down and are reassigned in order, and every client gets an address in time.
//!
//! The cluster's clock never runs ahead of real time. A cool-down that is too short by the clock of the run is
//! therefore a fault. A cool-down that is too long is not, because the cluster's clock stops while there is no
//! leader.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::model::pools;
use super::model::pools::Assignable;
use super::ownership::{Interval, intervals};
use super::{FINDINGS, Finding, MIN_COOL_DOWN, Subject, Verdict, counts};
use crate::history::call::{Answer, Call, Revision, Stamp};
use crate::history::event::Nanos;
use crate::history::operation::{Operation, Outcome};
use crate::history::owner::Owner;

/// Tolerated difference between two clocks.
const CLOCK_TOLERANCE: Nanos = 5_000_000;
/// A client that got no address for this long after the last fault counts as starved.
const STARVED_AFTER: Nanos = 20_000_000_000;
/// Minimum number of attempts in that time. With fewer attempts, a client may just have been unlucky.
const MIN_ATTEMPTS: usize = 50;

/// Checks owners, cool-downs and waiting times in all pools with a known range.
pub fn check(subject: Subject<'_>) -> Verdict {
    let operations = subject.operations;
    let ranges = pools::stable(operations);
    let mut findings = Vec::new();
    let (mut assigned, mut most_owners) = (0, 0);
    let intervals = intervals(operations);
    for (pool, range) in &ranges {
        let changes = PoolChanges::of(operations, pool);
        assigned += changes.assignments.len() as u64;
        findings.extend(changes.outside(range));
        findings.extend(too_many(pool, range, &intervals, &mut most_owners));
        let too_early = changes
            .assignments
            .iter()
            .filter_map(|assignment| changes.check_cool_down(subject, range, assignment));
        findings.extend(too_early);
        findings.extend(starved(subject, pool, range, &changes));
    }
    findings.truncate(FINDINGS);
    let counts = counts([
        ("pools", ranges.len() as u64),
        ("addresses assigned", assigned),
        ("most owners at once", most_owners),
    ]);
    let mut verdict = Verdict::of("exhaust", findings, counts);
    if assigned == 0 {
        verdict.mark_unproven("no address of a pool with a known range was assigned");
    }
    verdict
}

/// An address that was assigned or released.
#[derive(Clone, Copy, Debug)]
struct Change<'a> {
    operation: &'a Operation,
    ended: Nanos,
    revision: Revision,
    address: IpAddr,
    owner: &'a Owner,
}

/// All assignments and releases in a pool.
#[derive(Debug, Default)]
struct PoolChanges<'a> {
    assignments: Vec<Change<'a>>,
    /// Addresses that an ADD found already assigned to its owner.
    repeats: Vec<Change<'a>>,
    releases: Vec<Change<'a>>,
    /// ADDs with unknown outcome.
    unknown: Vec<(&'a Owner, Stamp, &'a Operation)>,
    pods: BTreeMap<&'a Owner, &'a str>,
    /// Acknowledged DELs: stamp and end.
    dels: BTreeMap<&'a Owner, Vec<(Stamp, Nanos)>>,
}

impl<'a> PoolChanges<'a> {
    fn of(operations: &'a [Operation], name: &str) -> PoolChanges<'a> {
        let mut changes = PoolChanges::default();
        for operation in operations {
            match (&operation.call, &operation.outcome) {
                (
                    Call::Allocate { owner, slots, stamp, pod, .. },
                    outcome @ (Outcome::Ok(_) | Outcome::Unknown(_)),
                ) if slots.iter().flatten().any(|pool| pool == name) => {
                    changes.pods.insert(owner, pod);
                    match outcome {
                        Outcome::Ok(Answer::Allocate { revision, addresses, fresh }) => {
                            let new = changes_of(operation, *revision, owner, addresses);
                            if *fresh { &mut changes.assignments } else { &mut changes.repeats }
                                .extend(new);
                        }
                        _other => changes.unknown.push((owner, *stamp, operation)),
                    }
                }
                (
                    Call::Release { owner, .. } | Call::Abort { owner, .. },
                    Outcome::Ok(
                        Answer::Release { revision, addresses }
                        | Answer::Abort { revision, addresses },
                    ),
                ) => {
                    changes.releases.extend(changes_of(operation, *revision, owner, addresses));
                    if let (Call::Release { stamp, .. }, Some(ended)) =
                        (&operation.call, operation.ended)
                    {
                        changes.dels.entry(owner).or_default().push((*stamp, ended));
                    }
                }
                _other => {}
            }
        }
        changes
    }

    /// Finds assigned addresses outside the pool.
    fn outside(&self, range: &Assignable) -> Vec<Finding> {
        let strays = self.assignments.iter().filter(|assignment| {
            // If the ADD names several pools, the address may be in another one.
            let Call::Allocate { slots, .. } = &assignment.operation.call else { return false };
            slots.iter().all(|slot| slot.len() == 1) && slots.len() == 1
        });
        let strays = strays.filter(|assignment| !range.contains_ip(assignment.address));
        let finding = |assignment: &Change<'_>| {
            let what = format!("{} was assigned, but is not in the pool", assignment.address);
            Finding::of("pool", what, &[assignment.operation])
        };
        strays.map(finding).collect()
    }

    /// Checks that an address had finished its cool-down before it was assigned to another owner.
    fn check_cool_down(
        &self,
        subject: Subject<'_>,
        range: &Assignable,
        assignment: &Change<'a>,
    ) -> Option<Finding> {
        let Call::Allocate { requested, pod, .. } = &assignment.operation.call else { return None };
        let before = self.last_release(assignment.address, assignment.revision)?;
        let same_pod = !pod.is_empty() && self.pods.get(before.owner) == Some(&pod.as_str());
        if before.owner == assignment.owner || same_pod || !requested.is_empty() {
            return None;
        }
        let elapsed = assignment.ended.saturating_sub(before.operation.began) + CLOCK_TOLERANCE;
        let cool_down = range.cool_down_ms * 1_000_000;
        let shown = [before.operation, assignment.operation];
        let after = format!(
            "{} was assigned {} ms after its release",
            assignment.address,
            elapsed / 1_000_000
        );
        if elapsed < cool_down.min(MIN_COOL_DOWN) {
            return Some(Finding::of("cool-down", after, &shown));
        }
        if elapsed >= cool_down {
            return None;
        }
        let unused = self.never_used(range, assignment);
        if unused > 0 {
            let what = format!("{after}, while {unused} others had never been used");
            return Some(Finding::of("cool-down", what, &shown));
        }
        let older = self.free_for_longer(subject, range, before, assignment)?;
        let what = format!("{after}, while {} had been free for longer", older.address);
        Some(Finding::of(
            "cool-down",
            what,
            &[older.operation, before.operation, assignment.operation],
        ))
    }

    fn last_release(&self, address: IpAddr, before: Revision) -> Option<&Change<'a>> {
        self.releases
            .iter()
            .filter(|release| release.address == address && release.revision < before)
            .max_by_key(|release| release.revision)
    }

    /// Minimum number of addresses that had never had an owner before an assignment.
    fn never_used(&self, range: &Assignable, assignment: &Change<'_>) -> u64 {
        let early = |operation: &Operation| operation.began < assignment.ended;
        let used: BTreeSet<IpAddr> = self
            .assignments
            .iter()
            .chain(&self.repeats)
            .chain(&self.releases)
            .filter(|change| early(change.operation) && range.contains_ip(change.address))
            .map(|change| change.address)
            .collect();
        let unknown: usize = self
            .unknown
            .iter()
            .filter(|(_, _, operation)| early(operation))
            .map(|(_, _, operation)| match &operation.call {
                Call::Allocate { slots, .. } => slots.len(),
                _other => 0,
            })
            .sum();
        let used = (used.len() + unknown) as u64;
        range.capacity().saturating_sub(used)
    }

    /// An address that was certainly free at an assignment, and had been released before the assigned one.
    fn free_for_longer(
        &self,
        subject: Subject<'_>,
        range: &Assignable,
        released: &Change<'a>,
        assignment: &Change<'a>,
    ) -> Option<&Change<'a>> {
        let live = |(owner, stamp, operation): &&(&Owner, Stamp, &Operation)| {
            let dels = self.dels.get(owner).into_iter().flatten();
            let mut over =
                dels.filter(|(del, ended)| stamp <= del && *ended < released.operation.began);
            operation.began < assignment.ended && over.next().is_none()
        };
        if self.unknown.iter().any(|unknown| live(&unknown)) {
            return None;
        }
        let free = |release: &&Change<'a>| {
            let again = self.assignments.iter().chain(&self.repeats).any(|other| {
                other.address == release.address
                    && other.revision > release.revision
                    && other.operation.began < assignment.ended
            });
            let newest = self.last_release(release.address, assignment.revision);
            !again && newest.is_some_and(|newest| newest.revision == release.revision)
        };
        // Without a leader the cluster's clock stops, and both may have the same release time. Then the lower address
        // is assigned first.
        let released_earlier = |release: &&Change<'a>| {
            let between = (release.operation.began, released.ended);
            let calm = subject
                .windows
                .iter()
                .all(|window| window.ended < between.0 || between.1 < window.began);
            let first = release.address < released.address;
            release.ended + 2 * CLOCK_TOLERANCE < released.operation.began && (calm || first)
        };
        // A DEL names no pool, so these are the releases of all pools.
        let releases = self.releases.iter().filter(|release| range.contains_ip(release.address));
        releases.filter(released_earlier).find(free)
    }
}

fn changes_of<'a>(
    operation: &'a Operation,
    revision: Revision,
    owner: &'a Owner,
    addresses: &[String],
) -> Vec<Change<'a>> {
    let Some(ended) = operation.ended else { return Vec::new() };
    let parsed = addresses.iter().filter_map(|address| address.parse().ok());
    parsed.map(|address| Change { operation, ended, revision, address, owner }).collect()
}

/// Finds a moment with more certain owners than addresses.
fn too_many(
    pool: &str,
    range: &Assignable,
    intervals: &BTreeMap<&str, Vec<Interval<'_>>>,
    most: &mut u64,
) -> Option<Finding> {
    let capacity = range.capacity();
    let inside = intervals.iter().filter(|(address, _)| range.contains(address));
    let mut edges: Vec<(Nanos, bool, &Interval<'_>)> = Vec::new();
    for interval in inside.flat_map(|(_, intervals)| intervals) {
        edges.push((interval.from, true, interval));
        edges.push((interval.to, false, interval));
    }
    edges.sort_by_key(|(time, begins, _)| (*time, *begins));
    let mut now: BTreeMap<&Owner, Vec<u64>> = BTreeMap::new();
    for (time, begins, interval) in edges {
        let of = now.entry(interval.owner).or_default();
        if begins {
            of.push(interval.operation);
        } else {
            of.retain(|operation| *operation != interval.operation);
        }
        now.retain(|_, operations| !operations.is_empty());
        *most = (*most).max(now.len() as u64);
        if now.len() as u64 > capacity {
            let what = format!(
                "pool {pool} with {capacity} addresses had {} owners at the same time",
                now.len()
            );
            let operations = now.values().flatten().copied().collect();
            let guarantee = "G1".to_owned();
            return Some(Finding { guarantee, what, operations, window: (time, time) });
        }
    }
    None
}

/// Finds clients that repeatedly asked after the last fault and got nothing, while others did.
fn starved(
    subject: Subject<'_>,
    pool: &str,
    range: &Assignable,
    changes: &PoolChanges<'_>,
) -> Vec<Finding> {
    let last_fault = subject.windows.iter().map(|window| window.ended).max().unwrap_or(0);
    let mut asked: BTreeMap<&Owner, Vec<&Operation>> = BTreeMap::new();
    for operation in subject.operations.iter().filter(|operation| operation.began > last_fault) {
        if let Call::Allocate { owner, slots, .. } = &operation.call
            && slots.iter().flatten().any(|name| name == pool)
        {
            asked.entry(owner).or_default().push(operation);
        }
    }
    let capacity = range.capacity();
    let check_client = |(owner, attempts): (&Owner, Vec<&Operation>)| {
        let (first, last) = (*attempts.first()?, *attempts.last()?);
        let waited = last.began - first.began;
        let served = attempts.iter().any(|ask| !matches!(ask.outcome, Outcome::Fail(_)));
        let others = changes.assignments.iter().filter(|assignment| {
            first.began <= assignment.operation.began && assignment.operation.began <= last.began
        });
        let turns = others.count() as u64 / 3 >= capacity;
        let starved = !served && turns && waited >= STARVED_AFTER && attempts.len() >= MIN_ATTEMPTS;
        starved.then(|| {
            let what = format!(
                "{owner} asked {} times in {} s and got no address",
                attempts.len(),
                waited / 1_000_000_000
            );
            Finding::of("starvation", what, &[first, last])
        })
    };
    asked.into_iter().filter_map(check_client).collect()
}

#[cfg(test)]
mod tests {
    use crate::checker::Outcome;
    use crate::checker::tests::history::{History, add};

    /// All six addresses are assigned, and the first two are released at 100 and 200 ms.
    fn full() -> History {
        let history = History::with_cool_down(30_000).fill(&["a", "b", "c", "d", "e", "f"]);
        history.del((100, 101), "a", 2, &["10.0.0.1"]).del((200, 201), "b", 2, &["10.0.0.2"])
    }

    #[test]
    fn the_address_released_longest_ago_may_be_reassigned_early() {
        let history =
            full().add((6_000, 6_001), "g", 1, "10.0.0.1").add((6_002, 6_003), "h", 1, "10.0.0.2");
        assert_eq!(history.check(super::check).outcome, Outcome::Valid);
    }

    #[test]
    fn within_five_seconds_only_the_previous_owner_may_get_an_address() {
        let mut history = full().add((300, 301), "a", 3, "10.0.0.1");
        assert_eq!(history.check(super::check).outcome, Outcome::Valid);
        history = history.add((4_000, 4_001), "g", 1, "10.0.0.2");
        assert_eq!(history.guarantees(super::check), ["cool-down"]);
    }

    #[test]
    fn addresses_must_be_reassigned_in_order_of_release() {
        let history = full().add((6_000, 6_001), "g", 1, "10.0.0.2");
        assert_eq!(history.guarantees(super::check), ["cool-down"]);
    }

    #[test]
    fn an_earlier_release_in_another_pool_does_not_count() {
        let history =
            full().del((50, 51), "other", 2, &["9.0.0.1"]).add((6_000, 6_001), "g", 1, "10.0.0.1");
        assert_eq!(history.check(super::check).outcome, Outcome::Valid);
    }

    #[test]
    fn unused_addresses_must_be_assigned_first() {
        let history = History::with_cool_down(30_000)
            .add((0, 1), "a", 1, "10.0.0.1")
            .del((100, 101), "a", 2, &["10.0.0.1"])
            .add((6_000, 6_001), "g", 1, "10.0.0.1");
        assert_eq!(history.guarantees(super::check), ["cool-down"]);
    }

    #[test]
    fn an_address_outside_the_pool_is_reported() {
        let history = History::new().add((0, 1), "a", 1, "10.0.0.9");
        assert_eq!(history.guarantees(super::check), ["pool"]);
    }

    #[test]
    fn more_owners_than_addresses_break_g1() {
        let history = full()
            .add((6_000, 6_001), "g", 1, "10.0.0.1")
            .add((6_002, 6_003), "h", 1, "10.0.0.2")
            .add((40_000, 40_001), "i", 1, "10.0.0.2");
        assert_eq!(history.guarantees(super::check), ["G1"]);
    }

    #[test]
    fn a_client_that_never_gets_an_address_is_starved() {
        let mut history = History::new();
        for turn in 0..100 {
            let now = turn * 400;
            history = history
                .add((now, now + 1), "a", 2 * turn + 1, "10.0.0.1")
                .fail((now + 2, now + 3), add("z", "p", turn + 1), "POOL_EXHAUSTED")
                .del((now + 4, now + 5), "a", 2 * turn + 2, &["10.0.0.1"]);
        }
        assert_eq!(history.guarantees(super::check), ["starvation"]);
    }
}
