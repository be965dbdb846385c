//! Errors in a configuration. Each message names the field, its value and the remedy.

use std::path::Path;

use serde_json::Value;

use super::remark::Remark;
use crate::cni::{Code, Failure, Verb, Version, result};

const IF_INEFFECTIVE: &str = "correct this, or set \"lenient\": true to ignore it";

/// Why a configuration is refused.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// stdin is not JSON.
    #[error("the network configuration on stdin is not JSON")]
    NotJson(#[source] serde_json::Error),
    /// The whole configuration or its version has the wrong type.
    #[error("{field} must be {expected}, not {value}")]
    Undecodable {
        /// Its name.
        field: &'static str,
        /// What it must be.
        expected: &'static str,
        /// What it is.
        value: String,
    },
    /// The plugin does not support this CNI version.
    #[error("incompatible CNI versions: the configuration has {0:?}")]
    Version(String),
    /// The version does not have the verb.
    #[error("config version {version} does not allow {}: use {needed} or newer", verb.as_str())]
    VerbTooNew {
        /// The verb.
        verb: Verb,
        /// Version of the configuration.
        version: Version,
        /// The first version with this verb.
        needed: Version,
    },
    /// A required key is missing.
    #[error("{field} is missing: {remedy}")]
    Missing {
        /// Its name.
        field: String,
        /// How to correct it.
        remedy: &'static str,
    },
    /// A value has the wrong type.
    #[error("{field} must be {expected}, not {value}")]
    Type {
        /// Its name.
        field: String,
        /// What it must be.
        expected: &'static str,
        /// What it is.
        value: String,
    },
    /// A value has the right type, but is invalid.
    #[error("{field} {value:?}: {problem}")]
    Invalid {
        /// Its name.
        field: String,
        /// What it is.
        value: String,
        /// What is wrong with it, and how to correct it.
        problem: String,
    },
    /// A list is too long.
    #[error("{field} has {count} elements: at most {limit} are allowed")]
    TooMany {
        /// Its name.
        field: String,
        /// Its length.
        count: usize,
        /// Most elements.
        limit: usize,
    },
    /// The result cannot be written in the CNI version of the configuration.
    #[error(transparent)]
    Result(#[from] result::Error),
    /// An unknown key in strict mode.
    #[error("unsupported field {}={}: {}", .0.field, .0.value, remedy_of(.0))]
    Unknown(Unknown),
    /// A key about addresses, gateways or routes has no effect.
    #[error("{0} ({IF_INEFFECTIVE})")]
    Ineffective(Remark),
}

/// An unknown key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// Full name.
    pub field: String,
    /// Its value, shortened for messages.
    pub value: String,
    /// The known key that was probably meant.
    pub meant: Option<String>,
    /// Whether it seems to be about addresses, gateways or routes.
    pub concerns_addresses: bool,
}

impl Error {
    /// An [`Error::Invalid`].
    pub fn invalid(
        field: impl Into<String>,
        value: impl Into<String>,
        problem: impl Into<String>,
    ) -> Error {
        let value: String = value.into();
        Error::Invalid { field: field.into(), value: cut(&value), problem: problem.into() }
    }

    /// An [`Error::Type`].
    pub fn of_type(field: impl Into<String>, expected: &'static str, value: &Value) -> Error {
        Error::Type { field: field.into(), expected, value: cut(&value.to_string()) }
    }

    /// The key, its value, and the remedy. Those that do not apply are empty.
    pub fn parts(&self) -> (String, String, String) {
        match self {
            Error::NotJson(source) => (String::new(), String::new(), source.to_string()),
            Error::Undecodable { field, expected, value } => {
                ((*field).to_owned(), value.clone(), format!("must be {expected}"))
            }
            Error::Version(version) => {
                let ours = Version::ALL.join(", ");
                ("cniVersion".to_owned(), version.clone(), format!("write one of {ours}"))
            }
            Error::VerbTooNew { verb: _, version, needed } => {
                ("cniVersion".to_owned(), version.to_string(), format!("use {needed} or newer"))
            }
            Error::Missing { field, remedy } => {
                (field.clone(), String::new(), (*remedy).to_owned())
            }
            Error::Type { field, expected, value } => {
                (field.clone(), value.clone(), format!("must be {expected}"))
            }
            Error::Invalid { field, value, problem } => {
                (field.clone(), value.clone(), problem.clone())
            }
            Error::TooMany { field, count, limit } => {
                (field.clone(), count.to_string(), format!("at most {limit} are allowed"))
            }
            Error::Result(error) => {
                let value = match error {
                    result::Error::TwoOfAFamily(version) => version.to_string(),
                    result::Error::NoAddress => String::new(),
                };
                ("cniVersion".to_owned(), value, error.to_string())
            }
            Error::Unknown(unknown) => {
                (unknown.field.clone(), unknown.value.clone(), remedy_of(unknown))
            }
            Error::Ineffective(Remark { field, value, text, .. }) => {
                (field.clone(), value.clone(), format!("{text} ({IF_INEFFECTIVE})"))
            }
        }
    }

    /// The remark about a value that is left out because of this error.
    pub(super) fn into_remark(self) -> Remark {
        let (field, value, problem) = self.parts();
        Remark::ineffective(field, format!("is invalid: {problem}")).of(value)
    }

    fn code(&self) -> Code {
        match self {
            Error::NotJson(_) | Error::Undecodable { .. } => Code::Decoding,
            Error::Version(_) | Error::VerbTooNew { .. } => Code::IncompatibleVersion,
            Error::Unknown(_) => Code::UnsupportedField,
            Error::Invalid { field, .. } if field.starts_with("CNI_") => Code::Environment,
            Error::Missing { .. }
            | Error::Type { .. }
            | Error::Invalid { .. }
            | Error::TooMany { .. }
            | Error::Ineffective(_)
            | Error::Result(_) => Code::InvalidConfig,
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let details = match &error {
            Error::NotJson(source) => source.to_string(),
            Error::Version(version) => {
                let ours = Version::ALL.join(" ");
                format!("config is {version:?}, plugin supports [{ours}]")
            }
            _ => String::new(),
        };
        Failure::new(error.code(), error.to_string()).with_details(details)
    }
}

fn remedy_of(unknown: &Unknown) -> String {
    let remedy = "remove it, or set \"strict\": false";
    match &unknown.meant {
        Some(key) => format!("did you mean {key:?}? If not, {remedy}"),
        None => remedy.to_owned(),
    }
}

/// Shortens a value for messages. The longest address with prefix length still fits. The remedy follows the value,
/// and a pod event may only show 120 characters.
pub fn cut(text: &str) -> String {
    cut_to(text, 44)
}

/// Shortens a very long path for messages.
pub fn cut_path(path: &Path) -> String {
    cut_to(&path.display().to_string(), 512)
}

fn cut_to(text: &str, shown: usize) -> String {
    match text.char_indices().nth(shown) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
