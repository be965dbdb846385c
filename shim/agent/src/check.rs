//! The checks for which the leader asks when it may know less than the nodes (`docs/develop/agent.md#checks`).
//!
//! The answer to a ping brings the request, the reconciliation carries it out, and the next ping confirms it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_proto::v1;
use tokio::sync::Notify;

/// The pause between two pings until a leader has named one.
const FIRST_PAUSE: Duration = Duration::from_secs(2);

/// What the pings and the reconciliation tell each other.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    asked: Notify,
    /// A check is done.
    pub(crate) finished: Notify,
    last: Mutex<Last>,
}

#[derive(Debug, Default)]
struct Last {
    wanted: Option<v1::Check>,
    done: v1::Check,
    pause: Option<Duration>,
}

impl Checks {
    /// Takes over what the answer to a ping asks for.
    pub(crate) fn on_answer(&self, answer: &v1::PingResponse) {
        let mut last = self.lock();
        last.wanted = answer.check.filter(|check| *check != last.done);
        last.pause = Some(match answer.next_ms {
            0 => Duration::MAX,
            ms => Duration::from_millis(ms.into()),
        });
        if last.wanted.is_some() {
            self.asked.notify_one();
        }
    }

    /// Waits until the leader asks for a check. It asks again with each ping, so a check that has failed is repeated.
    pub(crate) async fn asked(&self) {
        loop {
            self.asked.notified().await;
            if self.wanted().is_some() {
                return;
            }
        }
    }

    /// The check that the leader waits for. Only what begins after this call can count for it.
    pub(crate) fn wanted(&self) -> Option<v1::Check> {
        self.lock().wanted
    }

    /// Records a check that has succeeded.
    pub(crate) fn finish(&self, check: v1::Check) {
        let mut last = self.lock();
        (last.done, last.wanted) = (check, None);
        self.finished.notify_one();
    }

    /// The last check that has succeeded.
    pub(crate) fn done(&self) -> v1::Check {
        self.lock().done
    }

    /// The longest pause before the next ping. A leader waits only that long for agents that it does not know.
    pub(crate) fn pause(&self) -> Duration {
        self.lock().pause.unwrap_or(FIRST_PAUSE)
    }

    fn lock(&self) -> MutexGuard<'_, Last> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
