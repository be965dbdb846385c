//! The pods that a Service selects.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;

use super::super::mirror::{Facts, Failure, Listing, Mirror};
use super::changes::Changes;
use crate::Kubernetes;

/// The turns of the watches to list their pods. A page of whole pods takes megabytes.
static TURNS: Semaphore = Semaphore::const_new(2);

/// The cached part of a pod.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct PodFacts {
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) hostname: Option<String>,
    /// The address of its first interface. It shows that the pod has a sandbox, and usually changes with it.
    pub(super) pod_ip: Option<String>,
    pub(super) is_ready: bool,
    pub(super) is_terminating: bool,
    pub(super) is_finished: bool,
}

impl Facts for PodFacts {
    fn is_news(&self, before: &Self) -> bool {
        self != before
    }
}

impl PodFacts {
    pub(super) fn of(mut pod: Pod) -> PodFacts {
        let status = pod.status.take().unwrap_or_default();
        let mut conditions = status.conditions.iter().flatten();
        PodFacts {
            name: pod.name_any(),
            uid: pod.uid().unwrap_or_default(),
            hostname: pod.spec.and_then(|spec| spec.hostname),
            is_ready: conditions.any(|it| it.type_ == "Ready" && it.status == "True"),
            is_terminating: pod.metadata.deletion_timestamp.is_some(),
            is_finished: matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")),
            pod_ip: status.pod_ip,
        }
    }
}

/// A handle of a watch. Each clone notices news on its own, and the watch ends with the last one.
#[derive(Clone)]
pub(super) struct PodWatch {
    /// Namespace and selector.
    subject: Arc<(String, String)>,
    listing: watch::Receiver<Option<Listing<PodFacts>>>,
    failure: watch::Receiver<Option<Failure>>,
}

impl PodWatch {
    /// One of `running` if it is for these pods, as for the Services of several networks. Otherwise it adds a new one.
    pub(super) fn shared(
        running: &mut Vec<PodWatch>,
        kubernetes: &Kubernetes,
        namespace: &str,
        selector: &str,
    ) -> PodWatch {
        let subject = Arc::new((namespace.to_owned(), selector.to_owned()));
        if let Some(same) = running.iter().find(|it| it.subject == subject) {
            return same.clone();
        }
        let (mirror, failure) = (Mirror::default(), watch::Sender::new(None));
        let handle =
            PodWatch { subject, listing: mirror.subscribe(), failure: failure.subscribe() };
        let (kubernetes, selector) = (kubernetes.in_namespace(namespace), selector.to_owned());
        tokio::spawn(async move {
            tokio::select! {
                () = failure.closed() => {}
                () = Box::pin(follow(&mirror, &kubernetes, &selector, &failure)) => {}
            }
        });
        running.push(handle.clone());
        handle
    }

    /// The pods, if the watch has a current list.
    pub(super) fn listing(&self) -> Option<Listing<PodFacts>> {
        self.listing.borrow().clone()
    }

    /// The number of pods, or `None` until the first list is complete.
    pub(super) fn count(&mut self) -> Result<Option<usize>, Failure> {
        let failure = self.failure.borrow_and_update().clone();
        failure.map_or(Ok(self.listing.borrow().as_ref().map(Listing::len)), Err)
    }

    /// Whether a pod has changed since the last call, or one of them has changed in Quorate.
    pub(super) fn take_news(&mut self, changes: &Changes) -> bool {
        let listing = self.listing.borrow_and_update();
        listing.has_changed() || listing.as_ref().is_some_and(|pods| changes.touch(pods))
    }

    /// Waits for news or a failure, and leaves them to be taken.
    pub(super) fn changed(&self) -> impl Future<Output = ()> + use<> {
        let PodWatch { mut listing, mut failure, .. } = self.clone();
        async move {
            tokio::select! {
                _ = listing.changed() => {}
                _ = failure.changed() => {}
            }
        }
    }
}

/// Lists and watches for ever.
async fn follow(
    mirror: &Mirror<PodFacts>,
    kubernetes: &Kubernetes,
    selector: &str,
    failure: &watch::Sender<Option<Failure>>,
) {
    loop {
        let mut turn = Some(TURNS.acquire().await);
        let on_listed = || {
            turn = None;
            failure.send_replace(None);
        };
        let why = mirror.follow_once(kubernetes.api(), selector, PodFacts::of, on_listed).await;
        drop(turn);
        mirror.clear();
        let pause = why.pause();
        failure.send_replace(Some(why));
        sleep(pause).await;
    }
}
