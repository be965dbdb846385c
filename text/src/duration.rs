//! Durations as kubectl, Helm, Prometheus and systemd write them.

use std::time::Duration;

/// Why a text is not a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Not numbers with units.
    #[error("write numbers with units, such as 500ms, 5s, 1h30m or 2d")]
    Form,
    /// Some tools read `1M` as a month.
    #[error("M could mean minutes or months: write m for minutes, or days such as 30d")]
    MinutesOrMonths,
    /// More milliseconds than fit into 64 bits.
    #[error("the duration is too long; write a smaller one, such as 24h")]
    TooLong,
}

/// Reads `90s`, `1h30m`, `1.5h`, `2 days` or `0`, and rounds down to milliseconds.
///
/// # Errors
/// If a number other than 0 has no unit, or a unit is unknown or ambiguous.
pub fn parse(text: &str) -> Result<Duration, Error> {
    let duration = match humantime::parse_duration(&text.trim().to_lowercase()) {
        Ok(duration) => duration,
        Err(humantime::DurationError::NumberOverflow) => return Err(Error::TooLong),
        Err(_) => return Err(Error::Form),
    };
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return Err(Error::MinutesOrMonths);
    }
    duration.as_millis().try_into().map(Duration::from_millis).or(Err(Error::TooLong))
}

/// A duration in the largest unit that gives a whole number.
pub fn duration_ms(ms: u64) -> String {
    match ms {
        0 => "0s".to_owned(),
        ms if ms % 3_600_000 == 0 => format!("{}h", ms / 3_600_000),
        ms if ms % 60_000 == 0 => format!("{}m", ms / 60_000),
        ms if ms % 1_000 == 0 => format!("{}s", ms / 1_000),
        ms => format!("{ms}ms"),
    }
}

/// A duration in its largest unit, rounded down, such as `29d`.
pub fn roughly(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Error, duration_ms, parse};

    #[test]
    fn the_durations_of_other_tools_are_read() {
        for (text, ms) in [
            ("0", 0),
            ("500ms", 500),
            ("5m0s", 300_000),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            (" 1H 30min\r", 5_400_000),
            ("1m0.123456789s", 60_123),
            ("2d3h", 183_600_000),
            ("1w", 604_800_000),
            ("2 days", 172_800_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)), "{text}");
        }
    }

    #[test]
    fn durations_read_back() {
        for text in ["0s", "1500ms", "30s", "90s", "2m", "36h"] {
            assert_eq!(duration_ms(parse(text).unwrap().as_millis().try_into().unwrap()), text);
        }
    }

    #[test]
    fn what_is_unclear_is_refused() {
        for text in ["", "5", "s", "-1s", "1h30", "1,5h", "5x", "1:30"] {
            assert_eq!(parse(text), Err(Error::Form), "{text}");
        }
        for text in ["1M", "1h30M", "2 M"] {
            assert_eq!(parse(text), Err(Error::MinutesOrMonths), "{text}");
        }
        for text in ["99999999999999999999s", "18446744073709551615h", "18446744073709552s"] {
            assert_eq!(parse(text), Err(Error::TooLong), "{text}");
        }
    }
}
