//! Reads and writes one object in Kubernetes. A write is refused if the object has changed since it was read.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use kube::api::{DynamicObject, Patch};
use quorate_ctl_core::error::{Error, PartError, Result};
use serde_json::json;

use super::object::{FINALIZER, Kind, Object};
use super::status::Status;
use crate::controller::kinds::patch_options;
use crate::{Kubernetes, KubernetesError};

#[derive(Debug, thiserror::Error)]
#[error("the object has changed meanwhile")]
pub(super) struct Outdated;

impl PartError for Outdated {}

/// Whether the next round will see something newer, so that the error is of no interest.
pub(super) fn is_outdated(error: &Error) -> bool {
    error.of_part::<Outdated>().is_some()
        || error.of_part().is_some_and(KubernetesError::is_outdated)
}

pub(super) fn of_kind(kubernetes: &Kubernetes, kind: Kind) -> Api<DynamicObject> {
    kind.custom().api(kubernetes)
}

impl Object {
    fn title(&self) -> String {
        format!("{:?} {}", self.kind, self.name)
    }

    /// Reads it again. Fails unless it is the same object, with the same spec, and its pool is as disabled as it was.
    pub(super) async fn confirm(&mut self, kubernetes: &Kubernetes) -> Result<()> {
        let (api, what) = (of_kind(kubernetes, self.kind), format!("read {}", self.title()));
        let now = Object::new(self.kind, kubernetes.request(what, api.get(&self.name)).await?);
        if (&now.uid, now.generation, now.is_deleted, now.status.disabled)
            != (&self.uid, self.generation, self.is_deleted, self.status.disabled)
        {
            return Err(Outdated.into());
        }
        *self = now;
        Ok(())
    }

    pub(super) async fn set_finalizer(
        &mut self,
        kubernetes: &Kubernetes,
        is_set: bool,
    ) -> Result<()> {
        if self.has_finalizer() == is_set {
            return Ok(());
        }
        let others = self.finalizers.iter().map(String::as_str).filter(|one| *one != FINALIZER);
        let all: Vec<_> = others.chain(is_set.then_some(FINALIZER)).collect();
        let patch =
            json!({"metadata": {"resourceVersion": self.resource_version, "finalizers": all}});
        let (api, what) = (of_kind(kubernetes, self.kind), format!("change {}", self.title()));
        let (options, patch) = (patch_options(), Patch::Merge(patch));
        let changed = kubernetes.request(what, api.patch(&self.name, &options, &patch)).await?;
        *self = Object::new(self.kind, changed);
        Ok(())
    }

    pub(super) async fn set_status(
        &mut self,
        kubernetes: &Kubernetes,
        status: &Status,
    ) -> Result<()> {
        let place = (self.name.as_str(), Some(self.resource_version.as_str()));
        let changed = self.kind.custom().write_status(kubernetes, place, status).await?;
        *self = Object::new(self.kind, changed);
        Ok(())
    }
}

/// Whether Kubernetes is deleting the CRD of that kind, and with it all its objects.
pub(super) async fn is_being_removed(kubernetes: &Kubernetes, kind: Kind) -> Result<bool> {
    let (api, name) =
        (kubernetes.cluster_api::<CustomResourceDefinition>(), kind.custom().definition());
    let found = kubernetes.request(format!("read the CRD {name}"), api.get_metadata_opt(&name));
    Ok(found.await?.is_none_or(|found| found.metadata.deletion_timestamp.is_some()))
}
