//! History of pool definitions and reservations.

use std::collections::BTreeMap;

use crate::checker::Finding;
use crate::checker::model::pools::Range;
use crate::checker::model::revisions::Acknowledged;
use crate::history::call::{Answer, Call, Pool, Revision};
use crate::history::event::Nanos;
use crate::history::operation::Operation;

/// Log position of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    /// Known.
    At(Revision),
    /// Outcome unknown: somewhere after this position, or not in the log.
    After(Revision),
}

impl Position {
    /// Whether the change may come before a log position.
    fn may_precede(self, revision: Revision) -> bool {
        let (Position::At(position) | Position::After(position)) = self;
        position < revision
    }

    /// The exact position, if known.
    fn known(self) -> Option<Revision> {
        match self {
            Position::At(position) => Some(position),
            Position::After(_) => None,
        }
    }
}

/// A pool definition, with the operation that set it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Definition<'a> {
    pub(super) pool: &'a Pool,
    pub(super) by: &'a Operation,
}

/// A change of a pool.
#[derive(Debug)]
struct PoolChange<'a> {
    position: Position,
    by: &'a Operation,
    kind: ChangeKind<'a>,
}

#[derive(Clone, Copy, Debug)]
enum ChangeKind<'a> {
    Create(&'a Pool),
    Update(&'a Pool),
    Delete,
}

/// A reservation that was certainly in force.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reserved<'a> {
    pub(super) identity: &'a str,
    pub(super) by: &'a Operation,
}

/// First and last address of a reserved range.
type Bounds<'a> = (&'a str, &'a str);

/// Start of a reservation, or its end if the identity is unset.
#[derive(Debug)]
struct ReservationChange<'a> {
    position: Position,
    by: &'a Operation,
    identity: Option<&'a str>,
}

/// All changes of a history.
pub(super) struct Changes<'a> {
    pools: BTreeMap<&'a str, Vec<PoolChange<'a>>>,
    reservations: BTreeMap<Bounds<'a>, Vec<ReservationChange<'a>>>,
}

impl<'a> Changes<'a> {
    pub(super) fn of(operations: &'a [Operation], known: &[Acknowledged]) -> Changes<'a> {
        let mut all = Changes { pools: BTreeMap::new(), reservations: BTreeMap::new() };
        for (by, known) in operations.iter().zip(known).filter(|(by, _)| by.may_count()) {
            let position = match by.answer().and_then(Answer::revision) {
                Some(revision) => Position::At(revision),
                None => Position::After(known.revision),
            };
            let mut of_pool = |name: &'a str, kind: ChangeKind<'a>| {
                all.pools.entry(name).or_default().push(PoolChange { position, by, kind });
            };
            let mut of_range = |first: &'a str, last: &'a str, identity: Option<&'a str>| {
                let change = ReservationChange { position, by, identity };
                all.reservations.entry((first, last)).or_default().push(change);
            };
            match &by.call {
                Call::CreatePool { pool } => of_pool(&pool.name, ChangeKind::Create(pool)),
                Call::UpdatePool { pool } => of_pool(&pool.name, ChangeKind::Update(pool)),
                Call::DeletePool { pool } => of_pool(pool, ChangeKind::Delete),
                Call::Reserve { first, last, identity } => {
                    of_range(first, last, Some(identity.as_str()))
                }
                Call::Unreserve { first, last } => of_range(first, last, None),
                _ => {}
            }
        }
        all
    }

    /// Definitions of a pool that may have been in force just before a log position; none if the pool did not exist.
    pub(super) fn definitions(&self, pool: &str, revision: Revision) -> Vec<Definition<'a>> {
        let changes = || {
            let all = self.pools.get(pool).into_iter().flatten();
            all.filter(|change| change.position.may_precede(revision))
        };
        let last = changes().filter(|change| change.position.known().is_some());
        let last = last.max_by_key(|change| change.position.known());
        let unknown = || changes().filter(|change| change.position.known().is_none());
        let created = unknown().any(|change| matches!(change.kind, ChangeKind::Create(_)));
        let exists = last.is_some_and(|last| !matches!(last.kind, ChangeKind::Delete));
        if !exists && !created {
            return Vec::new();
        }
        // Changes with unknown outcome may have taken effect after the last known one, or not at all.
        let possible = last.into_iter().chain(unknown());
        possible
            .filter_map(|change| match change.kind {
                ChangeKind::Create(pool) | ChangeKind::Update(pool) => {
                    Some(Definition { pool, by: change.by })
                }
                ChangeKind::Delete => None,
            })
            .collect()
    }

    /// The last deletion of a pool before a log position.
    pub(super) fn deleted(&self, pool: &str, revision: Revision) -> Option<&'a Operation> {
        let changes = self.pools.get(pool)?.iter();
        let deletions = changes.filter(|change| matches!(change.kind, ChangeKind::Delete));
        let before = deletions.filter(|change| change.position.may_precede(revision));
        before.max_by_key(|change| change.position.known()).map(|change| change.by)
    }

    /// All networks that a pool may have had.
    pub(super) fn networks(&self, pool: &str) -> Vec<Range> {
        let changes = self.pools.get(pool).into_iter().flatten();
        let networks = changes.filter_map(|change| match change.kind {
            ChangeKind::Create(pool) | ChangeKind::Update(pool) => Range::of_network(&pool.cidr),
            ChangeKind::Delete => None,
        });
        networks.collect()
    }

    /// The operation that created a pool, if the pool certainly existed from one time to another.
    pub(super) fn creator_of_existing(
        &self,
        pool: &str,
        from: Nanos,
        to: Nanos,
    ) -> Option<&'a Operation> {
        let changes = self.pools.get(pool)?;
        let deleted = |change: &PoolChange<'_>| {
            matches!(change.kind, ChangeKind::Delete) && change.by.began <= to
        };
        let made = |change: &&PoolChange<'_>| {
            let ended = change.by.ended.filter(|_| change.position.known().is_some());
            matches!(change.kind, ChangeKind::Create(_)) && ended.is_some_and(|ended| ended < from)
        };
        if changes.iter().any(deleted) {
            return None;
        }
        changes.iter().find(made).map(|change| change.by)
    }

    /// The reservation that certainly covered an address just before a log position.
    pub(super) fn reserved(&self, address: &str, revision: Revision) -> Option<Reserved<'a>> {
        let covers = |((first, last), _): &(&Bounds<'a>, &Vec<ReservationChange<'a>>)| {
            Range::between(first, last).is_some_and(|range| range.contains(address))
        };
        self.reservations.iter().filter(covers).find_map(|(_, changes)| in_force(changes, revision))
    }

    /// Compares a list of all reservations with those that must have been in force at its log position.
    pub(super) fn listed(
        &self,
        list: &Operation,
        revision: Revision,
        ranges: &[(String, String, String)],
    ) -> Vec<Finding> {
        let end = including(revision);
        let mut findings = Vec::new();
        for ((first, last), changes) in &self.reservations {
            let listed =
                ranges.iter().find(|range| (range.0.as_str(), range.1.as_str()) == (*first, *last));
            let shown = listed.map(|range| range.2.as_str());
            let sure = in_force(changes, end);
            let wrong = match (sure, shown) {
                (Some(reserved), shown) => {
                    (shown != Some(reserved.identity)).then_some(Some(reserved.by))
                }
                (None, Some(shown)) => (!may_be_in_force(changes, shown, end)).then_some(None),
                (None, None) => None,
            };
            if let Some(by) = wrong {
                let what =
                    format!("{first} to {last} is listed at {revision} as reserved for {shown:?}");
                let operations: Vec<_> = by.into_iter().chain([list]).collect();
                findings.push(Finding::of("G8", what, &operations));
            }
        }
        for (first, last, _) in ranges {
            if !self.reservations.contains_key(&(first.as_str(), last.as_str())) {
                let what =
                    format!("{first} to {last} is listed as reserved, but was never reserved");
                findings.push(Finding::of("G8", what, &[list]));
            }
        }
        findings
    }

    /// Number of changes with unknown outcome.
    pub(super) fn unknown(&self) -> usize {
        let pools = self.pools.values().flatten().map(|change| change.position);
        let reservations = self.reservations.values().flatten().map(|change| change.position);
        pools.chain(reservations).filter(|position| position.known().is_none()).count()
    }
}

/// The upper limit that includes the change at this log position: an answer shows everything before the result.
pub(super) fn including(revision: Revision) -> Revision {
    Revision { position: revision.position.saturating_add(1), ..revision }
}

/// The reservation that was certainly in force just before a log position: its last known change is a start, and
/// no end with unknown outcome can have come before that position.
fn in_force<'a>(changes: &[ReservationChange<'a>], revision: Revision) -> Option<Reserved<'a>> {
    let before = || changes.iter().filter(|change| change.position.may_precede(revision));
    let unknown_end = |change: &ReservationChange<'_>| {
        change.position.known().is_none() && change.identity.is_none()
    };
    if before().any(unknown_end) {
        return None;
    }
    let last = before().filter(|change| change.position.known().is_some());
    let last = last.max_by_key(|change| change.position.known())?;
    Some(Reserved { identity: last.identity?, by: last.by })
}

/// Whether a reservation for an identity may have been in force just before a log position.
fn may_be_in_force(changes: &[ReservationChange<'_>], identity: &str, revision: Revision) -> bool {
    let ends = changes.iter().filter(|change| change.identity.is_none());
    let ended = ends
        .filter_map(|change| change.position.known().filter(|position| *position < revision))
        .max();
    changes.iter().filter(|change| change.identity == Some(identity)).any(|change| {
        match change.position {
            Position::At(position) => position < revision && Some(position) > ended,
            Position::After(position) => position < revision,
        }
    })
}
