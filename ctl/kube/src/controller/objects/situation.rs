//! Whether a pool gives addresses to new pods, as conditions and events.
//!
//! No message has a count or an age, because each change of it is a write.

use ipnet::IpNet;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::EventType;
use quorate_ctl_core::query::placement::{SMALLEST_SHARED, former_name, group_of, placement_of};
use quorate_ctl_core::view::parts::range_name;
use quorate_proto::v1;

use super::delete::first_of;
use super::object::Kind;
use super::status::{Key, Status};
use super::stored::Stored;
use crate::controller::Controller;
use crate::controller::conditions::{Condition, Fact, READY};

const ASSIGNING: &str = "Assigning";
const FULL: &str = "Full";
const OUT_OF_SUBNETS: &str = "OutOfSubnets";
const MOVING: &str = "Moving";
const UNKNOWN: &str = "Unknown";
/// The reason of [`ASSIGNING`] for an object whose pool does not exist. The condition Ready says why.
const NO_POOL: &str = "NoPool";

/// Writes into a status what Quorate has for it. `stored` is `None` if Quorate has not answered.
pub(super) fn describe(
    status: &mut Status,
    (kind, generation): (Kind, i64),
    stored: Option<&Stored>,
) {
    match stored {
        Some(stored) => stored.describe(kind, status),
        None => status.usage = None,
    }
    if kind == Kind::Pool {
        for fact in facts(stored, status.declares.as_ref()) {
            status.common.set(generation, fact);
        }
    }
    status.common.sum_up(word);
    if stored.is_none() && status.common.summary.as_deref() == Some(READY) {
        status.common.summary = Some(UNKNOWN.to_owned());
    }
}

/// The word for the summary, if a condition needs a look.
fn word(condition: &Condition) -> Option<&str> {
    let needs_a_look = match condition.r#type.as_str() {
        READY | ASSIGNING => condition.status != "True" && condition.reason != NO_POOL,
        _ => condition.status == "True",
    };
    needs_a_look.then_some(&condition.reason)
}

fn facts(stored: Option<&Stored>, key: Option<&Key>) -> [Fact; 4] {
    let unknown = |about| Fact::new(about, None, UNKNOWN, "");
    let only = |assigning| [assigning, unknown(FULL), unknown(OUT_OF_SUBNETS), unknown(MOVING)];
    let not_assigning = |reason, message| Fact::new(ASSIGNING, Some(false), reason, message);
    let Some(stored) = stored else {
        return only(Fact::new(
            ASSIGNING,
            None,
            UNKNOWN,
            "Quorate does not answer the controller: see `kubectl describe quoratecluster`",
        ));
    };
    if stored.is_recovering {
        return only(not_assigning(
            "Recovering",
            "Quorate has lost data, and assigns no address until its recovery ends: see `kubectl describe quoratecluster`",
        ));
    }
    let Some((key, pool)) = key.and_then(|key| stored.pools.get_key_value(key)) else {
        return only(not_assigning(NO_POOL, "Quorate has no pool for this object"));
    };
    let full = full(stored, key, pool);
    let assigning = if pool.spec.as_ref().is_some_and(v1::PoolSpec::disabled) {
        not_assigning(
            "Disabled",
            match former_name(pool) {
                "" => "the pool is disabled. `disabled: false` in the spec of a Pool enables it",
                _ => "this is the old network of a pool that has moved. It ends with its last pod",
            },
        )
    } else if is_importing(stored, pool) {
        not_assigning(
            "Importing",
            "an import from another plugin is not complete. If `quoratectl takeover` was interrupted, run it again",
        )
    } else if let Some(why) = full.as_ref().filter(|_| is_full(pool.usage.as_ref())) {
        not_assigning(FULL, why)
    } else if stored.is_in_doubt {
        let why = "a recovery has skipped a node, so pods get only a part of the pool, and only after a probe: see `kubectl describe quoratecluster`";
        Fact::new(ASSIGNING, None, "InDoubt", why)
    } else {
        Fact::new(ASSIGNING, Some(true), ASSIGNING, "the pool assigns addresses")
    };
    let fact = |about, otherwise, message: Option<String>| match message {
        Some(message) => Fact::new(about, Some(true), about, &message),
        None => Fact::new(about, Some(false), otherwise, ""),
    };
    [
        assigning,
        fact(FULL, "HasRoom", full),
        fact(OUT_OF_SUBNETS, "HasRoom", out_of_subnets(pool)),
        fact(MOVING, "InPlace", moving(stored, key)),
    ]
}

/// Addresses in cool-down count as free, because a full pool assigns them.
fn is_full(usage: Option<&v1::PoolUsage>) -> bool {
    usage.is_some_and(|it| it.free == "0" && it.resting == 0)
}

/// Whether it is a parent, and a subnet of it that is not meant to be full has no address left.
pub(super) fn has_full_subnet(pool: &v1::PoolStatus) -> bool {
    pool.subnets.is_some_and(|it| it.addresses >= SMALLEST_SHARED && it.fullest >= it.addresses)
}

fn full(stored: &Stored, key: &Key, pool: &v1::PoolStatus) -> Option<String> {
    let subnet_size =
        pool.subnets.map(|it| it.addresses).or(pool.is_subnet.then_some(pool.capacity));
    if subnet_size.is_some_and(|size| size < SMALLEST_SHARED) {
        return None;
    }
    if is_full(pool.usage.as_ref()) {
        let advice = "all its addresses are in use, are reserved, or wait for stopped pods. Widen the pool, or add a second one";
        return Some(advice.to_owned());
    }
    if has_full_subnet(pool) {
        let subnets = stored
            .pools
            .iter()
            .filter(|(other, it)| other.space == key.space && group_of(it) == key.name);
        let full = subnets
            .filter(|(_, it)| is_full(it.usage.as_ref()))
            .filter_map(|(_, it)| placement_of(it)?.nodes.first());
        return Some(format!(
            "the subnets of these nodes are full: {}. Move pods to other nodes, or add a second pool to the network",
            first_of(full.map(|node| node.name.clone()))
        ));
    }
    let ranges = pool.ranges.iter().filter(|it| is_full(it.usage.as_ref()));
    let ranges = first_of(ranges.map(|it| range_name(&it.network, &it.first, &it.last)));
    (!ranges.is_empty()).then(|| {
        format!("a part that a network asks for is full: {ranges}. Widen that network's range")
    })
}

fn out_of_subnets(pool: &v1::PoolStatus) -> Option<String> {
    let (counts, per_node) = (pool.subnets?, placement_of(pool)?.per_node.as_ref()?);
    let advice = "all its subnets are assigned, so the pods of a further node get no address. Widen the pool, or add a second one";
    (!per_node.declared_only && counts.assigned >= counts.capacity).then(|| advice.to_owned())
}

fn moving(stored: &Stored, key: &Key) -> Option<String> {
    let found = stored.moves.get(key)?;
    let networks = found.networks.join(", ");
    if let Some(name) = &found.enabled {
        return Some(format!(
            "the old network stays while pool {name} is enabled: run `quoratectl pool disable {name} --space {}`",
            key.space
        ));
    }
    Some(match first_of(found.pods.iter().cloned()) {
        none if none.is_empty() => format!(
            "no pod is known in {networks}. That network stays while an object declares it or one of its subnets, or a skipped node has not reported"
        ),
        pods => format!("restart the pods that still have addresses of {networks}: {pods}"),
    })
}

fn is_importing(stored: &Stored, pool: &v1::PoolStatus) -> bool {
    let covers = |import: &v1::Handover, spec: &v1::PoolSpec| {
        let [outer, inner] = [&import.cidr, &spec.cidr].map(|it| it.parse::<IpNet>().ok());
        import.space == spec.space
            && outer.zip(inner).is_some_and(|(outer, inner)| outer.contains(&inner))
    };
    pool.spec.iter().any(|spec| stored.imports.iter().any(|it| covers(it, spec)))
}

/// Makes an event for each of these conditions that begins to need a look, and one when the pool assigns addresses again.
pub(super) async fn announce(
    controller: &Controller,
    about: &ObjectReference,
    before: &Status,
    now: &Status,
) {
    let has_refused =
        before.common.get(ASSIGNING).is_some_and(|it| it.status == "False" && it.reason != NO_POOL);
    for new in now.common.news(&before.common) {
        let type_ = match (new.r#type.as_str(), word(new)) {
            (ASSIGNING, None) if has_refused && new.status == "True" => EventType::Normal,
            (READY, _) | (_, None | Some(UNKNOWN)) | (ASSIGNING, Some(FULL)) => continue,
            (MOVING, _) => EventType::Normal,
            _ => EventType::Warning,
        };
        controller.announce(about, type_, &new.reason, &new.message).await;
    }
}
