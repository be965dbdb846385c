//! One call: tries one replica after the other until one decides it or its deadline passes. This is what `client/`
//! does, without hedging.

use std::collections::HashMap;
use std::time::Duration;

use quorate_proto::reason::{DOMAIN, Effect, Reason};
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;
use rand::Rng;
use tonic::{Code, Request, Response, Status};
use tonic_types::StatusExt;

use super::node::Node;
use crate::event::Moment;
use crate::network::Wire;
use crate::runtime::world;

/// Time limit of one attempt.
const ATTEMPT: Duration = Duration::from_millis(400);
/// If less time than this is left, no further attempt is made.
const LEAST: Duration = Duration::from_millis(5);
/// Longest pause before the second attempt. It doubles with each attempt, up to sixteen times.
const BACK_OFF: Duration = Duration::from_millis(10);

/// Why a call failed.
#[derive(Clone, Debug)]
pub(crate) struct CallError {
    pub reason: Option<Reason>,
    pub effect: Effect,
    pub message: String,
    pub metadata: HashMap<String, String>,
}

impl CallError {
    /// The node's highest epoch that the cluster knows, if the call was refused since its epoch was lower.
    pub(super) fn stale_epoch(&self) -> Option<u64> {
        let stale = self.reason == Some(Reason::StaleEpoch);
        self.metadata.get("epoch").filter(|_| stale)?.parse().ok()
    }

    /// Was the call decided by a majority? A refusal shows that there is one.
    pub(super) fn is_decided(&self) -> bool {
        self.reason.is_some_and(|reason| reason.effect() == Effect::Refused)
    }
}

/// An answer with the header that all of them have.
pub(super) trait Headed {
    fn header(&self) -> Option<&v1::Header>;
}

macro_rules! headed {
    ($($name:ident),*) => {
        $(impl Headed for v1::$name {
            fn header(&self) -> Option<&v1::Header> {
                self.header.as_ref()
            }
        })*
    };
}
headed!(
    AllocateResponse,
    ReleaseResponse,
    AbortResponse,
    CollectResponse,
    ConfirmImportsResponse,
    PublishStatusResponse,
    GetAttachmentResponse,
    ListAttachmentsResponse,
    ReportResponse
);

/// Asks one replica after the other, beginning with the last known leader.
pub(super) async fn call<Q: Clone, A: Headed>(
    node: &Node,
    request: Q,
    deadline: Moment,
    send: impl AsyncFn(&mut IpamClient<Wire>, Request<Q>) -> Result<Response<A>, Status>,
) -> Result<A, CallError> {
    let addresses = node.endpoints();
    let hint = node.files().hint.clone();
    let first = hint.and_then(|hint| addresses.iter().position(|address| *address == hint));
    let mut at = first.unwrap_or_else(|| world::rng(|rng| rng.random_range(0..addresses.len())));
    let (mut unknown, mut last) = (false, None);
    for attempt in 0u32.. {
        let left = Duration::from_nanos(deadline.saturating_sub(world::now()));
        if left < LEAST {
            break;
        }
        let mut message = Request::new(request.clone());
        message.set_timeout(left.min(ATTEMPT));
        let mut client = node.client(&addresses[at]);
        let answer = send(&mut client, message);
        let status = match world::timeout(left.min(ATTEMPT), answer).await {
            Ok(Ok(answer)) => {
                let answer = answer.into_inner();
                let leader = answer.header().map(|header| header.leader_address.clone());
                node.files().hint = leader.filter(|leader| !leader.is_empty());
                return Ok(answer);
            }
            Ok(Err(status)) => status,
            Err(_elapsed) => Status::deadline_exceeded("no answer in time"),
        };
        let failed = classify(&status);
        match failed.effect {
            Effect::Refused => return Err(worst(failed, unknown)),
            Effect::Unknown => unknown = true,
            Effect::NotProposed => {}
        }
        last = Some(failed);
        at = (at + 1) % addresses.len();
        let left = Duration::from_nanos(deadline.saturating_sub(world::now()));
        let longest = (BACK_OFF * (1 << attempt.min(4))).min(left);
        world::sleep(world::rng(|rng| rng.random_range(Duration::ZERO..=longest))).await;
    }
    let failed =
        last.unwrap_or_else(|| classify(&Status::deadline_exceeded("no time left for an attempt")));
    Err(worst(failed, unknown))
}

/// If any attempt may have taken effect, the effect of the whole call is unknown.
fn worst(failed: CallError, unknown: bool) -> CallError {
    let effect = if unknown { Effect::Unknown } else { failed.effect };
    CallError { effect, ..failed }
}

pub(crate) fn classify(status: &Status) -> CallError {
    let info = status.get_details_error_info().filter(|info| info.domain == DOMAIN);
    let reason = info.as_ref().and_then(|info| Reason::parse(&info.reason));
    let effect = match reason {
        Some(reason) => reason.effect(),
        None if is_unconnected(status) => Effect::NotProposed,
        None => match status.code() {
            Code::InvalidArgument | Code::FailedPrecondition | Code::Unimplemented => {
                Effect::Refused
            }
            _ => Effect::Unknown,
        },
    };
    CallError {
        reason,
        effect,
        message: status.message().to_owned(),
        metadata: info.map(|info| info.metadata).unwrap_or_default(),
    }
}

fn is_unconnected(status: &Status) -> bool {
    anyhow::Chain::new(status).any(|cause| cause.is::<tonic::ConnectError>())
}
