//! Placeholders, merge patches and comparison of JSON.

use quorate_testbed::kubernetes::api;
use serde_json::Value;

/// The values of the placeholders in a row.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub row: String,
    pub dir: String,
    pub state: String,
}

impl Names {
    /// Replaces the placeholders in a text.
    pub(crate) fn fill(&self, text: &str) -> String {
        text.replace("{row}", &self.row).replace("{dir}", &self.dir).replace("{state}", &self.state)
    }

    /// Replaces the placeholders in a value, also in its keys.
    pub(crate) fn fill_value(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => Value::String(self.fill(text)),
            Value::Array(list) => list.iter().map(|element| self.fill_value(element)).collect(),
            Value::Object(map) => {
                map.iter().map(|(key, value)| (self.fill(key), self.fill_value(value))).collect()
            }
            other => other.clone(),
        }
    }
}

/// Applies a merge patch (RFC 7396), except that a patch that is `null` as a whole changes nothing.
pub(crate) fn merge(target: &mut Value, patch: &Value) {
    if !patch.is_null() {
        api::merge(target, patch);
    }
}

/// Describes, with its path, the first value of `part` that `whole` lacks. `null` in `part` means that the key must be
/// absent.
pub(crate) fn lacking(part: &Value, whole: &Value) -> Option<String> {
    match (part, whole) {
        (Value::Object(part), Value::Object(whole)) => part.iter().find_map(|(key, value)| {
            let inner = lacking(value, whole.get(key).unwrap_or(&Value::Null))?;
            Some(format!("{key}.{inner}"))
        }),
        (Value::Array(part), Value::Array(whole)) if part.len() == whole.len() => part
            .iter()
            .zip(whole)
            .enumerate()
            .find_map(|(at, (part, whole))| Some(format!("{at}.{}", lacking(part, whole)?))),
        (part, whole) if part == whole => None,
        (part, whole) => Some(format!(" expected {part}, got {whole}")),
    }
}
