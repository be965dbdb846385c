//! One call: tries one replica after the other until one decides it or its deadline passes. This takes the place of
//! `quorate-client`, which needs sockets. It does not hedge.

use std::time::Duration;

use quorate_client::{CallError, Effect, Reason, classify};
use quorate_proto::reason::DOMAIN;
use quorate_proto::v1;
use rand::RngExt;
use tonic::Status;
use tonic_types::StatusExt;

use super::{Node, SPEED};
use crate::network::Wire;
use crate::runtime::world;

/// Time limit of one attempt.
const ATTEMPT: Duration = Duration::from_millis(400);
/// If less time than this is left, no further attempt is made.
const LEAST: Duration = Duration::from_millis(1);
/// Longest pause before the second attempt. It doubles with each attempt, up to sixteen times.
const BACK_OFF: Duration = Duration::from_millis(10);

/// Asks one replica after the other, beginning with the last known leader. A single attempt is the agent's, and goes to
/// any replica. `budget` is by the node's clock. `attempt` gets a connection and its time limit.
pub(super) async fn call<A, F: Future<Output = Result<A, Status>>>(
    node: &Node,
    (budget, max_attempts): (Duration, Option<u32>),
    attempt: impl Fn(Wire, Duration) -> F,
    header: fn(&A) -> &Option<v1::Header>,
) -> Result<A, CallError> {
    let (cluster, deadline) = (node.cluster(), world::after(budget / SPEED));
    let left = || Duration::from_nanos(deadline.saturating_sub(world::now()));
    let leader =
        (0..cluster.size()).find(|seat| node.state().leader_hint == Some(cluster.address(*seat)));
    let first = leader
        .filter(|_| max_attempts.is_none())
        .unwrap_or_else(|| world::rng(|rng| rng.random_range(0..cluster.size())));
    let mut failed = CallError {
        effect: Effect::NotProposed,
        ..error_of(&Status::deadline_exceeded("no time left"))
    };
    let mut is_unknown = false;
    for turn in (0_usize..).take_while(|_| left() >= LEAST) {
        let address = cluster.address((first + turn) % cluster.size());
        let (wire, limit) =
            (cluster.net().channel(world::current(), &node.name(), &address), left().min(ATTEMPT));
        failed = error_of(&match world::timeout(limit, attempt(wire, limit)).await {
            Ok(Ok(answer)) => {
                node.state().leader_hint =
                    header(&answer).as_ref().map(|it| it.leader_address.clone());
                return Ok(answer);
            }
            Ok(Err(status)) => status,
            Err(_elapsed) => Status::deadline_exceeded("no answer in time"),
        });
        failed.endpoint = address;
        match failed.effect {
            Effect::Refused => break,
            Effect::Unknown => is_unknown = true,
            Effect::NotProposed => {}
        }
        if max_attempts.is_some_and(|most| turn + 1 >= most as usize) {
            break;
        }
        let longest = (BACK_OFF * (1 << turn.min(4))).min(left());
        world::sleep(world::rng(|rng| rng.random_range(Duration::ZERO..=longest))).await;
    }
    // An earlier attempt may still take effect.
    Err(CallError { effect: if is_unknown { Effect::Unknown } else { failed.effect }, ..failed })
}

/// The error of a call that changes nothing, and so has no unknown outcome.
pub(super) fn of_read(error: CallError) -> CallError {
    let is_refused = classify::effect_of(error.code, error.reason) == Effect::Refused;
    CallError { effect: if is_refused { Effect::Refused } else { Effect::NotProposed }, ..error }
}

pub(super) fn error_of(status: &Status) -> CallError {
    let info = status.get_details_error_info().filter(|info| info.domain == DOMAIN);
    let reason = info.as_ref().and_then(|info| Reason::parse(&info.reason));
    let is_unconnected = anyhow::Chain::new(status).any(|cause| cause.is::<tonic::ConnectError>());
    CallError {
        code: status.code(),
        reason,
        message: status.message().to_owned(),
        metadata: info.into_iter().flat_map(|info| info.metadata).collect(),
        attempts: 1,
        effect: if is_unconnected {
            Effect::NotProposed
        } else {
            classify::effect_of(status.code(), reason)
        },
        endpoint: "a replica".to_owned(),
    }
}
