//! Wall-clock times: in UTC for programs, in the local time zone for people.

use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use quorate_tls::Moment;

use crate::cli::parse::{self, ParseError};

/// Milliseconds since 1970.
pub(crate) fn now_ms() -> u64 {
    Timestamp::now().as_millisecond().try_into().unwrap_or(0)
}

/// Formats milliseconds since 1970 as `2026-01-31 13:00:00` in the local time zone. A dash for 0, which means unknown.
pub(crate) fn local(ms: u64) -> String {
    let known = i64::try_from(ms).ok().filter(|ms| *ms > 0);
    match known.and_then(|ms| Timestamp::from_millisecond(ms).ok()) {
        Some(time) => time.to_zoned(TimeZone::system()).strftime("%F %T").to_string(),
        None => "-".to_owned(),
    }
}

/// Reads a time as milliseconds since 1970: `2026-12-21 14:03` or `14:03` in the local time zone, RFC 3339, or `2h` for
/// two hours ago.
pub(crate) fn parse(text: &str) -> Result<u64, ParseError> {
    parse_at(text, &Zoned::now())
}

fn parse_at(text: &str, now: &Zoned) -> Result<u64, ParseError> {
    let text =
        text.trim().to_lowercase().replace(" utc", "z").replace(" +", "+").replace(" -", "-");
    let time = if text == "now" {
        now.timestamp()
    } else if let Ok(ago) = parse::duration(text.trim_end_matches(" ago")) {
        now.timestamp().checked_sub(ago).unwrap_or(Timestamp::MIN)
    } else if let Ok(time) = text.parse() {
        time
    } else {
        let today = || Some(now.date().to_datetime(text.parse::<Time>().ok()?));
        // A time of day with an offset or without a colon would be read as another time than was meant.
        let is_time_of_day = text.contains(':') && !text.contains(['+', '-']);
        let civil = if is_time_of_day { today() } else { text.parse::<DateTime>().ok() };
        let time = now.time_zone().to_ambiguous_timestamp(civil.ok_or(ParseError::Time)?);
        let error = if time.is_ambiguous() { ParseError::ClocksChanged } else { ParseError::Time };
        time.unambiguous().or(Err(error))?
    };
    // Requests take 0 for "not set".
    Ok(time.as_millisecond().max(1).unsigned_abs())
}

/// Formats milliseconds since 1970 as `2026-01-31T12:00:00.000Z`. `None` for 0, which means unknown.
pub(crate) fn rfc3339(ms: u64) -> Option<String> {
    if ms == 0 {
        return None;
    }
    let seconds = Moment::from_unix(ms / 1_000).to_string();
    Some(format!("{}.{:03}Z", seconds.trim_end_matches('Z'), ms % 1_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_write_them() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2026-12-21T15:03:00Z".parse::<Timestamp>().unwrap().to_zoned(zone);
        for text in [
            "2026-12-21 14:03",
            "2026-12-21T14:03:00",
            "14:03",
            "2h",
            "120m ago",
            "2026-12-21T13:03:00.000Z",
            "2026-12-21 13:03 UTC",
            "2026-12-21 08:03:00 -0500",
        ] {
            assert_eq!(
                parse_at(text, &now).map(rfc3339),
                Ok(Some("2026-12-21T13:03:00.000Z".into())),
                "{text}"
            );
        }
        for text in ["", "21.12.2026", "2026-02-30", "14", "14:03+05:00", "soon"] {
            assert_eq!(parse_at(text, &now), Err(ParseError::Time), "{text}");
        }
        for text in ["2026-10-25 02:30", "2026-03-29 02:30"] {
            assert_eq!(parse_at(text, &now), Err(ParseError::ClocksChanged), "{text}");
        }
        assert_eq!(parse_at("99999999d", &now), Ok(1));
    }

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
        assert_eq!(rfc3339(0), None);
        assert!(rfc3339(u64::MAX).is_some());
    }
}
