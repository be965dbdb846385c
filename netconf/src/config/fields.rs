//! Reads a JSON object key by key. Keys that are left over are unknown.

use std::mem;

use serde_json::{Map, Value};

use super::error::{Error, Unknown, cut};
use super::{ignored_keys, spelling};

/// Most unknown keys that are reported for one object.
const MAX_UNKNOWN: usize = 32;

/// A JSON object that is being read. Keys are compared exactly first and then ignoring case, like in Go, in which the
/// other plugins are written. `null` and empty strings count as missing.
#[derive(Clone, Debug, Default)]
pub struct Fields {
    path: String,
    map: Map<String, Value>,
    /// Keys that were read so far, whether they exist or not.
    known: Vec<String>,
    /// Keys that are from [`Fields::fill`].
    defaults: Vec<String>,
}

impl Fields {
    /// From a value that must be an object. `path` is its name in messages.
    ///
    /// # Errors
    /// If it is something else.
    pub fn of(path: impl Into<String>, value: Value) -> Result<Fields, Error> {
        let path = path.into();
        match value {
            Value::Object(map) => Ok(Fields { path, map, ..Fields::default() }),
            other => Err(Error::of_type(path, "an object", &other)),
        }
    }

    /// The full name of one of its keys.
    pub fn name(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) }
    }

    /// Looks at a value without taking it.
    pub fn get(&self, key: &str) -> Option<&Value> {
        self.map.get(spelling_in(&self.map, key)?).filter(|value| !value.is_null())
    }

    /// Whether a key is set.
    pub fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    fn spelling(&self, key: &str) -> Option<String> {
        spelling_in(&self.map, key).map(ToOwned::to_owned)
    }

    /// Takes a value, of whatever type.
    pub fn take(&mut self, key: &str) -> Option<Value> {
        self.known.push(key.to_owned());
        let value = self.map.remove(&self.spelling(key)?)?;
        (!value.is_null()).then_some(value)
    }

    /// Sets missing and empty keys from another object, also in nested objects. Returns the names of the keys that
    /// were set.
    pub fn fill(&mut self, other: Map<String, Value>) -> Vec<String> {
        let mut filled = Vec::new();
        for (key, value) in other {
            let spelled = self.spelling(&key);
            match spelled.and_then(|spelled| self.map.get_mut(&spelled)) {
                None => {
                    filled.push(key.clone());
                    self.map.insert(key, value);
                }
                Some(mine) if is_empty(mine) => {
                    filled.push(key);
                    *mine = value;
                }
                Some(Value::Object(mine)) => {
                    if let Value::Object(other) = value {
                        let mut inner =
                            Fields { path: key, map: mem::take(mine), ..Fields::default() };
                        filled.extend(inner.fill(other));
                        *mine = inner.map;
                    }
                }
                Some(_set) => {}
            }
        }
        self.defaults.clone_from(&filled);
        filled
    }

    /// Whether a key is from [`Fields::fill`], and so is not meant for this object alone.
    pub fn is_default(&self, key: &str) -> bool {
        self.defaults.iter().any(|it| it.eq_ignore_ascii_case(key))
    }

    /// The keys that have not been taken, with their values.
    pub fn entries(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.map.iter()
    }

    /// The keys that have not been taken.
    pub fn to_value(&self) -> Value {
        Value::Object(self.map.clone())
    }

    /// Takes a string.
    ///
    /// # Errors
    /// If it is of another type.
    pub fn string(&mut self, key: &str) -> Result<Option<String>, Error> {
        match self.take(key) {
            None => Ok(None),
            Some(Value::String(text)) => Ok((!text.is_empty()).then_some(text)),
            Some(other) => Err(Error::of_type(self.name(key), "a string", &other)),
        }
    }

    /// Takes a flag; absent means false.
    ///
    /// # Errors
    /// If it is of another type.
    pub fn flag(&mut self, key: &str) -> Result<bool, Error> {
        match self.take(key) {
            None => Ok(false),
            Some(Value::Bool(flag)) => Ok(flag),
            Some(other) => Err(Error::of_type(self.name(key), "true or false", &other)),
        }
    }

    /// Takes a whole number from 0.
    ///
    /// # Errors
    /// If it is something else.
    pub fn number(&mut self, key: &str) -> Result<Option<u64>, Error> {
        let Some(value) = self.take(key) else { return Ok(None) };
        match value.as_u64() {
            Some(number) => Ok(Some(number)),
            None => Err(Error::of_type(self.name(key), "a whole number from 0", &value)),
        }
    }

    /// Takes a list of at most `limit` elements; absent means empty.
    ///
    /// # Errors
    /// If it is of another type, or longer.
    pub fn list(&mut self, key: &str, limit: usize) -> Result<Vec<Value>, Error> {
        match self.take(key) {
            None => Ok(Vec::new()),
            Some(Value::Array(list)) if list.len() <= limit => Ok(list),
            Some(Value::Array(list)) => {
                Err(Error::TooMany { field: self.name(key), count: list.len(), limit })
            }
            Some(other) => Err(Error::of_type(self.name(key), "a list", &other)),
        }
    }

    /// Takes a list of strings.
    ///
    /// # Errors
    /// As [`Fields::list`], and if an element is not a string.
    pub fn strings(&mut self, key: &str, limit: usize) -> Result<Vec<String>, Error> {
        let elements = self.list(key, limit)?.into_iter().enumerate();
        elements
            .map(|(position, element)| match element {
                Value::String(text) => Ok(text),
                other => {
                    let field = format!("{}[{position}]", self.name(key));
                    Err(Error::of_type(field, "a string", &other))
                }
            })
            .collect()
    }

    /// Takes an object; absent means empty.
    ///
    /// # Errors
    /// If it is of another type.
    pub fn object(&mut self, key: &str) -> Result<Fields, Error> {
        let path = self.name(key);
        match self.take(key) {
            None => Ok(Fields { path, ..Fields::default() }),
            Some(value) => Fields::of(path, value),
        }
    }

    /// The keys that were never read, at most `MAX_UNKNOWN`. Those that concern addresses come first.
    pub fn rest(&mut self) -> Vec<Unknown> {
        let rest = mem::take(&mut self.map);
        let unknown = |(key, value): (String, Value)| {
            let meant = spelling::meant(&key, self.known.iter().map(String::as_str));
            Unknown {
                field: self.name(&cut(&key)),
                value: cut(&value.to_string()),
                concerns_addresses: !is_empty(&value)
                    && ignored_keys::concerns_addresses(&key, meant, &value),
                meant: meant.map(str::to_owned),
            }
        };
        let (mut first, others): (Vec<_>, Vec<_>) =
            rest.into_iter().map(unknown).partition(|it| it.concerns_addresses);
        first.extend(others);
        first.truncate(MAX_UNKNOWN);
        first
    }
}

/// The spelling of a key in an object, which may differ in case.
pub fn spelling_in<'a>(map: &'a Map<String, Value>, key: &str) -> Option<&'a str> {
    let exact = map.get_key_value(key).map(|(name, _)| name);
    exact.or_else(|| map.keys().find(|name| name.eq_ignore_ascii_case(key))).map(String::as_str)
}

/// Whether a value is null or empty.
pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(map) => map.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// The elements of a list of objects, each with its name in messages.
///
/// # Errors
/// If an element is not an object.
pub fn objects(path: &str, list: Vec<Value>) -> Result<Vec<Fields>, Error> {
    let named = list.into_iter().enumerate();
    named.map(|(position, value)| Fields::of(format!("{path}[{position}]"), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::Fields;
    use serde_json::json;

    #[test]
    fn type_errors_name_field_and_value() {
        let mut fields = Fields::of("ipam", json!({"a": 1, "b": "x", "c": {}, "d": [1]})).unwrap();
        let text = fields.string("a").unwrap_err().to_string();
        assert_eq!(text, "ipam.a must be a string, not 1");
        let text = fields.list("b", 9).unwrap_err().to_string();
        assert_eq!(text, "ipam.b must be a list, not \"x\"");
        let text = fields.flag("c").unwrap_err().to_string();
        assert_eq!(text, "ipam.c must be true or false, not {}");
        let text = fields.strings("d", 9).unwrap_err().to_string();
        assert_eq!(text, "ipam.d[0] must be a string, not 1");
    }

    #[test]
    fn case_is_ignored_and_unread_keys_are_left() {
        let value = json!({"ipRanges": [], "Gateway": "", "dns": null, "gatway": "10.0.0.1"});
        let mut fields = Fields::of("ipam", value).unwrap();
        assert_eq!(fields.list("ipranges", 9).unwrap().len(), 0);
        assert_eq!(fields.string("gateway").unwrap(), None);
        assert!(fields.take("dns").is_none());
        let [unknown] = fields.rest().try_into().unwrap();
        assert_eq!(
            (unknown.field.as_str(), unknown.value.as_str()),
            ("ipam.gatway", "\"10.0.0.1\"")
        );
        assert_eq!(unknown.meant.as_deref(), Some("gateway"));
    }
}
