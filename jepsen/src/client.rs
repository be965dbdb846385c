//! A client, which makes calls over gRPC and records them in the history.
//!
//! - [`request`]: converts a call to a request, and the response to an answer for checkers.
//! - [`end`]: what an error proves about a call.
//! - [`mod@drive`]: many clients at a given rate, on the hosts for clients.
//!
//! A call is proposed to the cluster at most once: it is sent again only if the first request cannot have been
//! proposed. So the revision in the answer is that of the call's only effect. `quorate-client` alone does not
//! guarantee that, since it repeats and hedges calls. When a workload repeats a call, that is another call in the
//! history.

use std::time::{Duration, Instant};

use anyhow::Result;
use quorate_client::{Effect, Options};
use tokio::time::sleep;

use self::request::Failure;
use crate::history::call::{Answer, Call, Unknown};
use crate::history::event::{Process, What};
use crate::history::operation::Outcome;
use crate::history::record::Recorder;
use crate::workload::definition::Setting;

pub(crate) use self::end::refused;

pub mod drive;
pub mod end;
pub mod request;

/// The budget of a call.
pub const BUDGET: Duration = Duration::from_secs(2);

/// After a call with an unknown end, a client continues as another process, whose number is higher by this. So no two
/// clients of a run may have the same number modulo this.
pub const STRIDE: u32 = 1_000;

/// The time before the next attempt after a request that was not proposed.
const PAUSE: Duration = Duration::from_millis(50);

/// A client with a connection to each replica.
pub struct Client {
    recorder: Recorder,
    process: u32,
    /// A client for each replica, by position.
    replicas: Vec<quorate_client::Client>,
    /// The replica that gets the next call. It changes after a failure.
    preferred: usize,
}

impl Client {
    /// Creates a client for a process. It must be created on the thread that uses it.
    ///
    /// # Errors
    /// The administrator's certificate is gone.
    pub fn new(setting: &Setting, process: Process) -> Result<Client> {
        Client::with(setting.recorder.clone(), process, &setting.stage.options()?)
    }

    /// Creates a client with these options.
    ///
    /// # Errors
    /// The process is not that of a client, or the options name no replica.
    pub fn with(recorder: Recorder, process: Process, options: &Options) -> Result<Client> {
        let Process::Client(process) = process else {
            anyhow::bail!("{process:?} is not a client");
        };
        let replicas: Vec<_> = options
            .endpoints
            .iter()
            .map(|endpoint| {
                quorate_client::Client::new(Options {
                    endpoints: vec![endpoint.clone()],
                    max_attempts: Some(1),
                    hedge_after: None,
                    ..options.clone()
                })
            })
            .collect::<Result<_, _>>()?;
        anyhow::ensure!(!replicas.is_empty(), "the options name no replica");
        let preferred = usize::try_from(process)? % replicas.len();
        Ok(Client { recorder, process, replicas, preferred })
    }

    /// Makes a call, and records its beginning and its end. After an unknown end the client continues as another
    /// process, since the old one still has an open call.
    pub async fn call(&mut self, call: Call) -> Outcome {
        self.recorder.record(Process::Client(self.process), What::Invoke(call.clone()));
        let outcome = self.attempt(&call).await;
        let what = match outcome.clone() {
            Outcome::Ok(answer) => What::Ok(answer),
            Outcome::Fail(refused) => What::Fail(refused),
            Outcome::Unknown(message) => What::Info(Unknown { f: call.name().to_owned(), message }),
        };
        self.recorder.record(Process::Client(self.process), what);
        if matches!(outcome, Outcome::Unknown(_)) {
            self.process = self.process.wrapping_add(STRIDE);
        }
        outcome
    }

    /// Repeats a call until it succeeds, and records each attempt. The call must be safe to repeat.
    ///
    /// # Errors
    /// There is no answer within `patience`.
    pub async fn repeat(&mut self, call: Call, patience: Duration) -> Result<Answer> {
        let start = Instant::now();
        loop {
            let message = match self.call(call.clone()).await {
                Outcome::Ok(answer) => return Ok(answer),
                Outcome::Fail(refused) => refused.message,
                Outcome::Unknown(message) => message,
            };
            if start.elapsed() > patience {
                anyhow::bail!("no answer to {} within {patience:?}: {message}", call.name());
            }
            sleep(PAUSE).await;
        }
    }

    /// Sends the call to one replica after another, as long as it cannot have been proposed.
    async fn attempt(&mut self, call: &Call) -> Outcome {
        let pinned = call.read().and_then(|read| read.replica);
        let deadline = Instant::now() + BUDGET;
        loop {
            let at = pinned.unwrap_or(self.preferred) % self.replicas.len();
            let left = deadline.saturating_duration_since(Instant::now());
            let failure = match request::send(&self.replicas[at], call, left).await {
                Ok(answer) => return Outcome::Ok(answer),
                Err(failure) => failure,
            };
            let again = match &failure {
                Failure::Call(error) => {
                    if error.effect != Effect::Refused {
                        self.preferred = (self.preferred + 1) % self.replicas.len();
                    }
                    error.effect == Effect::NotProposed && pinned.is_none()
                }
                Failure::Malformed(_) => false,
            };
            if !again || Instant::now() + PAUSE >= deadline {
                return end::end(call, failure);
            }
            sleep(PAUSE).await;
        }
    }
}
