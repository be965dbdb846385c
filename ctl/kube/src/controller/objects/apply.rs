//! Makes Quorate match one object.

use std::collections::BTreeSet;

use ipnet::IpNet;
use kube::runtime::events::EventType;
use quorate_client::{CallError, Effect, Reason};
use quorate_ctl_core::error::{Error, Result};
use quorate_proto::v1;
use quorate_text::words::counted;

use super::api::Outdated;
use super::object::{Declared, Kind, Object};
use super::status::{Key, Status, Why};
use super::{Round, Verdict};
use crate::controller::keys_of;

/// Sends the object alone, so that its mistakes block no other.
pub(super) async fn apply(round: &Round<'_>, object: &mut Object) -> Result<Verdict> {
    let kubernetes = &round.controller.kubernetes;
    let declared = match object.declared.clone() {
        Ok(declared) => declared,
        Err(mistake) => return Ok(Verdict::Condition(Why::Invalid, mistake)),
    };
    if has_left_its_subnet(round, object) {
        let status = Status { declares: None, ..object.status.clone() };
        object.set_status(kubernetes, &status).await?;
        round.controller.health.count("status_written");
        return Ok(Verdict::Outdated);
    }
    let mut request = declared.request();
    let mut diff = dry_run(round, &[object], &mut request).await;
    let subnets = if diff.is_err() { waiting_subnets(round, object) } else { Vec::new() };
    if !subnets.is_empty() {
        request.pools.extend(subnets.iter().filter_map(|subnet| subnet.pool().cloned()));
        diff = dry_run(round, &[&[&*object], &subnets[..]].concat(), &mut request).await;
    }
    let diff = match diff {
        Ok(diff) => diff,
        Err(error) => return refused(object, error),
    };
    if let Some(message) = would_replace(round, &diff) {
        return Ok(Verdict::Condition(Why::Refused, message));
    }
    let is_equal = diff.created + diff.changed == 0;
    if let Some(message) = waits_for(round, object).filter(|_| !is_equal) {
        return Ok(Verdict::Condition(Why::Waiting, message));
    }
    bind(round, object, &declared).await?;
    if is_equal {
        return Ok(Verdict::Equal);
    }
    // After the dry run: if another controller applies a newer spec, either this or the id of the diff shows it.
    object.confirm(kubernetes).await?;
    for subnet in subnets {
        subnet.clone().confirm(kubernetes).await?;
    }
    let request = v1::ApplyPoolsRequest { if_diff: diff.diff, ..request };
    let done = match send(round, request).await {
        Ok(done) => done,
        Err(error) => return refused(object, error),
    };
    announce(round, object, &declared, &done).await;
    Ok(Verdict::Changed)
}

/// Whether the object of a subnet has followed its parent to another network. The subnet that it has declared so far belongs
/// to the parent's remainder, and ends with that.
fn has_left_its_subnet(round: &Round<'_>, object: &Object) -> bool {
    let networks = || {
        let parent = round.stored.pools.get(&object.group()?).filter(|it| it.subnets.is_some())?;
        let texts = [
            &parent.spec.as_ref()?.cidr,
            &object.status.declares.as_ref()?.name,
            &object.pool()?.cidr,
        ];
        Some(texts.map(|text| text.parse::<IpNet>().ok()))
    };
    matches!(networks(), Some([Some(parent), Some(old), Some(new)]) if !parent.contains(&old) && parent.contains(&new))
}

/// Tries a request, which has the pools of these objects in their order.
///
/// A pool that was drained must not come back to assign addresses, so this disables it in the request. Only the answer can
/// tell whether the pool is gone: it may have been deleted since the round began.
pub(super) async fn dry_run(
    round: &Round<'_>,
    objects: &[&Object],
    request: &mut v1::ApplyPoolsRequest,
) -> Result<v1::ApplyPoolsResponse, CallError> {
    let trial = |request: &v1::ApplyPoolsRequest| {
        send(round, v1::ApplyPoolsRequest { dry_run: true, ..request.clone() })
    };
    let diff = trial(request).await?;
    let created = diff.pools.iter().filter(|it| it.before.is_none()).flat_map(|it| &it.after);
    let created = BTreeSet::from_iter(created.map(key_of));
    let mut is_changed = false;
    for (object, pool) in objects.iter().zip(&mut request.pools) {
        let is_created = object.key().is_some_and(|key| created.contains(&key));
        if is_created && object.status.disabled == Some(true) && pool.disabled.is_none() {
            (pool.disabled, is_changed) = (Some(true), true);
        }
    }
    if is_changed { trial(request).await } else { Ok(diff) }
}

fn key_of(pool: &v1::PoolSpec) -> Key {
    Key { space: pool.space.clone(), name: pool.name.clone() }
}

/// Ties an object to what it declares. Call it before the change, so that the object cannot be deleted without that.
pub(super) async fn bind(
    round: &Round<'_>,
    object: &mut Object,
    declared: &Declared,
) -> Result<()> {
    let kubernetes = &round.controller.kubernetes;
    object.set_finalizer(kubernetes, true).await?;
    if object.status.declares.is_none() {
        let status = Status { declares: Some(declared.key()), ..object.status.clone() };
        object.set_status(kubernetes, &status).await?;
        round.controller.health.count("status_written");
    }
    Ok(())
}

/// Makes the event for an object that was applied.
pub(super) async fn announce(
    round: &Round<'_>,
    object: &Object,
    declared: &Declared,
    done: &v1::ApplyPoolsResponse,
) {
    round.controller.health.count("applied");
    round.controller.applied.send_replace(());
    let (type_, reason, note) = event(round, object, declared, done);
    round.controller.announce(&object.reference(), type_, reason, &note).await;
}

/// Why an object must not be applied yet.
pub(super) fn waits_for(round: &Round<'_>, object: &Object) -> Option<String> {
    wait_for_labels(round, object).or_else(|| wait_for_parent(round, object))
}

pub(super) async fn send(
    round: &Round<'_>,
    request: v1::ApplyPoolsRequest,
) -> Result<v1::ApplyPoolsResponse, CallError> {
    let session = &round.controller.session;
    session.client.apply_pools(request, session.budget()).await
}

/// In a recovery, a pool takes the place of those in its way. That must not be the pool of another object.
pub(super) fn would_replace(round: &Round<'_>, diff: &v1::ApplyPoolsResponse) -> Option<String> {
    let mut deleted =
        diff.pools.iter().filter(|it| it.after.is_none()).filter_map(|it| it.before.as_ref());
    deleted.find_map(|pool| {
        let key = key_of(pool);
        let other = &round.owners.get(&(Kind::Pool, key.clone()))?.name;
        Some(format!("it cannot exist beside pool {key}, which the object {other} declares: change one of them"))
    })
}

/// A node whose labels lack a new key would not fit the pool, and would get its addresses from another one.
fn wait_for_labels(round: &Round<'_>, object: &Object) -> Option<String> {
    let pool = object.pool().filter(|_| !round.controller.settings.no_labels)?;
    let copied = round.controller.copied_keys.borrow();
    let key = keys_of(pool).find(|key| !copied.contains(key))?;
    Some(format!(
        "the nodes' label {key} is not copied yet; if that lasts, see the controller's log"
    ))
}

/// The subnets that wait for this object. A parent alone is refused if a pod has the address at its `gatewayIndex`, and
/// only the pod's subnet says that the gateway is elsewhere.
fn waiting_subnets<'a>(round: &Round<'a>, object: &Object) -> Vec<&'a Object> {
    let Some(key) = object.key().filter(|_| object.is_parent()) else { return Vec::new() };
    let subnets = round.owners.values().filter(|it| it.parent().as_ref() == Some(&key));
    subnets.filter(|it| wait_for_parent(round, it).is_some()).copied().collect()
}

/// Without its parent, a subnet would become a plain pool with no gateway, and its group would take the parent's name.
fn wait_for_parent(round: &Round<'_>, object: &Object) -> Option<String> {
    let parent = object.parent()?;
    let exists = round.stored.pools.get(&parent).is_some_and(|pool| pool.subnets.is_some());
    let is_declared =
        round.owners.get(&(Kind::Pool, parent.clone())).is_some_and(|it| it.is_parent());
    (!exists && (is_declared || !object.is_named)).then(|| {
        format!("this subnet waits for its parent {parent}. If it is a plain pool of a group, set spec.name")
    })
}

/// A refusal is about the object. Any other error ends the round.
fn refused(object: &Object, error: CallError) -> Result<Verdict> {
    match (error.effect, error.reason) {
        (_, Some(Reason::RevisionMismatch)) => Err(Outdated.into()),
        (Effect::Refused, Some(_)) => {
            // The replicas name a key as it is in a file of `quoratectl apply`.
            let name = object.key().map(|key| key.name).unwrap_or_default();
            let in_file = format!("{}[{name}].", object.kind.plural());
            Ok(Verdict::Condition(Why::Refused, error.message.replacen(&in_file, "spec.", 1)))
        }
        _ => Err(Error::call(format!("{} {} was not applied", object.kind.noun(), object.name))(
            error,
        )),
    }
}

/// Tells a change of the object from one that was made in Quorate and is now undone.
fn event(
    round: &Round<'_>,
    object: &Object,
    declared: &Declared,
    done: &v1::ApplyPoolsResponse,
) -> (EventType, &'static str, String) {
    let (noun, key) = (object.kind.noun(), declared.key());
    let is_own = |pool: &v1::PoolSpec| (&pool.space, &pool.name) == (&key.space, &key.name);
    let change = done.pools.iter().find(|change| change.after.as_ref().is_some_and(is_own));
    let is_created = change.map_or(done.created > 0, |change| change.before.is_none());
    let was_ready = match object.status.about(object.generation) {
        Some((Why::Applied, _)) => true,
        // Quorate has had it, and then had no data.
        Some((Why::Waiting, _)) => object.status.range.is_some() && is_created,
        _ => false,
    };
    let pool = round.stored.pools.get(&key).filter(|_| object.kind == Kind::Pool);
    let editor = pool.map(|pool| pool.changed_by.as_str()).filter(|name| !name.is_empty());
    let (type_, reason, mut note) = match (was_ready, is_created) {
        (false, true) => (EventType::Normal, "Created", format!("created {noun} {key}")),
        (false, false) => {
            let left = change.and_then(|it| it.before.as_ref()).map(|it| &it.cidr);
            let note = match object
                .pool()
                .filter(|new| left == Some(&new.moved_from) && new.moved_from != new.cidr)
            {
                Some(new) => format!("moved {noun} {key} from {} to {}", new.moved_from, new.cidr),
                None => format!("changed {noun} {key}"),
            };
            (EventType::Normal, "Changed", note)
        }
        (true, true) => (
            EventType::Warning,
            "Restored",
            format!("created {noun} {key} again, since Quorate did not have it"),
        ),
        (true, false) if round.stored.is_recovering => {
            let note = format!("updated {noun} {key}, since Quorate had an old state of it");
            (EventType::Warning, "Restored", note)
        }
        (true, false) => {
            let by = editor.map(|name| format!(" by {name}")).unwrap_or_default();
            let note = format!("reverted a change{by} to {noun} {key}");
            (EventType::Warning, "Reverted", note)
        }
    };
    if let outside @ 1.. = change.map_or(0, |change| change.left_outside) {
        note += &format!(
            ". That leaves {} in use outside it; pods keep their addresses",
            counted(outside, "address")
        );
    }
    (type_, reason, note)
}
