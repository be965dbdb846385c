//! What a Service asks for with its label and annotations.

use k8s_openapi::api::core::v1::{ObjectReference, Service, ServicePort, ServiceSpec};
use k8s_openapi::api::discovery::v1::EndpointPort;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use quorate_proto::limits::MAX_SPACE_BYTES;
use quorate_proto::space::DEFAULT_SPACE;

use super::super::mirror::{Facts, key};
use super::notice::Refusal;

/// The label with the `name` of a CNI network, or with a profile for DRANET.
pub(super) const NETWORK: &str = "ipam.quorate.io/network";
/// The annotation with a label selector for the pods.
pub(super) const SELECTOR: &str = "ipam.quorate.io/selector";
/// The annotation with an address space other than `default`.
pub(super) const SPACE: &str = "ipam.quorate.io/space";
/// Longest selector in bytes. It is part of each URL.
pub(super) const MAX_SELECTOR_BYTES: usize = 2_048;

/// The cached part of a Service.
#[derive(Debug, PartialEq)]
pub(super) struct ServiceFacts {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
    /// Unix time.
    pub(super) created_s: i64,
    pub(super) request: Result<Request, Refusal>,
}

/// The addresses that a Service asks for.
#[derive(Debug, PartialEq)]
pub(super) struct Request {
    pub(super) network: String,
    pub(super) space: String,
    pub(super) selector: String,
    pub(super) ports: Vec<EndpointPort>,
    /// `publishNotReadyAddresses`.
    pub(super) counts_all_as_ready: bool,
}

impl Facts for ServiceFacts {
    fn is_news(&self, before: &Self) -> bool {
        self != before
    }
}

impl ServiceFacts {
    pub(super) fn of(service: Service) -> ServiceFacts {
        ServiceFacts {
            namespace: service.namespace().unwrap_or_default(),
            name: service.name_any(),
            uid: service.uid().unwrap_or_default(),
            created_s: service.creation_timestamp().map_or(0, |time| time.0.as_second()),
            request: Request::of(service),
        }
    }

    /// Its key in the mirror.
    pub(super) fn key(&self) -> String {
        key(&self.namespace, &self.name)
    }

    /// What its events are about.
    pub(super) fn reference(&self) -> ObjectReference {
        ObjectReference {
            api_version: Some("v1".into()),
            kind: Some("Service".into()),
            namespace: Some(self.namespace.clone()),
            name: Some(self.name.clone()),
            uid: Some(self.uid.clone()),
            ..ObjectReference::default()
        }
    }
}

impl Request {
    fn of(mut service: Service) -> Result<Request, Refusal> {
        let spec = service.spec.take().unwrap_or_default();
        let ServiceSpec { selector, cluster_ip, ports, publish_not_ready_addresses, .. } = spec;
        if selector.is_some_and(|labels| !labels.is_empty()) {
            return Err(Refusal::HasSelector);
        }
        if cluster_ip.as_deref() != Some("None") {
            return Err(Refusal::NotHeadless);
        }
        // A block of YAML ends with a line break.
        let annotation = |key| service.annotations().get(key).map_or("", |value| value.trim());
        let network = service.labels().get(NETWORK).filter(|name| !name.is_empty());
        let space =
            Some(annotation(SPACE)).filter(|name| !name.is_empty()).unwrap_or(DEFAULT_SPACE);
        if space.len() > MAX_SPACE_BYTES
            || space.contains(|c: char| c.is_control() || c.is_whitespace())
        {
            return Err(Refusal::BadSpace);
        }
        let selector = match annotation(SELECTOR) {
            "" => return Err(Refusal::NoSelector),
            long if long.len() > MAX_SELECTOR_BYTES => return Err(Refusal::LongSelector),
            // Kubernetes would stop reading there, and select more pods.
            text if text.contains('\0') => return Err(Refusal::BadSelector(text.to_owned())),
            text => text.to_owned(),
        };
        Ok(Request {
            network: network.ok_or(Refusal::NoNetwork)?.clone(),
            space: space.to_owned(),
            selector,
            ports: ports.into_iter().flatten().map(port_of_pods).collect(),
            counts_all_as_ready: publish_not_ready_addresses == Some(true),
        })
    }
}

/// With the defaults of the API server, so that a stored slice compares as equal.
fn port_of_pods(port: ServicePort) -> EndpointPort {
    EndpointPort {
        name: Some(port.name.unwrap_or_default()),
        protocol: Some(port.protocol.unwrap_or("TCP".into())),
        app_protocol: port.app_protocol,
        port: match port.target_port {
            Some(IntOrString::Int(number)) => Some(number),
            Some(IntOrString::String(_)) | None => Some(port.port),
        },
    }
}
