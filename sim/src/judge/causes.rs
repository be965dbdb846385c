//! Whether a request explains why an owner lost an address.

use std::net::IpAddr;

use super::history::{Call, RunHistory};
use super::ownership::{OwnerChange, Ownership};
use crate::event::{Action, Answer, Attachment, Moment};

/// Did any request, sent before the change showed, possibly end the previous ownership?
pub(super) fn is_explained(history: &RunHistory, change: &OwnerChange) -> bool {
    let Some(owned) = &change.before else { return true };
    if is_reclaimed(history, owned, change) {
        return true;
    }
    // Nothing can happen between a revision and itself.
    owned.revision < change.source.revision && first_cause(history, owned, change).is_some()
}

/// Did a container that survived the loss of all disks get its address back from one that did not survive? The
/// new cluster may have learnt the old owner from an outdated backup.
pub(super) fn is_reclaimed(history: &RunHistory, owned: &Ownership, change: &OwnerChange) -> bool {
    let survived =
        history.survivors.iter().chain(&history.of_claims).any(|(survivor, addresses)| {
            let mut reported = history.kept.get(survivor).into_iter().flatten().chain(addresses);
            let has_it = reported.any(|address| *address == change.address);
            match &change.after {
                // The target of a migration can get it before a listing has shown the survivor.
                Some(owner) => survivor == owner || has_it && history.may_share(survivor, owner),
                // A listing of the old owner's node does not show the new owner.
                None => has_it,
            }
        });
    let has_now = history.survivors.get(&owned.owner);
    // The backup has the interface as it was before its DEL.
    let is_replugged = history.replugged.contains(&owned.owner);
    // Or it has a claim as it was before the abort of an ADD.
    let is_outdated = (is_replugged || owned.owner.is_claim())
        && has_now.is_some_and(|has| !has.contains(&change.address));
    // If that interface has ended since, no report corrects the backup.
    let is_unreported = has_now.is_none() || is_replugged && !history.up.contains_key(&owned.owner);
    is_outdated
        || survived && has_now.is_none()
        || is_unreported && may_have_a_survivors_address(history, &owned.owner)
}

/// Could a backup have this owner with an address, its own or one that it keeps for a guest, that another pod has got
/// since, or has as its gateway? The report of that pod ends the whole allocation.
fn may_have_a_survivors_address(history: &RunHistory, owner: &Attachment) -> bool {
    let is_in_backup = history.adds_of(owner).any(|call| call.began < history.cluster_began);
    let of_vm =
        || history.namesakes_of(owner).into_iter().filter(|one| history.may_share(one, owner));
    let had = |address: &IpAddr| {
        let mut adds = of_vm().chain([owner]).flat_map(|one| history.adds_of(one));
        history.kept.get(owner).is_some_and(|kept| kept.contains(address))
            || adds.any(|call| {
                matches!(call.answer(), Some(Answer::Allocated { addresses, .. }) if addresses.contains(address))
            })
    };
    // The cluster takes a launcher pod that has lost its identity for any other pod.
    let is_rival = |one: &Attachment| {
        let is_nameless = history.nameless.contains(one) || history.nameless.contains(owner);
        one != owner && (is_nameless || !history.may_share(one, owner))
    };
    let mut others =
        history.survivors.iter().chain(&history.of_claims).filter(|(one, _)| is_rival(one));
    is_in_backup
        && others.any(|(one, has)| {
            history.kept.get(one).into_iter().flatten().chain(has).any(had)
                || has
                    .iter()
                    .flat_map(|address| changed_gateways(history, *address))
                    .any(|it| had(&it))
        })
}

/// The gateways between which the subnet of an address has changed, if any: the parent's, and the declared one.
fn changed_gateways(history: &RunHistory, address: IpAddr) -> impl Iterator<Item = IpAddr> {
    let declared = history.calls.values().find_map(|call| match call.action {
        Action::DeclareSubnet { subnet, gateway, inherited, .. } if subnet.contains(&address) => {
            Some([inherited, gateway])
        }
        _ => None,
    });
    declared.into_iter().flatten()
}

/// When the first request began that may have ended an ownership: a DEL, an abort, a collection, the retirement of
/// the node, or the ADD of a newer sandbox of the same pod interface.
pub(super) fn first_cause(
    history: &RunHistory,
    owned: &Ownership,
    change: &OwnerChange,
) -> Option<Moment> {
    let releases =
        history.releases_of(&owned.owner).filter(|call| may_release(history, call, owned, change));
    let retirements = history.retirements_of(&owned.owner.node);
    let replacements = history.rivals_of(&owned.owner).filter(|call| match &call.action {
        Action::Add { stamp, .. } => owned.adds.is_none_or(|adds| adds.last_ns < stamp.ns),
        _ => false,
    });
    let all = releases.chain(retirements).chain(replacements).map(|call| call.began);
    all.filter(|began| *began <= change.source.at).min()
}

fn may_release(history: &RunHistory, call: &Call, owned: &Ownership, change: &OwnerChange) -> bool {
    let may_have_happened = match call.answer() {
        Some(Answer::Refused { .. } | Answer::NotDone { .. }) => history.duplicated,
        Some(Answer::Released { addresses, revision }) => {
            // A release leaves a fence, so it cannot end an ownership of a later revision. An address in its answer
            // was released at exactly that revision. Any other one may have been released by an earlier attempt.
            let exact = addresses.contains(&change.address);
            *revision > owned.revision && !(exact && *revision > change.source.revision)
        }
        _ => true,
    };
    may_have_happened
        && match &call.action {
            Action::Del { stamp, .. } => owned.adds.is_none_or(|adds| adds.last_ns <= stamp.ns),
            Action::Abort { stamp, .. } => {
                owned.adds.is_none_or(|adds| adds.first_ns == stamp.ns && adds.last_ns == stamp.ns)
            }
            Action::Collect { victims, .. } => victims.iter().any(|(victim, revision)| {
                *victim == owned.owner && owned.adds.is_none_or(|adds| adds.revision <= *revision)
            }),
            _ => false,
        }
}
