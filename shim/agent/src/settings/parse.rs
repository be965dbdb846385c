//! Parses values of the command line.

use std::path::PathBuf;
use std::time::Duration;

use quorate_text::duration;
use serde::Serializer;

/// Shorter intervals only cause load, and longer ones leave problems unnoticed.
const MIN: Duration = Duration::from_millis(50);
const MAX: Duration = Duration::from_secs(3_600);

/// Why a value is rejected. clap adds the flag and the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ParseError {
    /// Not a duration.
    #[error(transparent)]
    Form(#[from] duration::Error),
    /// Out of range.
    #[error("use a duration from 50ms to 1h")]
    Range,
    /// An empty entry of a list.
    #[error("the list has an empty entry: remove the spare comma")]
    Empty,
}

/// A duration from [`MIN`] to [`MAX`].
pub(super) fn interval(text: &str) -> Result<Duration, ParseError> {
    let interval = duration::parse(text)?;
    if (MIN..=MAX).contains(&interval) { Ok(interval) } else { Err(ParseError::Range) }
}

/// A path in a list, without the blanks around its comma.
pub(super) fn listed_path(text: &str) -> Result<PathBuf, ParseError> {
    if text.trim().is_empty() { Err(ParseError::Empty) } else { Ok(text.trim().into()) }
}

/// Formats a duration as on the command line.
pub(super) fn text<S: Serializer>(value: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    let ms = value.as_millis();
    let text =
        if ms.is_multiple_of(1_000) { format!("{}s", ms / 1_000) } else { format!("{ms}ms") };
    serializer.serialize_str(&text)
}

#[cfg(test)]
mod tests {
    use super::{Duration, ParseError, interval, listed_path};

    #[test]
    fn numbers_with_units_in_range() {
        assert_eq!(interval("1m30s"), Ok(Duration::from_secs(90)));
        assert!(matches!(interval("5"), Err(ParseError::Form(_))));
        for text in ["0", "49ms", "2h"] {
            assert_eq!(interval(text), Err(ParseError::Range), "{text}");
        }
    }

    #[test]
    fn a_blank_after_a_comma_is_not_part_of_a_path() {
        assert_eq!(listed_path(" /run/a b.sock\r"), Ok("/run/a b.sock".into()));
        assert_eq!(listed_path(" "), Err(ParseError::Empty));
    }
}
