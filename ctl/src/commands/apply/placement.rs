//! The keys of a file that say which pods a pool is for.

use std::fmt;

use quorate_ctl_core::parse;
use quorate_proto::limits::MAX_LABELS;
use quorate_proto::v1;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::values::{Advice, Given, Parsed, Scalar, Several, value, values};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct PerNodeEntry {
    prefix: Parsed<Prefix>,
    gateway_index: Given<Index>,
    exclude: Several<v1::IndexRange>,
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
                    "write nodeLabels as keys with values, such as {rack: r12}",
                ));
            }
            // The labels of roles have no value.
            let value: String = value(entries.next_value()?);
            if self.0.len() == MAX_LABELS {
                return Err(de::Error::custom(format!("a pool has more than {MAX_LABELS} labels")));
            }
            self.0.push(parse::label_of(&key, &value).map_err(de::Error::custom)?);
        }
        Ok(self)
    }
}

struct Prefix(u32);

impl Scalar for Prefix {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::prefix(text)?))
    }
}

struct Index(u32);

impl Scalar for Index {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::index(text)?))
    }
}

impl Scalar for v1::IndexRange {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(parse::indexes(text)?)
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
