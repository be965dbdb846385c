//! Formats outcomes and query results.

use std::net::IpAddr;

use quorate_state::outcome::EventKind;
use quorate_state::range::Usable;
use quorate_state::record::{Allocation, Assigned, Cooling, Key};
use quorate_state::types::{AddressKey, Kept, NodeKey};
use quorate_state::{
    AddressUser, Changes, Difference, Done, Full, Hold, NodeSummary, Outcome, Record, Refusal,
    State,
};

pub(super) fn outcome(outcome: &Outcome, changes: &Changes) -> String {
    match outcome {
        Ok(done) => self::done(done, changes),
        Err(refusal) => self::refusal(refusal),
    }
}

fn done(done: &Done, changes: &Changes) -> String {
    match done {
        Done::Allocated { allocation, fresh, .. } => {
            let from: Vec<&str> = changes
                .events
                .iter()
                .filter(|event| event.kind == EventKind::Replaced)
                .map(|event| event.attachment.container_id.as_str())
                .collect();
            let how = match (fresh, from.first()) {
                (false, _) => "has".to_owned(),
                (true, None) => "got".to_owned(),
                (true, Some(container)) => format!("inherited from {container}"),
            };
            let lost = changes.events.iter().filter(|event| event.kind == EventKind::Lost);
            let lost: String = lost
                .map(|event| format!(", lost by {}/{}", event.pod.namespace, event.pod.name))
                .collect();
            format!("{how} {}{lost}", assigned(allocation))
        }
        Done::Released(addresses) if addresses.is_empty() => "released nothing".to_owned(),
        Done::Released(addresses) => format!("released {}", join(addresses)),
        Done::Collected(gone) if gone.is_empty() => "collected nothing".to_owned(),
        Done::Collected(gone) => format!("collected {}", join(gone)),
        Done::Retired(gone) if gone.is_empty() => "retired, held nothing".to_owned(),
        Done::Retired(gone) => format!("retired, held {}", join(gone)),
        Done::Accepted(count) => format!("accepted {count}"),
        Done::Pool(pool) => format!("pool {} of {}", pool.spec.key, pool.spec.cidr),
        Done::Labelled(None) => "labels unknown".to_owned(),
        Done::Labelled(Some(labels)) => format!("labels {labels:?}"),
        Done::SubnetsReleased(all) => {
            format!("subnets released: [{}]", join(all.iter().map(|it| &it.name)))
        }
        Done::PoolDeleted => "pool deleted".to_owned(),
        Done::Reservation(r) => {
            let whom = r.spec.identity.as_deref().unwrap_or("nobody");
            format!("reserved {}-{} for {whom}", r.spec.first, r.spec.last)
        }
        Done::ReservationDeleted => "reservation deleted".to_owned(),
        Done::Declared(plan) => {
            let kept =
                plan.kept.iter().map(|(object, reason)| format!("; kept {object}: {reason}"));
            plan.to_string() + &kept.collect::<String>()
        }
        Done::Handover(Some(handover)) => format!("handover of {}", handover.spec.cidr),
        Done::Handover(None) => "handover ended".to_owned(),
        Done::Imported(results) => join(results.iter().map(|result| match &result.conflict {
            Some(conflict) => conflict.to_string(),
            None => if result.is_added { "imported" } else { "known" }.to_owned(),
        })),
        Done::Confirmed(all) if all.is_empty() => "confirmed nothing".to_owned(),
        Done::Confirmed(all) => format!("confirmed {}", join(all.iter().map(assigned))),
        Done::Noted | Done::AccessChanged => String::new(),
        Done::Enrolled { serial } => format!("serial {serial}"),
        Done::Initialized => "initialized".to_owned(),
        Done::Reported { waits: false } => "reported".to_owned(),
        Done::Reported { waits: true } => "reported, waits".to_owned(),
        Done::Skipped => "skipped".to_owned(),
        Done::Recovering => "recovering".to_owned(),
        Done::Recovered => "recovered".to_owned(),
        Done::Version(version) => format!("version {version}"),
    }
}

fn assigned(allocation: &Allocation) -> String {
    let one = |assigned: &Assigned| {
        let gateway = assigned.gateway.map(|gateway| format!(" gw {gateway}")).unwrap_or_default();
        let routes = assigned.routes.iter().filter(|route| route.gw.is_empty());
        let routes: String = routes.map(|route| format!(" to {}", route.dst)).collect();
        format!("{}{gateway}{routes}", assigned.address)
    };
    let kept = allocation.kept().map(|held| format!("{} {}", keeps(held), held.address.addr()));
    join(allocation.own().map(one).chain(kept))
}

fn keeps(held: &Assigned) -> &'static str {
    if held.kept == Some(Kept::Spare) { "keeps spare" } else { "keeps" }
}

pub(super) fn duplicates(all: impl Iterator<Item = (AddressKey, Vec<AddressUser>)>) -> String {
    let one = |(place, users): (AddressKey, Vec<AddressUser>)| {
        let doubt =
            |it: &AddressUser| if it.is_only_in_backup { " (only in the backup)" } else { "" };
        let users = users.iter().map(|user| format!("{}{}", user.attachment, doubt(user)));
        format!("{} is used by {}", place.address, join(users))
    };
    lines(all.map(one).collect(), "no duplicates")
}

/// The name of the error in the code, and its text.
fn refusal(refusal: &Refusal) -> String {
    let kind: String =
        format!("{refusal:?}").chars().take_while(|c| c.is_ascii_alphanumeric()).collect();
    format!("{kind}: {refusal}")
}

pub(super) fn join<T: ToString>(all: impl IntoIterator<Item = T>) -> String {
    all.into_iter().map(|one| one.to_string()).collect::<Vec<_>>().join(", ")
}

pub(super) fn range(range: Result<Usable, Refusal>) -> String {
    match range {
        Ok(usable) => format!("{} .. {}", usable.first, usable.last),
        Err(refused) => refusal(&refused),
    }
}

/// Slots without a free address.
pub(super) fn full(full: &[Full]) -> String {
    let one = |full: &Full| {
        let Full { slot, pools, allocated, capacity } = full;
        format!("slot {slot} is full: {}, {allocated} of {capacity} used", join(pools))
    };
    lines(full.iter().map(one).collect(), "all slots have a free address")
}

pub(super) fn nodes(state: &State) -> String {
    let one = |node: NodeSummary| {
        let machines = node.machines.iter().map(|(id, count)| format!("{count} of {id:?}"));
        let machines: Vec<String> = machines.collect();
        let holds = if machines.is_empty() { "nothing".to_owned() } else { machines.join(", ") };
        let report_status = node
            .report_status
            .map(|report_status| format!(", {report_status:?}"))
            .unwrap_or_default();
        format!("{} epoch {}: {holds}{report_status}", node.key, node.epoch)
    };
    lines(state.nodes(None).map(one).collect(), "no nodes")
}

pub(super) fn differences(differences: &[Difference]) -> String {
    let one = |difference: &Difference| {
        let place = &difference.place;
        match &difference.holder {
            Some(holder) => format!("{} of {}: held by {holder}", place.address, place.space),
            None => format!("{} of {}: held by nobody", place.address, place.space),
        }
    };
    lines(differences.iter().map(one).collect(), "no differences")
}

pub(super) fn lines(lines: Vec<String>, none: &str) -> String {
    if lines.is_empty() { none.to_owned() } else { lines.join("\n") }
}

pub(super) fn pools(state: &State) -> String {
    let pools = state.pools(None, None).map(|pool| {
        let key = &pool.spec.key;
        let counters = state.counters(key).unwrap_or_default();
        let found = match pool.foreign_wall_ms {
            0 => String::new(),
            ms => format!(", another plugin found at {} s", ms / 1_000),
        };
        format!(
            "{key} {}{}: {} of {} used, {} cooling{found}",
            pool.spec.cidr,
            if pool.inline { " inline" } else { "" },
            counters.allocated,
            counters.capacity,
            counters.cooling,
        )
    });
    lines(pools.collect(), "no pools")
}

pub(super) fn stand_ins(state: &State) -> String {
    let all = state.pools(None, None);
    let all =
        all.filter_map(|it| Some(format!("{} for {:?}", it.spec.key, it.stands_for.as_ref()?)));
    lines(all.collect(), "no stand-ins")
}

pub(super) fn ranges(state: &State) -> String {
    let ranges =
        state.pools(None, None).flat_map(|pool| state.ranges(&pool.spec.key)).map(|range| {
            let quorate_state::RangeUsage { network, first, last, usage } = range;
            format!("{network} {first}-{last}: {} of {} used", usage.used, usage.capacity)
        });
    lines(ranges.collect(), "no ranges")
}

pub(super) fn owners(state: &State, space: &str) -> String {
    let from_v4 = state.owners_from(space, IpAddr::from([0, 0, 0, 0]));
    let owners = from_v4.map(|(address, owner)| {
        let origin =
            if owner.is_foreign() { format!(" {:?}", owner.origin) } else { String::new() };
        let kept = owner.kept().find(|held| held.is(space, address));
        let kept = kept.map(|held| format!(" {}", keeps(held))).unwrap_or_default();
        format!("{address} {}{origin}{kept}", owner.attachment)
    });
    lines(owners.collect(), "nobody")
}

pub(super) fn fences(state: &State) -> String {
    let fences = state.records().filter_map(|record| match record {
        (Key::Fence(key), Record::Fence(fence)) => {
            let left = fence.until.0.saturating_sub(state.clock().0) / 1_000_000_000;
            Some(format!("{key} at {} for {left} s", fence.stamp))
        }
        _ => None,
    });
    lines(fences.collect(), "no fences")
}

pub(super) fn node(state: &State, key: &NodeKey) -> String {
    match state.node(key) {
        Some(node) => format!("epoch {}, floor {}", node.epoch, node.floor),
        None => "unknown".to_owned(),
    }
}

pub(super) fn address(state: &State, space: &str, address: IpAddr) -> String {
    let left_s =
        |cooling: &Cooling| cooling.until.0.saturating_sub(state.clock().0) / 1_000_000_000;
    match state.hold(space, address) {
        None => "free".to_owned(),
        Some(Hold::Owned(owner)) => format!("held by {}", owner.attachment),
        Some(Hold::Cooling(cooling)) => {
            format!("cools down for {} s after {}", left_s(&cooling), cooling.attachment)
        }
        Some(Hold::Waiting { cooling, identity }) if cooling.until.0 == u64::MAX => {
            format!("waits without an end for {identity}")
        }
        Some(Hold::Waiting { cooling, identity }) => {
            format!("waits {} h for {identity}", left_s(&cooling) / 3_600)
        }
        Some(Hold::Conflict(_)) => "reserved for a conflict".to_owned(),
        Some(Hold::Reserved(r)) => {
            format!("reserved for {}", r.spec.identity.as_deref().unwrap_or("nobody"))
        }
        Some(Hold::Router) => "gateway".to_owned(),
        Some(other) => other.to_string(),
    }
}
