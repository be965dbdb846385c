//! Makes the CRDs from the types that read the objects, and checks that the chart has them.
//!
//! `QUORATE_WRITE_CRDS=1 cargo test -p quorate-ctl-kube crds` writes the chart's file.

use quorate_ctl_core::declared::{PoolEntry, ReservationEntry};
use quorate_text::yaml;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use super::object::Kind;
use super::status::Status;
use crate::controller::MAX_OBJECT_NAME;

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

/// The parts that differ: the description, the spec, the rule for its name, and the first columns.
fn parts(kind: Kind) -> (&'static str, Value, Value, Vec<Value>) {
    match kind {
        Kind::Pool => (
            "A range of addresses that Quorate assigns to pods. Deleting the object deletes the pool, once no pod uses it.",
            schema_of::<PoolEntry>(),
            fixed("has(self.spec.name) ? self.spec.name : self.metadata.name", "name"),
            vec![
                column("Used", "integer", ".status.usage.used", false),
                column("Free", "string", ".status.usage.free", false),
                column("Group", "string", ".spec.group", true),
                column("Disabled", "boolean", ".status.disabled", false),
            ],
        ),
        Kind::Reservation => {
            let mut spec = schema_of::<ReservationEntry>();
            spec["properties"]["address"] = spec["properties"]["first"].clone();
            spec["properties"]["address"]["description"] = json!("Another name for `first`.");
            spec.as_object_mut().unwrap().remove("required");
            let rule = "has(self.first) != has(self.address)";
            spec["x-kubernetes-validations"] =
                json!([{"rule": rule, "message": "set either first or address"}]);
            (
                "Addresses that Quorate reserves for one pod, or keeps from all pods.",
                spec,
                fixed(
                    "has(self.spec.first) ? self.spec.first : has(self.spec.address) ? self.spec.address : ''",
                    "first",
                ),
                vec![
                    column("For", "string", ".spec.identity", false),
                    column("Note", "string", ".spec.note", true),
                ],
            )
        }
    }
}

fn definition(kind: Kind) -> Value {
    let ((description, mut spec, name_rule, own_columns), resource) =
        (parts(kind), kind.resource());
    refuse_unknown_keys(&mut spec);
    let mut status = schema_of::<Status>();
    // Tools such as Flux would take an object without a status for ready.
    status["default"] = json!({"observedGeneration": -1});
    if kind == Kind::Reservation {
        let properties = status["properties"].as_object_mut().unwrap();
        properties.retain(|key, _| !["usage", "disabled", "changedBy"].contains(&key.as_str()));
    }
    let ready = |key: &str| format!(".status.conditions[?(@.type==\"Ready\")].{key}");
    let mut columns = vec![column("Range", "string", ".status.range", false)];
    columns.extend(own_columns);
    columns.extend([
        column("Space", "string", ".status.declares.space", true),
        column("Ready", "string", &ready("status"), false),
        column("Reason", "string", &ready("reason"), false),
        column("Age", "date", ".metadata.creationTimestamp", false),
        column("Message", "string", &ready("message"), true),
    ]);
    let name = json!({"type": "string", "maxLength": MAX_OBJECT_NAME});
    let rules = [
        fixed("has(self.spec.space) ? self.spec.space : 'default'", "space"),
        name_rule,
        // The others are `apiVersion`, `kind`, `metadata` and `spec`.
        json!({
            "rule": "size(dyn(self)) <= 4 + (has(self.status) ? 1 : 0)",
            "message": "has an unknown key: settings belong under spec",
        }),
    ];
    let schema = json!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true,
        "description": description,
        "required": ["spec"],
        "properties": {"metadata": {"type": "object", "properties": {"name": name}}, "spec": spec, "status": status},
        "x-kubernetes-validations": rules,
    });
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
            "names": {"kind": resource.kind, "plural": kind.plural(), "singular": kind.noun(), "categories": ["quorate"]},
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
    let documents = Kind::ALL.map(|kind| yaml::write(&definition(kind)).unwrap());
    let head = "# Written by ctl/kube/src/controller/objects/definitions.rs. Do not edit.\n";
    let text = head.to_owned() + &documents.join("---\n");
    let file = "../../deploy/chart/files/crds.yaml";
    if std::env::var_os("QUORATE_WRITE_CRDS").is_some() {
        std::fs::write(file, &text).unwrap();
    }
    assert!(std::fs::read_to_string(file).unwrap() == text, "{file} is outdated: see {}", file!());
}
