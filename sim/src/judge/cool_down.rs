//! Cool-down: a released address rests before another owner gets it.

use super::Finding;
use super::causes::{first_cause, is_reclaimed};
use super::history::{RunHistory, name};
use super::ownership::OwnerChange;
use crate::event::{Action, Answer, Attachment, Moment};

/// A pool that has no other free address gives out a resting one after this time, however long its cool-down is.
pub(super) const FORCED_MS: u64 = 5_000;
/// Replicas measure the cool-down with clocks that run at most this many times too fast.
pub(super) const FASTEST: u64 = 2;

/// Finds addresses that got another owner before their cool-down was over.
pub(super) fn in_revision_order(history: &RunHistory, changes: &[OwnerChange]) -> Vec<Finding> {
    changes.iter().filter_map(|change| reused_too_early(history, change)).collect()
}

fn reused_too_early(history: &RunHistory, change: &OwnerChange) -> Option<Finding> {
    let owner =
        change.after.as_ref().filter(|it| change.source.by_add || !history.may_return(it))?;
    let previous = change.previous.as_ref();
    let (owned, released_by) = match &change.before {
        Some(before) => (before, None),
        None => previous.map(|(owned, call)| (owned, *call))?,
    };
    let previous = history.under_earlier_name(&owned.owner).unwrap_or(&owned.owner);
    let same_pod = || {
        history.pods_of(owner).any(|pod| history.pods_of(previous).any(|it| it.is_same_pod(pod)))
    };
    // A report may have brought back another pod of that name, which no listing has shown.
    let was_last = |one: &Attachment| {
        history.may_return(one) && history.addresses_given_to(one).contains(&change.address)
    };
    let same_name =
        history.namesakes_of(owner).into_iter().any(|one| one == previous || was_last(one));
    if owned.owner == *owner || same_pod() || same_name || is_reclaimed(history, owned, change) {
        return None;
    }
    let released = released_by.and_then(|call| history.calls.get(&call)).map(|call| call.began);
    // The earliest possible release: the address rested at most since then.
    let since = released.or_else(|| first_cause(history, owned, change))?;
    if has_released_since(history, owner, change, since) {
        return None;
    }
    let pools = history.pools.iter().filter(|pool| pool.addresses.contains(&change.address));
    let rest_ms = pools.map(|pool| pool.cool_down_ms).min()?.min(FORCED_MS);
    let rested = change.source.at.saturating_sub(since);
    (rested.saturating_mul(FASTEST) < rest_ms * 1_000_000).then(|| Finding {
        guarantee: "cool-down",
        at: change.source.at,
        calls: change.source.call.into_iter().collect(),
        message: format!(
            "{} got {} at most {} ms after {} released it; the cool-down is {rest_ms} ms",
            name(owner),
            change.address,
            rested / 1_000_000,
            name(&owned.owner)
        ),
    })
}

/// Whether the new owner's pod has released the address itself, and not before the other owner. Then it had two owners, as after
/// old volumes, and returns to the last one.
fn has_released_since(
    history: &RunHistory,
    owner: &Attachment,
    change: &OwnerChange,
    since: Moment,
) -> bool {
    let others = history.rivals_of(owner).filter_map(|add| match &add.action {
        Action::Add { attachment, .. } => Some(attachment),
        _ => None,
    });
    let mut releases = others.chain([owner]).flat_map(|sandbox| history.releases_of(sandbox));
    releases.any(|call| match &call.ended {
        Some((at, Answer::Released { addresses, .. })) => {
            (since..=change.source.at).contains(at) && addresses.contains(&change.address)
        }
        _ => false,
    })
}
