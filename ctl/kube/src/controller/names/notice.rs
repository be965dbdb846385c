//! What the events of a Service say. Each text stays the same while its cause lasts, so that it is sent once.

use std::net::IpAddr;

use kube::runtime::events::EventType;
use quorate_proto::limits::MAX_SPACE_BYTES;
use quorate_text::words::{escape, excerpt};

use super::service::{MAX_SELECTOR_BYTES, NETWORK, SELECTOR, SPACE};
use super::{MAX_PODS, MAX_SERVICES};

/// The state of a Service.
#[derive(Clone, Debug, PartialEq, strum::IntoStaticStr, thiserror::Error)]
pub(super) enum Notice {
    #[error("Quorate publishes the addresses of the pods")]
    Published,
    #[error("Quorate publishes no addresses: {0}")]
    Refused(Refusal),
    #[error(
        "no pod in the namespace {namespace} matches the selector \"{}\". If you expect some, correct the annotation {SELECTOR}",
        shown(.selector)
    )]
    NoPods { namespace: String, selector: String },
    #[error("none of the pods runs, so there is no address to publish yet")]
    NoRunningPods,
    #[error(
        "the pods have no address in the network \"{network}\", but in \"{}\". Set the label {NETWORK} to the `name` from the \
         network's CNI configuration, or to a profile for DRANET. If that name is right, the network may have \
         another address space: set the annotation {SPACE}",
        shown(&.found.join(", "))
    )]
    OtherNetwork { network: String, found: Vec<String> },
    #[error(
        "Quorate has no address for any of the pods in the address space \"{}\". If their network has another space, set the \
         annotation {SPACE}. `quoratectl explain {pod}` shows what Quorate knows of one of them",
        shown(.space)
    )]
    NoAddresses { space: String, pod: String },
    #[error(
        "the address {address} of pod {pod} is left out, because another pod owns it too. `quoratectl doctor` says what to do"
    )]
    SharedAddress { pod: String, address: IpAddr },
    #[error(
        "the address {address} of pod {pod} is left out, because only a backup has it, and another pod may use it by now. This \
         ends when the agent of its node reports. `quoratectl doctor` names the nodes that have not"
    )]
    OnlyInBackup { pod: String, address: IpAddr },
    #[error(
        "link-local and loopback addresses are left out, because Kubernetes allows none in an EndpointSlice. Give the network \
         another range"
    )]
    LocalAddress,
    #[error(
        "DNS also answers with the addresses in the EndpointSlice {0}, which is not Quorate's. Kubernetes leaves such slices \
         behind when spec.selector is removed. Delete the Service, and create it again"
    )]
    OtherSlice(String),
    #[error(
        "the names are out of date, because Kubernetes refuses an EndpointSlice: {}. Check the quotas and admission policies \
         of the namespace",
        shown(.0)
    )]
    SliceRefused(String),
}

/// Why a Service is not served at all.
///
/// The first two advise a new Service: this one may be in use, its cluster IP cannot be changed, and Kubernetes would
/// keep the slices of its selector.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("the Service has spec.selector, so Kubernetes manages its endpoints. {}", another())]
    HasSelector,
    #[error(
        "the Service is not headless, so DNS does not answer with the addresses of pods. {}",
        another()
    )]
    NotHeadless,
    #[error(
        "the label {NETWORK} is empty. Set it to the `name` from the network's CNI configuration"
    )]
    NoNetwork,
    #[error(
        "the annotation {SELECTOR} is missing or empty. Set it to the labels of the pods, such as app=db"
    )]
    NoSelector,
    #[error(
        "the annotation {SELECTOR} has more than {MAX_SELECTOR_BYTES} bytes. Give the pods a common label, and select that"
    )]
    LongSelector,
    #[error(
        "the annotation {SELECTOR} is not a label selector: \"{}\". Write it as for `kubectl get pods -l`, such as app=db,tier=sql",
        shown(.0)
    )]
    BadSelector(String),
    #[error(
        "the annotation {SPACE} has white space, or more than {MAX_SPACE_BYTES} bytes. Set it to a space that \
         `quoratectl address list -o wide` shows"
    )]
    BadSpace,
    #[error(
        "{MAX_SERVICES} older Services have the label {NETWORK}, which is the limit. Delete one of them"
    )]
    TooManyServices,
    #[error(
        "this Service and the older ones with the label {NETWORK} have more than {MAX_PODS} pods, which is the limit. Select \
         fewer pods, or delete another Service"
    )]
    TooManyPods,
}

impl Notice {
    pub(super) fn type_(&self) -> EventType {
        match self {
            // A Service is often created before its pods.
            Notice::Published | Notice::NoPods { .. } | Notice::NoRunningPods => EventType::Normal,
            _ => EventType::Warning,
        }
    }

    pub(super) fn reason(&self) -> &'static str {
        self.into()
    }
}

fn another() -> String {
    format!(
        "Remove the label {NETWORK} here. Create a new Service with that label, with `clusterIP: None`, and with the \
         annotation {SELECTOR} instead of spec.selector"
    )
}

/// A text of a user or of Kubernetes, short enough to leave room for the advice.
fn shown(text: &str) -> String {
    excerpt(&escape(text), 300)
}
