//! The results of the last rounds: in the log, and as `/metrics`, `/livez` and `/readyz`.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Metric, Registry};
use quorate_ctl_core::time::now_ms;
use quorate_proto::limits::MAX_PROBLEMS;
use quorate_proto::v1;
use quorate_text::words::escape;
use tokio::net::TcpListener;

/// The values of the label `change`.
const CHANGES: [&str; 11] = [
    "applied",
    "deleted",
    "status_written",
    "labels_copied",
    "node_retired",
    "node_released",
    "subnets_released",
    "settings_kept",
    "healed",
    "volume_replaced",
    "slice_written",
];

/// The problem of a watch that has just begun. It makes the controller unready, but is no finding.
const NOT_LISTED: &str = "not listed yet";

/// A metric with so many labels.
type Labelled<const N: usize, M> = Family<[(&'static str, &'static str); N], M>;
/// The problem of each watch or task, if it has one.
type Problems = BTreeMap<&'static str, Option<String>>;

pub(super) struct Health {
    registry: Registry,
    watches: Mutex<Problems>,
    tasks: Mutex<Problems>,
    /// The names of the objects that are not ready, by their kind.
    unready: Mutex<BTreeMap<&'static str, Vec<String>>>,
    watching: Labelled<1, Gauge>,
    rounds: Labelled<2, Counter>,
    succeeded: Labelled<1, Gauge>,
    changes: Labelled<1, Counter>,
    objects: Labelled<2, Gauge>,
    services: Labelled<1, Gauge>,
    nodes: Gauge,
    deleted_nodes: Gauge,
}

impl Default for Health {
    fn default() -> Health {
        let mut registry = Registry::with_prefix("quorate_controller");
        quorate_metrics::register_build_info(&mut registry);
        let all = &mut registry;
        let health = Health {
            watches: Mutex::default(),
            tasks: Mutex::default(),
            unready: Mutex::default(),
            watching: add(
                all,
                "watching",
                "1 if the controller has a current listing of that kind",
            ),
            rounds: add(all, "rounds", "Rounds of each task, by their result"),
            succeeded: add(
                all,
                "last_success_timestamp_seconds",
                "When a round of the task last succeeded",
            ),
            changes: add(
                all,
                "changes",
                "What the controller has changed in Quorate and Kubernetes",
            ),
            objects: add(all, "objects", "Objects, by their condition Ready"),
            services: add(
                all,
                "services",
                "Services that ask for DNS names, by whether they are refused",
            ),
            nodes: add(all, "nodes", "Nodes that Kubernetes has"),
            deleted_nodes: add(
                all,
                "deleted_nodes",
                "Nodes and machines of Quorate that Kubernetes no longer has",
            ),
            registry,
        };
        // So that `rate()` works from the first event on.
        for change in CHANGES {
            drop(health.changes.get_or_create(&[("change", change)]));
        }
        health.set_services(0, 0);
        health
    }
}

/// Registers a new metric.
fn add<M: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}

impl Health {
    /// Makes the controller unready until it has listed these objects once.
    pub(super) fn expect_watch(&self, plural: &'static str) {
        lock(&self.watches).entry(plural).or_insert(Some(NOT_LISTED.to_owned()));
        drop(self.watching.get_or_create(&[("kind", plural)]));
    }

    /// Records that a listing is complete, or why there is none.
    pub(super) fn record_watch(&self, plural: &'static str, problem: Option<String>) {
        self.watching.get_or_create(&[("kind", plural)]).set(problem.is_none().into());
        note(&self.watches, plural, problem);
    }

    /// Records the end of a round.
    pub(super) fn record(&self, task: &'static str, problem: Option<String>) {
        for (result, is_it) in [("ok", problem.is_none()), ("failed", problem.is_some())] {
            self.rounds.get_or_create(&[("task", task), ("result", result)]).inc_by(is_it.into());
        }
        let succeeded = self.succeeded.get_or_create_owned(&[("task", task)]);
        if problem.is_none() {
            succeeded.set((now_ms() / 1_000).cast_signed());
        }
        note(&self.tasks, task, problem);
    }

    /// Counts one of [`CHANGES`].
    pub(super) fn count(&self, change: &'static str) {
        self.changes.get_or_create(&[("change", change)]).inc();
    }

    pub(super) fn set_objects(&self, plural: &'static str, unready: Vec<String>, all: usize) {
        for (label, count) in [("true", all - unready.len()), ("false", unready.len())] {
            self.objects.get_or_create(&[("kind", plural), ("ready", label)]).set(number(count));
        }
        lock(&self.unready).insert(plural, unready);
    }

    pub(super) fn set_services(&self, served: usize, refused: usize) {
        for (label, count) in [("false", served), ("true", refused)] {
            self.services.get_or_create(&[("refused", label)]).set(number(count));
        }
    }

    /// What the leader shows in `doctor` and in its metrics.
    pub(super) fn status(&self, interval: Duration) -> v1::ControllerStatus {
        let (watches, tasks, unready) =
            (lock(&self.watches), lock(&self.tasks), lock(&self.unready));
        let failing = watches
            .iter()
            .filter(|(_, problem)| problem.as_deref() != Some(NOT_LISTED))
            .chain(&*tasks)
            .filter_map(|(part, problem)| Some(format!("{part}: {:.500}", problem.as_ref()?)));
        let objects = unready.iter().flat_map(|(plural, names)| {
            names.iter().map(move |name| {
                format!("{plural}/{name} is not ready: `kubectl describe {plural} {name}` says why")
            })
        });
        v1::ControllerStatus {
            interval_ms: interval.as_millis().try_into().unwrap_or(u64::MAX),
            unready_objects: objects.clone().count() as u64,
            problems: failing.chain(objects).take(MAX_PROBLEMS).collect(),
        }
    }

    pub(super) fn set_nodes(&self, listed: usize, deleted: usize) {
        self.nodes.set(number(listed));
        self.deleted_nodes.set(number(deleted));
    }

    /// Answers requests for ever.
    pub(super) async fn serve(self: &Arc<Self>, listener: TcpListener) -> io::Result<()> {
        let router = Router::new()
            .route("/metrics", get(metrics))
            .route("/livez", get(async || "ok\n"))
            .route("/readyz", get(readyz));
        axum::serve(listener, router.with_state(Arc::clone(self))).await
    }
}

fn number(count: usize) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Logs a problem when it begins, changes or ends.
fn note(problems: &Mutex<Problems>, part: &'static str, problem: Option<String>) {
    if lock(problems).insert(part, problem.clone()).flatten() != problem {
        match problem {
            Some(problem) => tracing::warn!(part, problem, "failed; trying again"),
            None => tracing::info!(part, "works"),
        }
    }
}

async fn metrics(State(health): State<Arc<Health>>) -> Response {
    match quorate_metrics::page(&health.registry) {
        Ok(text) => ([(header::CONTENT_TYPE, quorate_metrics::CONTENT_TYPE)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// 200 if all watches work. Problems with Quorate are only listed: `helm --wait` initializes it after all pods are ready.
async fn readyz(State(health): State<Arc<Health>>) -> (StatusCode, String) {
    let (watches, tasks) = (lock(&health.watches), lock(&health.tasks));
    let is_ready = !watches.is_empty() && watches.values().all(Option::is_none);
    let lines =
        watches.iter().map(|one| ("watch", one)).chain(tasks.iter().map(|one| ("task", one)));
    let lines = lines.map(|(what, (name, problem))| {
        format!("{what} {name}: {}\n", escape(problem.as_deref().unwrap_or("ok")))
    });
    (if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, lines.collect())
}
