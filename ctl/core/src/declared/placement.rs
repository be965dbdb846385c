//! The keys of a file that say which pods a pool is for.

use std::borrow::Cow;
use std::fmt;

use quorate_proto::limits::MAX_LABELS;
use quorate_proto::v1;
use quorate_text::words::excerpt;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::values::{Advice, Given, Parsed, Scalar, Several, value, values};
use crate::parse;

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct PerNodeEntry {
    /// The prefix length of each subnet, such as 28.
    prefix: Parsed<Prefix>,
    /// The position of the gateway in each subnet. The first address has 0.
    gateway_index: Given<Index>,
    /// Positions that no subnet assigns, such as 2 or 2-5.
    exclude: Several<v1::IndexRange>,
    /// Give a node a free subnet with its first pod, which is the default. If false, each subnet must be declared.
    assign: Given<bool>,
}

impl From<PerNodeEntry> for v1::PerNode {
    fn from(entry: PerNodeEntry) -> v1::PerNode {
        v1::PerNode {
            prefix: entry.prefix.0.0,
            gateway_index: entry.gateway_index.map(|index| index.0.0),
            exclude: values(entry.exclude).collect(),
            declared_only: entry.assign.is_some_and(|assign| !assign.0),
        }
    }
}

/// A mapping of at most [`MAX_LABELS`] labels. A value such as `true` or `12` is a text.
#[derive(Default)]
pub(super) struct Labels(pub(super) Vec<v1::Label>);

impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Labels::default())
    }
}

impl<'de> Visitor<'de> for Labels {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("labels, such as {rack: r12}")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some(Parsed::<String>(key)) = entries.next_key()? {
            if key.contains('=') || ["matchLabels", "matchExpressions"].contains(&key.as_str()) {
                return Err(de::Error::custom(
                    "write labels as keys with values, such as {rack: r12}. A selector of Kubernetes belongs in nodeSelector",
                ));
            }
            // The labels of roles have no value.
            let invalid = |why: &dyn fmt::Display| {
                de::Error::custom(format!("invalid label {:?} ({why})", excerpt(&key, 100)))
            };
            let several = "it needs a single value. For one of several, use nodeSelector with the operator In";
            let value: String =
                value(entries.next_value().map_err(|_not_a_value| invalid(&several))?);
            if self.0.len() == MAX_LABELS {
                return Err(de::Error::custom(format!("a pool has more than {MAX_LABELS} labels")));
            }
            self.0.push(parse::label_of(&key, &value).map_err(|why| invalid(&why))?);
        }
        Ok(self)
    }
}

impl JsonSchema for Labels {
    fn schema_name() -> Cow<'static, str> {
        "Labels".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        // Without `nullable`, Kubernetes would drop such a label, and the pool would be open to all nodes.
        let value = json_schema!({"type": "string", "maxLength": 63, "nullable": true});
        json_schema!({
            "type": "object",
            "maxProperties": MAX_LABELS,
            "additionalProperties": value,
            "x-kubernetes-validations": [{
                "rule": "self.all(key, type(self[key]) == string)",
                "message": "a label has no value: write one, or \"\" for an empty one",
            }],
        })
    }
}

pub(super) struct Priority(pub(super) i32);

impl Scalar for Priority {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::priority(text)?))
    }

    fn schema() -> Schema {
        json_schema!({"type": "integer", "minimum": i32::MIN, "maximum": i32::MAX})
    }
}

struct Prefix(u32);

impl Scalar for Prefix {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::prefix(text)?))
    }

    fn schema() -> Schema {
        json_schema!({"type": "integer", "minimum": 1, "maximum": 128})
    }
}

struct Index(u32);

impl Scalar for Index {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::index(text)?))
    }

    fn schema() -> Schema {
        json_schema!({"type": "integer", "minimum": 0})
    }
}

impl Scalar for v1::IndexRange {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::indexes(text)?)
    }

    fn schema() -> Schema {
        json_schema!({"x-kubernetes-int-or-string": true})
    }
}

impl Scalar for v1::Node {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::node_of_pool(text)?)
    }
}

pub(super) struct Namespace(pub(super) String);

impl Scalar for Namespace {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::namespace(text)?))
    }
}
