//! Reads the single values and the lists of a file.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use quorate_proto::limits::{MAX_LIST, MAX_TEXT_BYTES};
use quorate_text::words::excerpt;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A list of at most [`MAX_LIST`] values.
pub(super) struct Short<T>(pub(super) Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Short<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Short(Vec::new()))
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for Short<T> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element()? {
            if self.0.len() == MAX_LIST {
                return Err(de::Error::custom(format!("a list has more than {MAX_LIST} entries")));
            }
            self.0.push(item);
        }
        Ok(self)
    }
}

impl<T: JsonSchema> JsonSchema for Short<T> {
    fn schema_name() -> Cow<'static, str> {
        std::any::type_name::<Self>().into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "array", "maxItems": MAX_LIST, "items": T::json_schema(generator)})
    }
}

/// A value that is read from the text of a scalar, whatever type YAML would give it. Its error has a line number.
pub(super) struct Parsed<T>(pub(super) T);

pub(super) type Given<T> = Option<Parsed<T>>;

pub(super) type Several<T> = Option<Short<Parsed<T>>>;

/// Reads a key that limits a pool to some pods. Without a value, as from a template with an empty list, it would open the
/// pool to all.
pub(super) fn limit<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let problem = "a key that limits the pool has no value: write one, or remove the key to open the pool to all";
    Option::deserialize(deserializer)?.map(Some).ok_or_else(|| de::Error::custom(problem))
}

pub(super) fn value<T: Default>(given: Given<T>) -> T {
    given.map(|given| given.0).unwrap_or_default()
}

pub(super) fn values<T>(given: Several<T>) -> impl Iterator<Item = T> {
    given.into_iter().flat_map(|list| list.0).map(|given| given.0)
}

pub(super) trait Scalar: Sized {
    /// The error says what to write instead.
    fn read(text: &str) -> Result<Self, Advice>;

    /// What Kubernetes accepts as the value. `read` judges the rest.
    fn schema() -> Schema {
        json_schema!({"type": "string", "maxLength": MAX_TEXT_BYTES})
    }
}

/// A text in which Kubernetes must find the pattern. Unlike `pattern`, a rule can give advice.
pub(super) fn text_with_rule(pattern: &str, advice: &str) -> Schema {
    json_schema!({
        "type": "string",
        "maxLength": MAX_TEXT_BYTES,
        "x-kubernetes-validations": [{"rule": format!("self.matches('{pattern}')"), "message": advice}],
    })
}

impl<T: Scalar> JsonSchema for Parsed<T> {
    fn schema_name() -> Cow<'static, str> {
        std::any::type_name::<Self>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        T::schema()
    }
}

pub(super) type Advice = Box<dyn std::error::Error>;

impl<'de, T: Scalar> Deserialize<'de> for Parsed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(ScalarVisitor(PhantomData)).map(Parsed)
    }
}

struct ScalarVisitor<T>(PhantomData<T>);

impl<T: Scalar> Visitor<'_> for ScalarVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a single value")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        if text.len() > MAX_TEXT_BYTES {
            return Err(E::custom(format!("more than {MAX_TEXT_BYTES} bytes")));
        }
        let invalid = |advice| format!("invalid value {:?} ({advice})", excerpt(text, 100));
        T::read(text).map_err(|advice| E::custom(invalid(advice)))
    }
}

impl Scalar for String {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(text.to_owned())
    }
}

impl Scalar for bool {
    fn read(text: &str) -> Result<Self, Advice> {
        match text.trim().to_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err("write true or false".into()),
        }
    }

    fn schema() -> Schema {
        json_schema!({"type": "boolean"})
    }
}
