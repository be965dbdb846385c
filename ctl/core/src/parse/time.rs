//! Reads times as people type them, and as logs and other tools print them.

use jiff::civil::{DateTime, Time};
use jiff::fmt::rfc2822;
use jiff::{Timestamp, ToSpan as _, ZonedDateTime};
use quorate_text::duration;

use super::ParseError;

/// Formats without a time zone, other than ISO 8601: those of Go's `log`, of `systemctl`, and of `date` in several locales.
const FORMATS: [&str; 7] = [
    "%Y/%m/%d %H:%M:%S%.f",
    "%Y/%m/%d %H:%M",
    "%a %Y-%m-%d %H:%M:%S%.f",
    "%a %b %d %H:%M:%S %Y",
    "%a %d %b %H:%M:%S %Y",
    "%a %b %d %I:%M:%S %p %Y",
    "%a %d %b %Y %I:%M:%S %p",
];

/// Reads a time as milliseconds since 1970. Without a time zone it is local, and `2h` is two hours ago.
pub fn parse(text: &str) -> Result<u64, ParseError> {
    parse_at(text, &ZonedDateTime::now())
}

fn parse_at(text: &str, now: &ZonedDateTime) -> Result<u64, ParseError> {
    let text = text.trim().trim_matches(['"', '\'']);
    let text = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let time = match (since_1970(text), ago(text)) {
        (Some(time), _) => time,
        (None, Ok(ago)) => now.timestamp().checked_sub(ago).unwrap_or(Timestamp::MIN),
        (None, Err(duration::Error::Form)) => absolute(text, now)?,
        (None, Err(error)) => return Err(error.into()),
    };
    // Requests take 0 for "not set".
    Ok(time.as_millisecond().max(1).unsigned_abs())
}

/// Seconds as in Prometheus, or milliseconds as in Grafana.
fn since_1970(text: &str) -> Option<Timestamp> {
    let text = text.strip_prefix('@').unwrap_or(text);
    match text.find('.').unwrap_or(text.len()) {
        10 => Timestamp::strptime("%s%.f", text).ok(),
        13 => Timestamp::from_millisecond(text.parse().ok()?).ok(),
        _ => None,
    }
}

/// `now`, `2h`, `2h ago`, `-2h` or `now-2h`.
fn ago(text: &str) -> Result<std::time::Duration, duration::Error> {
    if text.eq_ignore_ascii_case("now") {
        return duration::parse("0");
    }
    let text = text.strip_prefix("now-").or(text.strip_prefix('-')).unwrap_or(text);
    duration::parse(text.strip_suffix("ago").or(text.strip_suffix("AGO")).unwrap_or(text))
}

fn absolute(text: &str, now: &ZonedDateTime) -> Result<Timestamp, ParseError> {
    if let Ok(time) = rfc2822::parse(text) {
        return Ok(time.timestamp());
    }
    // Go adds its monotonic clock.
    let mut words: Vec<&str> = text.split_whitespace().filter(|it| !it.starts_with("m=")).collect();
    let clock = words.iter().position(|word| word.contains(':')).unwrap_or(words.len());
    let zone = (clock..words.len()).find(|at| is_zone(words[*at])).map(|at| words.remove(at));
    let text = words.join(" ").to_lowercase().replace(" +", "+").replace(" -", "-");
    // Go prints an offset and then the name of the zone.
    if let Ok(time) = text.parse() {
        return Ok(time);
    }
    let civil = civil(&text, now).ok_or(ParseError::Time)?;
    let local = now.time_zone().to_ambiguous_zoned_datetime(civil);
    match zone.map(str::to_uppercase) {
        None if local.is_ambiguous() => Err(ParseError::ClocksChanged),
        None => local.unambiguous().map(|time| time.timestamp()).or(Err(ParseError::Time)),
        Some(zone) if ["UTC", "GMT"].contains(&zone.as_str()) => {
            jiff::tz::Offset::UTC.to_timestamp(civil).or(Err(ParseError::Time))
        }
        Some(zone) => {
            let mut both = [local.clone().earlier(), local.later()].into_iter().flatten();
            let found = both.find(|time| time.strftime("%Z").to_string() == zone);
            found.map(|time| time.timestamp()).ok_or(ParseError::Zone(zone))
        }
    }
}

/// Whether a word after the time of day can be the abbreviation of a time zone.
fn is_zone(word: &str) -> bool {
    (3..=5).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_alphabetic())
}

/// Reads a text in lower case that has no time zone.
fn civil(text: &str, now: &ZonedDateTime) -> Option<DateTime> {
    let (day, clock) = match text.split_once(' ').unwrap_or((text, "00:00")) {
        ("today", clock) => (now.date(), clock),
        ("yesterday", clock) => (now.date().yesterday().ok()?, clock),
        _ => (now.date(), text),
    };
    // A time of day with an offset or without a colon would be read as another time than was meant.
    if clock.contains(':')
        && !clock.contains(['+', '-'])
        && let Ok(clock) = clock.parse::<Time>()
    {
        return Some(day.to_datetime(clock));
    }
    let dated = || FORMATS.iter().find_map(|format| DateTime::strptime(format, text).ok());
    text.parse().ok().or_else(dated).or_else(|| without_year(text, now))
}

/// The time of a line of `journalctl`, or of the kubelet's log: this year, unless that is still to come.
fn without_year(text: &str, now: &ZonedDateTime) -> Option<DateTime> {
    let (format, text) = match text.strip_prefix(['i', 'w', 'e', 'f']) {
        Some(rest) if rest.starts_with(|c: char| c.is_ascii_digit()) => {
            ("%Y %m%d %H:%M:%S%.f", rest)
        }
        _ => ("%Y %b %d %H:%M:%S%.f", text),
    };
    let tomorrow = now.datetime().saturating_add(1.day());
    let of = |year| DateTime::strptime(format, format!("{year} {text}")).ok();
    of(now.year()).filter(|time| *time < tomorrow).or_else(|| of(now.year() - 1))
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;

    use super::*;
    use crate::time::rfc3339;

    fn read(text: &str) -> Result<String, ParseError> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2026-12-21T15:03:00Z".parse::<Timestamp>().unwrap().to_zoned_datetime(zone);
        parse_at(text, &now).map(|ms| rfc3339(ms).unwrap())
    }

    #[test]
    fn times_are_read_as_people_and_tools_write_them() {
        for text in [
            "2026-12-21 14:03",
            "2026-12-21T14:03:00",
            "14:03",
            "today 14:03",
            "2h",
            "120m ago",
            "1h60m0s",
            "-2h",
            "now-2h",
            "\"2026-12-21T13:03:00.000Z\"",
            "2026-12-21 13:03 UTC",
            "[2026-12-21 14:03]",
            "2026-12-21T14:03:00+01:00[Europe/Berlin]",
            "2026-12-21 08:03:00 -0500",
            "2026-12-21 08:03:00.000 -0500 EST",
            "2026-12-21 13:03:00 +0000 UTC m=+0.100000001",
            "Mon Dec 21 02:03:00 PM CET 2026",
            "Mon 21 Dec 2026 01:03:00 PM UTC",
            "Mon 21 Dec 13:03:00 GMT 2026",
            "Mon, 21 Dec 2026 14:03:00 +0100",
            "Mon Dec 21 13:03:00 UTC 2026",
            "Mon 2026-12-21 14:03:00 CET",
            "2026/12/21 14:03:00",
            "Dec 21 14:03:00",
            "E1221 14:03:00.000000",
            "1797858180",
            "@1797858180.000",
            "1797858180000",
        ] {
            assert_eq!(read(text).as_deref(), Ok("2026-12-21T13:03:00.000Z"), "{text}");
        }
        for (text, expected) in [
            ("yesterday", "2026-12-19T23:00:00.000Z"),
            ("Dec 31 01:00:00", "2025-12-31T00:00:00.000Z"),
            ("2026-10-25 02:30 CEST", "2026-10-25T00:30:00.000Z"),
            ("2026-10-25 02:30 CET", "2026-10-25T01:30:00.000Z"),
            ("99999999d", "1970-01-01T00:00:00.001Z"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_time_that_could_be_misread_is_refused() {
        for text in
            ["", "21.12.2026", "12/11/2026", "2026-02-30", "14", "14:03+05:00", "2:03 PM", "soon"]
        {
            assert_eq!(read(text), Err(ParseError::Time), "{text}");
        }
        for text in ["2026-10-25 02:30", "2026-03-29 02:30"] {
            assert_eq!(read(text), Err(ParseError::ClocksChanged), "{text}");
        }
        assert_eq!(read("2026-12-21 14:03 IST"), Err(ParseError::Zone("IST".into())));
        assert_eq!(read("1M"), Err(duration::Error::MinutesOrMonths.into()));
    }
}
