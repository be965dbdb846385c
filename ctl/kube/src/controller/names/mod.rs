//! Gives pods DNS names on additional networks (docs/operate/names.md). It writes the EndpointSlices of the Services that ask
//! for a network, and the cluster's DNS answers from those.
//!
//! - `service`: what a Service asks for; `notice`: what its events say.
//! - `pods`, `changes`: the watches of Kubernetes and of Quorate that make a Service due.
//! - `addresses`: which pod has which address; `slices`: the slices that follow from that.
//! - `publish`: the reads and writes, in a safe order. This file decides which Services are served, and when.

mod addresses;
mod changes;
mod notice;
mod pods;
mod publish;
mod service;
mod slices;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join3, select_all};
use futures::{FutureExt as _, StreamExt as _, stream};
use quorate_ctl_core::error::{PartError, Result};
use tokio::sync::watch;
use tokio::time::Instant;

use super::mirror::{Listing, Mirror};
use super::{AT_ONCE, Controller, GATHER, wait};
use changes::Changes;
use notice::{Notice, Refusal};
use pods::PodWatch;
use publish::Job;
use service::{NETWORK, ServiceFacts};
use slices::SERVICE_NAME;

/// Their name in messages and metrics.
const SERVICES: &str = "services";
/// Most Services that are served. Each can need a connection to the API server.
const MAX_SERVICES: usize = 200;
/// Most pods of all these Services together. The controller also heals, so it must not run out of memory.
const MAX_PODS: usize = 50_000;
/// Most events of one round, so that many wrong Services do not delay the others.
const MAX_EVENTS: usize = 32;

#[derive(Debug, thiserror::Error)]
enum NamesError {
    #[error("cannot watch the pods of Service {service}: {why}")]
    Pods { service: String, why: String },
    #[error("Quorate does not answer, so the DNS names keep their addresses")]
    NoAnswer,
    #[error("Quorate is recovering, so the DNS names keep their addresses")]
    Recovering,
    #[error(
        "Quorate has older data than before, so the DNS names of {namespace}/{name} keep their addresses. If all agents run, and \
         no recovery begins within two minutes, run `kubectl -n {namespace} delete endpointslices -l {SERVICE_NAME}={name}`"
    )]
    OlderData { namespace: String, name: String },
}

impl PartError for NamesError {}

/// The state that lasts from one round to the next.
struct Task<'a> {
    controller: &'a Controller,
    /// The Services with the label, by `NAMESPACE/NAME`.
    entries: BTreeMap<String, Entry>,
    /// When all Services are compared again, also those without news.
    all_due: Instant,
    /// Slices may be left of a Service that is no longer served.
    must_sweep: bool,
}

/// What the task knows of one Service.
struct Entry {
    service: Arc<ServiceFacts>,
    pods: Option<PodWatch>,
    /// Its slices may be out of date.
    is_due: bool,
    refusal: Option<Refusal>,
    /// Its refusal, or what the last comparison of its slices has found.
    notice: Notice,
    /// What its last event has said.
    announced: Notice,
}

pub(super) async fn run(controller: &Controller) {
    let (services, changes) = (Mirror::default(), watch::Sender::<Changes>::default());
    let api = || controller.kubernetes.cluster_api();
    let watch = services.follow((&controller.health, SERVICES), api, NETWORK, ServiceFacts::of);
    let rounds = async {
        let (mut listed, mut changed) = (services.subscribe(), changes.subscribe());
        let (entries, all_due) = (BTreeMap::new(), Instant::now());
        let mut task = Task { controller, entries, all_due, must_sweep: true };
        loop {
            // The watch reports its own failures.
            let listing = listed.wait_for(Option::is_some).await.map(|it| it.clone());
            let news = changes.send_replace(Changes::default());
            changed.mark_unchanged();
            let result = task.round(&listing.ok().flatten().unwrap_or_default(), &news).await;
            let longest =
                if result.is_ok() && task.has_work_left() { GATHER } else { Duration::MAX };
            let pause = controller.end_round("names", result).min(longest);
            let watches = task.entries.values().filter_map(|entry| entry.pods.as_ref());
            let others = [listed.changed().map(drop).boxed(), changed.changed().map(drop).boxed()];
            let change = select_all(watches.map(|it| it.changed().boxed()).chain(others));
            wait(pause.min(task.all_due.saturating_duration_since(Instant::now())), change).await;
        }
    };
    join3(Box::pin(watch), Box::pin(changes::follow(controller, &changes)), Box::pin(rounds)).await;
}

impl Task<'_> {
    /// Does as much as it can, and returns the first error.
    async fn round(&mut self, services: &Listing<ServiceFacts>, changes: &Changes) -> Result<()> {
        let are_all_due = changes.are_unknown() || self.all_due <= Instant::now();
        if are_all_due {
            self.all_due = Instant::now() + self.controller.settings.interval;
            self.must_sweep = true;
        }
        self.follow_services(services);
        let watched = self.admit(are_all_due);
        for entry in self.entries.values_mut() {
            let has_news = entry.pods.as_mut().is_some_and(|pods| pods.take_news(changes));
            entry.is_due |= has_news || are_all_due;
        }
        let published = self.publish().await;
        let swept = self.sweep(services).await;
        self.announce().await;
        watched.and(published).and(swept)
    }

    /// Whether a round has met a newer object than it knew, or had too many events.
    fn has_work_left(&self) -> bool {
        let has_work = |entry: &Entry| entry.notice != entry.announced || entry.job().is_some();
        self.must_sweep || self.entries.values().any(has_work)
    }

    /// Gives each Service an entry. One that has changed starts again.
    fn follow_services(&mut self, services: &Listing<ServiceFacts>) {
        let mut before = std::mem::take(&mut self.entries);
        for (key, service) in services {
            let entry = match before.remove(key) {
                Some(same) if same.service == *service => same,
                Some(old) if old.service.uid == service.uid => Entry {
                    announced: old.announced.clone(),
                    notice: old.announced,
                    ..Entry::new(service)
                },
                other => {
                    self.must_sweep |= other.is_some();
                    Entry::new(service)
                }
            };
            self.entries.insert(key.clone(), entry);
        }
        self.must_sweep |= !before.is_empty();
    }

    /// Starts the watches of pods, and refuses the Services that are wrong or beyond a limit. The oldest come first, so that
    /// a new Service displaces none, and two controllers choose the same.
    fn admit(&mut self, are_all_due: bool) -> Result<()> {
        let mut watches = Vec::from_iter(self.entries.values().filter_map(|it| it.pods.clone()));
        let mut entries = Vec::from_iter(self.entries.iter_mut());
        entries.sort_by_key(|(_, entry)| entry.service.created_s);
        let (mut services, mut pods, mut result) = (0, 0, Ok(()));
        for (key, entry) in entries {
            let service = Arc::clone(&entry.service);
            let refusal = match &service.request {
                Err(refusal) => Some(refusal.clone()),
                Ok(_) if services == MAX_SERVICES => Some(Refusal::TooManyServices),
                // Counting its pods again is expensive.
                Ok(_) if entry.has_too_many_pods() && !are_all_due => {
                    services += 1;
                    Some(Refusal::TooManyPods)
                }
                Ok(request) => {
                    services += 1;
                    let watch = entry.pods.get_or_insert_with(|| {
                        let kubernetes = &self.controller.kubernetes;
                        PodWatch::shared(
                            &mut watches,
                            kubernetes,
                            &service.namespace,
                            &request.selector,
                        )
                    });
                    match watch.count() {
                        Ok(Some(count)) if pods + count > MAX_PODS => Some(Refusal::TooManyPods),
                        Ok(Some(count)) => {
                            pods += count;
                            None
                        }
                        Err(failure) if failure.is_bad_request() => {
                            Some(Refusal::BadSelector(request.selector.clone()))
                        }
                        Err(failure) => {
                            result =
                                Err(NamesError::Pods { service: key.clone(), why: failure.why }
                                    .into());
                            continue;
                        }
                        Ok(None) => continue,
                    }
                }
            };
            self.must_sweep |= entry.set_refusal(refusal);
        }
        let refused = self.entries.values().filter(|entry| entry.is_refused()).count();
        self.controller.health.set_services(self.entries.len() - refused, refused);
        result
    }

    /// Corrects the slices of the Services that are due.
    async fn publish(&mut self) -> Result<()> {
        let mut groups: BTreeMap<_, Vec<Job<'_>>> = BTreeMap::new();
        for job in self.entries.values().filter_map(Entry::job) {
            groups.entry((&job.service.namespace, &job.request.space)).or_default().push(job);
        }
        if groups.is_empty() {
            return Ok(());
        }
        let incarnation = addresses::trusted_incarnation(self.controller).await;
        let trusted = incarnation.as_deref().ok();
        let work = groups.into_values().map(|jobs| publish::group(self.controller, trusted, jobs));
        let outcomes: Vec<_> = stream::iter(work).buffer_unordered(AT_ONCE).collect().await;
        let mut result = incarnation.map(drop);
        for outcome in outcomes {
            for (key, notice) in outcome.done {
                if let Some(entry) = self.entries.get_mut(&key) {
                    (entry.is_due, entry.notice) = (false, notice);
                }
            }
            result = result.and(outcome.error.map_or(Ok(()), Err));
        }
        result
    }

    /// Deletes the slices of Services that are refused, or have lost the label.
    async fn sweep(&mut self, services: &Listing<ServiceFacts>) -> Result<()> {
        if self.must_sweep {
            let is_served = |key: &str| self.entries.get(key).is_some_and(|it| !it.is_refused());
            self.must_sweep = !publish::sweep(self.controller, services, is_served).await?;
        }
        Ok(())
    }

    /// Makes an event of each notice that has changed.
    async fn announce(&mut self) {
        let changed = self.entries.values_mut().filter(|entry| entry.notice != entry.announced);
        for entry in changed.take(MAX_EVENTS) {
            let (about, notice) = (entry.service.reference(), &entry.notice);
            self.controller
                .announce(&about, notice.type_(), notice.reason(), &notice.to_string())
                .await;
            entry.announced = notice.clone();
        }
    }
}

impl Entry {
    /// A Service that works from the start gets no event, also after a restart of the controller.
    fn new(service: &Arc<ServiceFacts>) -> Entry {
        let (notice, announced) = (Notice::Published, Notice::Published);
        Entry {
            service: Arc::clone(service),
            pods: None,
            is_due: true,
            refusal: None,
            notice,
            announced,
        }
    }

    fn is_refused(&self) -> bool {
        self.refusal.is_some()
    }

    fn has_too_many_pods(&self) -> bool {
        self.pods.is_none() && self.refusal == Some(Refusal::TooManyPods)
    }

    /// Refuses or admits the Service. Returns whether it has just been refused.
    fn set_refusal(&mut self, refusal: Option<Refusal>) -> bool {
        let was_refused = self.is_refused();
        if let Some(refusal) = &refusal {
            // Only its watch knows that a selector is wrong.
            self.pods.take_if(|_| !matches!(refusal, Refusal::BadSelector(_)));
            (self.is_due, self.notice) = (true, Notice::Refused(refusal.clone()));
        }
        self.refusal = refusal;
        self.is_refused() && !was_refused
    }

    /// The work that is due. Without a current list of the pods there is none.
    fn job(&self) -> Option<Job<'_>> {
        let watch = self.pods.as_ref().filter(|_| self.is_due && !self.is_refused())?;
        let (service, request) = (&*self.service, self.service.request.as_ref().ok()?);
        Some(Job { service, request, pods: watch.listing()? })
    }
}
