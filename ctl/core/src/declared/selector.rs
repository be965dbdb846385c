//! The keys `nodeSelector`, in both forms that Kubernetes has for it, and `namespaceSelector`.

use quorate_proto::v1;
use schemars::{JsonSchema, Schema, json_schema};
use serde::Deserialize;

use super::placement::Labels;
use super::values::{Advice, Parsed, Scalar, Several, Short, limit, values};
use crate::parse;

/// All that a node must have.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(try_from = "SelectorEntry")]
#[schemars(with = "SelectorEntry")]
pub(super) struct Selector {
    pub(super) labels: Vec<v1::Label>,
    pub(super) conditions: Vec<v1::LabelValues>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct SelectorEntry {
    /// The same as nodeLabels.
    match_labels: Option<Labels>,
    /// A node must meet all of these.
    match_expressions: Option<Short<Expression>>,
    /// The form of a node affinity. It must have exactly one term.
    node_selector_terms: Option<Short<Term>>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Term {
    /// A node must meet all of these.
    match_expressions: Short<Expression>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Expression {
    /// The key of a label.
    key: Parsed<LabelKey>,
    /// Exists if any value will do, or In for one of the values.
    operator: Parsed<Operator>,
    /// The values for In.
    values: Several<LabelValue>,
}

impl TryFrom<SelectorEntry> for Selector {
    type Error = String;

    fn try_from(entry: SelectorEntry) -> Result<Selector, String> {
        let mut expressions = entry.match_expressions.map(|list| list.0).unwrap_or_default();
        if let Some(Short(terms)) = entry.node_selector_terms {
            let advice = "nodeSelectorTerms must have exactly one term: use the operator In, or make a pool for each term";
            let [term] = <[Term; 1]>::try_from(terms).or(Err(advice))?;
            // In Kubernetes, such a term fits no node. Here it would fit all.
            if term.match_expressions.0.is_empty() {
                return Err(
                    "the term has no expressions: add one, or leave nodeSelector out".to_owned()
                );
            }
            expressions.extend(term.match_expressions.0);
        }
        let conditions =
            expressions.into_iter().map(Expression::condition).collect::<Result<_, _>>()?;
        Ok(Selector { labels: entry.match_labels.unwrap_or_default().0, conditions })
    }
}

/// All that a namespace must have.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(try_from = "NamespaceSelectorEntry")]
#[schemars(with = "NamespaceSelectorEntry")]
pub(super) struct NamespaceSelector(pub(super) v1::NamespaceSelector);

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct NamespaceSelectorEntry {
    /// A namespace must have all these labels.
    #[serde(default, deserialize_with = "limit")]
    #[schemars(extend("nullable" = true))]
    match_labels: Option<Labels>,
    /// A namespace must meet all of these.
    match_expressions: Option<Short<Expression>>,
}

impl TryFrom<NamespaceSelectorEntry> for NamespaceSelector {
    type Error = String;

    fn try_from(entry: NamespaceSelectorEntry) -> Result<NamespaceSelector, String> {
        let exact = entry.match_labels.unwrap_or_default().0.into_iter();
        let exact =
            exact.map(|v1::Label { key, value }| Ok(v1::LabelValues { key, values: vec![value] }));
        let others =
            entry.match_expressions.into_iter().flat_map(|list| list.0).map(Expression::condition);
        let labels: Vec<_> = exact.chain(others).collect::<Result<_, _>>()?;
        // A template that has lost its value must not open a tenant's pool.
        if labels.is_empty() {
            return Err(
                "the selector has no label: add one, or remove the key to open the pool to all"
                    .to_owned(),
            );
        }
        Ok(NamespaceSelector(v1::NamespaceSelector { labels }))
    }
}

impl Expression {
    fn condition(self) -> Result<v1::LabelValues, String> {
        let (key, values) = (self.key.0.0, Vec::from_iter(values(self.values).map(|it| it.0)));
        match (self.operator.0, values.is_empty()) {
            (Operator::In, true) => {
                Err(format!("the operator In needs values for the label {key}"))
            }
            (Operator::Exists, false) => {
                Err(format!("the operator Exists takes no values for the label {key}: use In"))
            }
            _ => Ok(v1::LabelValues { key, values }),
        }
    }
}

struct LabelKey(String);

impl Scalar for LabelKey {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::label_key(text)?))
    }
}

struct LabelValue(String);

impl Scalar for LabelValue {
    fn read(text: &str) -> Result<Self, Advice> {
        Ok(Self(parse::label_value(text)?))
    }
}

enum Operator {
    In,
    Exists,
}

impl Scalar for Operator {
    fn read(text: &str) -> Result<Self, Advice> {
        match text.trim().to_lowercase().as_str() {
            "in" => Ok(Operator::In),
            "exists" => Ok(Operator::Exists),
            _ => Err(
                "write In or Exists. For all other nodes, add a pool without labels to the group"
                    .into(),
            ),
        }
    }

    fn schema() -> Schema {
        json_schema!({"type": "string", "enum": ["In", "Exists"]})
    }
}
