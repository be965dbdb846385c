//! G5: once a DEL or abort is committed, no ADD that was issued before it takes effect.
//!
//! Collections leave a fence too, but their callers do not learn its stamp, so they are not checked here.

use super::Finding;
use super::history::{RunHistory, Shows, name};
use super::ownership::OwnerChange;
use crate::event::{Action, Answer, Attachment, CallId, Moment, Revision, Stamp};
use crate::node::is_undone_before;

/// Finds owners that get an address after a committed DEL or abort, without a newer ADD.
pub(super) fn in_revision_order(history: &RunHistory, changes: &[OwnerChange]) -> Vec<Finding> {
    let mut found: Vec<Finding> =
        changes.iter().filter_map(|change| reappeared(history, change)).collect();
    found.extend(history.observations.iter().filter_map(|seen| {
        let Shows::Allocated { owner, stamp, fresh: true, .. } = &seen.shows else { return None };
        let end = committed_ends(history, owner)
            .find(|end| end.ns >= stamp.ns && end.revision < seen.revision);
        end.map(|end| finding(owner, seen.at, seen.call.into_iter().chain([end.call]).collect()))
    }));
    found
}

/// The owner has an address that it did not have when its attachment ended, and has sent no newer ADD.
fn reappeared(history: &RunHistory, change: &OwnerChange) -> Option<Finding> {
    let owner = change.after.as_ref()?;
    let had_it = change.before.as_ref().is_some_and(|before| before.owner == *owner);
    if had_it || change.source.by_add {
        return None;
    }
    let adds = history.adds_of(owner).filter(|call| call.began <= change.source.at);
    let newest = adds.filter_map(|call| match &call.action {
        Action::Add { stamp, .. } => Some(stamp.ns),
        _ => None,
    });
    let newest = newest.max()?;
    // An abort ends only what its own ADD allocated. A report brings back the address of another ADD: for a container that
    // survived the loss of all disks or a rename of its node, or that an operator has released, and for a claim whose pod has
    // ended.
    let is_reported = history.survivors.contains_key(owner)
        || history.under_earlier_name(owner).is_some()
        || history.released_by_operator.contains(owner)
        || history.of_claims.get(owner).is_some_and(|had| had.contains(&change.address));
    let counts = |end: &CommittedEnd| !end.aborts || !is_reported;
    let end = committed_ends(history, owner).filter(counts).find(|end| {
        // A DEL that the plugin sends itself is of the current boot and releases everything, so any later revision
        // counts. Another one may release nothing: an ADD took effect after it only if the address was absent since.
        let since = if end.releases_all { change.source.revision } else { change.absent };
        end.ns >= newest && end.revision <= since && end.revision < change.source.revision
    })?;
    let calls = change.source.call.into_iter().chain([end.call]).collect();
    Some(finding(owner, change.source.at, calls))
}

/// A committed DEL or abort.
struct CommittedEnd {
    call: CallId,
    ns: u64,
    revision: Revision,
    releases_all: bool,
    aborts: bool,
}

fn committed_ends(history: &RunHistory, owner: &Attachment) -> impl Iterator<Item = CommittedEnd> {
    history.releases_of(owner).filter_map(move |call| {
        let Some(Answer::Released { revision, .. }) = call.answer() else { return None };
        let (stamp, releases_all, aborts) = match &call.action {
            Action::Del { stamp, spooled, .. } => (*stamp, !spooled, false),
            Action::Abort { stamp, .. } => (*stamp, false, true),
            _ => return None,
        };
        // An undone ADD looks newer than the end, which leaves its address to the agent. Only a new epoch fences it.
        let undone = epoch_of_undone_add(history, owner, stamp);
        let releases_all = releases_all && undone.is_none();
        let end =
            CommittedEnd { call: call.id, ns: stamp.ns, revision: *revision, releases_all, aborts };
        undone.is_none_or(|epoch| epoch < stamp.epoch).then_some(end)
    })
}

/// The highest epoch of the owner's ADDs that a return to a snapshot has undone before `end`.
fn epoch_of_undone_add(history: &RunHistory, owner: &Attachment, end: Stamp) -> Option<u64> {
    let epochs = history.adds_of(owner).filter_map(|add| match add.action {
        Action::Add { stamp, .. } if is_undone_before(stamp, end) => Some(stamp.epoch),
        _ => None,
    });
    epochs.max()
}

fn finding(owner: &Attachment, at: Moment, calls: Vec<CallId>) -> Finding {
    let message = format!(
        "an ADD of {} took effect although a later DEL or abort was committed",
        name(owner)
    );
    Finding { guarantee: "G5", at, calls, message }
}
