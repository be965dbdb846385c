//! The arguments of a recorded call, as text. Requests are not checked yet, so any field can be invalid.

use std::fmt::Display;

use quorate_proto::limits::MAX_TEXT_BYTES;
use quorate_proto::v1;
use quorate_state::command::PoolSpec;

use super::{change, parse, view};

/// Arguments such as `blue cidr=10.0.0.0/24`. Empty ones are left out.
#[derive(Default)]
pub(crate) struct Description {
    words: Vec<String>,
    event: v1::Event,
}

impl Description {
    pub(crate) fn word(mut self, word: &str) -> Self {
        self.words.extend(quoted(word));
        self
    }

    pub(crate) fn field(mut self, name: &str, value: &str) -> Self {
        self.words.extend(quoted(value).map(|value| format!("{name}={value}")));
        self
    }

    pub(crate) fn flag(self, name: &str, is_set: bool) -> Self {
        self.list(name, is_set.then_some(true))
    }

    pub(crate) fn list(self, name: &str, values: impl IntoIterator<Item: Display>) -> Self {
        let values = values.into_iter().take(MAX_TEXT_BYTES).map(|value| value.to_string());
        self.field(name, &values.collect::<Vec<_>>().join(","))
    }

    fn space(mut self, space: &str) -> Self {
        self.event.space = parse::space("space", space).unwrap_or_default();
        self.field("space", if space == quorate_proto::space::DEFAULT_SPACE { "" } else { space })
    }

    pub(crate) fn pool(mut self, space: &str, name: &str) -> Self {
        self.event.pools.extend(parse::name("name", name));
        self.word(name).space(space)
    }

    pub(crate) fn address(mut self, space: &str, address: &str) -> Self {
        let parsed = parse::address("address", address);
        self.event.address = parsed.map(|address| address.to_string()).unwrap_or_default();
        self.word(address).space(space)
    }

    pub(crate) fn node(mut self, node: &Option<v1::Node>) -> Self {
        if parse::node("node", node).is_ok() {
            self.event.attachment =
                Some(v1::Attachment { node: node.clone(), ..Default::default() });
        }
        self.word(&node.as_ref().map(node_name).unwrap_or_default())
    }

    pub(crate) fn nodes(self, nodes: &[v1::Node]) -> Self {
        self.list("nodes", nodes.iter().map(node_name))
    }

    pub(crate) fn owner(mut self, attachment: &Option<v1::Attachment>) -> Self {
        let owner = parse::attachment("attachment", attachment).ok();
        self.event.attachment = owner.as_ref().map(view::attachment);
        self.list("owner", owner)
    }

    pub(crate) fn members(self, members: &[v1::InitMember]) -> Self {
        self.list(
            "members",
            members.iter().map(|member| format!("{}@{}", member.name, member.address)),
        )
    }

    pub(crate) fn reservation(self, reservation: &v1::Reservation) -> Self {
        let v1::Reservation { space, first, last, identity, note, .. } = reservation;
        self.address(space, first)
            .field("last", last)
            .field("identity", identity)
            .field("note", note)
    }

    pub(crate) fn handover(self, handover: &v1::Handover, end: bool) -> Self {
        let range = self.word(&handover.cidr).space(&handover.space).flag("end", end);
        let range = range.flag("returned", handover.returned);
        range.flag("importing", handover.importing).list("part", &handover.part)
    }

    pub(crate) fn declaration(self, request: &v1::ApplyPoolsRequest) -> Self {
        self.flag("prune", request.prune)
            .list("reservations", [request.reservations.len()])
            .list("pools", request.pools.iter().map(pool_name))
            .list("reserved", request.reservations.iter().map(|one| &one.first))
    }

    pub(crate) fn spec(self, spec: &v1::PoolSpec) -> Self {
        let dns = spec.dns.clone().unwrap_or_default();
        self.pool(&spec.space, pool_name(spec))
            .flag("disabled", spec.disabled())
            .field("cidr", &spec.cidr)
            .field("first", &spec.first)
            .field("last", &spec.last)
            .field("gateway", &spec.gateway)
            .flag("allocate-gateway", spec.allocate_gateway)
            .flag("whole-prefix", spec.whole_prefix)
            .list("order", (spec.order() == v1::Order::Sequential).then_some("sequential"))
            .list("cool-down-ms", spec.cool_down_ms)
            .list("exclude", &spec.exclude)
            .list("routes", spec.routes.iter().map(route))
            .list("nameservers", dns.nameservers)
            .field("domain", &dns.domain)
            .list("search", dns.search)
            .list("dns-options", dns.options)
            .placement(&spec.placement.clone().unwrap_or_default())
            .list("node-selector", spec.selection.iter().flat_map(|it| &it.node_selector))
            .list("namespace-selector", spec.namespace_labels())
            .list("priority", spec.selection.as_ref().and_then(|it| it.priority))
            .field("former-name", spec.selection.as_ref().map_or("", |it| &it.former_name))
            .field("moved-from", &spec.moved_from)
    }

    fn placement(self, placement: &v1::Placement) -> Self {
        let v1::Placement { group, nodes, node_labels, namespaces, per_node } = placement;
        let limited = self.field("group", group).nodes(nodes).labels("node-labels", node_labels);
        per_node.iter().fold(limited.list("namespaces", namespaces), |call, it| {
            call.list("per-node", [it.prefix])
                .list("gateway-index", it.gateway_index)
                .list(
                    "exclude-indexes",
                    it.exclude.iter().map(|one| format!("{}-{}", one.first, one.last)),
                )
                .flag("declared-only", it.declared_only)
        })
    }

    pub(crate) fn labels(self, name: &str, labels: &[v1::Label]) -> Self {
        self.list(name, labels.iter().map(|label| format!("{}={}", label.key, label.value)))
    }

    /// The event of the call, with the pool, address or node that it is about.
    pub(crate) fn finish(self, method: &str) -> v1::Event {
        let (method, arguments) = (method.to_owned(), change::cut(self.words.join(" ")));
        let operation = v1::Operation { method, arguments, ..v1::Operation::default() };
        v1::Event { operation: Some(operation), ..self.event }
    }
}

/// The settings that a pool has got and lost, such as `blue +last=10.0.0.9 -disabled=true`.
pub(super) fn changed_settings(old: &PoolSpec, new: &PoolSpec) -> String {
    let name = Description::default().word(&new.key.name).words;
    let [old, new] =
        [old, new].map(|spec| Description::default().spec(&view::pool_spec(spec)).words);
    let changed =
        [('+', &new, &old), ('-', &old, &new)].into_iter().flat_map(|(sign, one, other)| {
            one.iter().filter(|word| !other.contains(word)).map(move |word| format!("{sign}{word}"))
        });
    name.into_iter().chain(changed).collect::<Vec<_>>().join(" ")
}

/// A value, in quotes if it could be taken for other arguments; `None` if it is empty.
fn quoted(value: &str) -> Option<String> {
    let is_plain = value.chars().all(|c| c.is_ascii_graphic() && c != '"' && c != '=');
    (!value.is_empty()).then(|| if is_plain { value.to_owned() } else { format!("{value:?}") })
}

/// `[CLUSTER/]NODE`.
fn node_name(node: &v1::Node) -> String {
    if node.cluster.is_empty() {
        node.name.clone()
    } else {
        format!("{}/{}", node.cluster, node.name)
    }
}

fn pool_name(spec: &v1::PoolSpec) -> &str {
    if spec.name.is_empty() { &spec.cidr } else { &spec.name }
}

fn route(route: &v1::Route) -> String {
    let hop = Description::default().word(&route.dst).field("via", &route.gw);
    let sizes = hop.list("mtu", route.mtu).list("advmss", route.advmss);
    let all = sizes.list("priority", route.priority).list("table", route.table);
    all.list("scope", route.scope).words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_the_caller_is_quoted_and_cut() {
        let arguments = |note: String| {
            let reservation =
                v1::Reservation { first: "10.0.0.1".into(), note, ..Default::default() };
            Description::default().reservation(&reservation).finish("").operation.unwrap().arguments
        };
        assert_eq!(arguments("a\n\x1b last=b".into()), r#"10.0.0.1 note="a\n\u{1b} last=b""#);
        for start in ["", "x"] {
            let long = arguments(start.to_owned() + &"é".repeat(9_000));
            assert!(long.len() <= MAX_TEXT_BYTES && long.ends_with("é..."));
        }
    }
}
