//! The request and the response of `ApplyPools`.

use prost::Message;
use std::collections::BTreeSet;

use quorate_proto::limits::{MAX_DECLARED_POOLS, MAX_DECLARED_RESERVATIONS};
use quorate_proto::v1;
use quorate_state::command::{Declaration, PoolSpec};
use quorate_state::plan::Plan;

use super::{Malformed, command, parse, view};

/// Most bytes of the lists in a response. gRPC clients accept 4 MiB by default, also a replica that forwards the call.
const MAX_LISTED_BYTES: usize = 3 << 20;

/// Declared pools and reservations.
pub fn declaration(request: &v1::ApplyPoolsRequest) -> Result<Declaration, Malformed> {
    parse::bounded("pools", &request.pools, MAX_DECLARED_POOLS)?;
    parse::bounded("reservations", &request.reservations, MAX_DECLARED_RESERVATIONS)?;
    let pools = request.pools.iter().map(|pool| {
        command::declared_pool(pool).map_err(|error| inside("pools", &pool.name, error))
    });
    let reservations = request.reservations.iter().map(|one| {
        command::reservation_spec(one).map_err(|error| inside("reservations", &one.first, error))
    });
    let if_diff = match request.if_diff.as_str() {
        "" => None,
        id => Some(u64::from_str_radix(id, 16).map_err(|_not_a_number| {
            Malformed::new("if_diff", id, "is not the id of a diff; copy it from a dry run")
        })?),
    };
    Ok(Declaration {
        pools: pools.collect::<Result<_, Malformed>>()?,
        reservations: reservations.collect::<Result<_, _>>()?,
        prune: request.prune,
        if_diff,
    })
}

/// Adds the object to an error. People find it in their files by its name, not by its position in the request.
pub(crate) fn inside(list: &str, name: &str, error: Malformed) -> Malformed {
    let field = error.field.trim_start_matches("spec.").trim_start_matches("reservation.");
    Malformed { field: format!("{list}[{name:.100}].{field}"), ..error }
}

/// A plan, without a header. `left_outside` counts the addresses that the change of a pool leaves outside it.
pub fn diff(
    plan: &Plan,
    left_outside: impl Fn(&PoolSpec, &PoolSpec) -> u64,
    has_stored_parent: impl Fn(&PoolSpec) -> bool,
) -> v1::ApplyPoolsResponse {
    let all = plan.pools.iter().filter_map(|it| it.after().or(it.before().map(|old| &old.spec)));
    let parents: BTreeSet<_> = all
        .filter(|it| it.placement.per_node.is_some())
        .map(|it| (&it.key.space, &it.key.name))
        .collect();
    let shown = |spec: &PoolSpec| {
        let is_subnet =
            parents.contains(&(&spec.key.space, &spec.placement.group)) || has_stored_parent(spec);
        // A subnet has the cool-down of its parent.
        let cool_down_ms = (!is_subnet).then_some(spec.cool_down_ms);
        v1::PoolSpec { cool_down_ms, ..view::pool_spec(spec) }
    };
    // The addresses of a pool that moves go to its remainder.
    let moving =
        BTreeSet::from_iter(plan.moves.iter().flat_map(|(pool, remainder)| [pool, remainder]));
    let pools = plan.pools.iter().map(|change| {
        let (before, after) = (change.before().map(|old| &old.spec), change.after());
        v1::PoolChange {
            before: before.map(shown),
            after: after.map(shown),
            left_outside: before
                .zip(after)
                .filter(|_| !moving.contains(change.key()))
                .map_or(0, |(before, after)| left_outside(before, after)),
        }
    });
    let reservations = plan.reservations.iter().map(|change| v1::ReservationChange {
        before: change.before().map(view::reservation),
        after: change.after().map(view::reservation_spec),
    });
    let kept = plan.kept.iter().map(|(object, reason)| v1::KeptObject {
        object: object.clone(),
        reason: (*reason).to_owned(),
    });
    let [created, changed, deleted] = plan.counts();
    let mut room = Room { bytes: MAX_LISTED_BYTES, omitted: 0 };
    v1::ApplyPoolsResponse {
        header: None,
        diff: format!("{:016x}", plan.id()),
        pools: pools.filter(|entry| room.takes(entry)).collect(),
        reservations: reservations.filter(|entry| room.takes(entry)).collect(),
        kept: kept.filter(|entry| room.takes(entry)).collect(),
        omitted: room.omitted,
        created,
        changed,
        deleted,
        unchanged: plan.unchanged,
    }
}

/// What is left of a response.
struct Room {
    bytes: usize,
    omitted: u64,
}

impl Room {
    fn takes(&mut self, entry: &impl Message) -> bool {
        self.bytes = self.bytes.saturating_sub(entry.encoded_len());
        self.omitted += u64::from(self.bytes == 0);
        self.bytes > 0
    }
}
