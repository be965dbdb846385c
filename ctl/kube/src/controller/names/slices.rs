//! The endpoints that a Service should have, and the writes that make its slices match them. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointSlice};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt as _;
use kube::api::ObjectMeta;
use quorate_proto::identity::{LAUNCHER_PREFIX, is_pod_name};

use super::super::mirror::key;
use super::addresses::{Addresses, Owned};
use super::notice::Notice;
use super::pods::PodFacts;
use super::publish::Job;
use super::service::{Request, ServiceFacts};

/// The label by which DNS finds the slices of a Service.
pub(super) const SERVICE_NAME: &str = "kubernetes.io/service-name";
/// The label that keeps Kubernetes' own controllers from a slice, and its value.
pub(super) const MANAGED_BY: (&str, &str) =
    ("endpointslice.kubernetes.io/managed-by", "ipam.quorate.io");
/// kube-proxy does not watch slices with this label.
const HEADLESS: &str = "service.kubernetes.io/headless";
/// The annotation with the [revision](Addresses::revision) of a slice's addresses. There it outlasts the controller.
const REVISION: &str = "ipam.quorate.io/revision";
/// Kubernetes refuses a slice with more endpoints.
const MAX_ENDPOINTS: usize = 1_000;
/// Longest label of a DNS name.
const MAX_LABEL: usize = 63;
/// Most networks that an event names.
const MAX_NETWORKS: usize = 16;

/// The slices that a Service has.
pub(super) struct Slices<'a> {
    /// Those that Quorate has written.
    own: Vec<&'a EndpointSlice>,
    others: Vec<&'a EndpointSlice>,
    published: BTreeMap<IpAddr, &'a Endpoint>,
}

/// The endpoints that a Service should have, and the first reason why one is missing.
#[derive(Default)]
pub(super) struct Wanted {
    endpoints: BTreeMap<IpAddr, Endpoint>,
    left_out: Option<Notice>,
}

/// Whether Quorate has written a slice for this Service, and not for an earlier one of its name.
pub(super) fn is_of(service: &ServiceFacts, slice: &ObjectMeta) -> bool {
    is_quorates(slice) && slice.owner_references.iter().flatten().any(|it| it.uid == service.uid)
}

fn is_quorates(slice: &ObjectMeta) -> bool {
    slice.labels.iter().flatten().any(|(key, value)| (key.as_str(), value.as_str()) == MANAGED_BY)
}

/// The uid of an endpoint's pod.
pub(super) fn uid_of(endpoint: &Endpoint) -> Option<&str> {
    endpoint.target_ref.as_ref()?.uid.as_deref()
}

impl<'a> Slices<'a> {
    /// Picks the Service's slices from those of its namespace.
    pub(super) fn of(service: &ServiceFacts, all: &'a [EndpointSlice]) -> Slices<'a> {
        let named = all.iter().filter(|it| it.labels().get(SERVICE_NAME) == Some(&service.name));
        let (own, others): (Vec<_>, _) = named.partition(|it| is_of(service, &it.metadata));
        let endpoints = own.iter().flat_map(|slice| &slice.endpoints);
        let published = endpoints.filter_map(|it| Some((address_of(it)?, it))).collect();
        Slices { own, others, published }
    }

    /// Whether they were written from newer data than this.
    pub(super) fn are_newer_than(&self, addresses: &Addresses) -> bool {
        let mut revisions = self.own.iter().filter_map(|slice| slice.annotations().get(REVISION));
        revisions.any(|revision| addresses.are_older_than(revision))
    }

    /// One endpoint for each address of the pods. Without `addresses`, the pods keep those that are published.
    pub(super) fn wanted(&self, job: &Job<'_>, addresses: Option<&Addresses>) -> Wanted {
        let mut published: BTreeMap<&str, Vec<IpAddr>> = BTreeMap::new();
        for (address, endpoint) in &self.published {
            published.entry(uid_of(endpoint).unwrap_or_default()).or_default().push(*address);
        }
        let mut wanted = Wanted::default();
        for pod in job.pods.values().filter(|pod| !pod.is_finished) {
            let before = published.remove(pod.uid.as_str()).unwrap_or_default();
            let Some(addresses) = addresses else {
                before.into_iter().for_each(|address| wanted.add(job, pod, address));
                continue;
            };
            for owned in addresses.of_pod(&pod.uid, &job.request.network) {
                // An address in doubt stays with the name that has it, and no other gets it.
                match doubt(pod, owned).filter(|_| !before.contains(&owned.address)) {
                    Some(doubt) => wanted.left_out = wanted.left_out.or(Some(doubt)),
                    None => wanted.add(job, pod, owned.address),
                }
            }
        }
        wanted
    }

    /// The names of the pods whose endpoints would change.
    pub(super) fn changed_pods(&self, wanted: &Wanted) -> BTreeSet<String> {
        let addresses = self.published.keys().chain(wanted.endpoints.keys());
        let pairs = addresses.map(|it| [self.published.get(it).copied(), wanted.endpoints.get(it)]);
        let changed = pairs.filter(|[old, new]| old != new).flatten().flatten();
        changed
            .filter_map(|it| it.target_ref.as_ref()?.name.clone())
            .filter(|it| is_pod_name(it))
            .collect()
    }

    /// What the Service's event should say.
    pub(super) fn notice(&self, job: &Job<'_>, wanted: &Wanted, addresses: &Addresses) -> Notice {
        let foreign =
            self.others.iter().find(|it| !is_quorates(&it.metadata) && !it.endpoints.is_empty());
        if let Some(slice) = foreign {
            Notice::OtherSlice(slice.name_any())
        } else if let Some(left_out) = &wanted.left_out {
            left_out.clone()
        } else if wanted.endpoints.is_empty() {
            why_empty(job, addresses)
        } else {
            Notice::Published
        }
    }

    /// The slices that must be written. One without endpoints must be deleted. An address stays in its slice, so that the
    /// change of one pod needs one write for each family.
    pub(super) fn writes(
        &self,
        job: &Job<'_>,
        wanted: Wanted,
        addresses: Option<&Addresses>,
    ) -> Vec<EndpointSlice> {
        let (mut left, ports) = (wanted.endpoints, &job.request.ports);
        let mut keep = |old: &EndpointSlice| {
            Vec::from_iter(old.endpoints.iter().filter_map(|it| left.remove(&address_of(it)?)))
        };
        let kept = Vec::from_iter(self.own.iter().map(|old| keep(old)));
        let mut writes = Vec::new();
        for (old, mut endpoints) in self.own.iter().zip(kept) {
            fill(&mut endpoints, &old.address_type, &mut left);
            let has_ports = old.ports.as_deref().unwrap_or_default() == ports;
            if endpoints != old.endpoints || endpoints.is_empty() || !has_ports {
                let (metadata, address_type) = (old.metadata.clone(), old.address_type.clone());
                writes.push(EndpointSlice {
                    metadata,
                    address_type,
                    endpoints,
                    ports: Some(ports.clone()),
                });
            }
        }
        let taken =
            BTreeSet::from_iter(self.own.iter().chain(&self.others).map(|it| it.name_any()));
        // Two controllers choose the same name, so only one of them creates the slice.
        let ServiceFacts { name, uid, .. } = job.service;
        let names = (0_usize..).map(|number| format!("{name}-{uid:.8}-{number}"));
        for name in names.filter(|name| !taken.contains(name)) {
            let Some(address_type) = left.keys().next().map(address_type) else { break };
            let mut slice = new_slice(job, name, address_type);
            fill(&mut slice.endpoints, address_type, &mut left);
            writes.push(slice);
        }
        for slice in &mut writes {
            slice
                .annotations_mut()
                .extend(addresses.map(|it| (REVISION.to_owned(), it.revision())));
        }
        writes
    }
}

impl Wanted {
    /// The launcher pods of a guest give one endpoint, which is ready if one of them is.
    fn add(&mut self, job: &Job<'_>, pod: &PodFacts, address: IpAddr) {
        if is_local(address) {
            self.left_out.get_or_insert(Notice::LocalAddress);
            return;
        }
        let new = endpoint(job, pod, address);
        let rank = |it: &Endpoint| it.conditions.as_ref().map(|it| (it.ready, it.serving));
        if self.endpoints.get(&address).is_none_or(|old| rank(old) < rank(&new)) {
            self.endpoints.insert(address, new);
        }
    }
}

/// Why another pod may use this address.
fn doubt(pod: &PodFacts, owned: Owned) -> Option<Notice> {
    let address = owned.address;
    if owned.is_only_in_backup {
        return Some(Notice::OnlyInBackup { pod: pod.name.clone(), address });
    }
    let has_two_owners = owned.is_shared && !pod.name.starts_with(LAUNCHER_PREFIX);
    has_two_owners.then(|| Notice::SharedAddress { pod: pod.name.clone(), address })
}

/// Why a Service has no endpoint.
fn why_empty(job: &Job<'_>, addresses: &Addresses) -> Notice {
    let (namespace, Request { network, space, selector, .. }) =
        (&job.service.namespace, job.request);
    let runs =
        |pod: &&Arc<PodFacts>| pod.pod_ip.is_some() && !pod.is_terminating && !pod.is_finished;
    let running = job.pods.values().filter(runs);
    let found = BTreeSet::from_iter(running.clone().flat_map(|pod| addresses.networks(&pod.uid)));
    match running.min_by_key(|pod| &pod.name) {
        None if job.pods.is_empty() => {
            Notice::NoPods { namespace: namespace.clone(), selector: selector.clone() }
        }
        None => Notice::NoRunningPods,
        Some(pod) if found.is_empty() => {
            Notice::NoAddresses { space: space.clone(), pod: key(namespace, &pod.name) }
        }
        Some(_) => Notice::OtherNetwork {
            network: network.clone(),
            found: found.into_iter().take(MAX_NETWORKS).map(str::to_owned).collect(),
        },
    }
}

/// Moves endpoints of that family into a slice while it has room.
fn fill(slice: &mut Vec<Endpoint>, family: &str, left: &mut BTreeMap<IpAddr, Endpoint>) {
    let room = MAX_ENDPOINTS.saturating_sub(slice.len());
    let fitting = left.extract_if(.., |address, _| address_type(address) == family);
    slice.extend(fitting.take(room).map(|(_, endpoint)| endpoint));
}

fn endpoint(job: &Job<'_>, pod: &PodFacts, address: IpAddr) -> Endpoint {
    let hostname = pod.hostname.as_ref().unwrap_or(&pod.name);
    Endpoint {
        addresses: vec![address.to_string()],
        // One name that is not a DNS label would make Kubernetes refuse the whole slice.
        hostname: (hostname.len() <= MAX_LABEL && !hostname.contains('.'))
            .then(|| hostname.clone()),
        conditions: Some(EndpointConditions {
            // Unset would count as ready.
            ready: Some(job.request.counts_all_as_ready || pod.is_ready && !pod.is_terminating),
            serving: Some(pod.is_ready),
            terminating: Some(pod.is_terminating),
        }),
        // external-dns skips an endpoint whose reference has an `apiVersion`.
        target_ref: Some(ObjectReference {
            kind: Some("Pod".into()),
            namespace: Some(job.service.namespace.clone()),
            name: Some(pod.name.clone()),
            uid: Some(pod.uid.clone()),
            ..ObjectReference::default()
        }),
        ..Endpoint::default()
    }
}

fn new_slice(job: &Job<'_>, name: String, address_type: &str) -> EndpointSlice {
    let service = job.service;
    let mut slice = EndpointSlice {
        metadata: crate::metadata(&name),
        address_type: address_type.to_owned(),
        endpoints: Vec::new(),
        ports: Some(job.request.ports.clone()),
    };
    let labels = [(SERVICE_NAME, service.name.as_str()), MANAGED_BY, (HEADLESS, "")];
    slice.labels_mut().extend(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
    slice.owner_references_mut().push(OwnerReference {
        api_version: "v1".into(),
        kind: "Service".into(),
        name: service.name.clone(),
        uid: service.uid.clone(),
        controller: Some(true),
        block_owner_deletion: None,
    });
    slice
}

fn address_of(endpoint: &Endpoint) -> Option<IpAddr> {
    endpoint.addresses.first()?.parse().ok()
}

fn address_type(address: &IpAddr) -> &'static str {
    if address.is_ipv4() { "IPv4" } else { "IPv6" }
}

/// Whether Kubernetes would refuse the whole slice for this address.
fn is_local(address: IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(it) => it.is_link_local(),
        IpAddr::V6(it) => it.is_unicast_link_local(),
    };
    is_link_local || address.is_loopback() || address.is_unspecified() || address.is_multicast()
}
