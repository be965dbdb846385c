//! Tells Quorate which StatefulSets and VirtualMachines exist, so that their addresses wait for exactly that long
//! (docs/develop/semantics.md#workloads).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::core::PartialObjectMeta;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_proto::identity::{LAUNCHER_PREFIX, describe_workload};
use quorate_proto::limits::MAX_LIST;
use quorate_proto::v1;
use quorate_text::words::some_of;
use tokio::time::{Instant, sleep};

use super::mirror::{Facts, Mirror};
use super::{Controller, wait};

/// Pause before the next look whether KubeVirt has been installed.
const WITHOUT_KIND: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    StatefulSet,
    VirtualMachine,
}

impl Kind {
    fn plural(self) -> &'static str {
        match self {
            Kind::StatefulSet => "statefulsets",
            Kind::VirtualMachine => "virtualmachines",
        }
    }

    fn resource(self) -> ApiResource {
        ApiResource::from_gvk(&match self {
            Kind::StatefulSet => GroupVersionKind::gvk("apps", "v1", "StatefulSet"),
            Kind::VirtualMachine => GroupVersionKind::gvk("kubevirt.io", "v1", "VirtualMachine"),
        })
    }

    /// Quorate's name for the object `NAMESPACE/NAME`.
    fn name_in_quorate(self, key: &str) -> String {
        match self {
            Kind::StatefulSet => format!("{key}-"),
            Kind::VirtualMachine => key.replacen('/', &format!("/{LAUNCHER_PREFIX}"), 1),
        }
    }

    /// Namespace and name of the object for one of Quorate's names, if it is of this kind.
    fn object(self, workload: &str) -> Option<(&str, &str)> {
        let (namespace, name) = workload.split_once('/')?;
        let name = match self {
            Kind::StatefulSet => name.strip_suffix('-'),
            Kind::VirtualMachine => {
                name.strip_prefix(LAUNCHER_PREFIX).filter(|it| !it.ends_with('-'))
            }
        };
        Some((namespace, name?))
    }
}

/// Only the name of an object counts.
struct Exists;

impl Facts for Exists {
    fn is_news(&self, _before: &Exists) -> bool {
        false
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "most {0} are missing, but none was seen deleted, so their addresses go on waiting: {1}. If they will not return, release \
     these addresses: see `quoratectl address list --cooling`"
)]
struct MostAreMissing(&'static str, String);

impl PartError for MostAreMissing {}

/// What lasts from one round to the next, for one kind.
struct Task<'a> {
    controller: &'a Controller,
    kind: Kind,
    /// The number of the last listing, and its workloads.
    listed: (u64, BTreeSet<String>),
    /// The workloads that only Quorate has.
    missing: BTreeMap<String, Missing>,
}

struct Missing {
    since: Instant,
    /// The watch has seen its deletion. Otherwise Kubernetes may have been restored without it.
    is_seen: bool,
}

pub(super) async fn run(controller: &Controller) {
    tokio::join!(
        Box::pin(run_for(controller, Kind::StatefulSet)),
        Box::pin(run_for(controller, Kind::VirtualMachine))
    );
}

async fn run_for(controller: &Controller, kind: Kind) {
    let mirror = Mirror::default();
    let rounds = async {
        let mut task =
            Task { controller, kind, listed: Default::default(), missing: BTreeMap::new() };
        let mut news = mirror.subscribe();
        loop {
            // Without a listing, nothing counts as deleted.
            drop(news.wait_for(Option::is_some).await);
            let pause = controller.end_round(kind.plural(), task.round(&mirror).await);
            wait(pause, news.changed()).await;
        }
    };
    tokio::join!(follow(controller, kind, &mirror), rounds);
}

/// It is no problem if Kubernetes does not have the kind.
async fn follow(controller: &Controller, kind: Kind, mirror: &Mirror<Exists>) {
    loop {
        let api = Api::<PartialObjectMeta<DynamicObject>>::all_with(
            controller.kubernetes.login.client(),
            &kind.resource(),
        );
        let failure = mirror.follow_once(api, "", |_| Exists, || {}).await;
        mirror.clear();
        let problem = format!("cannot watch {}: {}", kind.plural(), failure.why);
        controller.health.record(kind.plural(), (!failure.is_unknown_kind()).then_some(problem));
        sleep(if failure.is_unknown_kind() { WITHOUT_KIND } else { failure.pause() }).await;
    }
}

impl Task<'_> {
    async fn round(&mut self, mirror: &Mirror<Exists>) -> Result<()> {
        // Before the reading of Kubernetes, so that a later start of a pod keeps its workload.
        let Some((recorded, read_at)) = self.recorded().await? else { return Ok(()) };
        let Ok(listing) = mirror.listing(self.kind.plural()) else { return Ok(()) };
        let existing = BTreeSet::from_iter(listing.keys().map(|it| self.kind.name_in_quorate(it)));
        let new = Vec::from_iter(existing.iter().filter(|it| !recorded.contains_key(*it)).cloned());
        self.note_missing(&recorded, (mirror.serial(), existing));
        for existing in new.chunks(MAX_LIST) {
            self.set(v1::SetWorkloadsRequest { existing: existing.to_vec(), ..Default::default() })
                .await?;
        }
        let unseen =
            Vec::from_iter(self.missing.iter().filter(|(_, it)| !it.is_seen).map(|(name, _)| name));
        let awaited = Vec::from_iter(unseen.iter().filter(|it| recorded.get(**it) == Some(&true)));
        let doubts = 2 * unseen.len() > recorded.len() && !awaited.is_empty();
        let patience = self.controller.settings.end_waits_after;
        let due = self
            .missing
            .iter()
            .filter(|(_, it)| it.since.elapsed() >= patience && (it.is_seen || !doubts));
        let mut deleted = Vec::new();
        for (name, _) in due.take(MAX_LIST) {
            deleted.extend(self.is_gone(name).await?.then(|| name.clone()));
        }
        if !deleted.is_empty() {
            self.set(v1::SetWorkloadsRequest {
                deleted,
                deleted_at: read_at,
                ..Default::default()
            })
            .await?;
        }
        if doubts {
            let names = some_of(awaited.into_iter().map(|it| describe_workload(it)));
            return Err(MostAreMissing(self.kind.plural(), names).into());
        }
        Ok(())
    }

    /// Quorate's workloads of this kind, each with whether an address waits for it, and the revision of the first page. `None`
    /// below cluster version 5.
    async fn recorded(&self) -> Result<Option<(BTreeMap<String, bool>, Option<v1::Revision>)>> {
        let Controller { session, settings, .. } = self.controller;
        let (mut all, mut after, mut read_at) = (BTreeMap::new(), String::new(), None);
        loop {
            let request = v1::ListWorkloadsRequest { cluster: settings.cluster.clone(), after };
            let page = session.client.list_workloads(request, session.budget()).await;
            let page = page.map_err(Error::call("the workloads were not read"))?;
            read_at = read_at.or(page.header.and_then(|it| it.revision));
            let Some(last) = page.workloads.last() else {
                return Ok(page.is_supported.then_some((all, read_at)));
            };
            after = last.name.clone();
            let own = page.workloads.into_iter().filter(|it| self.kind.object(&it.name).is_some());
            all.extend(own.map(|it| (it.name, it.is_awaited)));
        }
    }

    fn note_missing(&mut self, recorded: &BTreeMap<String, bool>, listed: (u64, BTreeSet<String>)) {
        let (serial, before) = std::mem::replace(&mut self.listed, listed);
        let (is_unbroken, existing) = (serial == self.listed.0, &self.listed.1);
        self.missing.retain(|name, _| recorded.contains_key(name) && !existing.contains(name));
        for name in recorded.keys().filter(|it| !existing.contains(*it)) {
            let is_seen = is_unbroken && before.contains(name);
            self.missing.entry(name.clone()).or_insert(Missing { since: Instant::now(), is_seen });
        }
    }

    /// Asks the API server, since the mirror may lag.
    async fn is_gone(&self, workload: &str) -> Result<bool> {
        let Some((namespace, name)) = self.kind.object(workload) else { return Ok(false) };
        let kubernetes = &self.controller.kubernetes;
        let api = Api::<DynamicObject>::namespaced_with(
            kubernetes.login.client(),
            namespace,
            &self.kind.resource(),
        );
        let what = format!("read {}", describe_workload(workload));
        Ok(kubernetes.request(what, api.get_metadata_opt(name)).await?.is_none())
    }

    async fn set(&self, request: v1::SetWorkloadsRequest) -> Result<()> {
        let Controller { session, settings, .. } = self.controller;
        let request = v1::SetWorkloadsRequest { cluster: settings.cluster.clone(), ..request };
        let answer = session.client.set_workloads(request, session.budget()).await;
        answer.map(drop).map_err(Error::call("the workloads were not recorded"))
    }
}
