//! Quorate's kinds of objects, and how their statuses are written.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use serde::Serialize;
use serde_json::json;

use super::API_VERSION;
use crate::{Kubernetes, Result, metadata};

/// A kind of object. None has a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CustomKind {
    pub(super) name: &'static str,
    pub(super) plural: &'static str,
}

pub(super) const RESERVATION: CustomKind =
    CustomKind { name: "Reservation", plural: "reservations" };
pub(super) const POOL: CustomKind = CustomKind { name: "Pool", plural: "pools" };
pub(super) const UNDECLARED: CustomKind =
    CustomKind { name: "UndeclaredRange", plural: "undeclaredranges" };
pub(super) const CLUSTER: CustomKind =
    CustomKind { name: "QuorateCluster", plural: "quorateclusters" };
pub(super) const ALL: [CustomKind; 4] = [RESERVATION, POOL, UNDECLARED, CLUSTER];

impl CustomKind {
    pub(super) fn resource(self) -> ApiResource {
        let (group, version) = API_VERSION.split_once('/').unwrap_or_default();
        ApiResource::from_gvk_with_plural(
            &GroupVersionKind::gvk(group, version, self.name),
            self.plural,
        )
    }

    /// The name of its CRD.
    pub(super) fn definition(self) -> String {
        format!("{}.{}", self.plural, self.resource().group)
    }

    pub(super) fn api(self, kubernetes: &Kubernetes) -> Api<DynamicObject> {
        Api::all_with(kubernetes.login.client(), &self.resource())
    }

    pub(super) fn reference(self, name: &str, uid: &str) -> ObjectReference {
        ObjectReference {
            api_version: Some(API_VERSION.to_owned()),
            kind: Some(self.name.to_owned()),
            name: Some(name.to_owned()),
            uid: Some(uid.to_owned()),
            ..ObjectReference::default()
        }
    }

    /// Creates an object without a spec.
    pub(super) async fn create(self, kubernetes: &Kubernetes, name: &str) -> Result<DynamicObject> {
        let object = DynamicObject {
            metadata: metadata(name),
            ..DynamicObject::new(name, &self.resource())
        };
        let (api, what) = (self.api(kubernetes), format!("create {} {name}", self.name));
        kubernetes.request(what, api.create(&PostParams::default(), &object.data(json!({})))).await
    }

    /// Refused if the object no longer has that version. Without one, it always writes.
    pub(super) async fn write_status(
        self,
        kubernetes: &Kubernetes,
        (name, version): (&str, Option<&str>),
        status: &impl Serialize,
    ) -> Result<DynamicObject> {
        let metadata = version.map_or(json!({}), |it| json!({"resourceVersion": it}));
        let patch = Patch::Merge(json!({"metadata": metadata, "status": status}));
        let (api, what) =
            (self.api(kubernetes), format!("write the status of {} {name}", self.name));
        kubernetes.request(what, api.patch_status(name, &patch_options(), &patch)).await
    }
}

/// Names the controller in `metadata.managedFields`.
pub(super) fn patch_options() -> PatchParams {
    PatchParams { field_manager: Some("quorate-controller".to_owned()), ..PatchParams::default() }
}
