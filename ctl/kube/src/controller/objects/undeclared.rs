//! Shows each pool and reservation that has no object as an UndeclaredRange. Nothing is ever read from these objects, so they
//! cannot pass for a declaration.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::api::{DeleteParams, DynamicObject};
use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::query::placement::former_name;
use quorate_proto::space::DEFAULT_SPACE;
use xxhash_rust::xxh3::xxh3_64;

use super::object::Kind;
use super::pace::Pace;
use super::situation;
use super::status::{Key, Status, Why};
use super::stored::Stored;
use crate::controller::kinds::UNDECLARED;
use crate::controller::mirror::{Facts, Listing};
use crate::controller::{AT_ONCE, Controller};

/// Most such objects. Tenants can make any number of pools.
const MOST: usize = 2_000;
/// Most characters of a name before its hash.
const READABLE: usize = 60;

#[derive(Debug, thiserror::Error)]
#[error(
    "{0} pools and reservations have no object, and only {MOST} are shown as an UndeclaredRange. `quoratectl pool list` has all pools"
)]
struct TooMany(usize);

impl PartError for TooMany {}

/// An UndeclaredRange.
pub(super) struct Shown {
    uid: String,
    version: Option<String>,
    generation: i64,
    status: Status,
}

impl From<DynamicObject> for Shown {
    fn from(DynamicObject { metadata, data, .. }: DynamicObject) -> Shown {
        Shown {
            uid: metadata.uid.unwrap_or_default(),
            version: metadata.resource_version,
            generation: metadata.generation.unwrap_or_default(),
            status: serde_json::from_value(data["status"].clone()).unwrap_or_default(),
        }
    }
}

impl Facts for Shown {
    fn is_news(&self, _: &Shown) -> bool {
        false
    }
}

/// What an object shows, and what has made that.
type Subject<'a> = (Kind, &'a Key, &'a str);

/// Makes the objects match. `stored` is `None` if Quorate has not answered.
pub(super) async fn show(
    controller: &Controller,
    listed: &Listing<Shown>,
    (stored, declared): (Option<&Stored>, &BTreeSet<(Kind, Key)>),
    with_usage: bool,
) -> Result<()> {
    let mut all = stored.map_or_else(|| as_listed(listed), subjects);
    all.retain(|(kind, key, _)| !declared.contains(&(*kind, (*key).clone())));
    let wanted = BTreeMap::from_iter(all.iter().take(MOST).map(|it| (name_of(it), *it)));
    let pace = &Pace::new(controller, with_usage, listed.values().map(|it| &it.status));
    let names = BTreeSet::from_iter(wanted.keys().chain(listed.keys()));
    let steps = stream::iter(names).map(async |name| {
        let (kubernetes, old) = (&controller.kubernetes, listed.get(name).map(AsRef::as_ref));
        let result = match wanted.get(name) {
            Some(subject) => {
                Box::pin(update(controller, (name, old), *subject, stored, pace)).await
            }
            None => {
                let (api, what) =
                    (UNDECLARED.api(kubernetes), format!("delete {} {name}", UNDECLARED.name));
                kubernetes.request(what, api.delete(name, &DeleteParams::default())).await.map(drop)
            }
        };
        // Another controller was faster.
        result.or_else(|error| if error.is_outdated() { Ok(()) } else { Err(error) })
    });
    steps.buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    if all.len() > MOST { Err(TooMany(all.len()).into()) } else { Ok(()) }
}

/// The pools come first, because they matter more if not all are shown.
fn subjects(stored: &Stored) -> Vec<Subject<'_>> {
    let pools = stored.pools.iter().filter(|(_, pool)| !pool.is_subnet).map(|(key, pool)| {
        let origin = match pool.inline {
            _ if !former_name(pool).is_empty() => "Move",
            _ if !pool.stands_for.is_empty() => "Recovery",
            true => "Network",
            false => "Quoratectl",
        };
        (Kind::Pool, key, origin)
    });
    let reservations = stored.reservations.iter().map(|(key, one)| {
        let origin = match (&one.responder, &one.kept_for) {
            (Some(_), _) => "Probe",
            (None, Some(_)) => "Recovery",
            (None, None) => "Quoratectl",
        };
        (Kind::Reservation, key, origin)
    });
    pools.chain(reservations).collect()
}

fn as_listed(listed: &Listing<Shown>) -> Vec<Subject<'_>> {
    let subjects = listed.iter().filter_map(|(name, shown)| {
        let status = &shown.status;
        let kind = Kind::ALL.into_iter().find(|kind| name.starts_with(kind.noun()))?;
        Some((kind, status.declares.as_ref()?, status.origin.as_deref()?))
    });
    subjects.collect()
}

/// The hash keeps names apart that differ only in what Kubernetes does not allow.
fn name_of((kind, key, _): &Subject<'_>) -> String {
    let full = if key.space == DEFAULT_SPACE { key.name.clone() } else { key.to_string() };
    let plain = full
        .chars()
        .map(|it| if it.is_ascii_alphanumeric() { it.to_ascii_lowercase() } else { '-' });
    let hash = xxh3_64(format!("{}\n{}", key.space, key.name).as_bytes()) >> 40;
    format!("{}-{}-{hash:06x}", kind.noun(), String::from_iter(plain.take(READABLE)))
}

async fn update(
    controller: &Controller,
    (name, old): (&str, Option<&Shown>),
    (kind, key, origin): Subject<'_>,
    stored: Option<&Stored>,
    pace: &Pace<'_>,
) -> crate::Result<()> {
    let kubernetes = &controller.kubernetes;
    let old = match old {
        Some(old) => old,
        None => &UNDECLARED.create(kubernetes, name).await?.into(),
    };
    let mut status = Status {
        declares: Some(key.clone()),
        origin: Some(origin.to_owned()),
        ..old.status.clone()
    };
    if let Some(stored) = stored {
        let reservation = stored.reservations.get(key).filter(|_| kind == Kind::Reservation);
        let device = reservation
            .and_then(|it| it.responder.as_ref())
            .map(|it| format!("device {} has answered a probe", it.mac));
        status.set(
            old.generation,
            Why::Applied,
            &device.or(reservation.map(|it| it.note.clone())).unwrap_or_default(),
        );
    }
    situation::describe(&mut status, (kind, old.generation), stored);
    let Some(status) = pace.due(&old.status, status) else { return Ok(()) };
    UNDECLARED.write_status(kubernetes, (name, old.version.as_deref()), &status).await?;
    controller.health.count("status_written");
    situation::announce(controller, &UNDECLARED.reference(name, &old.uid), &old.status, &status)
        .await;
    Ok(())
}
