//! The objects of Kubernetes, with the rules of its API server for changing them.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Definition,
    Pool,
    Reservation,
    Pod,
}

impl Kind {
    /// The kind of which `is_it` accepts the API version, name and plural.
    pub(crate) fn find(is_it: impl Fn([&str; 3]) -> bool) -> Result<Kind> {
        let all = [Kind::Definition, Kind::Pool, Kind::Reservation, Kind::Pod];
        all.into_iter().find(|kind| is_it(kind.names())).context("unknown resource type")
    }

    fn names(self) -> [&'static str; 3] {
        let whereabouts = "whereabouts.cni.cncf.io/v1alpha1";
        match self {
            Kind::Definition => [
                "k8s.cni.cncf.io/v1",
                "NetworkAttachmentDefinition",
                "network-attachment-definitions",
            ],
            Kind::Pool => [whereabouts, "IPPool", "ippools"],
            Kind::Reservation => {
                [whereabouts, "OverlappingRangeIPReservation", "overlappingrangeipreservations"]
            }
            Kind::Pod => ["v1", "Pod", "pods"],
        }
    }
}

/// All objects. Their keys are `NAMESPACE/NAME`.
#[derive(Default)]
pub(crate) struct Api {
    objects: [BTreeMap<String, Value>; 4],
    version: u64,
}

impl Api {
    pub(crate) fn all(&self, kind: Kind) -> &BTreeMap<String, Value> {
        &self.objects[kind as usize]
    }

    /// The object, or null.
    pub(crate) fn get(&self, kind: Kind, key: &str) -> &Value {
        self.all(kind).get(key).unwrap_or(&Value::Null)
    }

    pub(crate) fn create(&mut self, kind: Kind, key: &str, content: &Value) -> Result<()> {
        ensure!(self.get(kind, key).is_null(), "(AlreadyExists): {key} already exists");
        let (namespace, name) = key.split_once('/').context("no namespace")?;
        ensure!(quorate_proto::identity::is_pod_name(name), "(Invalid): the name {name:?}");
        let [version, kind_name, _] = kind.names();
        let empty = json!({"apiVersion": version, "kind": kind_name, "metadata": {"namespace": namespace, "name": name}});
        self.objects[kind as usize].insert(key.to_owned(), empty);
        self.patch(kind, key, content)
    }

    /// Applies a JSON merge patch. A resource version in it must be the stored one.
    pub(crate) fn patch(&mut self, kind: Kind, key: &str, patch: &Value) -> Result<()> {
        let object = self.objects[kind as usize].get_mut(key);
        let object = object.with_context(|| format!("(NotFound): {key} not found"))?;
        let expected = &patch["metadata"]["resourceVersion"];
        ensure!(
            expected.is_null() || *expected == object["metadata"]["resourceVersion"],
            "(Conflict): {key}: the object has been modified"
        );
        merge(object, patch);
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        Ok(())
    }

    /// Applies a JSON patch, whole or not at all. A missing key passes a test for null.
    pub(crate) fn operate(&mut self, kind: Kind, key: &str, operations: &[Value]) -> Result<()> {
        let mut object = self.get(kind, key).clone();
        for operation in operations {
            let (path, value) = (text(&operation["path"]), &operation["value"]);
            let (parent, name) = path.rsplit_once('/').context("(Invalid): not a path")?;
            let parent = object.pointer_mut(parent).context("(Invalid): the path is missing")?;
            match text(&operation["op"]) {
                "test" => ensure!(parent[name] == *value, "(Invalid): the test of {path} failed"),
                "add" => parent[name].clone_from(value),
                other => bail!("(BadRequest): the model does not know {other:?}"),
            }
        }
        self.replace(kind, key, &object)
    }

    pub(crate) fn replace(&mut self, kind: Kind, key: &str, object: &Value) -> Result<()> {
        self.patch(kind, key, &json!({"metadata": object["metadata"], "spec": null}))?;
        self.patch(kind, key, &json!({"spec": object["spec"]}))
    }

    pub(crate) fn delete(&mut self, kind: Kind, key: &str) {
        self.objects[kind as usize].remove(key);
    }

    /// The CNI configuration of a definition.
    pub(crate) fn config(&self, key: &str) -> Result<Value> {
        Ok(serde_json::from_str(text(&self.get(Kind::Definition, key)["spec"]["config"]))?)
    }
}

fn merge(target: &mut Value, patch: &Value) {
    let Some(fields) = patch.as_object() else { return target.clone_from(patch) };
    if !target.is_object() {
        *target = json!({});
    }
    for (key, value) in fields {
        match target.as_object_mut() {
            Some(target) if value.is_null() => drop(target.remove(key)),
            _ => merge(&mut target[key], value),
        }
    }
}

/// The string; empty if it is missing.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items; none if the list is missing.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
