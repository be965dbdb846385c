//! The pools and reservations that Quorate has.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Reason;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::query::placement::{placement_of, subnets};
use quorate_ctl_core::query::{self, spaces};
use quorate_netconf::addresses::Span;
use quorate_proto::v1;

use super::moves::{self, Move};
use super::object::{Kind, Object};
use super::situation::has_full_subnet;
use super::status::{Key, Status, Usage};
use crate::controller::Controller;

/// One reading.
pub(super) struct Stored {
    pub(super) is_recovering: bool,
    /// A recovery has skipped a node that may use any address.
    pub(super) is_in_doubt: bool,
    /// Revisions of different incarnations cannot be compared.
    incarnation: String,
    pub(super) pools: BTreeMap<Key, v1::PoolStatus>,
    pub(super) reservations: BTreeMap<Key, v1::Reservation>,
    /// The reservations that lie in no pool.
    pub(super) outside: BTreeSet<Key>,
    /// The pools whose old networks are still there.
    pub(super) moves: BTreeMap<Key, Move>,
    /// The handovers in which no address is assigned.
    pub(super) imports: Vec<v1::Handover>,
}

/// Changes whenever a pool or reservation does.
pub(super) type Version = (String, Option<v1::Revision>);

impl Stored {
    /// Leaves out the subnets, of which there are thousands, unless an object is one, or one is full.
    pub(super) async fn read(controller: &Controller, objects: &[&Object]) -> Result<Stored> {
        let (session, standing) = (&controller.session, controller.standing().await?);
        let reservations = query::reservations(session, "", true).await?.into_iter();
        let reservations = reservations
            .map(|one| (Key { space: one.space.clone(), name: one.first.clone() }, one))
            .collect();
        let with_key = |pool: v1::PoolStatus| {
            let spec = pool.spec.as_ref()?;
            Some((Key { space: spec.space.clone(), name: spec.name.clone() }, pool))
        };
        let pools = spaces::pools(session, "", session.budget()).await?;
        let outside = outside(&reservations, &pools);
        let mut pools: BTreeMap<_, _> = pools.into_iter().filter_map(with_key).collect();
        let is_parent = |pool| placement_of(pool).is_some_and(|it| it.per_node.is_some());
        let bound = objects.iter().filter(|object| object.kind == Kind::Pool);
        let mut bound = bound.filter_map(|object| object.status.declares.as_ref());
        if bound.any(|key| !pools.contains_key(key)) && pools.values().any(is_parent)
            || pools.values().any(has_full_subnet)
        {
            pools.extend(
                subnets(session, Default::default()).await?.into_iter().filter_map(with_key),
            );
        }
        let incarnation = standing.header.unwrap_or_default().incarnation;
        let moves = moves::read(controller, &pools).await?;
        let mut imports = match query::handovers(session).await {
            // Replicas of 0.4.0 do not show them to a controller.
            Err(error) if error.reason() == Some(Reason::PermissionDenied) => Vec::new(),
            all => all?,
        };
        imports.retain(|it| it.importing);
        Ok(Stored {
            is_recovering: standing.recovering,
            is_in_doubt: *controller.is_in_doubt.borrow() == Some(true),
            incarnation,
            pools,
            reservations,
            outside,
            moves,
            imports,
        })
    }

    /// `None` if Quorate does not have it.
    pub(super) fn version(&self, kind: Kind, key: &Key) -> Option<Version> {
        let revision = match kind {
            Kind::Pool => self.pools.get(key)?.updated,
            Kind::Reservation => self.reservations.get(key)?.revision,
        };
        Some((self.incarnation.clone(), revision))
    }

    /// Writes into a status what Quorate has for it.
    pub(super) fn describe(&self, kind: Kind, status: &mut Status) {
        let key = status.declares.as_ref();
        let pool = key.and_then(|key| self.pools.get(key)).filter(|_| kind == Kind::Pool);
        let spec = pool.and_then(|pool| pool.spec.as_ref());
        let moving = pool.and(key).and_then(|key| self.moves.get(key));
        let old = moving.map(|it| format!(", from {}", it.networks.join(", "))).unwrap_or_default();
        status.range = match kind {
            Kind::Pool => spec.map(|it| range_of_pool(it) + &old),
            Kind::Reservation => key.and_then(|key| self.reservations.get(key)).map(|one| {
                if one.first == one.last {
                    one.first.clone()
                } else {
                    format!("{}-{}", one.first, one.last)
                }
            }),
        };
        status.usage = pool.filter(|_| !self.is_recovering).and_then(Usage::of);
        status.usage.iter_mut().zip(moving).for_each(|(usage, old)| usage.used += old.used);
        status.pods_to_restart = moving.map(|it| it.pods.clone()).filter(|it| !it.is_empty());
        // It outlasts a missing pool, which is then created as it was.
        status.disabled = spec.map(v1::PoolSpec::disabled).or(key.and(status.disabled));
        status.changed_by = pool.map(|pool| pool.changed_by.clone()).filter(|it| !it.is_empty());
    }
}

fn outside(
    reservations: &BTreeMap<Key, v1::Reservation>,
    pools: &[v1::PoolStatus],
) -> BTreeSet<Key> {
    let covered = spaces::Covered::by(pools);
    let span = |one: &v1::Reservation| {
        Some(Span { first: one.first.parse().ok()?, last: one.last.parse().ok()? })
    };
    let is_outside =
        |one: &v1::Reservation| span(one).is_some_and(|span| !covered.has(&one.space, span));
    reservations.iter().filter(|(_, one)| is_outside(one)).map(|(key, _)| key.clone()).collect()
}

/// The network, or the bounds if there are any.
fn range_of_pool(pool: &v1::PoolSpec) -> String {
    match (pool.first.as_str(), pool.last.as_str()) {
        ("", "") => pool.cidr.clone(),
        (first, "") => format!("{} from {first}", pool.cidr),
        ("", last) => format!("{} up to {last}", pool.cidr),
        (first, last) => format!("{first}-{last}"),
    }
}
