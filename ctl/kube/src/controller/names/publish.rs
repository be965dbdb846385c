//! Reads and writes the slices.
//!
//! **The order keeps two controllers from undoing each other's work:** first the slices, then the addresses, then the pods
//! and the Service from the API server. So a write is based on nothing older than the slice that it replaces, and it fails
//! if that slice has changed meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{DeleteParams, ListParams, ObjectMeta, Preconditions};
use kube::core::PartialObjectMeta;
use quorate_ctl_core::error::Error;

use super::super::mirror::{Listing, key};
use super::super::{AT_ONCE, Controller};
use super::NamesError;
use super::addresses::Addresses;
use super::notice::Notice;
use super::pods::PodFacts;
use super::service::{NETWORK, Request, ServiceFacts};
use super::slices::{MANAGED_BY, SERVICE_NAME, Slices, is_of, uid_of};
use crate::{Kubernetes, KubernetesError, Result};

/// A request for one pod costs about as much as so many pods in a list.
const COST_OF_REQUEST: usize = 10;

/// A Service that is due.
pub(super) struct Job<'a> {
    pub(super) service: &'a ServiceFacts,
    pub(super) request: &'a Request,
    pub(super) pods: Listing<PodFacts>,
}

/// What became of some jobs.
#[derive(Default)]
pub(super) struct Outcome {
    /// The keys of the Services that are no longer due, with their state.
    pub(super) done: Vec<(String, Notice)>,
    pub(super) error: Option<Error>,
}

/// Does the jobs of one namespace and address space, which share their reads. Without an incarnation to trust, it only
/// removes pods and updates their readiness, and the Services stay due.
pub(super) async fn group(
    controller: &Controller,
    incarnation: Option<&str>,
    jobs: Vec<Job<'_>>,
) -> Outcome {
    let mut outcome = Outcome::default();
    let Some(first) = jobs.first() else { return outcome };
    let (namespace, space) = (first.service.namespace.as_str(), first.request.space.as_str());
    let kubernetes = controller.kubernetes.in_namespace(namespace);
    let names = Vec::from_iter(jobs.iter().map(|job| job.service.name.as_str())).join(",");
    let of_jobs = ListParams::default().labels(&format!("{SERVICE_NAME} in ({names})"));
    let all: Vec<EndpointSlice> =
        match kubernetes.list_where("EndpointSlices", kubernetes.api(), of_jobs, Some).await {
            Ok(all) => all,
            Err(error) => return Outcome { error: Some(error.into()), ..outcome },
        };
    let mut addresses = None;
    if let Some(incarnation) = incarnation {
        // Another controller may have published a pod that this one has not seen yet.
        let published = all.iter().flat_map(|slice| &slice.endpoints).filter_map(uid_of);
        let watched = jobs.iter().flat_map(|job| job.pods.values()).map(|pod| pod.uid.as_str());
        let uids = published.chain(watched).collect();
        match Addresses::read(controller, incarnation, (namespace, space), &uids).await {
            Ok(read) => addresses = Some(read),
            Err(error) => outcome.error = Some(error),
        }
    }
    for job in jobs {
        let (key, slices) = (job.service.key(), Slices::of(job.service, &all));
        let mut trusted = addresses.as_ref();
        if trusted.take_if(|read| slices.are_newer_than(read)).is_some() {
            let (namespace, name) = (namespace.to_owned(), job.service.name.clone());
            outcome.error = Some(NamesError::OlderData { namespace, name }.into());
        }
        match Box::pin(one(controller, &kubernetes, job, &slices, trusted)).await {
            Ok(notice) => outcome.done.extend(notice.map(|it| (key, it))),
            Err(error) => outcome.error = Some(error.into()),
        }
    }
    outcome
}

/// Corrects the slices of a Service, and returns its state. `None` if it stays due: without `addresses`, or if it has met
/// a newer object than it knew.
async fn one(
    controller: &Controller,
    kubernetes: &Kubernetes,
    mut job: Job<'_>,
    slices: &Slices<'_>,
    addresses: Option<&Addresses>,
) -> Result<Option<Notice>> {
    let mut wanted = slices.wanted(&job, addresses);
    // From the watched pods alone: one that is read now may have got its address after the addresses were read.
    let notice = addresses.map(|addresses| slices.notice(&job, &wanted, addresses));
    let changed = slices.changed_pods(&wanted);
    if !changed.is_empty() {
        drop(wanted);
        read_again(kubernetes, &mut job, changed).await?;
        wanted = slices.wanted(&job, addresses);
    }
    let writes = slices.writes(&job, wanted, addresses);
    if !writes.is_empty() && !is_current(kubernetes, &job.service.name, Some(job.service)).await? {
        return Ok(None);
    }
    for slice in writes {
        let written = match slice.endpoints.is_empty() {
            true => delete(kubernetes, &slice.metadata).await,
            false => kubernetes.put(&slice).await.map(drop),
        };
        match written {
            Ok(()) => controller.health.count("slice_written"),
            Err(error) if error.is_outdated() => return Ok(None),
            // A quota or a policy concerns only this Service. The next full round tries again.
            Err(KubernetesError::Refused { code: 400 | 403 | 422, message, .. }) => {
                return Ok(notice.and(Some(Notice::SliceRefused(message))));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(notice)
}

/// Replaces what the mirror has of these pods by what the API server has. A list of thousands takes seconds, so a few
/// pods are read one by one.
async fn read_again(
    kubernetes: &Kubernetes,
    job: &mut Job<'_>,
    names: BTreeSet<String>,
) -> Result<()> {
    let (namespace, selected) =
        (&job.service.namespace, ListParams::default().labels(&job.request.selector));
    let pick = |pod| Some(PodFacts::of(pod)).map(|it| (key(namespace, &it.name), Arc::new(it)));
    let list = |selector| kubernetes.list_where("pods", kubernetes.api(), selector, pick);
    if names.len() * COST_OF_REQUEST >= job.pods.len() {
        job.pods = list(selected).await?.into_iter().collect();
        return Ok(());
    }
    for name in &names {
        job.pods.remove(&key(namespace, name));
    }
    let reads =
        names.iter().map(|name| list(selected.clone().fields(&format!("metadata.name={name}"))));
    let found: Vec<_> = stream::iter(reads).buffer_unordered(AT_ONCE).try_collect().await?;
    job.pods.extend(found.into_iter().flatten());
    Ok(())
}

/// Whether the API server has what the mirror has of a Service.
async fn is_current(
    kubernetes: &Kubernetes,
    name: &str,
    known: Option<&ServiceFacts>,
) -> Result<bool> {
    let named = ListParams::default().labels(NETWORK).fields(&format!("metadata.name={name}"));
    let pick = |service| Some(ServiceFacts::of(service));
    Ok(kubernetes.list_where("Services", kubernetes.api(), named, pick).await?.first() == known)
}

/// Deletes all of Quorate's slices but those of Services that are served. Returns false if it has met a newer object than
/// it knew.
pub(super) async fn sweep(
    controller: &Controller,
    services: &Listing<ServiceFacts>,
    is_served: impl Fn(&str) -> bool,
) -> Result<bool> {
    let (label, value) = MANAGED_BY;
    let (kubernetes, ours) =
        (&controller.kubernetes, ListParams::default().labels(&format!("{label}={value}")));
    let pick = |slice: PartialObjectMeta<EndpointSlice>| Some(slice.metadata);
    let mut left: BTreeMap<(String, String), Vec<ObjectMeta>> = BTreeMap::new();
    for slice in
        kubernetes.list_where("EndpointSlices", kubernetes.cluster_api(), ours, pick).await?
    {
        let namespace = slice.namespace.clone().unwrap_or_default();
        let name = slice
            .labels
            .as_ref()
            .and_then(|all| all.get(SERVICE_NAME).cloned())
            .unwrap_or_default();
        let key = key(&namespace, &name);
        let is_used =
            is_served(&key) && services.get(&key).is_some_and(|service| is_of(service, &slice));
        if !is_used && slice.deletion_timestamp.is_none() {
            left.entry((namespace, name)).or_default().push(slice);
        }
    }
    let (mut is_complete, mut result) = (true, Ok(()));
    for ((namespace, name), slices) in left {
        let (kubernetes, known) =
            (kubernetes.in_namespace(&namespace), services.get(&key(&namespace, &name)));
        if !is_current(&kubernetes, &name, known.map(Arc::as_ref)).await? {
            is_complete = false;
            continue;
        }
        for slice in slices {
            match delete(&kubernetes, &slice).await {
                Ok(()) => controller.health.count("slice_written"),
                Err(error) if error.is_outdated() => is_complete = false,
                Err(error) => result = Err(error),
            }
        }
    }
    result.map(|()| is_complete)
}

/// Deletes a slice, unless it has changed since it was read.
async fn delete(kubernetes: &Kubernetes, slice: &ObjectMeta) -> Result<()> {
    let preconditions =
        Preconditions { uid: slice.uid.clone(), resource_version: slice.resource_version.clone() };
    let (options, api) =
        (DeleteParams::default().preconditions(preconditions), kubernetes.api::<EndpointSlice>());
    let name = slice.name.as_deref().unwrap_or_default();
    let what = format!("delete EndpointSlice {}/{name}", kubernetes.namespace);
    kubernetes.request(what, api.delete(name, &options)).await.map(drop)
}
