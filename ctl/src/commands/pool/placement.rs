//! The flags that say which pods a pool is for.

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::parse::{self, OrNone, ParseError};
use quorate_proto::v1;

use super::fields::Opens;

/// `None` and `[]` mean "not given"; an empty value clears the setting.
#[derive(Args, Clone, Debug, Default, PartialEq)]
#[command(next_help_heading = "Which pods it is for")]
pub(crate) struct PlacementFields {
    /// A name for this pool and others, which networks can use like that of a pool. If it is that of a pool with
    /// --per-node, this pool is the subnet of the one CLUSTER/NODE in --nodes
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Only for pods on these nodes
    #[arg(long, value_parser = |text: &str| or_none(text, parse::node_of_pool), value_delimiter = ',', value_name = "[CLUSTER/]NODE,...")]
    nodes: Vec<OrNone<v1::Node>>,
    /// Only for pods on nodes with all of these labels; see quoratectl node label
    #[arg(long, value_parser = |text: &str| or_none(text, parse::label), value_delimiter = ',', value_name = "KEY=VALUE,...")]
    node_labels: Vec<OrNone<v1::Label>>,
    /// Only for pods on nodes whose labels exist or have one of several values, as in 'gpu,rack in (r12,r13)'
    #[arg(long, value_parser = |text: &str| parse::selector(text).map(Selector), value_name = "SELECTOR")]
    node_selector: Option<Selector>,
    /// Only for pods in these namespaces
    #[arg(long, value_parser = |text: &str| or_none(text, parse::namespace), value_delimiter = ',', value_name = "[CLUSTER/]NAMESPACE,...")]
    namespaces: Vec<OrNone<String>>,
    /// Only for pods in namespaces with these labels, as in 'team=shop,stage in (test,prod)'. The controller copies them
    #[arg(long, value_parser = |text: &str| parse::selector(text).map(Selector), value_name = "SELECTOR")]
    namespace_selector: Option<Selector>,
    /// The pools of a group with a higher priority are tried first [default: 0]
    #[arg(long, value_parser = |text: &str| or_none(text, parse::priority), allow_negative_numbers = true, value_name = "NUMBER")]
    priority: Option<OrNone<i32>>,
    /// Give each node a subnet with this prefix length
    #[arg(long, value_parser = |text: &str| or_none(text, parse::prefix), value_name = "LENGTH")]
    per_node: Option<OrNone<u32>>,
    /// Position of the gateway in each subnet; 0 is its first address
    #[arg(long, value_parser = |text: &str| or_none(text, parse::index), value_name = "INDEX")]
    gateway_index: Option<OrNone<u32>>,
    /// Positions that no subnet assigns
    #[arg(long, value_parser = |text: &str| or_none(text, parse::indexes), value_delimiter = ',', value_name = "INDEX|FIRST-LAST,...")]
    exclude_indexes: Vec<OrNone<v1::IndexRange>>,
    /// With false, a node gets only a subnet that you have declared for it [default: true]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    assign_subnets: Option<bool>,
}

#[derive(Clone, Debug, PartialEq)]
struct Selector(Vec<v1::LabelValues>);

fn or_none<T>(
    text: &str,
    parse: fn(&str) -> Result<T, ParseError>,
) -> Result<OrNone<T>, ParseError> {
    Some(text.trim()).filter(|text| !text.is_empty()).map(parse).transpose().map(OrNone)
}

fn set_list<T>(field: &mut Vec<T>, given: Vec<OrNone<T>>) {
    if !given.is_empty() {
        *field = given.into_iter().filter_map(|item| item.0).collect();
    }
}

/// A position that only the first list has.
fn first_dropped(before: &[v1::IndexRange], after: &[v1::IndexRange]) -> Option<u32> {
    let has = |list: &[v1::IndexRange], index| {
        list.iter().any(|it| (it.first..=it.last).contains(&index))
    };
    // A gap begins at the start of an old range, or after the end of a new one.
    let mut starts = before
        .iter()
        .map(|it| it.first)
        .chain(after.iter().filter_map(|it| it.last.checked_add(1)));
    starts.find(|index| has(before, *index) && !has(after, *index))
}

impl PlacementFields {
    /// Applies the given settings to a pool's definition.
    pub(crate) fn apply(self, spec: &mut v1::PoolSpec) -> Result<()> {
        if self == PlacementFields::default() {
            return Ok(());
        }
        if let Some(Selector(conditions)) = self.node_selector {
            spec.selection.get_or_insert_default().node_selector = conditions;
        }
        if let Some(Selector(labels)) = self.namespace_selector {
            spec.selection.get_or_insert_default().namespace_selector =
                Some(v1::NamespaceSelector { labels });
        }
        if let Some(OrNone(priority)) = self.priority {
            spec.selection.get_or_insert_default().priority = priority;
        }
        let placement = spec.placement.get_or_insert_default();
        if let Some(group) = self.group {
            placement.group = group;
        }
        set_list(&mut placement.nodes, self.nodes);
        set_list(&mut placement.node_labels, self.node_labels);
        set_list(&mut placement.namespaces, self.namespaces);
        if let Some(OrNone(prefix)) = self.per_node {
            let old = placement.per_node.take().unwrap_or_default();
            placement.per_node = prefix.map(|prefix| v1::PerNode { prefix, ..old });
        }
        let Some(per_node) = &mut placement.per_node else {
            if self.gateway_index.is_some()
                || !self.exclude_indexes.is_empty()
                || self.assign_subnets.is_some()
            {
                return Err(Error::Usage(
                    "--gateway-index, --exclude-indexes and --assign-subnets need --per-node",
                ));
            }
            return Ok(());
        };
        per_node.gateway_index = self.gateway_index.map_or(per_node.gateway_index, |given| given.0);
        let is_cleared = self.exclude_indexes.iter().any(|it| it.0.is_none());
        let before = per_node.exclude.clone();
        set_list(&mut per_node.exclude, self.exclude_indexes);
        if let Some(index) = first_dropped(&before, &per_node.exclude).filter(|_| !is_cleared) {
            let lost = format!("position {index} of each subnet");
            return Err(Opens { flag: "--exclude-indexes", lost }.into());
        }
        per_node.declared_only =
            self.assign_subnets.map_or(per_node.declared_only, |assign| !assign);
        Ok(())
    }
}
