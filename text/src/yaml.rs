//! Reads and writes YAML. The reader takes JSON too, and keeps no more of a document than its caller does.

use std::io::Read;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{
    DuplicateKeyPolicy, MessageFormatter as _, NonFiniteFloatPolicy, Options, UserMessageFormatter,
};

use crate::words::excerpt;

pub use serde_saphyr::SerializeError as WriteError;

/// Most lists and mappings inside each other. The objects of Kubernetes have about twenty.
const MAX_DEPTH: usize = 64;
/// Most bytes that aliases may add to a text. A few kilobytes can stand for gigabytes.
const MAX_REPEATED: usize = 4 << 20;
/// Most values that aliases may add to a short text. A longer one may add one for each of its bytes.
const MAX_REPEATED_VALUES: usize = 50_000;
/// Most characters of an error message. It can quote a key, and that can be a whole file.
const MAX_MESSAGE: usize = 400;

/// Why a text cannot be read.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}{problem}", place.map(|(line, _)| format!("line {line}: ")).unwrap_or_default())]
pub struct Error {
    /// Line and column, from 1.
    pub place: Option<(usize, usize)>,
    /// What is wrong there.
    pub problem: String,
}

impl From<serde_saphyr::Error> for Error {
    fn from(error: serde_saphyr::Error) -> Error {
        use serde_saphyr::Error::{
            AliasError, AliasReplayLimitExceeded, Budget, ExternalMessage, IOError,
            SerdeUnknownField, TaggedScalarCannotDeserializeIntoString, Unexpected,
        };
        let mut cause = &error;
        while let AliasError { error, .. } = cause {
            cause = error;
        }
        let too_deep = || format!("it is nested more than {MAX_DEPTH} levels deep");
        let problem = match cause {
            Budget { breach: BudgetBreach::Depth { .. }, .. } => too_deep(),
            // The scanner looks ahead, and can reach its own limit first.
            ExternalMessage { msg, .. } if msg.contains("recursion limit") => too_deep(),
            Budget { .. } | AliasReplayLimitExceeded { .. } => {
                "its aliases repeat too much: write the values out".to_owned()
            }
            Unexpected { expected, .. } if expected.contains("mapping") => {
                "expected keys with values, such as {key: value}".to_owned()
            }
            Unexpected { expected, .. } if expected.contains("sequence") => {
                "expected a list, such as [a, b]".to_owned()
            }
            Unexpected { expected, .. } if expected.contains("scalar") => {
                "expected a single value".to_owned()
            }
            // With the library's quotes around each key, the list of a pool's keys would be cut off.
            SerdeUnknownField { field, expected, .. } => {
                let expected = expected.join(", ");
                excerpt(
                    &format!("unknown field `{field}`, expected one of {expected}"),
                    MAX_MESSAGE,
                )
            }
            TaggedScalarCannotDeserializeIntoString { .. } => {
                "remove the tag, such as !!int, from this value".to_owned()
            }
            IOError { cause } => cause.to_string(),
            other => excerpt(&UserMessageFormatter.format_message(other), MAX_MESSAGE),
        };
        let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        let place = error.location().map(|at| (number(at.line()), number(at.column())));
        Error { place, problem }
    }
}

/// YAML 1.2: `no` and `007` are texts. The caller limits the size of the input.
fn options(scalar_bytes: usize, aliases: usize) -> Options {
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_reader_input_bytes: None,
            max_events: usize::MAX,
            max_nodes: usize::MAX,
            max_documents: usize::MAX,
            max_merge_keys: usize::MAX,
            max_depth: MAX_DEPTH,
            max_total_scalar_bytes: scalar_bytes,
            max_aliases: aliases,
            enforce_alias_anchor_ratio: false,
        },
        emit_comments: false,
        with_snippet: false,
        strict_booleans: true,
        ignore_binary_tag_for_string: true,
        leading_zero_numbers_as_strings: true,
        allow_numeric_underscores: false,
        lowercase_radix_prefixes_only: true,
        // Templates put numbers in quotes.
        coerce_quoted_scalars: true,
        reject_tagged_field_names: false,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
    }
}

/// Reads all documents.
fn read<T: DeserializeOwned, C: Default + Extend<T>>(
    text: &str,
    adjust: impl FnOnce(&mut Options),
) -> Result<C, Error> {
    let mut options = options(text.len().saturating_add(MAX_REPEATED), usize::MAX);
    adjust(&mut options);
    let most = &mut options.alias_limits.max_total_replayed_events;
    *most = MAX_REPEATED_VALUES.saturating_add(text.len()).min(*most);
    Ok(serde_saphyr::from_str_multiple_with_options(text, options)?)
}

/// Collects the documents of a text that are not empty.
///
/// # Errors
/// At the first mistake. A key that occurs twice is one.
pub fn documents<T: DeserializeOwned, C: Default + Extend<T>>(text: &str) -> Result<C, Error> {
    read(text, |options| {
        options.duplicate_keys = DuplicateKeyPolicy::Error;
        // The type says where a number belongs, so `30_000` can be one there and a text elsewhere.
        options.allow_numeric_underscores = true;
    })
}

/// The same for documents of any kind. If a key occurs twice, the later one counts, as in JSON.
///
/// # Errors
/// If the text is not YAML.
pub fn values(text: &str) -> Result<Vec<Value>, Error> {
    read(text, |options| options.duplicate_keys = DuplicateKeyPolicy::LastWins)
}

/// The documents of a text that is too large to be held in memory. It must not have aliases.
pub fn stream<'a, T: DeserializeOwned + 'a>(
    text: &'a mut impl Read,
) -> impl Iterator<Item = Result<T, Error>> + 'a {
    serde_saphyr::read_with_options(text, options(usize::MAX, 0)).map(|read| Ok(read?))
}

/// Writes a document whose texts stay texts for readers of YAML 1.1 too, such as PyYAML and Ansible.
///
/// # Errors
/// If the value cannot be serialized.
pub fn write(value: &impl Serialize) -> Result<String, WriteError> {
    // A long text stays on one line, so that `grep` finds it.
    let options = serde_saphyr::ser_options! { folded_wrap_chars: usize::MAX };
    serde_saphyr::to_string_with_options(value, options)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{documents, values, write};

    #[test]
    fn a_value_is_a_number_where_one_is_expected() {
        for text in ["30000", "30_000", "\"30000\"", "'30000'", "0x7530"] {
            assert_eq!(documents::<u64, Vec<_>>(text).unwrap(), [30_000], "{text}");
        }
        for text in ["30_000", "007", "0X10"] {
            assert_eq!(documents::<String, Vec<_>>(text).unwrap(), [text]);
            assert_eq!(values(text).unwrap(), [text]);
        }
    }

    #[test]
    fn texts_stay_texts() {
        for text in ["no", "On", "y", "12:30", "=", "<<", "007", "1_000", "2026-12-21", "~", "1e3"]
        {
            let written = write(&json!({"note": text})).unwrap();
            assert_eq!(written, format!("note: \"{text}\"\n"));
        }
        let long = "word ".repeat(100) + "end";
        for text in [
            "",
            " a",
            "a\n",
            "\n a\n\nb \n\n",
            "a: b",
            "- a",
            "\u{1b}[2J",
            "\u{85}",
            "a\u{2028}",
            "a\nb\u{2028}\n",
            "\u{feff}a",
            &long,
        ] {
            let value = json!([{"note": text, "list": [text]}]);
            assert_eq!(values(&write(&value).unwrap()).unwrap(), [value], "{text:?}");
        }
    }

    #[test]
    fn small_texts_cannot_stand_for_huge_ones() {
        let level = |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9));
        let laughs =
            |levels| "a0: &a0 x\n".to_owned() + &(1..levels).map(level).collect::<String>();
        let long = format!("- &a {}\n{}", "x".repeat(100_000), "- *a\n".repeat(1_000));
        for text in [laughs(12), laughs(6), long] {
            let error = values(&text).unwrap_err().to_string();
            assert!(error.contains("aliases repeat too much"), "{error}");
        }
    }
}
