//! Checks that changes of pools and reservations are in force from their log position on.
//!
//! Every acknowledged change has a log position, and so has every assigned address. At the position of an assignment:
//!
//! - a pool existed that contained the address and did not exclude it (G8);
//! - no reservation for another identity covered the address (G8).
//!
//! Furthermore:
//!
//! - a deleted pool had no owners, and no owner loses an address because its pool changed (G7);
//! - a pool that was acknowledged and not deleted is found (G9).
//!
//! A change with unknown outcome may have taken effect or not, from its start to the end of the history; it is never
//! used to prove a fault. `changes` knows the possible definitions of a pool or reservation, `owners` who certainly
//! has which address.
//!
//! Whether reads are up to date is checked by [`super::reads`]. An acknowledged call was proposed only once (see
//! [`crate::client`]).

use super::model::pools::Assignable;
use super::model::revisions;
use super::{FINDINGS, Finding, Outcome, Subject, Verdict, counts};
use crate::history::call::{Answer, Call, Revision};
use crate::history::operation::{self, Operation};

mod changes;
mod owners;
#[cfg(test)]
mod tests;

use changes::{Changes, Definition, including};
use owners::Owners;

const NAME: &str = "admin";
/// Namespace of all pods of a run: an ADD for pod `UID` has the identity `default/UID`.
const NAMESPACE: &str = "default";

/// Checks assignments, deletions and reads while pools and reservations change.
pub fn check(subject: Subject<'_>) -> Verdict {
    let operations = subject.operations;
    let known = revisions::acknowledged_before(operations);
    let changes = Changes::of(operations, &known);
    let owners = Owners::of(operations, &known);
    let mut findings = Vec::new();
    for operation in operations {
        findings.extend(check_operation(operation, &changes, &owners));
    }
    let done = |names: &[&str]| {
        let one = |operation: &&Operation| {
            operation.answer().is_some() && names.contains(&operation.call.name())
        };
        operations.iter().filter(one).count() as u64
    };
    let counts = counts([
        ("allocations", done(&["allocate"])),
        ("pool-changes", done(&["create-pool", "update-pool", "delete-pool"])),
        ("reservation-changes", done(&["reserve", "unreserve"])),
        ("reads", done(&["list", "count", "reservations"])),
    ]);
    let more = findings.split_off(findings.len().min(FINDINGS)).len();
    let mut verdict = Verdict::of(NAME, findings, counts);
    if verdict.outcome != Outcome::Unknown {
        let unknown = changes.unknown();
        verdict.note = format!("{unknown} changes of unknown outcome; {more} more findings");
    }
    verdict
}

/// Finds the guarantees that one operation breaks.
fn check_operation(
    operation: &Operation,
    changes: &Changes<'_>,
    owners: &Owners<'_>,
) -> Vec<Finding> {
    let Some(answer) = operation.answer() else { return check_not_found(operation, changes) };
    match (&operation.call, answer) {
        (Call::Allocate { slots, pod, .. }, Answer::Allocate { revision, addresses, fresh }) => {
            let mut findings = owners.repeated(operation, (*revision, addresses, *fresh));
            if *fresh {
                let assignment =
                    Assignment { operation, slots, pod, addresses, revision: *revision };
                findings.extend(assignment.check_pools(changes));
                findings.extend(assignment.check_reservations(changes, owners));
            }
            findings
        }
        (Call::UpdatePool { pool }, Answer::UpdatePool { revision }) => {
            check_exists(operation, &pool.name, changes.definitions(&pool.name, *revision))
        }
        (Call::DeletePool { pool }, Answer::DeletePool { revision }) => {
            let mut findings = owners.deleted(operation, pool, *revision);
            findings.extend(check_exists(operation, pool, changes.definitions(pool, *revision)));
            findings
        }
        (Call::List { pool, .. }, Answer::List { revision, owners: listed }) => {
            let networks = changes.networks(pool);
            let mut findings = owners.listed(operation, &networks, *revision, listed);
            let possible = changes.definitions(pool, including(*revision));
            findings.extend(check_exists(operation, pool, possible));
            findings
        }
        (Call::Count { pool, .. }, Answer::Count { revision, capacity, .. }) => {
            let possible = changes.definitions(pool, including(*revision));
            check_capacity(operation, pool, *capacity, &possible)
        }
        (Call::Reservations { .. }, Answer::Reservations { revision, ranges }) => {
            changes.listed(operation, *revision, ranges)
        }
        _ => Vec::new(),
    }
}

/// A call succeeded on a pool that did not exist.
fn check_exists(operation: &Operation, pool: &str, possible: Vec<Definition<'_>>) -> Vec<Finding> {
    if !possible.is_empty() {
        return Vec::new();
    }
    let name = operation.call.name();
    vec![Finding::of(
        "G8",
        format!("{name} succeeded on pool {pool}, which did not exist at that time"),
        &[operation],
    )]
}

/// The capacity must match a definition that was possible at the position of the answer.
fn check_capacity(
    count: &Operation,
    pool: &str,
    capacity: u64,
    possible: &[Definition<'_>],
) -> Vec<Finding> {
    let is = |definition: &Definition<'_>| {
        Assignable::of(definition.pool).is_none_or(|assignable| assignable.capacity() == capacity)
    };
    if possible.iter().any(is) {
        return Vec::new();
    }
    let mut shown = vec![count];
    shown.extend(possible.iter().map(|definition| definition.by));
    let what = format!(
        "the answer says that pool {pool} has a capacity of {capacity}, but none of its definitions does"
    );
    vec![Finding::of("G8", what, &shown)]
}

/// A new allocation.
struct Assignment<'a> {
    operation: &'a Operation,
    slots: &'a [Vec<String>],
    pod: &'a str,
    addresses: &'a [String],
    revision: Revision,
}

impl Assignment<'_> {
    /// The address of each slot must be assignable in one of the slot's pools.
    fn check_pools(&self, changes: &Changes<'_>) -> Vec<Finding> {
        let Assignment { operation, slots, addresses, revision, .. } = self;
        if slots.len() != addresses.len() {
            let what = format!("{} slots were assigned {addresses:?}", slots.len());
            return vec![Finding::of("G4", what, &[operation])];
        }
        let mut findings = Vec::new();
        for (pools, address) in slots.iter().zip(*addresses) {
            let possible: Vec<_> =
                pools.iter().flat_map(|pool| changes.definitions(pool, *revision)).collect();
            let admits = |definition: &Definition<'_>| {
                Assignable::of(definition.pool)
                    .is_none_or(|assignable| assignable.contains(address))
            };
            if possible.iter().any(admits) {
                continue;
            }
            let mut shown: Vec<&Operation> = vec![operation];
            shown.extend(possible.iter().map(|definition| definition.by));
            let what = match possible.is_empty() {
                true => {
                    shown.extend(pools.iter().filter_map(|pool| changes.deleted(pool, *revision)));
                    format!(
                        "{address} was assigned at {revision} from {pools:?}, which did not exist"
                    )
                }
                false => {
                    format!(
                        "{address} was assigned at {revision} from {pools:?}, which did not contain it or excluded it"
                    )
                }
            };
            findings.push(Finding::of("G8", what, &shown));
        }
        findings
    }

    /// No address may be reserved for another identity. An address that is taken over from an older container of
    /// the same pod may be: it was assigned before the reservation.
    fn check_reservations(&self, changes: &Changes<'_>, owners: &Owners<'_>) -> Vec<Finding> {
        if owners.of_pod(self.pod) > 1 {
            return Vec::new();
        }
        let identity = match self.pod {
            "" => None,
            pod => Some(format!("{NAMESPACE}/{pod}")),
        };
        let mut findings = Vec::new();
        for address in self.addresses {
            let Some(reserved) = changes.reserved(address, self.revision) else { continue };
            if identity.as_deref() == Some(reserved.identity) {
                continue;
            }
            let identity =
                if reserved.identity.is_empty() { "no identity" } else { reserved.identity };
            let what = format!(
                "{address} was assigned at {}, although it was reserved for {identity}",
                self.revision
            );
            findings.push(Finding::of("G8", what, &[reserved.by, self.operation]));
        }
        findings
    }
}

/// A call did not find a pool that had been acknowledged and cannot have been deleted yet.
fn check_not_found(operation: &Operation, changes: &Changes<'_>) -> Vec<Finding> {
    let (operation::Outcome::Fail(refused), Some(ended)) = (&operation.outcome, operation.ended)
    else {
        return Vec::new();
    };
    if refused.reason != "POOL_NOT_FOUND" || operation.call.is_stale() {
        return Vec::new();
    }
    let pools: Vec<&String> = match &operation.call {
        Call::Allocate { slots, .. } => slots.iter().flatten().collect(),
        Call::List { pool, .. } | Call::Count { pool, .. } | Call::DeletePool { pool } => {
            vec![pool]
        }
        Call::UpdatePool { pool } => vec![&pool.name],
        _ => return Vec::new(),
    };
    let made = pools.iter().map(|pool| changes.creator_of_existing(pool, operation.began, ended));
    let Some(mut shown) = made.collect::<Option<Vec<&Operation>>>() else { return Vec::new() };
    shown.push(operation);
    let what = format!("{pools:?} was created and not deleted, but is not found");
    vec![Finding::of("G9", what, &shown)]
}
