//! The objects of Kubernetes, with the rules of its API server for changing them.
//!
//! A change that these rules or a fault refuse fails with a [`Refusal`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use parking_lot::Mutex;
use quorate_proto::identity::is_pod_name;
use serde_json::{Value, json};

/// The kinds of objects that `quoratectl` uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Definition,
    Pool,
    Reservation,
    Pod,
    Node,
    ConfigMap,
    Secret,
    Volume,
    VolumeClaim,
    StatefulSet,
    DaemonSet,
}

const WHEREABOUTS: &str = "whereabouts.cni.cncf.io/v1alpha1";

/// API version, name and plural of each kind, in the order of [`Kind`].
const KINDS: [(Kind, [&str; 3]); 11] = [
    (
        Kind::Definition,
        ["k8s.cni.cncf.io/v1", "NetworkAttachmentDefinition", "network-attachment-definitions"],
    ),
    (Kind::Pool, [WHEREABOUTS, "IPPool", "ippools"]),
    (
        Kind::Reservation,
        [WHEREABOUTS, "OverlappingRangeIPReservation", "overlappingrangeipreservations"],
    ),
    (Kind::Pod, ["v1", "Pod", "pods"]),
    (Kind::Node, ["v1", "Node", "nodes"]),
    (Kind::ConfigMap, ["v1", "ConfigMap", "configmaps"]),
    (Kind::Secret, ["v1", "Secret", "secrets"]),
    (Kind::Volume, ["v1", "PersistentVolume", "persistentvolumes"]),
    (Kind::VolumeClaim, ["v1", "PersistentVolumeClaim", "persistentvolumeclaims"]),
    (Kind::StatefulSet, ["apps/v1", "StatefulSet", "statefulsets"]),
    (Kind::DaemonSet, ["apps/v1", "DaemonSet", "daemonsets"]),
];

impl Kind {
    /// The kind of which `is_it` accepts the API version, name and plural.
    pub(super) fn find(is_it: impl Fn([&str; 3]) -> bool) -> Result<Kind> {
        let found = KINDS.into_iter().find(|(_, names)| is_it(*names));
        Ok(found.context("unknown resource type")?.0)
    }

    /// The kind and the key that an object names.
    pub fn of(object: &Value) -> Result<(Kind, String)> {
        let kind = Kind::find(|[version, name, _]| {
            object["apiVersion"] == version && object["kind"] == name
        })?;
        Ok((kind, ["namespace", "name"].map(|field| text(&object["metadata"][field])).join("/")))
    }
}

/// The HTTP status code and the reason with which the API server refuses a request.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("({1})")]
pub struct Refusal(pub u16, pub &'static str);

pub(super) const FORBIDDEN: Refusal = Refusal(403, "Forbidden");
pub(super) const NOT_FOUND: Refusal = Refusal(404, "NotFound");
const INVALID: Refusal = Refusal(422, "Invalid");

fn refuse_if(condition: bool, refusal: Refusal, why: impl FnOnce() -> String) -> Result<()> {
    if condition { Err(anyhow::Error::msg(why()).context(refusal)) } else { Ok(()) }
}

/// What goes wrong. By default nothing does.
#[derive(Default)]
pub struct Faults {
    /// Changes fail once there have been so many [writes](Api::writes).
    pub max_writes: Option<usize>,
    /// The caller may not change anything, not even in a dry run.
    pub read_only: bool,
    /// The CRDs are those of whereabouts 0.5 to 0.7.0: without `ifname`, and with `containerid` in each reservation.
    pub old_crds: bool,
    /// What another client does just before each JSON patch.
    pub before_json_patch: Option<fn(&mut Api)>,
    /// HTTP requests whose paths contain one of these are refused.
    pub forbidden: Vec<&'static str>,
    /// So many of the next port-forwards fail.
    pub failing_forwards: usize,
    /// The delay of each HTTP answer, and of data from pods.
    pub delay: Duration,
}

/// All objects. Their keys are `NAMESPACE/NAME`, or `/NAME` for kinds without namespaces.
#[derive(Default)]
pub struct Api {
    objects: [BTreeMap<String, Value>; KINDS.len()],
    /// The number of writes so far, which is also the latest resource version.
    pub writes: usize,
    /// The address to which a port-forward leads, by the name of the pod.
    pub forwards: BTreeMap<String, String>,
    /// The uid of the namespace `kube-system`.
    pub uid: u32,
    /// Signs service account tokens.
    pub tokens: super::tokens::TokenSigner,
    /// The faults.
    pub faults: Faults,
}

/// An API that a test shares with its servers.
pub type Shared = Arc<Mutex<Api>>;

impl Api {
    /// The objects of a kind, by key.
    pub fn all(&self, kind: Kind) -> &BTreeMap<String, Value> {
        &self.objects[kind as usize]
    }

    /// The objects of all kinds.
    pub fn objects(&self) -> impl Iterator<Item = &Value> {
        self.objects.iter().flat_map(BTreeMap::values)
    }

    /// The object, or null.
    pub fn get(&self, kind: Kind, key: &str) -> &Value {
        self.all(kind).get(key).unwrap_or(&Value::Null)
    }

    /// Stores an object with its kind, name and a new resource version, whatever the rules and faults are.
    pub fn put(&mut self, kind: Kind, key: &str, mut object: Value) {
        self.writes += 1;
        let (_, [version, kind_name, _]) = KINDS[kind as usize];
        let (namespace, name) = key.split_once('/').unwrap_or(("", key));
        let metadata = json!({"namespace": namespace, "name": name, "resourceVersion": self.writes.to_string()});
        merge(
            &mut object,
            &json!({"apiVersion": version, "kind": kind_name, "metadata": metadata}),
        );
        self.objects[kind as usize].insert(key.to_owned(), object);
    }

    /// Creates an object.
    pub fn create(&mut self, kind: Kind, key: &str, object: &Value) -> Result<()> {
        self.admit(object)?;
        refuse_if(!self.get(kind, key).is_null(), Refusal(409, "AlreadyExists"), || {
            format!("{key} already exists")
        })?;
        let (_, name) = key.split_once('/').context("no namespace")?;
        refuse_if(!is_pod_name(name), INVALID, || format!("the name {name:?}"))?;
        self.put(kind, key, object.clone());
        Ok(())
    }

    /// Replaces an object. It must name the stored resource version.
    pub fn replace(&mut self, kind: Kind, key: &str, object: &Value) -> Result<()> {
        self.admit(object)?;
        self.check_version(kind, key, Some(&object["metadata"]["resourceVersion"]))?;
        self.put(kind, key, object.clone());
        Ok(())
    }

    /// Applies a JSON merge patch. A resource version in it must be the stored one.
    pub fn patch(&mut self, kind: Kind, key: &str, patch: &Value) -> Result<()> {
        self.admit(patch)?;
        self.check_version(kind, key, patch["metadata"].get("resourceVersion"))?;
        let mut object = self.objects[kind as usize].remove(key).unwrap_or_default();
        merge(&mut object, patch);
        self.put(kind, key, object);
        Ok(())
    }

    /// Applies a JSON patch, whole or not at all. A missing key passes a test for null.
    pub(super) fn operate(&mut self, kind: Kind, key: &str, operations: &Value) -> Result<()> {
        if let Some(act) = self.faults.before_json_patch {
            act(self);
        }
        let mut object = self.get(kind, key).clone();
        for operation in items(operations) {
            let (path, value) = (text(&operation["path"]), &operation["value"]);
            let (parent, name) = path.rsplit_once('/').context("not a path").context(INVALID)?;
            let parent =
                object.pointer_mut(parent).context("the path is missing").context(INVALID)?;
            match text(&operation["op"]) {
                "test" => refuse_if(parent[name] != *value, INVALID, || {
                    format!("the test of {path} failed")
                })?,
                "add" => parent[name].clone_from(value),
                other => bail!("the model does not know {other:?}"),
            }
        }
        self.replace(kind, key, &object)
    }

    /// Deletes an object, if it is there.
    pub fn delete(&mut self, kind: Kind, key: &str) {
        self.objects[kind as usize].remove(key);
    }

    /// Deletes the objects that `keeps` does not accept.
    pub fn retain(&mut self, keeps: impl Fn(&Value) -> bool) {
        self.objects.iter_mut().for_each(|all| all.retain(|_, object| keeps(object)));
    }

    /// The CNI configuration of a definition.
    pub fn config(&self, key: &str) -> Result<Value> {
        Ok(serde_json::from_str(text(&self.get(Kind::Definition, key)["spec"]["config"]))?)
    }

    /// Whether the faults let an object or a patch pass. A dry run checks only this.
    pub(super) fn admit(&self, change: &Value) -> Result<()> {
        let is_broken = self.faults.max_writes.is_some_and(|max| self.writes >= max);
        ensure!(!is_broken, Refusal(500, "InternalError"));
        ensure!(!self.faults.read_only, FORBIDDEN);
        if self.faults.old_crds {
            let has_ifname = change.to_string().contains(r#""ifname""#);
            refuse_if(has_ifname, INVALID, || r#"unknown field "ifname""#.into())?;
            let has = |field| change["spec"][field].is_string();
            refuse_if(has("podref") && !has("containerid"), INVALID, || {
                "containerid: Required".into()
            })?;
        }
        Ok(())
    }

    fn check_version(&self, kind: Kind, key: &str, expected: Option<&Value>) -> Result<()> {
        let stored = &self.get(kind, key)["metadata"]["resourceVersion"];
        refuse_if(stored.is_null(), NOT_FOUND, || format!("{key} not found"))?;
        let is_outdated = expected.is_some_and(|expected| expected != stored);
        refuse_if(is_outdated, Refusal(409, "Conflict"), || {
            format!("{key}: the object has been modified")
        })
    }
}

/// Applies a JSON merge patch (RFC 7396).
pub fn merge(target: &mut Value, patch: &Value) {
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
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items; none if the list is missing.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
