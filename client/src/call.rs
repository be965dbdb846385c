//! The retry policy: attempts, back-off and hedging within one time budget.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_proto::reason::Effect;
use rand::RngExt as _;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::{Code, Request, Status};

use crate::classify::FailedAttempt;
use crate::client::Shared;
use crate::connect::ConnectError;
use crate::endpoint::Endpoint;
use crate::error::CallError;
use crate::options::CONNECT_TIMEOUT;
use crate::protocol::{self, Protocol};
use crate::route::Route;
use crate::rpc::{Repeat, Rpc};
use crate::transport::Connection;

/// Back-off before the first retry. It doubles with each further one.
const BACK_OFF_START: Duration = Duration::from_millis(10);
/// Longest back-off. Shorter than a fail-over (0.5 to 0.7 s), so that the new leader is found soon.
const BACK_OFF_CAP: Duration = Duration::from_millis(250);
/// The same for long-lived clients. Thousands of them could otherwise keep a busy replica from recovering.
const PATIENT_BACK_OFF_CAP: Duration = Duration::from_secs(2);
/// They also ask a second replica only after this share of a call's budget. If all call at once, the leader answers late,
/// and would get each call twice.
const PATIENT_HEDGE_SHARE: u32 = 4;
/// Least time for another attempt. With less, an answer is unlikely, and the attempt would only
/// make the outcome unknown.
const LEAST_TIME: Duration = Duration::from_millis(5);
/// Most attempts of one call at the same time.
const MAX_IN_FLIGHT: usize = 2;

/// Settings that differ between calls.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Policy {
    pub(crate) max_attempts: Option<u32>,
    pub(crate) hedge_after: Option<Duration>,
}

/// Calls any replica, with the client's options.
pub(crate) async fn any<R: Rpc>(
    shared: &Shared,
    request: R,
    budget: Duration,
) -> Result<R::Response, CallError> {
    let options = &shared.options;
    let home = shared.home.as_ref().and_then(|home| home.get(&options.endpoints));
    let mut only_attempt =
        OnlyAttempt { shared, undecided: home.clone().filter(|_| options.max_attempts == Some(1)) };
    let route = Route::new(&options.endpoints, home.or_else(|| shared.hint.leader()));
    let patience =
        if shared.home.is_some() { budget / PATIENT_HEDGE_SHARE } else { Duration::ZERO };
    let hedge_after = options.hedge_after.map(|after| after.max(patience));
    let policy = Policy { max_attempts: options.max_attempts, hedge_after };
    let answer = run(shared, request, budget, route, policy).await;
    if answer.as_ref().err().is_none_or(|error| error.effect == Effect::Refused) {
        only_attempt.undecided = None;
    }
    if let Ok((_, response)) = &answer {
        shared.hint.learn(R::header(response), &options.endpoints);
    }
    if let Some(home) = &shared.home {
        shared.connections.keep_only(match &answer {
            Ok((by, _)) => home.answered(by.clone()),
            Err(error) => home.failed(error),
        });
    }
    answer.map(|(_, response)| response)
}

/// A call with a single attempt cannot turn to another replica. So if it fails or is cancelled, the next call does.
struct OnlyAttempt<'a> {
    shared: &'a Shared,
    /// The home of a long-lived client, until it has decided the call.
    undecided: Option<Endpoint>,
}

impl Drop for OnlyAttempt<'_> {
    fn drop(&mut self) {
        if let (Some(home), Some(asked)) = (&self.shared.home, &self.undecided) {
            self.shared.connections.keep_only(home.leave_if(|home| home == asked));
        }
    }
}

/// Calls the replicas of a route. Returns the response with the replica that sent it.
pub(crate) async fn run<R: Rpc>(
    shared: &Shared,
    mut request: R,
    budget: Duration,
    route: Route,
    policy: Policy,
) -> Result<(Endpoint, R::Response), CallError> {
    sign(&mut request, &shared.options.incarnation);
    // A budget that overflows the clock is cut to a day.
    let now = Instant::now();
    let deadline = now.checked_add(budget).unwrap_or_else(|| now + Duration::from_secs(86_400));
    let progress = Progress::default();
    let mut call = Call {
        shared,
        deadline,
        budget,
        policy,
        repeat: R::REPEAT,
        route,
        asked: Vec::new(),
        unusable: Vec::new(),
        attempts: 0,
        waits: 0,
        progress: &progress,
        last: None,
    };
    // The outer limit, whatever the attempts do.
    match timeout_at(deadline, call.drive(&request)).await {
        Ok(result) => result,
        Err(_elapsed) => Err(call.out_of_time()),
    }
}

/// Sets the version of this build and the pinned incarnation in the request.
fn sign<R: Rpc>(request: &mut R, incarnation: &str) {
    if let Some(caller) = request.caller() {
        let caller = caller.get_or_insert_default();
        env!("CARGO_PKG_VERSION").clone_into(&mut caller.version);
        if caller.incarnation.is_empty() {
            incarnation.clone_into(&mut caller.incarnation);
        }
    }
}

/// Counters over all attempts of one call.
#[derive(Debug, Default)]
struct Progress {
    /// Requests that were sent and may have been proposed.
    unresolved: AtomicU32,
    /// Requests that were sent and have no answer yet.
    in_flight: AtomicUsize,
}

/// A call in progress.
struct Call<'a> {
    shared: &'a Shared,
    deadline: Instant,
    budget: Duration,
    policy: Policy,
    repeat: Repeat,
    route: Route,
    /// Replicas that have an attempt in progress.
    asked: Vec<Endpoint>,
    attempts: u32,
    /// Number of retries that had to wait. The back-off grows with it.
    waits: u32,
    /// Replicas that can never answer, for example because one side refuses the other's
    /// certificate.
    unusable: Vec<Endpoint>,
    progress: &'a Progress,
    /// The most informative failure so far: the last one with a reason, or else the last permanent
    /// one, or else the last.
    last: Option<(Endpoint, FailedAttempt)>,
}

impl<'a> Call<'a> {
    /// Starts attempts until one decides the call, or no more are allowed.
    async fn drive<R: Rpc>(&mut self, request: &R) -> Result<(Endpoint, R::Response), CallError> {
        let mut flights = FuturesUnordered::new();
        flights.push(self.launch(request));
        let mut next = self.hedge_at::<R>();
        let mut unreached = self.unreached_at();
        loop {
            tokio::select! {
                Some((endpoint, result)) = flights.next() => {
                    let failure = match result {
                        Ok(Some(response)) => return Ok((endpoint, response)),
                        // The connection was made, but another replica has got the request
                        // meanwhile.
                        Ok(None) => {
                            self.asked.retain(|asked| *asked != endpoint);
                            continue;
                        }
                        Err(failure) => failure,
                    };
                    self.asked.retain(|asked| *asked != endpoint);
                    if failure.permanent && !self.unusable.contains(&endpoint) {
                        self.unusable.push(endpoint.clone());
                    }
                    tracing::debug!(%endpoint, ?failure, "attempt failed");
                    if ends::<R>(failure.effect) || !self.route.has_other_than(&self.unusable) {
                        return Err(self.decided(&endpoint, failure));
                    }
                    next = self.repeat_at(&failure, next);
                    self.remember(endpoint, failure);
                }
                () = sleep_until(next.unwrap_or(self.deadline)), if next.is_some() => {
                    flights.push(self.launch(request));
                    next = self.hedge_at::<R>();
                    unreached = self.unreached_at();
                }
                () = sleep_until(unreached.unwrap_or(self.deadline)), if unreached.is_some() => {
                    unreached = None;
                    let none_sent = self.progress.in_flight.load(Ordering::Relaxed) == 0;
                    if none_sent && !self.asked.is_empty() && self.may_attempt() {
                        flights.push(self.launch(request));
                        unreached = self.unreached_at();
                    }
                }
                // No attempt is in progress, and no more are allowed.
                else => return Err(self.given_up()),
            }
        }
    }

    fn launch<R: Rpc>(
        &mut self,
        request: &R,
    ) -> impl Future<Output = (Endpoint, Result<Option<R::Response>, FailedAttempt>)> + use<'a, R>
    {
        let endpoint = self.route.advance(&self.asked);
        self.attempts = self.attempts.saturating_add(1);
        self.shared.attempts.fetch_add(1, Ordering::Relaxed);
        self.asked.push(endpoint.clone());
        let (shared, progress, deadline) = (self.shared, self.progress, self.deadline);
        let request = request.clone();
        async move {
            let result = attempt(shared, progress, &endpoint, request, deadline).await;
            (endpoint, result)
        }
    }

    /// When a second replica gets the request too, if there is no answer by then.
    fn hedge_at<R: Rpc>(&self) -> Option<Instant> {
        let allowed = is_hedged::<R>()
            && self.may_attempt()
            && self.asked.len() < MAX_IN_FLIGHT
            && self.route.has_other_than(&self.asked);
        Instant::now().checked_add(self.policy.hedge_after.filter(|_| allowed)?)
    }

    /// When to connect to another replica as well, if there is no connection yet. Applies only if
    /// connecting may take longer than usual. The first replica that is reached gets the request.
    fn unreached_at(&self) -> Option<Instant> {
        let allowed = self.shared.options.connect_timeout > CONNECT_TIMEOUT
            && self.may_attempt()
            && self.route.has_other_than(&self.asked);
        Instant::now().checked_add(CONNECT_TIMEOUT).filter(|_| allowed)
    }

    /// When the next attempt starts after this failure: at once if the replica was unreachable and
    /// another one has not been tried, or else after a back-off.
    fn repeat_at(&mut self, failure: &FailedAttempt, planned: Option<Instant>) -> Option<Instant> {
        if !self.may_attempt() {
            return None;
        }
        let now = Instant::now();
        let at = if failure.reason.is_none() && self.route.has_untried() {
            now
        } else {
            self.waits = self.waits.saturating_add(1);
            let cap = if self.shared.home.is_some() { PATIENT_BACK_OFF_CAP } else { BACK_OFF_CAP };
            now + back_off(self.waits, cap)
        };
        if at + LEAST_TIME > self.deadline {
            return planned;
        }
        Some(planned.map_or(at, |planned| planned.min(at)))
    }

    fn may_attempt(&self) -> bool {
        self.policy.max_attempts.is_none_or(|most| self.attempts < most)
    }

    fn remember(&mut self, endpoint: Endpoint, failure: FailedAttempt) {
        // A permanent failure, such as a refused certificate, tells more than an unreachable
        // replica.
        let weight = |failure: &FailedAttempt| (failure.reason.is_some(), failure.permanent);
        if self.last.as_ref().is_none_or(|(_, last)| weight(&failure) >= weight(last)) {
            self.last = Some((endpoint, failure));
        }
    }

    /// The effect of the whole call, if the last failure proves `effect` for its own attempt.
    fn effect(&self, effect: Effect) -> Effect {
        match (self.repeat, effect) {
            (Repeat::Read, Effect::NotProposed | Effect::Unknown) => Effect::NotProposed,
            (Repeat::Read, Effect::Refused) => Effect::Refused,
            (_, _) if self.unresolved() => Effect::Unknown,
            (Repeat::Idempotent | Repeat::Patient | Repeat::Once, effect) => effect,
        }
    }

    /// Whether a request was sent that may have been proposed.
    fn unresolved(&self) -> bool {
        self.progress.unresolved.load(Ordering::Relaxed) > 0
    }

    /// The error of a call that was decided by an answer.
    fn decided(&self, endpoint: &Endpoint, failure: FailedAttempt) -> CallError {
        CallError {
            code: failure.code,
            reason: failure.reason,
            message: failure.message,
            metadata: failure.metadata,
            attempts: self.attempts,
            effect: self.effect(failure.effect),
            endpoint: endpoint.to_string(),
        }
    }

    /// The error of a call that may make no more attempts.
    fn given_up(&mut self) -> CallError {
        match self.last.take() {
            Some((endpoint, failure)) if !self.may_attempt() => self.decided(&endpoint, failure),
            last => {
                self.last = last;
                self.out_of_time()
            }
        }
    }

    /// The error of a call that has run out of time.
    fn out_of_time(&mut self) -> CallError {
        let effect = self.effect(Effect::NotProposed);
        let budget = self.budget;
        let Some((endpoint, failure)) = self.last.take() else {
            // If a request was sent, the connection was there and only the answer is missing.
            let what = if self.unresolved() { "answer" } else { "connection" };
            return CallError {
                code: Code::DeadlineExceeded,
                reason: None,
                message: format!("no {what} within {budget:.1?}"),
                metadata: BTreeMap::new(),
                attempts: self.attempts,
                effect,
                endpoint: self.asked.last().map(Endpoint::to_string).unwrap_or_default(),
            };
        };
        CallError {
            code: if self.unresolved() { Code::DeadlineExceeded } else { Code::Unavailable },
            message: format!("no success within {budget:.1?}; last error: {}", failure.message),
            ..self.decided(&endpoint, FailedAttempt { effect, ..failure })
        }
    }
}

/// Whether two replicas may get the request at the same time.
fn is_hedged<R: Rpc>() -> bool {
    matches!(R::REPEAT, Repeat::Read | Repeat::Idempotent)
}

/// Whether a failed attempt with this effect ends the call.
fn ends<R: Rpc>(effect: Effect) -> bool {
    match (effect, R::REPEAT) {
        (Effect::Refused, _) | (Effect::Unknown, Repeat::Once) => true,
        (Effect::NotProposed, _)
        | (Effect::Unknown, Repeat::Read | Repeat::Idempotent | Repeat::Patient) => false,
    }
}

/// Exponential back-off with full jitter, so that calls that failed together do not retry together.
fn back_off(waits: u32, cap: Duration) -> Duration {
    let doubled = BACK_OFF_START.saturating_mul(1 << waits.saturating_sub(1).min(16));
    rand::rng().random_range(Duration::ZERO..=doubled.min(cap))
}

/// Sends the request to one replica. `None` if it was not sent, because other attempts have sent it
/// meanwhile.
async fn attempt<R: Rpc>(
    shared: &Shared,
    progress: &Progress,
    endpoint: &Endpoint,
    message: R,
    deadline: Instant,
) -> Result<Option<R::Response>, FailedAttempt> {
    let options = &shared.options;
    let started = Instant::now();
    let until = |limit: Duration| started.checked_add(limit).unwrap_or(deadline).min(deadline);
    let end = options.attempt_timeout.map_or(deadline, until);

    let connecting = shared.connections.get(endpoint);
    let connected = until(options.connect_timeout).min(end);
    let connection = match timeout_at(connected, connecting).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => {
            // The error's own text is only "transport error".
            return Err(FailedAttempt::not_connected(error.source().unwrap_or(&error)));
        }
        // The call's deadline has passed. `run` reports that, which is more useful than this
        // attempt's timeout.
        Err(_elapsed) if connected == deadline => return std::future::pending().await,
        Err(_elapsed) => {
            return Err(FailedAttempt::not_connected(&ConnectError::TooSlow(started.elapsed())));
        }
    };

    let mut request = Request::new(message);
    request.set_timeout(end.saturating_duration_since(Instant::now()));
    for (name, text) in options.trace() {
        if let Ok(value) = text.parse() {
            request.metadata_mut().insert(name, value);
        }
    }
    let most = if is_hedged::<R>() { MAX_IN_FLIGHT } else { 1 };
    if progress.in_flight.load(Ordering::Relaxed) >= most {
        return Ok(None);
    }
    // From here on, the request may have been sent.
    progress.unresolved.fetch_add(1, Ordering::Relaxed);
    progress.in_flight.fetch_add(1, Ordering::Relaxed);
    let sent = timeout_at(end, send(shared, connection, request)).await;
    if sent.is_err() && end == deadline {
        return std::future::pending().await;
    }
    progress.in_flight.fetch_sub(1, Ordering::Relaxed);
    let failure = match sent {
        Ok(Ok(response)) => {
            shared.connections.prove(endpoint);
            return Ok(Some(response));
        }
        Ok(Err(status)) => {
            diagnose(shared, endpoint, FailedAttempt::from_status(&status), end).await
        }
        Err(_elapsed) => FailedAttempt::no_answer(started.elapsed()),
    };
    match failure.effect {
        Effect::Refused | Effect::NotProposed => {
            progress.unresolved.fetch_sub(1, Ordering::Relaxed);
        }
        // The connection may have failed: the next attempt makes a new one.
        Effect::Unknown if failure.reason.is_none() => shared.connections.forget(endpoint),
        Effect::Unknown => {}
    }
    Err(failure)
}

/// Only a long-lived client makes enough calls for a stream.
async fn send<R: Rpc>(
    shared: &Shared,
    Connection { channel, streams }: Connection,
    request: Request<R>,
) -> Result<R::Response, Status> {
    if shared.home.is_some()
        && let Some(answer) = R::send_in_stream(&streams, &channel, &request).await
    {
        return answer;
    }
    R::send(channel, request).await
}

/// Finds out whether a failure has another cause: an endpoint that has never answered may use TLS
/// although this side does not. Then the request had no effect, and a retry cannot help.
async fn diagnose(
    shared: &Shared,
    endpoint: &Endpoint,
    failure: FailedAttempt,
    end: Instant,
) -> FailedAttempt {
    if failure.reason.is_some() {
        shared.connections.prove(endpoint);
        return failure;
    }
    // The codes that the transport uses for a closed connection.
    let has_ended = matches!(failure.code, Code::Unavailable | Code::Unknown | Code::Internal);
    let is_sure = failure.effect != Effect::Unknown || !has_ended;
    if shared.options.tls.is_some() || is_sure || shared.connections.is_proven(endpoint) {
        return failure;
    }
    match timeout_at(end, protocol::probe(&endpoint.address)).await {
        Ok(Some(Protocol::Tls)) => {
            FailedAttempt::not_connected(&ConnectError::NeedsTls(endpoint.clone()))
        }
        Ok(_) | Err(_) => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::{BACK_OFF_CAP, BACK_OFF_START, Effect, back_off, ends};
    use quorate_proto::v1;

    #[test]
    fn only_decisive_outcomes_end_a_call() {
        type Safe = v1::AllocateRequest;
        type Read = v1::PingRequest;
        type Once = v1::UpdatePoolRequest;
        assert!(ends::<Safe>(Effect::Refused) && ends::<Once>(Effect::Refused));
        assert!(!ends::<Safe>(Effect::NotProposed) && !ends::<Once>(Effect::NotProposed));
        assert!(ends::<Read>(Effect::Refused));
        assert!(!ends::<Read>(Effect::NotProposed) && !ends::<Read>(Effect::Unknown));
        assert!(!ends::<Safe>(Effect::Unknown));
        assert!(ends::<Once>(Effect::Unknown));
    }

    #[test]
    fn back_off_doubles_up_to_its_cap_with_full_jitter() {
        let longest = |waits| (0..2_000).map(|_| back_off(waits, BACK_OFF_CAP)).max().unwrap();
        for (waits, most) in
            [(1, BACK_OFF_START), (2, BACK_OFF_START * 2), (5, BACK_OFF_START * 16)]
        {
            // The probability that 2,000 draws are all below nine tenths is 0.9^2000.
            assert!(longest(waits) <= most && longest(waits) > most * 9 / 10, "{waits}");
        }
        assert!(longest(u32::MAX) <= BACK_OFF_CAP);
    }
}
