//! Finishes the move of a pool when the last pod of its old network has ended.

use std::collections::BTreeMap;

use kube::runtime::events::EventType;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::query;
use quorate_ctl_core::query::placement::{former_name, group_of};
use quorate_proto::v1;

use super::Round;
use super::delete::{holder, in_use, remove_pool};
use super::object::Kind;
use super::status::Key;
use crate::controller::Controller;

/// Most pods that a status names.
const NAMED: usize = 100;

/// What is left of a pool's old networks.
#[derive(Default)]
pub(super) struct Move {
    pub(super) networks: Vec<String>,
    pub(super) used: u64,
    pub(super) pods: Vec<String>,
    /// The name of such a pool that an operator has enabled.
    pub(super) enabled: Option<String>,
    /// The pools of those networks that are disabled, and have no pod.
    empty: Vec<Key>,
}

/// By the pools that have moved.
pub(super) async fn read(
    controller: &Controller,
    pools: &BTreeMap<Key, v1::PoolStatus>,
) -> Result<BTreeMap<Key, Move>> {
    let mut moves = BTreeMap::<Key, Move>::new();
    for (key, pool) in pools.iter().filter(|(_, it)| !former_name(it).is_empty()) {
        let Some(spec) = &pool.spec else { continue };
        let found = moves
            .entry(Key { space: key.space.clone(), name: former_name(pool).to_owned() })
            .or_default();
        let held = in_use(controller, key, pool).await?;
        found.empty.extend((held.is_empty() && spec.disabled()).then(|| key.clone()));
        found.enabled = found.enabled.take().or((!spec.disabled()).then(|| key.name.clone()));
        found.networks.push(spec.cidr.clone());
        found.used += pool.allocated;
        found.pods.extend(held.into_iter().map(holder).take(NAMED - found.pods.len()));
    }
    Ok(moves)
}

/// Deletes the old networks that are empty, unless an object declares them or one of their subnets. Returns whether there were any.
pub(super) async fn finish(round: &Round<'_>) -> Result<bool> {
    let (controller, object_of) =
        (round.controller, |key: &Key| round.owners.get(&(Kind::Pool, key.clone())));
    let all = round
        .stored
        .moves
        .iter()
        .flat_map(|(pool, it)| it.empty.iter().map(move |old| (pool, old)));
    let is_declared = |old: &Key| {
        let subnets = round
            .stored
            .pools
            .iter()
            .filter(|(key, it)| key.space == old.space && group_of(it) == old.name);
        subnets.map(|(key, _)| key).chain([old]).any(|key| object_of(key).is_some())
    };
    let due = Vec::from_iter(all.filter(|(_, old)| !is_declared(old)));
    if due.is_empty() || query::why_pods_may_be_unknown(&controller.session).await?.is_some() {
        return Ok(false);
    }
    let mut has_finished = false;
    for (pool, old) in due {
        if remove_pool(controller, old).await?.is_none() {
            has_finished = true;
            controller.health.count("deleted");
            let note = format!(
                "no pod is left in the old network of pool {pool}, so pool {old} is deleted"
            );
            match object_of(pool) {
                Some(object) => {
                    controller
                        .announce(&object.reference(), EventType::Normal, "Moved", &note)
                        .await
                }
                None => tracing::info!("{note}"),
            }
        }
    }
    Ok(has_finished)
}
