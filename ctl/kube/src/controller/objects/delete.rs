//! Deletes in Quorate what a deleted object has declared, and then lets the object go.

use kube::runtime::events::EventType;
use quorate_client::{CallError, Reason};
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query::pages::PAGE_SIZE;
use quorate_ctl_core::view::parts::Pod;
use quorate_proto::{is_conflict_note, v1};
use quorate_text::words::some_of;

use super::api::is_being_removed;
use super::object::{Kind, Object};
use super::status::{Key, Why};
use super::{Round, Verdict};
use crate::controller::Controller;

/// Most pods that a condition names.
const NAMED: usize = 5;

pub(super) async fn delete(round: &Round<'_>, object: &mut Object) -> Result<Verdict> {
    let (controller, kubernetes) = (round.controller, &round.controller.kubernetes);
    if !object.has_finalizer() {
        return Ok(Verdict::Nothing);
    }
    object.confirm(kubernetes).await?;
    // An object whose spec was never accepted may name a pool that is none of its business.
    let own = object.status.declares.clone().filter(|key| {
        !object.keeps
            && object.has_finalizer()
            && !round.owners.contains_key(&(object.kind, key.clone()))
    });
    if let Some(key) = own
        && !is_being_removed(kubernetes, object.kind).await?
    {
        let obstacle = match object.kind {
            _ if round.stored.is_recovering => {
                Some("waits until Quorate's recovery is finished".to_owned())
            }
            Kind::Pool => delete_pool(round, &key).await?,
            Kind::Reservation => delete_reservation(round, &key).await?,
        };
        if let Some(obstacle) = obstacle {
            return Ok(Verdict::Condition(Why::Deleting, obstacle));
        }
        if round.stored.version(object.kind, &key).is_some() {
            controller.health.count("deleted");
            let note = format!("deleted {} {key}", object.kind.noun());
            controller.announce(&object.reference(), EventType::Normal, "Deleted", &note).await;
        }
    }
    object.set_finalizer(kubernetes, false).await?;
    Ok(Verdict::Nothing)
}

/// Lets a deleted object go that keeps what it has declared. That works without Quorate.
pub(super) async fn keep(controller: &Controller, listed: &Object) -> Result<Verdict> {
    // The write is refused if the annotation has been removed since.
    listed.clone().set_finalizer(&controller.kubernetes, false).await?;
    Ok(Verdict::Nothing)
}

/// Returns what the deletion waits for, if anything.
async fn delete_pool(round: &Round<'_>, key: &Key) -> Result<Option<String>> {
    // Without their parent, they would come back as plain pools.
    let stored = round.stored.pools.get(key);
    if let Some(subnets) =
        round.groups.get(key).filter(|_| stored.is_some_and(|it| it.subnets.is_some()))
    {
        return Ok(Some(format!(
            "waits until the objects of its subnets are deleted: {}",
            some_of(subnets)
        )));
    }
    // Asked first, since the log of changes would record each refusal.
    if let Some(pool) = stored
        && let Some(holders) = holders(round, key, pool).await?
    {
        return Ok(Some(holders));
    }
    remove_pool(round.controller, key).await
}

/// Returns why the pool stays, if it does.
pub(super) async fn remove_pool(controller: &Controller, key: &Key) -> Result<Option<String>> {
    let (session, Key { space, name }) = (&controller.session, key.clone());
    let answer =
        session.client.delete_pool(v1::DeletePoolRequest { space, name }, session.budget());
    outcome(answer.await.map(drop), format!("pool {key} was not deleted"))
}

async fn delete_reservation(round: &Round<'_>, key: &Key) -> Result<Option<String>> {
    let stored = round.stored.reservations.get(key);
    let Some(v1::Reservation { space, first, last, note, .. }) = stored.cloned() else {
        return Ok(None);
    };
    if is_conflict_note(&note) {
        let advice = "a recovery has found its address in use twice: follow its note in `quoratectl reservation list`";
        return Ok(Some(advice.to_owned()));
    }
    let (session, request) =
        (&round.controller.session, v1::DeleteReservationRequest { space, first, last });
    let answer = session.client.delete_reservation(request, session.budget()).await;
    outcome(answer.map(drop), format!("reservation {key} was not deleted"))
}

fn outcome(answer: Result<(), CallError>, what: String) -> Result<Option<String>> {
    let Err(error) = answer else { return Ok(None) };
    match error.reason {
        Some(Reason::PoolNotFound | Reason::ReservationNotFound) => Ok(None),
        Some(Reason::PoolInUse) => Ok(Some(error.message)),
        _ => Err(Error::call(what)(error)),
    }
}

async fn list(
    controller: &Controller,
    key: &Key,
    request: v1::ListAddressesRequest,
) -> Result<v1::ListAddressesResponse> {
    let (session, space, pool) = (&controller.session, key.space.clone(), key.name.clone());
    let request = v1::ListAddressesRequest { space, pool, page_size: PAGE_SIZE, ..request };
    let page = session.client.list_addresses(request, session.budget()).await;
    page.map_err(Error::call(format!("the pods of pool {key} were not listed")))
}

/// The first page of the addresses that keep a pool from being deleted.
pub(super) async fn in_use(
    controller: &Controller,
    key: &Key,
    pool: &v1::PoolStatus,
) -> Result<Vec<v1::AddressInfo>> {
    let given =
        list(controller, key, v1::ListAddressesRequest { given: true, ..Default::default() })
            .await?;
    // Another pool may stand as their giver, as after a recovery.
    if given.addresses.is_empty() && pool.usage.as_ref().is_some_and(|usage| usage.allocated > 0) {
        return Ok(list(controller, key, v1::ListAddressesRequest::default()).await?.addresses);
    }
    Ok(given.addresses)
}

/// The pods that have addresses of the pool, or are expected back for them.
async fn holders(round: &Round<'_>, key: &Key, pool: &v1::PoolStatus) -> Result<Option<String>> {
    let used = in_use(round.controller, key, pool).await?;
    if !used.is_empty() {
        return Ok(Some(format!(
            "waits for the pods that have its addresses: {}. The pool goes on assigning addresses until you set spec.disabled",
            first_of(used.into_iter().map(holder))
        )));
    }
    let resting = list(
        round.controller,
        key,
        v1::ListAddressesRequest { resting: true, ..Default::default() },
    )
    .await?;
    let expected = resting.addresses.into_iter().filter(|line| !line.identity.is_empty());
    let expected = first_of(expected.map(|line| format!("{} ({})", line.identity, line.address)));
    Ok(match (expected.is_empty(), resting.next_page_token.is_empty()) {
        (true, true) => None,
        (true, false) => Some("waits until its released addresses have cooled down".to_owned()),
        (false, _) => Some(format!(
            "keeps addresses for pods that may return: {expected}. `quoratectl pool delete` ends the wait"
        )),
    })
}

pub(super) fn holder(line: v1::AddressInfo) -> String {
    let v1::Allocation { pod, attachment, .. } = line.allocation.unwrap_or_default();
    let (pod, attachment) =
        (Pod::from(pod.unwrap_or_default()).full_name(), attachment.unwrap_or_default());
    let who =
        if pod.is_empty() { format!("container {:.12}", attachment.container_id) } else { pod };
    format!("{who} on {} ({})", attachment.node.unwrap_or_default().name, line.address)
}

/// Without the number of the others, so that the status of a busy pool does not change with each pod.
pub(super) fn first_of(mut all: impl Iterator<Item = String>) -> String {
    let named = Vec::from_iter(all.by_ref().take(NAMED)).join(", ");
    if all.next().is_some() { named + ", and others" } else { named }
}
