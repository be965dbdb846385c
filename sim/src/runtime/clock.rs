//! The clocks of processes: monotonic ones, which may run too fast or too slow, and wall clocks, which may jump.

use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use super::{ProcessId, world};
use crate::event::Moment;

/// Millionths in a whole.
const PPM: i128 = 1_000_000;

/// The clocks of one process. The monotonic one runs at a constant rate since it was last set.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    /// When it was last set, by the simulation's clock.
    since: Moment,
    /// Its time then.
    reading: u64,
    /// How much too fast it runs, in millionths.
    drift_ppm: i32,
    /// Error of the wall clock, in milliseconds.
    pub(super) wall_ms: i64,
}

impl Clock {
    /// The clocks of a new process.
    pub(super) fn starting(process: ProcessId, now: Moment) -> Clock {
        // Monotonic clocks of different processes cannot be compared.
        let reading = if process == 0 { now } else { now + u64::from(process) * 1_000_003 };
        Clock { since: now, reading, ..Clock::default() }
    }

    /// The monotonic time at a moment of the simulation.
    pub(super) fn at(&self, now: Moment) -> u64 {
        let passed = i128::from(now.saturating_sub(self.since));
        let local = passed * (PPM + i128::from(self.drift_ppm)) / PPM;
        self.reading + u64::try_from(local).unwrap_or(0)
    }

    /// The first moment of the simulation at which the monotonic clock has reached a time.
    pub(super) fn when(&self, local: u64) -> Moment {
        let to_pass = i128::from(local.saturating_sub(self.reading));
        let rate = PPM + i128::from(self.drift_ppm);
        let passed = (to_pass * PPM + rate - 1) / rate;
        self.since + u64::try_from(passed).unwrap_or(u64::MAX / 2)
    }

    /// Changes the rate of the monotonic clock. Its time does not jump.
    pub(super) fn drift(&mut self, now: Moment, drift_ppm: i32) {
        self.reading = self.at(now);
        self.since = now;
        // A monotonic clock never stops or goes back.
        self.drift_ppm = drift_ppm.max(-900_000);
    }
}

/// A time of a process's monotonic clock, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LocalInstant(pub(super) u64);

impl openraft::Instant for LocalInstant {
    fn now() -> LocalInstant {
        LocalInstant(world::local_ns(world::current()))
    }

    fn checked_add(&self, duration: Duration) -> Option<LocalInstant> {
        self.0.checked_add(duration.as_nanos().try_into().ok()?).map(LocalInstant)
    }

    fn checked_sub(&self, duration: Duration) -> Option<LocalInstant> {
        self.0.checked_sub(duration.as_nanos().try_into().ok()?).map(LocalInstant)
    }
}

impl Add<Duration> for LocalInstant {
    type Output = LocalInstant;

    fn add(self, duration: Duration) -> LocalInstant {
        LocalInstant(self.0.saturating_add(world::nanos(duration)))
    }
}

impl AddAssign<Duration> for LocalInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for LocalInstant {
    type Output = LocalInstant;

    fn sub(self, duration: Duration) -> LocalInstant {
        LocalInstant(self.0.saturating_sub(world::nanos(duration)))
    }
}

impl SubAssign<Duration> for LocalInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

impl Sub for LocalInstant {
    type Output = Duration;

    fn sub(self, earlier: LocalInstant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_rate_does_not_make_the_clock_jump() {
        let mut clock = Clock::starting(3, 1_000);
        let start = clock.at(1_000);
        assert_eq!(clock.at(2_000) - start, 1_000);
        clock.drift(2_000, 1_000_000);
        assert_eq!(clock.at(2_000) - start, 1_000);
        assert_eq!(clock.at(3_000) - start, 3_000);
        clock.drift(3_000, -500_000);
        assert_eq!(clock.at(5_000) - start, 4_000);
        for local in [start + 4_000, start + 4_001, start + 9_999] {
            let when = clock.when(local);
            assert!(clock.at(when) >= local && clock.at(when - 1) <= local, "{local}");
        }
    }
}
