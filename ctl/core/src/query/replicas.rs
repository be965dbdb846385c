//! Asks every replica for its own status.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_client::{CallError, Effect, Endpoint};
use quorate_proto::v1;
use tokio::time::{Instant, timeout_at};
use tonic::Code;

use crate::session::Session;

/// How long to wait for the other replicas after one has answered. A machine that is switched off never answers; a
/// new connection over a link with a round trip of 150 ms takes 0.6 s.
const PATIENCE: Duration = Duration::from_secs(1);

/// The status that a replica reported, or why it did not.
pub type Answer = Result<v1::GetStatusResponse, CallError>;

/// Asks every endpoint at the same time. Does not wait for a replica that is much slower than the others.
pub(crate) async fn ask_briefly(session: &Session, budget: Duration) -> Vec<(Endpoint, Answer)> {
    ask(session, budget, Some(PATIENCE)).await
}

/// The same, but waits for all of them if a `--timeout` was given.
pub async fn ask_responsive(session: &Session) -> Vec<(Endpoint, Answer)> {
    let patience = (!session.has_timeout()).then_some(PATIENCE);
    ask(session, session.budget(), patience).await
}

async fn ask(
    session: &Session,
    budget: Duration,
    patience: Option<Duration>,
) -> Vec<(Endpoint, Answer)> {
    let started = Instant::now();
    let status_of = async |(position, endpoint): (usize, &Endpoint)| {
        (position, session.client.status_of(endpoint, budget).await)
    };
    let mut calls: FuturesUnordered<_> =
        session.endpoints.iter().enumerate().map(status_of).collect();
    let mut answers: Vec<Option<Answer>> = session.endpoints.iter().map(|_| None).collect();
    // Each call ends within the budget on its own.
    let mut give_up = started + budget + PATIENCE;
    while let Ok(Some((position, answer))) = timeout_at(give_up, calls.next()).await {
        if let (Ok(_), Some(patience)) = (&answer, patience) {
            // Over a slow link, the differences between replicas are larger too.
            give_up = Instant::now() + patience.max(started.elapsed());
        }
        answers[position] = Some(answer);
    }
    let waited = started.elapsed();
    let pair = |(endpoint, answer): (&Endpoint, Option<Answer>)| {
        (session.shown(endpoint), answer.unwrap_or_else(|| Err(no_answer(endpoint, waited))))
    };
    session.endpoints.iter().zip(answers).map(pair).collect()
}

fn no_answer(endpoint: &Endpoint, waited: Duration) -> CallError {
    CallError {
        code: Code::DeadlineExceeded,
        reason: None,
        message: format!(
            "no answer within {waited:.1?}, while others have answered. Give a --timeout to wait longer"
        ),
        metadata: [].into(),
        attempts: 1,
        effect: Effect::NotProposed,
        endpoint: endpoint.to_string(),
    }
}
