//! A cache of one kind of object, kept current by a watch: a few facts of each, by its name or [`key`].

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::ControllerError;
use super::health::Health;
use crate::PAGE_SIZE;

/// Time limit of a page, and of a watch, which is then continued. It also ends connections that have died silently.
const LIMIT_S: u32 = 60;

/// The facts of all objects.
pub(super) type Listing<T> = BTreeMap<String, Arc<T>>;

/// The cached part of an object.
pub(super) trait Facts {
    /// Whether a task has work because of the difference.
    fn is_news(&self, before: &Self) -> bool;
}

/// It has no listing until one is complete, and none after any error: "unknown" must not pass for "deleted".
pub(super) struct Mirror<T>(watch::Sender<Option<Listing<T>>>, AtomicU64);

impl<T> Default for Mirror<T> {
    fn default() -> Self {
        Mirror(watch::Sender::new(None), AtomicU64::new(0))
    }
}

/// Why a watch has ended.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) why: String,
    /// The status with which the API server has refused it.
    code: Option<u16>,
}

impl Failure {
    /// Whether the API server does not understand the selector.
    pub(super) fn is_bad_request(&self) -> bool {
        self.code == Some(400)
    }

    /// Whether Kubernetes does not have this kind of object.
    pub(super) fn is_unknown_kind(&self) -> bool {
        self.code == Some(404)
    }

    /// The time until the next attempt. It does not grow: once the API server is back, the address of a deleted pod can go
    /// to another one within 5 s, and its DNS name must be gone by then.
    pub(super) fn pause(&self) -> Duration {
        Duration::from_secs(if self.is_bad_request() { 60 } else { 1 })
    }
}

/// The key of an object that has a namespace.
pub(super) fn key(namespace: &str, name: &str) -> String {
    format!("{namespace}/{name}")
}

fn key_of(object: &impl Resource) -> String {
    object.namespace().map_or_else(|| object.name_any(), |it| key(&it, &object.name_any()))
}

/// The library's text for a refusal is a dump of its fields.
fn explained(error: &watcher::Error) -> Failure {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    let (InitialListFailed(kube::Error::Api(status))
    | WatchStartFailed(kube::Error::Api(status))
    | WatchFailed(kube::Error::Api(status))
    | WatchError(status)) = error
    else {
        return Failure { why: error.to_string(), code: None };
    };
    let why = match status.code {
        404 => "their CRD is missing: run `helm upgrade`".to_owned(),
        _ => status.message.clone(),
    };
    Failure { why, code: Some(status.code) }
}

impl<T: Facts> Mirror<T> {
    /// The present listing. `plural` is for the error.
    pub(super) fn listing(&self, plural: &'static str) -> Result<Listing<T>, ControllerError> {
        self.0.borrow().clone().ok_or(ControllerError::Unlisted(plural))
    }

    /// Number of the present listing. What has vanished from it, the watch has seen deleted.
    pub(super) fn serial(&self) -> u64 {
        self.1.load(Ordering::Relaxed)
    }

    /// The facts of one object, if the present listing has it.
    pub(super) fn get(&self, key: &str) -> Option<Arc<T>> {
        self.0.borrow().as_ref()?.get(key).cloned()
    }

    /// Wakes its holder for news.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Listing<T>>> {
        self.0.subscribe()
    }

    /// Drops the listing.
    pub(super) fn clear(&self) {
        self.0.send_if_modified(|listing| {
            *listing = None;
            false
        });
    }

    /// Lists and watches for ever the objects that a label selector finds. An empty one finds all.
    pub(super) async fn follow<K>(
        &self,
        (health, plural): (&Health, &'static str),
        api: impl Fn() -> Api<K>,
        selector: &str,
        facts: impl Fn(K) -> T,
    ) where
        K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        health.expect_watch(plural);
        loop {
            let on_listed = || health.record_watch(plural, None);
            let failure = self.follow_once(api(), selector, &facts, on_listed).await;
            self.clear();
            health.record_watch(plural, Some(format!("cannot watch {plural}: {}", failure.why)));
            sleep(failure.pause()).await;
        }
    }

    /// Returns the first error. The watcher could go on after it, but would not say when it is up to date again.
    pub(super) async fn follow_once<K>(
        &self,
        api: Api<K>,
        selector: &str,
        facts: impl Fn(K) -> T,
        mut on_listed: impl FnMut(),
    ) -> Failure
    where
        K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
    {
        let config =
            watcher::Config::default().labels(selector).page_size(PAGE_SIZE).timeout(LIMIT_S);
        let (mut events, mut partial) = (pin!(watcher::watcher(api, config)), None);
        loop {
            let limit = partial.as_ref().map_or(u32::MAX, |_| LIMIT_S);
            let event = match timeout(Duration::from_secs(limit.into()), events.next()).await {
                Ok(Some(Ok(event))) => event,
                Ok(Some(Err(error))) => return explained(&error),
                Ok(None) | Err(_) => {
                    return Failure { why: format!("no answer within {LIMIT_S} s"), code: None };
                }
            };
            match event {
                Event::Init => partial = Some(Listing::new()),
                Event::InitApply(object) => {
                    partial.get_or_insert_default().insert(key_of(&object), facts(object).into());
                }
                Event::InitDone => {
                    self.1.fetch_add(1, Ordering::Relaxed);
                    self.0.send_replace(partial.take());
                    on_listed();
                }
                Event::Apply(object) => self.set(key_of(&object), Some(facts(object))),
                Event::Delete(object) => self.set(key_of(&object), None),
            }
        }
    }

    fn set(&self, name: String, facts: Option<T>) {
        self.0.send_if_modified(|listing| match (listing, facts.map(Arc::new)) {
            (Some(all), Some(now)) => {
                all.insert(name, Arc::clone(&now)).is_none_or(|before| now.is_news(&before))
            }
            (Some(all), None) => all.remove(&name).is_some(),
            (None, _) => false,
        });
    }
}
