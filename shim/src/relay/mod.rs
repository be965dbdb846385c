//! Sends a call through the node's agent, whose connection to the cluster saves a handshake
//! (docs/develop/agent.md#the-relay).
//!
//! The agent is only the first of the endpoints. It gets one attempt, and if that decides nothing, the plugin calls the
//! replicas itself.

pub mod wire;

use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use prost::Message;
use quorate_client::options::HEDGE_AFTER;
use quorate_client::{CallError, Effect, Options};
use quorate_proto::v1;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;

use self::wire::{Answer, Call, Outcome, Request, Socket};
use crate::clock::{Instant, timeout};
use crate::host;
use crate::node::NodeFile;

/// The agent's socket in the plugin's folder.
pub const SOCKET: &str = "relay.sock";
/// Longest wait for the agent's greeting. An agent that hangs costs each call this much.
const GREETING: Duration = Duration::from_millis(50);
/// A call with less time goes to the replicas at once. If a replica hangs, it could not wait for that one twice.
const LEAST_BUDGET: Duration = Duration::from_secs(1);

/// A request that the agent can pass on.
pub trait Relayed: Clone {
    /// Its response.
    type Response: Message + Default;

    /// As a part of a call.
    fn wrap(self) -> Request;
}

macro_rules! relayed {
    ($($variant:ident($request:ident) -> $response:ident;)*) => {$(
        impl Relayed for v1::$request {
            type Response = v1::$response;

            fn wrap(self) -> Request {
                Request::$variant(Box::new(self))
            }
        }
    )*};
}

relayed! {
    Allocate(AllocateRequest) -> AllocateResponse;
    Release(ReleaseRequest) -> ReleaseResponse;
    Abort(AbortRequest) -> AbortResponse;
}

/// The way through the agent, for one run of the plugin.
#[derive(Debug)]
pub struct Relay {
    path: PathBuf,
    greeting: u128,
    /// The longest wait for it.
    patience: Duration,
    /// What all calls of the run have in common.
    common: Call,
    attempts: AtomicU32,
}

impl Relay {
    /// The relay for a plugin that would call the replicas with that node file and these options.
    pub fn new(node: &NodeFile, options: &Options) -> Relay {
        let Options { incarnation, traceparent, tracestate, baggage, .. } = options.clone();
        Relay {
            path: node.state().path().join(SOCKET),
            greeting: wire::greeting(node),
            patience: GREETING,
            common: Call { incarnation, traceparent, tracestate, baggage, ..Call::default() },
            attempts: AtomicU32::new(0),
        }
    }

    /// How many calls were given to the agent.
    pub fn attempts(&self) -> u32 {
        self.attempts.load(Ordering::Relaxed)
    }

    /// Makes a call through the agent. If that fails or is slow, `direct` gets the time that is left.
    ///
    /// # Errors
    /// A refusal of the cluster, or the error of `direct`. Its effect is unknown if that of the agent's attempt is.
    pub async fn call<Q: Relayed, F: Future<Output = Result<Q::Response, CallError>>>(
        &self,
        request: Q,
        budget: Duration,
        direct: impl FnOnce(Q, Duration) -> F,
    ) -> Result<Q::Response, CallError> {
        if budget < LEAST_BUDGET {
            tracing::debug!(?budget, "calling without the agent, because the time limit is short");
            return direct(request, budget).await;
        }
        let deadline = Instant::now() + budget;
        let left = || deadline.saturating_duration_since(Instant::now());
        let greeted = timeout(self.patience, self.greeted()).await;
        let greeted = greeted.unwrap_or_else(|_slow| Err(io::ErrorKind::TimedOut.into()));
        let (socket, call) = match greeted.and_then(|it| Ok((it, self.call_of(&request, left())?)))
        {
            Ok(both) => both,
            Err(error) => {
                tracing::debug!(%error, socket = %self.path.display(), "calling without the agent");
                return direct(request, left()).await;
            }
        };
        self.attempts.fetch_add(1, Ordering::Relaxed);
        let mut relayed = pin!(exchange(socket, call));
        let (result, may_have_effect) =
            match timeout(HEDGE_AFTER.min(budget / 4), &mut relayed).await {
                Ok(Outcome::Decided(result)) => return result,
                Ok(Outcome::Failed { may_have_effect }) => {
                    (direct(request, left()).await, may_have_effect)
                }
                // The cluster may be the slow one. The agent's attempt is then ahead.
                Err(_slow) => tokio::select! {
                    biased;
                    Outcome::Decided(Ok(response)) = relayed => return Ok(response),
                    result = direct(request, left()) => (result, true),
                },
            };
        result.map_err(|error| {
            let effect = if may_have_effect { Effect::Unknown } else { error.effect };
            CallError { effect, attempts: error.attempts.saturating_add(1), ..error }
        })
    }

    /// Connects to an agent that is awake, and that would call as this plugin does. One that hangs gets no call: it could
    /// pass that on much later, so the outcome of each failed call would be unknown.
    async fn greeted(&self) -> io::Result<Box<dyn Socket>> {
        let mut socket = match host::simulated() {
            Some(host) => host.connect_to_agent().ok_or(io::ErrorKind::ConnectionRefused)?,
            None => Box::new(UnixStream::connect(&self.path).await?),
        };
        if socket.read_u128().await? != self.greeting {
            return Err(io::Error::other(
                "the agent has another release, other replicas or another certificate",
            ));
        }
        Ok(socket)
    }

    fn call_of(&self, request: &impl Relayed, budget: Duration) -> io::Result<Call> {
        let budget_us = budget.as_micros().try_into().unwrap_or(u64::MAX);
        let call = Call { budget_us, request: Some(request.clone().wrap()), ..self.common.clone() };
        if call.encoded_len() > wire::MAX_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok(call)
    }
}

async fn exchange<A: Message + Default>(mut socket: Box<dyn Socket>, call: Call) -> Outcome<A> {
    // The agent does nothing with a part of a call.
    if wire::send(&mut socket, &call).await.is_err() {
        return Outcome::Failed { may_have_effect: false };
    }
    let answer = wire::receive::<Answer>(&mut socket).await;
    answer.map_or(Outcome::Failed { may_have_effect: true }, Answer::outcome)
}

#[cfg(test)]
mod tests;
