//! Wall-clock times: in UTC for programs, in the local time zone for people.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use tokio::time::Instant;

/// Milliseconds since 1970.
pub fn now_ms() -> u64 {
    Timestamp::now().as_millisecond().try_into().unwrap_or(0)
}

/// Formats milliseconds since 1970 as `2026-01-31 13:00:00` in the local time zone. A dash for 0, which means unknown.
pub fn local(ms: u64) -> String {
    match known(ms) {
        Some(time) => time.to_zoned_datetime(TimeZone::system()).strftime("%F %T").to_string(),
        None => "-".to_owned(),
    }
}

/// The local time zone, as `CET, UTC+01:00`, and by how many seconds it is ahead of UTC.
pub fn zone() -> (String, i32) {
    let now = Timestamp::now().to_zoned_datetime(TimeZone::system());
    (now.strftime("%Z, UTC%:z").to_string(), now.offset().seconds())
}

/// Formats milliseconds since 1970 as `2026-01-31T12:00:00.000Z`. `None` for 0, which means unknown.
pub fn rfc3339(ms: u64) -> Option<String> {
    Some(format!("{:.3}", known(ms)?))
}

fn known(ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(ms).ok().filter(|ms| *ms > 0)?).ok()
}

/// Time until the deadline.
pub fn until(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_moments() {
        for (ms, text) in [
            (1, "1970-01-01T00:00:00.001Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (951_868_800_000, "2000-03-01T00:00:00.000Z"),
            (1_000_000_000_000, "2001-09-09T01:46:40.000Z"),
            (1_767_225_599_999, "2025-12-31T23:59:59.999Z"),
            (1_772_323_200_000, "2026-03-01T00:00:00.000Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        ] {
            assert_eq!(rfc3339(ms).as_deref(), Some(text));
        }
        assert_eq!((rfc3339(0), rfc3339(u64::MAX)), (None, None));
    }
}
