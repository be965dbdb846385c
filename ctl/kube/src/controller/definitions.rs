//! Makes the CRDs from the types that read the objects, and checks that the chart has them.
//!
//! `QUORATE_WRITE_CRDS=1 cargo test -p quorate-ctl-kube crds` writes the chart's file.

use quorate_ctl_core::declared::{PoolEntry, ReservationEntry};
use quorate_text::yaml;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::MAX_OBJECT_NAME;
use super::kinds::{self, CustomKind};
use super::objects::Status;
use super::overview::Overview;

/// The schema of a type, in the form that Kubernetes takes.
fn schema_of<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::default().with(|settings| settings.inline_subschemas = true);
    let mut schema = settings.into_generator().into_root_schema_for::<T>().to_value();
    make_structural(&mut schema);
    schema
}

fn make_structural(schema: &mut Value) {
    let Some(keys) = schema.as_object_mut() else { return };
    keys.retain(|key, _| !["$schema", "title", "format"].contains(&key.as_str()));
    // Kubernetes drops a key whose value is null.
    if let Some(Value::Array(types)) = keys.get("type") {
        keys["type"] = types[0].clone();
    }
    if let Some(Value::Array(values)) = keys.get_mut("enum") {
        values.retain(|value| !value.is_null());
    }
    if let Some(Value::String(text)) = keys.get_mut("description") {
        *text = text.replace('\n', " ");
    }
    // Otherwise some tools would drop a mistyped limit, and the pool would be open to all.
    if keys.get("additionalProperties") == Some(&json!(false)) {
        keys.remove("additionalProperties");
        keys.insert("x-kubernetes-preserve-unknown-fields".to_owned(), json!(true));
    }
    if let Some(Value::Object(properties)) = keys.get_mut("properties") {
        properties.values_mut().for_each(make_structural);
    }
    keys.get_mut("items").map(make_structural).unwrap_or_default();
}

/// Adds a rule to each mapping that keeps unknown keys. A rule cannot read such keys, but it can count them.
fn refuse_unknown_keys(schema: &mut Value) {
    schema.get_mut("items").map(refuse_unknown_keys).unwrap_or_default();
    let keeps_unknown = schema["x-kubernetes-preserve-unknown-fields"] == true;
    let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
    properties.values_mut().for_each(refuse_unknown_keys);
    if keeps_unknown {
        let keys = Vec::from_iter(properties.keys().cloned());
        let known = Vec::from_iter(keys.iter().map(|key| format!("(has(self.{key}) ? 1 : 0)")));
        let mut rules = schema["x-kubernetes-validations"].as_array().cloned().unwrap_or_default();
        rules.push(json!({
            "rule": format!("size(dyn(self)) <= {}", known.join(" + ")),
            "message": format!("has an unknown key: the keys are {}", keys.join(", ")),
        }));
        schema["x-kubernetes-validations"] = rules.into();
    }
}

/// A rule that a value stays the same once the object declares something. `value` is an expression about `self`.
fn fixed(value: &str, key: &str) -> Value {
    let before = value.replace("self", "oldSelf");
    json!({
        "rule": format!("!has(oldSelf.status) || !has(oldSelf.status.declares) || ({value}) == ({before})"),
        "message": format!("spec.{key} cannot be changed once it is applied: create another object"),
    })
}

fn column(name: &str, type_: &str, path: &str, is_wide: bool) -> Value {
    let mut column = json!({"name": name, "type": type_, "jsonPath": path});
    // The API server drops a priority of 0, and Argo CD would show that difference for ever.
    if is_wide {
        column["priority"] = json!(1);
    }
    column
}

/// The rules about addresses. Each judges only plain forms, and leaves the others to Quorate, which reads more of them. The chart
/// knows them by their `fieldPath`, and leaves them out before Kubernetes 1.31. A test compares them with Quorate's checks.
fn rules_of_addresses(kind: CustomKind) -> Vec<Value> {
    let rule = |key: &str, rule: String, message: &str| json!({"fieldPath": format!(".{key}"), "rule": rule, "message": message});
    // Without leading zeros and IPv4 inside IPv6, about which parsers differ.
    let (number, plain) = ("(0|[1-9][0-9]*)", |pattern: &str, key: &str| {
        format!("self.{key}.matches('^{pattern}$')")
    });
    let address = format!("({number}([.]{number}){{3}}|[0-9a-fA-F]*:[0-9a-fA-F:]*)");
    let is_address = |key: &str| {
        rule(
            key,
            format!("!has(self.{key}) || !{} || isIP(self.{key})", plain(&address, key)),
            "is not an address",
        )
    };
    if kind == kinds::RESERVATION {
        return ["address", "first", "last"].map(is_address).into();
    }
    let is_network = |key: &str| {
        let is_plain = plain(&format!("{address}/{number}"), key);
        let text = format!(
            "!has(self.{key}) || !{is_plain} || isCIDR(self.{key}) && cidr(self.{key}) == cidr(self.{key}).masked()"
        );
        rule(
            key,
            text,
            "is not a network: write its first address and its prefix length, as in 10.20.0.0/16",
        )
    };
    let is_inside = |key: &str, or: &str| {
        let text = format!(
            "!has(self.{key}) || !isIP(self.{key}) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.{key}){or}"
        );
        rule(key, text, "is outside spec.cidr")
    };
    let link_local =
        " || cidr(self.cidr).ip().family() == 6 && cidr('fe80::/10').containsIP(self.gateway)";
    let has_room = "!has(self.perNode) || !isCIDR(self.cidr) || self.perNode.prefix >= cidr(self.cidr).prefixLength()";
    let mut rules = vec![is_network("cidr"), is_network("movedFrom")];
    rules.extend(["gateway", "first", "last"].map(is_address));
    rules.extend([is_inside("gateway", link_local), is_inside("first", ""), is_inside("last", "")]);
    rules.push(rule("perNode", has_room.to_owned(), "has subnets that are larger than spec.cidr"));
    rules
}

/// The schema of a kind that declares something. `name_rule` fixes what identifies that.
fn declaring(kind: CustomKind, mut spec: Value, name_rule: &Value) -> Value {
    let mut rules = spec["x-kubernetes-validations"].as_array().cloned().unwrap_or_default();
    rules.extend(rules_of_addresses(kind));
    spec["x-kubernetes-validations"] = rules.into();
    refuse_unknown_keys(&mut spec);
    let name = json!({"type": "string", "maxLength": MAX_OBJECT_NAME});
    json!({
        "x-kubernetes-preserve-unknown-fields": true,
        "required": ["spec"],
        "properties": {"metadata": {"type": "object", "properties": {"name": name}}, "spec": spec},
        "x-kubernetes-validations": [
            fixed("has(self.spec.space) ? self.spec.space : 'default'", "space"),
            name_rule,
            // The others are `apiVersion`, `kind`, `metadata` and `spec`.
            {
                "rule": "size(dyn(self)) <= 4 + (has(self.status) ? 1 : 0)",
                "message": "has an unknown key: settings belong under spec",
            },
        ],
    })
}

fn schema_of_reservation() -> Value {
    let mut spec = schema_of::<ReservationEntry>();
    spec["properties"]["address"] = spec["properties"]["first"].clone();
    spec["properties"]["address"]["description"] = json!("Another name for `first`.");
    spec.as_object_mut().unwrap().remove("required");
    let rule = "has(self.first) != has(self.address)";
    spec["x-kubernetes-validations"] =
        json!([{"rule": rule, "message": "set either first or address"}]);
    let first =
        "has(self.spec.first) ? self.spec.first : has(self.spec.address) ? self.spec.address : ''";
    declaring(kinds::RESERVATION, spec, &fixed(first, "first"))
}

fn status_without(keys: &[&str]) -> Value {
    let mut status = schema_of::<Status>();
    status["properties"].as_object_mut().unwrap().retain(|key, _| !keys.contains(&key.as_str()));
    status
}

/// The parts that differ: the description, the schema, the status, and the first columns.
fn parts(kind: CustomKind) -> (&'static str, Value, Value, Vec<Value>) {
    let text = |name, path| column(name, "string", path, false);
    let wide = |name, path| column(name, "string", path, true);
    let (range, space) = (text("Range", ".status.range"), wide("Space", ".status.declares.space"));
    let (used, free) = (
        column("Used", "integer", ".status.usage.used", false),
        text("Free", ".status.usage.free"),
    );
    match kind {
        kinds::POOL => (
            "A range of addresses that Quorate assigns to pods. Deleting the object deletes the pool, once no pod uses it.",
            declaring(
                kind,
                schema_of::<PoolEntry>(),
                &fixed("has(self.spec.name) ? self.spec.name : self.metadata.name", "name"),
            ),
            status_without(&["origin"]),
            vec![
                range,
                used,
                free,
                wide("Subnets", ".status.usage.subnets"),
                wide("Group", ".spec.group"),
                space,
            ],
        ),
        kinds::RESERVATION => (
            "Addresses that Quorate reserves for one pod, or keeps from all pods.",
            schema_of_reservation(),
            status_without(&["origin", "usage", "disabled", "changedBy", "podsToRestart"]),
            vec![range, text("For", ".spec.identity"), wide("Note", ".spec.note"), space],
        ),
        kinds::UNDECLARED => (
            "A pool or reservation that has no object, such as the pool of a network's range. Only the controller writes this kind.",
            json!({}),
            status_without(&[]),
            vec![range, text("Origin", ".status.origin"), used, free, space],
        ),
        _ => (
            "The state of this installation of Quorate. The controller creates the one object, which is named quorate.",
            json!({}),
            schema_of::<Overview>(),
            vec![
                text("Leader", ".status.leader"),
                text("Replicas", ".status.replicas"),
                text("Version", ".status.version"),
                wide("Recovery", ".status.recovery"),
            ],
        ),
    }
}

fn definition(kind: CustomKind) -> Value {
    let ((description, mut schema, mut status, mut columns), resource) =
        (parts(kind), kind.resource());
    // Tools such as Flux would take an object without a status for ready.
    status["default"] = json!({"observedGeneration": -1});
    (schema["type"], schema["description"]) = (json!("object"), json!(description));
    schema["properties"]["status"] = status;
    columns.extend([
        column("Status", "string", ".status.summary", false),
        column("Checked", "date", ".status.checkedAt", false),
        column("Age", "date", ".metadata.creationTimestamp", false),
        column("Message", "string", ".status.message", true),
    ]);
    // Without the CRD, Kubernetes would delete all its objects.
    let keep = json!({"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Delete=false,Prune=false"});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": kind.definition(),
            "labels": {"app.kubernetes.io/name": "quorate", "app.kubernetes.io/component": "controller"},
            "annotations": keep,
        },
        "spec": {
            "group": resource.group,
            "scope": "Cluster",
            "names": {"kind": resource.kind, "plural": kind.plural, "singular": kind.name.to_lowercase(), "categories": ["quorate"]},
            "versions": [{
                "name": resource.version,
                "served": true,
                "storage": true,
                "subresources": {"status": {}},
                "additionalPrinterColumns": columns,
                "schema": {"openAPIV3Schema": schema},
            }],
        },
    })
}

#[test]
fn the_chart_has_the_present_crds() {
    let documents = kinds::ALL.map(|kind| yaml::write(&definition(kind)).unwrap());
    let head = "# Written by ctl/kube/src/controller/definitions.rs. Do not edit.\n";
    let text = head.to_owned() + &documents.join("---\n");
    let file = "../../deploy/chart/files/crds.yaml";
    if std::env::var_os("QUORATE_WRITE_CRDS").is_some() {
        std::fs::write(file, &text).unwrap();
    }
    assert!(std::fs::read_to_string(file).unwrap() == text, "{file} is outdated: see {}", file!());
}
