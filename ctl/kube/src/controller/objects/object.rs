//! A Pool or Reservation of Kubernetes, as the controller reads it.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::DynamicObject;
use quorate_ctl_core::declared::{PoolEntry, ReservationEntry, explained};
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_text::yaml;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::status::{Key, Status};
use crate::controller::kinds::{self, CustomKind};
use crate::controller::mirror::Facts;

/// Keeps an object until what it declares is deleted.
pub(super) const FINALIZER: &str = "ipam.quorate.io/delete-in-quorate";
/// An object with this annotation is deleted without its pool or reservation.
const KEEP: &str = "ipam.quorate.io/keep";
/// The annotation in which `kubectl apply` keeps the object as it was written.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The two kinds, in the order in which they are applied: no pod must get a reserved address from a new pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Reservation,
    Pool,
}

impl Kind {
    pub(super) const ALL: [Kind; 2] = [Kind::Reservation, Kind::Pool];

    /// Its name in a sentence.
    pub(super) fn noun(self) -> &'static str {
        self.plural().trim_end_matches('s')
    }

    pub(super) fn plural(self) -> &'static str {
        self.custom().plural
    }

    pub(super) fn custom(self) -> CustomKind {
        match self {
            Kind::Reservation => kinds::RESERVATION,
            Kind::Pool => kinds::POOL,
        }
    }
}

/// The spec of an object, with its space and name filled in.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Declared {
    Pool(Box<v1::PoolSpec>),
    Reservation(Box<v1::Reservation>),
}

impl Declared {
    pub(super) fn key(&self) -> Key {
        let (space, name) = match self {
            Declared::Pool(pool) => (&pool.space, &pool.name),
            Declared::Reservation(reservation) => (&reservation.space, &reservation.first),
        };
        Key { space: space.clone(), name: name.clone() }
    }

    /// A request with nothing else.
    pub(super) fn request(&self) -> v1::ApplyPoolsRequest {
        let mut request = v1::ApplyPoolsRequest::default();
        match self {
            Declared::Pool(pool) => request.pools.push(v1::PoolSpec::clone(pool)),
            Declared::Reservation(reservation) => request.reservations.push(*reservation.clone()),
        }
        request
    }
}

#[derive(Clone, Debug)]
pub(super) struct Object {
    pub(super) kind: Kind,
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
    /// It grows with each change of the spec, and when the object is deleted.
    pub(super) generation: i64,
    pub(super) created_s: i64,
    pub(super) is_deleted: bool,
    /// It has the annotation [`KEEP`].
    pub(super) keeps: bool,
    pub(super) finalizers: Vec<String>,
    /// Its spec has a name.
    pub(super) is_named: bool,
    /// Or the mistake in its spec.
    pub(super) declared: Result<Declared, String>,
    pub(super) status: Status,
}

impl Facts for Object {
    fn is_news(&self, before: &Object) -> bool {
        (&self.uid, self.generation, self.keeps) != (&before.uid, before.generation, before.keeps)
    }
}

impl Object {
    /// Never fails: one bad object must not end the watch of all.
    pub(super) fn new(kind: Kind, DynamicObject { metadata, data, .. }: DynamicObject) -> Object {
        let status: Status = serde_json::from_value(data["status"].clone()).unwrap_or_default();
        let name = metadata.name.unwrap_or_default();
        let keep = metadata.annotations.as_ref().and_then(|all| all.get(KEEP));
        let applied = metadata.annotations.as_ref().and_then(|all| all.get(LAST_APPLIED));
        Object {
            kind,
            declared: check_limits(&data["spec"], applied)
                .and_then(|()| declared(kind, &name, &data["spec"], status.declares.as_ref())),
            name,
            is_named: data["spec"]["name"].is_string(),
            uid: metadata.uid.unwrap_or_default(),
            resource_version: metadata.resource_version.unwrap_or_default(),
            generation: metadata.generation.unwrap_or_default(),
            created_s: metadata.creation_timestamp.map_or(0, |time| time.0.as_second()),
            is_deleted: metadata.deletion_timestamp.is_some(),
            // Any value but "false" counts, so that a typing mistake deletes no pool.
            keeps: keep.is_some_and(|value| !value.trim().eq_ignore_ascii_case("false")),
            finalizers: metadata.finalizers.unwrap_or_default(),
            status,
        }
    }

    /// The pool or reservation that it is bound to, or else the one in its spec.
    pub(super) fn key(&self) -> Option<Key> {
        self.status.declares.clone().or_else(|| Some(self.declared.as_ref().ok()?.key()))
    }

    pub(super) fn pool(&self) -> Option<&v1::PoolSpec> {
        match &self.declared {
            Ok(Declared::Pool(pool)) => Some(pool),
            _ => None,
        }
    }

    pub(super) fn placement(&self) -> Option<&v1::Placement> {
        self.pool()?.placement.as_ref()
    }

    /// Its group, which may be a parent.
    pub(super) fn group(&self) -> Option<Key> {
        let name = Some(self.placement()?.group.clone()).filter(|group| !group.is_empty())?;
        Some(Key { space: self.pool()?.space.clone(), name })
    }

    pub(super) fn is_parent(&self) -> bool {
        self.placement().is_some_and(|it| it.per_node.is_some())
    }

    /// Its group, if it has all that a subnet needs.
    pub(super) fn parent(&self) -> Option<Key> {
        self.pool().filter(|pool| may_be_subnet(pool) && pool.name == pool.cidr).and(self.group())
    }

    pub(super) fn has_finalizer(&self) -> bool {
        self.finalizers.iter().any(|one| one == FINALIZER)
    }

    pub(super) fn reference(&self) -> ObjectReference {
        self.kind.custom().reference(&self.name, &self.uid)
    }
}

/// Refuses a limit or a label that was written without a value. `kubectl apply` drops it, which would open the pool to other pods.
fn check_limits(spec: &Value, applied: Option<&String>) -> Result<(), String> {
    let applied: Value =
        applied.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    for key in ["nodes", "nodeLabels", "nodeSelector", "namespaces", "namespaceSelector", "perNode"]
    {
        if applied["spec"].get(key).is_some_and(Value::is_null) && spec[key].is_null() {
            return Err(format!(
                "spec.{key} has no value: write one, or remove the key to open the pool to all"
            ));
        }
    }
    for path in ["/nodeLabels", "/nodeSelector/matchLabels", "/namespaceSelector/matchLabels"] {
        let mut written =
            applied["spec"].pointer(path).and_then(Value::as_object).into_iter().flatten();
        let is_missing =
            |key: &String| spec.pointer(path).is_none_or(|labels| labels[key].is_null());
        if let Some((key, _)) = written.find(|(key, value)| value.is_null() && is_missing(key)) {
            let path = path.replace('/', ".");
            return Err(format!(
                "spec{path}: {key:?} has no value: write one, or \"\" for an empty one"
            ));
        }
    }
    Ok(())
}

/// `bound` is what the object has declared so far.
fn declared(kind: Kind, name: &str, spec: &Value, bound: Option<&Key>) -> Result<Declared, String> {
    let or_default = |space: String| if space.is_empty() { DEFAULT_SPACE.into() } else { space };
    let declared = match kind {
        Kind::Reservation => {
            let one = v1::Reservation::from(read::<ReservationEntry>(spec)?);
            Declared::Reservation(Box::new(v1::Reservation { space: or_default(one.space), ..one }))
        }
        Kind::Pool => {
            let pool = v1::PoolSpec::from(read::<PoolEntry>(spec)?);
            let name = match bound {
                _ if !pool.name.is_empty() => pool.name,
                Some(bound) => bound.name.clone(),
                None if may_be_subnet(&pool) => pool.cidr.clone(),
                None => name.to_owned(),
            };
            Declared::Pool(Box::new(v1::PoolSpec { space: or_default(pool.space), name, ..pool }))
        }
    };
    match bound.filter(|bound| **bound != declared.key()) {
        None => Ok(declared),
        Some(bound) => Err(format!(
            "this object declares the {} {bound}, which cannot become {}: create another object for that",
            kind.noun(),
            declared.key()
        )),
    }
}

/// It does not depend on whether the parent exists yet.
fn may_be_subnet(pool: &v1::PoolSpec) -> bool {
    pool.placement.iter().any(|it| !it.group.is_empty() && it.nodes.len() == 1)
}

/// Reads a spec with the reader of files, so that both take the same values.
fn read<T: DeserializeOwned>(spec: &Value) -> Result<T, String> {
    let text = format!("{spec:#}");
    let mut documents = yaml::documents::<T, Vec<T>>(&text).map_err(|error| {
        // People have not seen these lines, but each key of the spec begins one.
        let lines = text.lines().take(error.place.map_or(0, |(line, _)| line));
        let key = lines.filter_map(|line| line.strip_prefix("  \"")?.split('"').next()).last();
        format!(
            "spec{}: {}",
            key.map(|key| format!(".{key}")).unwrap_or_default(),
            explained(&error.problem)
        )
    })?;
    documents.pop().ok_or_else(|| "the object has no spec".to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn key(name: &str) -> Key {
        Key { space: DEFAULT_SPACE.into(), name: name.into() }
    }

    #[test]
    fn a_pool_has_the_name_of_its_object_unless_it_may_be_a_subnet() {
        let subnet = json!({"cidr": "10.0.0.0/28", "group": "rail", "nodes": ["k/a"]});
        for (spec, bound, expected) in [
            (json!({"cidr": "10.0.0.0/28"}), None, "object"),
            (json!({"cidr": "10.0.0.0/28", "name": "Own"}), None, "Own"),
            (subnet.clone(), None, "10.0.0.0/28"),
            (subnet, Some(key("object")), "object"),
        ] {
            let found = declared(Kind::Pool, "object", &spec, bound.as_ref());
            assert_eq!(found.unwrap().key(), key(expected));
        }
        let renamed = json!({"cidr": "10.0.0.0/28", "name": "new"});
        let refused = declared(Kind::Pool, "object", &renamed, Some(&key("old"))).unwrap_err();
        assert!(refused.contains("default:old, which cannot become default:new"), "{refused}");
    }

    #[test]
    fn a_mistake_is_named_with_its_key() {
        for (spec, expected) in [
            (
                json!({"cidr": "10.0.0.1/24"}),
                "spec.cidr: invalid value \"10.0.0.1/24\" (the address has host",
            ),
            (
                json!({"cidr": "10.0.0.0/24", "routes": [{"dst": "0.0.0.0/0", "gw": "x"}]}),
                "spec.routes: invalid",
            ),
            (
                json!({"cidr": "10.0.0.0/24", "routes": [{"dst": "default"}]}),
                "spec.routes: invalid value \"default\" (write 0.0.0.0/0",
            ),
            (json!({"cidr": "10.0.0.0/24", "nodeLabel": {"rack": "a"}}), "spec.nodeLabel: unknown"),
            (Value::Null, "the object has no spec"),
        ] {
            let refused = declared(Kind::Pool, "object", &spec, None).unwrap_err();
            assert!(refused.starts_with(expected) && !refused.contains("inline"), "{refused}");
        }
    }
}
