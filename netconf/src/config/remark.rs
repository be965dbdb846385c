//! Notes and warnings about a configuration.

use std::fmt;

/// The importance of a remark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Explains what happens with a key. Nothing needs to be changed.
    Note,
    /// A probable mistake.
    Warning,
    /// A key about addresses, gateways or routes has no effect. An ADD is refused for it, unless `lenient` is set.
    Ineffective,
}

/// A remark about a key. Field, value and text together are a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remark {
    /// Its importance.
    pub level: Level,
    /// The key.
    pub field: String,
    /// The value of the key, shortened; may be empty.
    pub value: String,
    /// The rest of the sentence.
    pub text: String,
}

impl Remark {
    /// A note.
    pub fn note(field: impl Into<String>, text: impl Into<String>) -> Remark {
        let (field, text) = (field.into(), text.into());
        Remark { level: Level::Note, field, value: String::new(), text }
    }

    /// A warning.
    pub fn warning(field: impl Into<String>, text: impl Into<String>) -> Remark {
        Remark { level: Level::Warning, ..Remark::note(field, text) }
    }

    /// A key about addresses, gateways or routes that has no effect.
    pub fn ineffective(field: impl Into<String>, text: impl Into<String>) -> Remark {
        Remark { level: Level::Ineffective, ..Remark::note(field, text) }
    }

    /// Adds the value of the key.
    pub fn of(mut self, value: impl fmt::Display) -> Remark {
        self.value = super::error::cut(&value.to_string());
        self
    }
}

impl fmt::Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Remark { level: _, field, value, text } = self;
        match value.as_str() {
            "" => write!(f, "{field} {text}"),
            value => write!(f, "{field}={value} {text}"),
        }
    }
}
