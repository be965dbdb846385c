//! Copies the labels of the Namespaces that pools ask for.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::Namespace;
use kube::core::PartialObjectMeta;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query::spaces;
use quorate_ctl_core::view;
use quorate_proto::limits::MAX_NAMESPACES_AT_ONCE;
use quorate_proto::{LACKING, v1};

use super::mirror::Facts;
use super::nodes::Labels;
use super::{AT_ONCE, Controller, Keys, wait};

/// Their name in messages and metrics.
const NAMESPACES: &str = "namespaces";

impl Facts for Labels {
    fn is_news(&self, before: &Labels) -> bool {
        self != before
    }
}

pub(super) async fn run(controller: &Controller) {
    let mirror = &controller.namespaces;
    let facts = |it: PartialObjectMeta<Namespace>| it.metadata.labels.unwrap_or_default();
    let api = || controller.kubernetes.cluster_api();
    let rounds = async {
        let (mut namespaces, mut pools) = (mirror.subscribe(), controller.applied.subscribe());
        let (mut catch_up, mut is_needed) = (controller.catch_up.follow(), false);
        loop {
            // The watch reports its own failures.
            drop(namespaces.wait_for(Option::is_some).await);
            pools.mark_unchanged();
            catch_up.begin_round();
            let result = round(controller).await.map(|has_keys| is_needed = has_keys);
            if result.is_ok() {
                catch_up.complete_round();
            }
            let pause = controller.end_round(NAMESPACES, result);
            let change = async {
                tokio::select! {
                    _ = namespaces.changed(), if is_needed => {}
                    _ = pools.changed() => {}
                    () = catch_up.asked() => {}
                }
            };
            wait(pause, change).await;
        }
    };
    futures::future::join(
        mirror.follow((&controller.health, NAMESPACES), api, "", facts),
        Box::pin(rounds),
    )
    .await;
}

/// Returns whether any pool asks for a label.
async fn round(controller: &Controller) -> Result<bool> {
    let session = &controller.session;
    let pools = spaces::pools(session, "", session.budget()).await?;
    let asked = pools.iter().flat_map(|pool| &pool.spec).flat_map(v1::PoolSpec::namespace_labels);
    let keys = Keys::from_iter(asked.map(|label| label.key.clone()));
    let stored = match stored(controller).await {
        // Replicas of 0.4.0 do not have that call.
        Err(_) if keys.is_empty() => BTreeMap::new(),
        stored => stored?,
    };
    let listed = controller.namespaces.listing(NAMESPACES)?;
    let differs = |name: &&String| {
        let wanted = to_store(listed.get(*name).map(AsRef::as_ref), &keys);
        stored.get(*name).map_or(!wanted.is_empty(), |it| *it != wanted)
    };
    let differing = Vec::from_iter(
        BTreeSet::from_iter(listed.keys().chain(stored.keys())).into_iter().filter(differs),
    );
    for names in differing.chunks(MAX_NAMESPACES_AT_ONCE) {
        let present = stream::iter(names).map(|name| read(controller, name, &keys));
        let namespaces = present.buffered(AT_ONCE).try_collect().await?;
        let request =
            v1::SetNamespacesRequest { cluster: controller.settings.cluster.clone(), namespaces };
        let answer = session.client.set_namespaces(request, session.budget()).await;
        answer.map_err(Error::call("the labels of namespaces were not copied"))?;
        tracing::info!(namespaces = names.len(), "copied the labels");
        controller.health.count("labels_copied");
    }
    Ok(!keys.is_empty())
}

/// The pools that ask for a label which no Namespace has, each with a warning. That may be a typing mistake.
pub(super) fn warnings<'a>(
    controller: &Controller,
    pools: &[&'a v1::PoolSpec],
) -> Vec<(&'a v1::PoolSpec, String)> {
    if controller.settings.no_labels {
        let selecting = pools.iter().filter(|pool| !pool.namespace_labels().is_empty());
        let warning = "no pod of this Kubernetes cluster gets its addresses until you set controller.labels=true";
        return selecting.map(|pool| (*pool, warning.to_owned())).collect();
    }
    let Ok(listed) = controller.namespaces.listing(NAMESPACES) else { return Vec::new() };
    let mut present = BTreeMap::<_, BTreeSet<_>>::new();
    for (key, value) in listed.values().flat_map(|labels| labels.iter()) {
        present.entry(key).or_default().insert(value);
    }
    let is_missing = |wanted: &&v1::LabelValues| {
        present.get(&wanted.key).is_none_or(|all| {
            !wanted.values.is_empty() && !wanted.values.iter().any(|it| all.contains(it))
        })
    };
    let warning = |pool: &&'a v1::PoolSpec| {
        let label = pool.namespace_labels().iter().find(is_missing)?;
        Some((*pool, format!("no Namespace of this Kubernetes cluster has the label {label} yet")))
    };
    pools.iter().filter_map(warning).collect()
}

/// What Quorate is to have of a Namespace with these labels. Nothing for a deleted one: the next of its name may be another tenant's.
fn to_store(labels: Option<&Labels>, keys: &Keys) -> Labels {
    let of_key = |key: &String| {
        Some((key.clone(), labels?.get(key).map_or(LACKING, String::as_str).to_owned()))
    };
    keys.iter().filter_map(of_key).collect()
}

async fn read(controller: &Controller, name: &str, keys: &Keys) -> Result<v1::Namespace> {
    let (kubernetes, what) = (&controller.kubernetes, format!("read Namespace {name}"));
    let found = kubernetes
        .request(what, kubernetes.cluster_api::<Namespace>().get_metadata_opt(name))
        .await?;
    let labels = to_store(found.map(|it| it.metadata.labels.unwrap_or_default()).as_ref(), keys);
    let labels = labels.into_iter().map(|(key, value)| v1::Label { key, value }).collect();
    Ok(v1::Namespace { name: name.to_owned(), labels })
}

async fn stored(controller: &Controller) -> Result<BTreeMap<String, Labels>> {
    let (session, mut all) = (&controller.session, BTreeMap::<String, Labels>::new());
    loop {
        let after = all.keys().next_back().cloned().unwrap_or_default();
        let request =
            v1::ListNamespacesRequest { cluster: controller.settings.cluster.clone(), after };
        let page = session.client.list_namespaces(request, session.budget()).await;
        let page = page.map_err(Error::call("the labels of namespaces were not read"))?.namespaces;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page.into_iter().map(|it| (it.name, view::placement::labels(it.labels))));
    }
}
