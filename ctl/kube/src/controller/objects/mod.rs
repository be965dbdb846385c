//! Makes pools and reservations match their objects, and writes the result into each object's status.
//!
//! - `object`, `status`: the objects; `api`: reads and writes of one.
//! - `stored`: what Quorate has; `declarations`: what the objects stand for, for other commands.
//! - `apply`, `delete`: the work on one object; `together`: on several; `moves`: on the old networks of pools.
//! - `situation`: the conditions of a pool; `pace`: when they are written; `undeclared`: the objects for what has none.
//!
//! This file decides the order, and which object stands for what.

mod api;
mod apply;
mod declarations;
mod delete;
mod moves;
mod object;
mod pace;
mod situation;
mod status;
mod stored;
mod together;
mod undeclared;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::runtime::events::EventType;
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::limits::{KnownNodes, surprises_in_groups};
use quorate_netconf::routes::warnings_of_pool;
use quorate_proto::v1;
use tokio::time::Instant;

use super::kinds::UNDECLARED;
use super::mirror::Mirror;
use super::nodes::NODES;
use super::{AT_ONCE, Controller, STATUS_INTERVAL, keys_of, set_keys, wait};
use crate::KubernetesError;
pub use declarations::Declarations;
use object::{Kind, Object};
use pace::Pace;
pub(super) use status::Status;
use status::{Key, Why};
use stored::{Stored, Version};
use undeclared::Shown;

/// Pause before another round if this one has met a newer object than it knew, or has changed something.
const SOON: Duration = Duration::from_secs(1);

/// What became of an object.
#[derive(Clone, Debug, PartialEq)]
enum Verdict {
    /// Quorate had what it says.
    Equal,
    /// Quorate has that now.
    Changed,
    /// Why it is not ready.
    Condition(Why, String),
    /// Its condition Ready stays as it is, or it is gone.
    Nothing,
    /// It has changed meanwhile.
    Outdated,
    /// Kubernetes refuses a request for this object, as an admission policy can.
    Failed(String),
}

/// The state that lasts from one round to the next.
struct Task<'a> {
    controller: &'a Controller,
    shown: &'a Mirror<Shown>,
    /// For each uid, the generation and the version in Quorate that were found equal. So a round at rest asks nothing.
    equal: BTreeMap<String, (i64, Version)>,
    /// When a change of the counts alone is written again.
    usage_due: Instant,
    is_due_soon: bool,
}

/// The inputs of one round.
struct Round<'a> {
    controller: &'a Controller,
    stored: Stored,
    /// The object that stands for each pool and reservation. Deleted objects do not count.
    owners: BTreeMap<(Kind, Key), &'a Object>,
    /// The names of the objects in each group, also deleted ones.
    groups: BTreeMap<Key, Vec<&'a str>>,
}

pub(super) async fn run(controller: &Controller) {
    let mirrors = Kind::ALL.map(|kind| (kind, Mirror::default()));
    let watches = mirrors.iter().map(|(kind, mirror)| {
        let api = || api::of_kind(&controller.kubernetes, *kind);
        mirror.follow((&controller.health, kind.plural()), api, "", |raw| Object::new(*kind, raw))
    });
    let (shown, api) = (&Mirror::default(), || UNDECLARED.api(&controller.kubernetes));
    let watch_of_shown =
        shown.follow((&controller.health, UNDECLARED.plural), api, "", Shown::from);
    let rounds = async {
        let [mut reservations, mut pools] =
            mirrors.each_ref().map(|(_, mirror)| mirror.subscribe());
        let mut keys = controller.copied_keys.subscribe();
        let mut doubt = controller.is_in_doubt.subscribe();
        let mut catch_up = controller.catch_up.follow();
        let (equal, usage_due) = (BTreeMap::new(), Instant::now());
        let mut task = Task { controller, shown, equal, usage_due, is_due_soon: false };
        loop {
            // The watches report their own failures.
            drop(reservations.wait_for(Option::is_some).await);
            drop(pools.wait_for(Option::is_some).await);
            drop(doubt.wait_for(Option::is_some).await);
            keys.mark_unchanged();
            catch_up.begin_round();
            let result = task.round(&mirrors).await;
            if result.is_ok() && !task.is_due_soon {
                catch_up.complete_round();
            }
            let pause = controller.end_round("objects", result).min(STATUS_INTERVAL);
            let change = async {
                tokio::select! {
                    _ = reservations.changed() => {}
                    _ = pools.changed() => {}
                    _ = keys.changed() => {}
                    _ = doubt.changed() => {}
                    () = catch_up.asked() => {}
                }
            };
            wait(if task.is_due_soon { pause.min(SOON) } else { pause }, change).await;
        }
    };
    futures::future::join3(futures::future::join_all(watches), watch_of_shown, Box::pin(rounds))
        .await;
}

impl Task<'_> {
    async fn round(&mut self, mirrors: &[(Kind, Mirror<Object>)]) -> Result<()> {
        self.is_due_soon = false;
        let mut listed: Vec<Arc<Object>> = Vec::new();
        for (kind, mirror) in mirrors {
            listed.extend(mirror.listing(kind.plural())?.into_values());
        }
        let objects = Vec::from_iter(listed.iter().map(Arc::as_ref));
        let keys = objects.iter().filter_map(|object| object.pool()).flat_map(keys_of);
        set_keys(&self.controller.declared_keys, &keys.collect());
        match Stored::read(self.controller, &objects).await {
            Ok(stored) => {
                self.settle_all(Round::new(self.controller, stored, &objects), &objects).await
            }
            // Only one controller may manage pools. Any other has nothing to do while it has no objects.
            Err(error)
                if objects.is_empty() && error.reason() == Some(Reason::PermissionDenied) =>
            {
                self.finish(Vec::new(), None).await
            }
            Err(error) => {
                let mut verdicts = Vec::new();
                for object in listed {
                    let verdict = match object.is_deleted && object.keeps {
                        true => delete::keep(self.controller, &object)
                            .await
                            .or_else(about_one_object)?,
                        false => unreached(&object, &error),
                    };
                    verdicts.push((object, verdict));
                }
                self.finish(verdicts, None).await.and(Err(error))
            }
        }
    }

    async fn settle_all(&mut self, mut round: Round<'_>, objects: &[&Object]) -> Result<()> {
        let mut steps: BTreeMap<_, Vec<&Object>> = BTreeMap::new();
        for object in objects {
            steps.entry(step_of(object)).or_default().push(object);
        }
        let mut verdicts = Vec::new();
        for step in steps.into_values() {
            let settled = stream::iter(step).map(|object| self.settle(&round, object));
            let settled: Vec<_> = settled.buffer_unordered(AT_ONCE).try_collect().await?;
            // So that its subnets need not wait for the next round.
            if settled.iter().any(|(object, it)| object.is_parent() && *it == Verdict::Changed) {
                round.stored = Stored::read(self.controller, objects).await?;
            }
            verdicts.extend(settled);
        }
        Box::pin(together::apply_refused(&round, &mut verdicts)).await?;
        let equal = verdicts.iter().filter(|(_, verdict)| *verdict == Verdict::Equal);
        let equal =
            equal.filter_map(|(object, _)| Some((object.uid.clone(), round.fingerprint(object)?)));
        self.equal = equal.collect();
        let is_new = |(object, verdict): &(Arc<Object>, Verdict)| {
            *verdict == Verdict::Changed
                || *verdict == Verdict::Equal && !self.equal.contains_key(&object.uid)
        };
        // Like the objects for what has none, this must not hold a healing up.
        let finished = moves::finish(&round).await;
        self.controller.health.record("moves", finished.as_ref().err().map(ToString::to_string));
        let mut stored = round.stored;
        if verdicts.iter().any(is_new) || finished.unwrap_or_default() {
            let now = Vec::from_iter(verdicts.iter().map(|(object, _)| object.as_ref()));
            stored = Stored::read(self.controller, &now).await?;
        }
        self.finish(verdicts, Some(&stored)).await
    }

    /// Returns the object as it is afterwards.
    async fn settle(&self, round: &Round<'_>, listed: &Object) -> Result<(Arc<Object>, Verdict)> {
        let mut object = listed.clone();
        let owner = listed.key().and_then(|key| round.owners.get(&(listed.kind, key)));
        let is_equal = || {
            let known = self.equal.get(&listed.uid);
            listed.has_finalizer() && known.is_some() && known == round.fingerprint(listed).as_ref()
        };
        let verdict = match owner.filter(|owner| owner.uid != listed.uid) {
            _ if listed.is_deleted => Box::pin(delete::delete(round, &mut object)).await,
            Some(owner) => Ok(duplicate(listed, owner)),
            None if is_equal() => Ok(Verdict::Equal),
            None => Box::pin(apply::apply(round, &mut object)).await,
        };
        Ok((object.into(), verdict.or_else(about_one_object)?))
    }

    /// Writes the statuses that have changed. `stored` is `None` if Quorate was not read.
    async fn finish(
        &mut self,
        verdicts: Vec<(Arc<Object>, Verdict)>,
        stored: Option<&Stored>,
    ) -> Result<()> {
        let Controller { health, settings, .. } = self.controller;
        let with_usage = self.usage_due <= Instant::now();
        if with_usage {
            self.usage_due = Instant::now() + settings.interval;
        }
        let warnings = warnings(
            self.controller,
            &Vec::from_iter(verdicts.iter().filter_map(|(it, _)| it.pool())),
        );
        let pace =
            Pace::new(self.controller, with_usage, verdicts.iter().map(|(it, _)| &it.status));
        let writes = verdicts.iter().filter_map(|(object, verdict)| {
            let warning = object
                .key()
                .filter(|_| object.kind == Kind::Pool)
                .and_then(|key| warnings.get(&key));
            let status = status_after(object, verdict, stored, warning.map_or("", String::as_str))?;
            Some(write_status(self.controller, object, pace.due(&object.status, status)?))
        });
        let failures: Vec<_> = stream::iter(writes).buffer_unordered(AT_ONCE).try_collect().await?;
        // The watch reports its own failures.
        if let Ok(listed) = self.shown.listing(UNDECLARED.plural) {
            let declared = verdicts
                .iter()
                .filter_map(|(it, _)| Some((it.kind, it.status.declares.clone()?)))
                .collect();
            let shown = Box::pin(undeclared::show(
                self.controller,
                &listed,
                (stored, &declared),
                with_usage,
            ))
            .await;
            health.record("undeclared", shown.err().map(|error| error.to_string()));
        }
        for kind in Kind::ALL.into_iter().filter(|_| stored.is_some() || verdicts.is_empty()) {
            let all = verdicts.iter().filter(|(object, _)| object.kind == kind);
            let unready =
                all.clone().filter(|(_, it)| !matches!(it, Verdict::Equal | Verdict::Changed));
            health.set_objects(
                kind.plural(),
                unready.map(|(object, _)| object.name.clone()).collect(),
                all.count(),
            );
        }
        let all = || verdicts.iter().map(|(_, verdict)| verdict).chain(&failures);
        // A change may have removed what another object was refused for.
        self.is_due_soon =
            all().any(|verdict| matches!(verdict, Verdict::Changed | Verdict::Outdated));
        match all()
            .find_map(|verdict| if let Verdict::Failed(why) = verdict { Some(why) } else { None })
        {
            Some(why) => Err(Blocked(why.clone()).into()),
            None => Ok(()),
        }
    }
}

/// The first [`Verdict::Failed`] of a round.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Blocked(String);

impl quorate_ctl_core::error::PartError for Blocked {}

impl<'a> Round<'a> {
    fn new(controller: &'a Controller, stored: Stored, objects: &[&'a Object]) -> Round<'a> {
        let mut living = Vec::from_iter(objects.iter().copied().filter(|it| !it.is_deleted));
        living.sort_by_key(|it| (it.status.declares.is_none(), was_refused(it), it.created_s));
        let (mut owners, mut groups) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for (key, object) in living.into_iter().filter_map(|it| Some((it.key()?, it))) {
            owners.entry((object.kind, key)).or_insert(object);
        }
        for (group, object) in objects.iter().filter_map(|it| Some((it.group()?, it))) {
            groups.entry(group).or_default().push(object.name.as_str());
        }
        Round { controller, stored, owners, groups }
    }

    fn fingerprint(&self, object: &Object) -> Option<(i64, Version)> {
        Some((
            object.generation,
            self.stored.version(object.kind, object.status.declares.as_ref()?)?,
        ))
    }
}

/// Reservations are made before pools and deleted after them, and parents are made before their subnets.
fn step_of(object: &Object) -> u8 {
    match (object.kind, object.is_deleted) {
        (Kind::Pool, true) => 0,
        (Kind::Reservation, true) => 1,
        (Kind::Reservation, false) => 2,
        (Kind::Pool, false) if object.is_parent() => 3,
        (Kind::Pool, false) => 4,
    }
}

fn was_refused(object: &Object) -> bool {
    matches!(object.status.about(object.generation), Some((Why::Refused, _)))
}

fn duplicate(object: &Object, owner: &Object) -> Verdict {
    // Otherwise two refused objects would take turns for ever.
    if was_refused(object) && owner.status.declares.is_none() {
        return Verdict::Nothing;
    }
    let (noun, name) = (object.kind.noun(), &owner.name);
    Verdict::Condition(
        Why::Duplicate,
        format!("the object {name} declares the same {noun}: delete one of them"),
    )
}

/// An object that was ready stays so while Quorate does not answer, because its spec is still applied.
fn unreached(object: &Object, error: &Error) -> Verdict {
    let may_lack_it = is_empty(error);
    match (&object.declared, error) {
        (Err(mistake), _) if !object.is_deleted => {
            Verdict::Condition(Why::Invalid, mistake.clone())
        }
        (_, Error::Call { source, .. }) if source.reason == Some(Reason::PermissionDenied) => {
            Verdict::Condition(Why::Refused, source.message.clone())
        }
        _ if !may_lack_it && object.status.about(object.generation).is_some() => Verdict::Nothing,
        // Without the attempts, which differ each time.
        (_, Error::Call { source, .. }) if is_empty(error) => {
            Verdict::Condition(Why::Waiting, source.message.clone())
        }
        _ => Verdict::Condition(Why::Waiting, error.to_string()),
    }
}

/// Whether the replicas have answered that they have no data.
fn is_empty(error: &Error) -> bool {
    matches!(error, Error::Call { source, .. } if source.reason == Some(Reason::NotInitialized))
}

/// Turns an error into a verdict if it concerns one object. Any other ends the round.
fn about_one_object(error: Error) -> Result<Verdict> {
    match error.of_part() {
        _ if api::is_outdated(&error) => Ok(Verdict::Outdated),
        Some(KubernetesError::Refused { code: 400..500, .. }) => {
            Ok(Verdict::Failed(error.to_string()))
        }
        _ => Err(error),
    }
}

/// For each pool with settings that would not do what they say: the first such warning.
fn warnings(controller: &Controller, pools: &[&v1::PoolSpec]) -> BTreeMap<Key, String> {
    let nodes = controller.nodes.listing(NODES).unwrap_or_default();
    let nodes = nodes.iter().map(|(name, node)| (name.clone(), node.labels.clone()));
    let unfit = KnownNodes::of_cluster(&controller.settings.cluster, nodes).unfit(pools);
    let of_routes =
        pools.iter().flat_map(|pool| warnings_of_pool(pool).into_iter().map(|text| (*pool, text)));
    let all = unfit
        .into_iter()
        .map(|it| (it.pool, it.problem))
        .chain(super::namespaces::warnings(controller, pools))
        .chain(of_routes)
        .chain(surprises_in_groups(pools));
    let mut first = BTreeMap::new();
    for (pool, text) in all {
        first.entry(Key { space: pool.space.clone(), name: pool.name.clone() }).or_insert(text);
    }
    first
}

/// `None` if the status is to stay as it is.
fn status_after(
    object: &Object,
    verdict: &Verdict,
    stored: Option<&Stored>,
    warning: &str,
) -> Option<Status> {
    let reserved = object.status.declares.as_ref().filter(|_| object.kind == Kind::Reservation);
    let is_outside = stored.zip(reserved).is_some_and(|(stored, key)| stored.outside.contains(key));
    let (why, message) = match verdict {
        Verdict::Equal | Verdict::Changed if is_outside => {
            (Why::Applied, "no pool of its space has these addresses, so it has no effect yet")
        }
        Verdict::Equal | Verdict::Changed => (Why::Applied, warning),
        Verdict::Condition(why, message) => (*why, message.as_str()),
        Verdict::Failed(message) => (Why::Waiting, message.as_str()),
        Verdict::Nothing if !object.is_deleted => object.status.about(object.generation)?,
        Verdict::Nothing | Verdict::Outdated => return None,
    };
    let mut status = object.status.clone();
    status.set(object.generation, why, message);
    status.declares.take_if(|_| why == Why::Duplicate);
    situation::describe(&mut status, (object.kind, object.generation), stored);
    Some(status)
}

/// If two controllers run, only the one whose write succeeds makes the event.
async fn write_status(controller: &Controller, before: &Object, status: Status) -> Result<Verdict> {
    let mut object = before.clone();
    if let Err(error) = object.set_status(&controller.kubernetes, &status).await {
        return about_one_object(error);
    }
    controller.health.count("status_written");
    let now = status
        .about(before.generation)
        .filter(|now| Some(*now) != before.status.about(before.generation));
    if let Some((why, message)) =
        now.filter(|(why, message)| *why != Why::Waiting && !message.is_empty())
    {
        let reason = if why == Why::Applied { "CheckSettings" } else { why.into() };
        controller.announce(&object.reference(), EventType::Warning, reason, message).await;
    }
    situation::announce(controller, &object.reference(), &before.status, &status).await;
    Ok(Verdict::Nothing)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_object_stays_ready_in_an_outage() {
        let raw = json!({"metadata": {"name": "a"}, "spec": {"cidr": "10.0.0.0/24"}});
        let mut object = Object::new(Kind::Pool, serde_json::from_value(raw).unwrap());
        object.status.set(object.generation, Why::Applied, "");
        assert_eq!(unreached(&object, &Error::Usage("no answer")), Verdict::Nothing);
    }
}
