//! Time for plugin and agent: that of the system, or of a simulated [`host`].

use std::ops::{Add, Sub};
use std::time::{Duration, SystemTime};

use crate::host::{self, Pending};

/// A time of the monotonic clock. It is a type of its own, so that it cannot be compared with the wrong clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(std::time::Instant);

impl Instant {
    /// The present time.
    pub fn now() -> Instant {
        host::simulated().map_or_else(|| Instant(std::time::Instant::now()), |host| host.now())
    }

    /// The time since then.
    pub fn elapsed(self) -> Duration {
        Instant::now().saturating_duration_since(self)
    }

    /// The time between the two, or zero if `earlier` is later.
    pub fn saturating_duration_since(self, earlier: Instant) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, time: Duration) -> Instant {
        Instant(self.0 + time)
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;

    fn sub(self, time: Duration) -> Instant {
        Instant(self.0 - time)
    }
}

/// The wall clock.
pub fn wall() -> SystemTime {
    host::simulated().map_or_else(SystemTime::now, |host| host.wall())
}

/// Waits for this long. The time counts from this call, and not from the first poll.
pub fn sleep(time: Duration) -> Pending<'static, ()> {
    match host::simulated() {
        Some(host) => host.sleep_until(host.now() + time),
        None => Box::pin(tokio::time::sleep(time)),
    }
}

/// A time limit has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedOut;

/// Runs work for at most this long.
///
/// # Errors
/// If it has not ended by then. It is dropped.
pub fn timeout<F: Future>(
    time: Duration,
    work: F,
) -> impl Future<Output = Result<F::Output, TimedOut>> {
    // Otherwise the future below would have room for two copies of it.
    let work = Box::pin(work);
    // Before the first poll of the work, which can block on a slow disk.
    let limit = sleep(time);
    async move {
        tokio::select! {
            biased;
            done = work => Ok(done),
            () = limit => Err(TimedOut),
        }
    }
}

/// Runs work until a deadline at most.
///
/// # Errors
/// As [`timeout`].
pub fn timeout_at<F: Future>(
    deadline: Instant,
    work: F,
) -> impl Future<Output = Result<F::Output, TimedOut>> {
    timeout(deadline.saturating_duration_since(Instant::now()), work)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_time_limit_counts_from_the_call_although_its_first_poll_is_late() {
        let time = Duration::from_millis(10);
        let limited = timeout(time, pending::<()>());
        sleep(time).await;
        let at_first_poll = tokio::select! {
            biased;
            ended = limited => Some(ended),
            () = ready(()) => None,
        };
        assert_eq!(at_first_poll, Some(Err(TimedOut)));
    }
}
