//! Times in certificates.

use std::fmt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::pki_types::UnixTime;

/// The end of the year 9999, which is the last time that RFC 3339 can show.
const LAST: u64 = 253_402_300_799;

/// A wall clock time in seconds since 1970. Displayed as RFC 3339 in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(u64);

impl Moment {
    /// Creates a time from seconds since 1970.
    pub const fn from_unix(seconds: u64) -> Moment {
        Moment(seconds)
    }

    /// The time of this machine's wall clock. A clock before 1970 counts as 1970.
    pub fn now() -> Moment {
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        Moment(since.unwrap_or(Duration::ZERO).as_secs())
    }

    /// Seconds since 1970.
    pub const fn unix(self) -> u64 {
        self.0
    }

    pub(crate) fn of(time: UnixTime) -> Moment {
        Moment(time.as_secs())
    }

    pub(crate) fn time(self) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(self.0))
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(self.0.min(LAST))).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::Moment;

    #[test]
    fn known_moments() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (951_868_800, "2000-03-01T00:00:00Z"),
            (1_000_000_000, "2001-09-09T01:46:40Z"),
            (1_767_225_599, "2025-12-31T23:59:59Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
        ] {
            assert_eq!(Moment::from_unix(seconds).to_string(), text);
        }
        assert!(Moment::from_unix(u64::MAX).to_string().ends_with('Z'));
    }
}
