//! `quoratectl controller`: keeps Quorate in step with one Kubernetes cluster. No address depends on it.
//!
//! - `mirror`: what a watch knows of one kind of object; `nodes`: that of the Nodes.
//! - `objects`, `overview`, `labels`, `namespaces`, `deleted`, `switched_off`, `workloads`, `names`: the tasks of every day. Each
//!   works in rounds.
//! - `kinds`: Quorate's kinds of objects; `definitions`: their CRDs; `conditions`: what their statuses share; `uninstalled`: the last one.
//! - `settings`, `node_list`, `healing`: the tasks for a loss of the disks; `shown` and `catch_up` serve the last two.
//! - `stranded`: the part of `healing` that replaces the volume of a replica whose node is gone.
//! - `health`: the result of the last rounds, over HTTP.
//!
//! **Invariant:** a mirror only decides what to look at. Before a task changes anything, it asks the API server again. So
//! a controller that lags behind does not undo the work of a second one, and none needs to be elected.

mod catch_up;
mod conditions;
#[cfg(test)]
mod definitions;
mod deleted;
mod healing;
mod health;
mod kinds;
mod labels;
mod mirror;
mod names;
mod namespaces;
mod node_list;
mod nodes;
mod objects;
mod overview;
mod settings;
mod shown;
mod stranded;
mod switched_off;
mod uninstalled;
mod workloads;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use clap::{Args, value_parser};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType, Recorder};
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::parse;
use quorate_ctl_core::query;
use quorate_ctl_core::session::Session;
use quorate_metrics::log::{self, LogFormat};
use quorate_proto::v1;
use quorate_tls::Role;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::settings::SettingsSecrets;
use crate::{Kubernetes, NAME};
use catch_up::CatchUp;
use health::Health;
use mirror::Mirror;
pub use objects::Declarations;
pub(crate) use uninstalled::mark_uninstalled;

/// The `apiVersion` of Quorate's objects.
pub const API_VERSION: &str = "ipam.quorate.io/v1";
/// Longest name of a Pool or Reservation. The names of its events are longer.
pub const MAX_OBJECT_NAME: usize = 200;

/// Most objects or nodes that a task works on at the same time.
const AT_ONCE: usize = 8;
/// Pause after a change, so that one round sees all objects of a file.
const GATHER: Duration = Duration::from_millis(250);
/// Longest pause between two looks for the statuses.
const STATUS_INTERVAL: Duration = Duration::from_secs(10);
/// Longest pause after a round that failed.
const RETRY: Duration = Duration::from_secs(5);
/// Longest note of an event in bytes. Kubernetes refuses a longer one.
const MAX_NOTE: usize = 1024;

/// Run the controller of a Kubernetes cluster; the Helm chart does this for you
///
/// It makes pools and reservations match their objects, shows the state of Quorate in them, copies the labels that pools use, reports
/// the nodes that Kubernetes no longer has, releases the addresses of those that are out of service, heals a loss of the replicas' disks, and can give pods DNS names.
/// See docs/operate/controller.md in the manual.
#[derive(Debug, Args)]
// The chart's `extraArgs` can repeat a flag.
#[command(
    args_override_self = true,
    hide = true,
    after_help = "Example:\n  quoratectl controller --cluster kubernetes"
)]
pub struct ControllerArgs {
    /// The agents' name for this Kubernetes cluster
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// Ignore Pool and Reservation objects, and write no status
    #[arg(long)]
    no_pools: bool,
    /// Copy no labels of nodes and namespaces
    #[arg(long)]
    no_labels: bool,
    /// Write the EndpointSlices of Services with the label ipam.quorate.io/network, so that pods have DNS names there
    #[arg(long)]
    names: bool,
    /// Leave the empty subnets of deleted nodes with them
    #[arg(long)]
    keep_subnets: bool,
    /// Leave their addresses with nodes that have the taint node.kubernetes.io/out-of-service
    #[arg(long)]
    keep_out_of_service: bool,
    /// Retire deleted nodes. Only for machines that are destroyed with their Node
    #[arg(long)]
    retire_nodes: bool,
    /// How long a node must have been deleted and silent before it loses its empty subnets, or is retired
    #[arg(long, default_value = "15m", value_parser = parse::duration, value_name = "DURATION")]
    retire_after: Duration,
    /// Maximum number of nodes with addresses to retire in an hour
    #[arg(long, default_value_t = 6, value_parser = value_parser!(u64).range(1..=3600), value_name = "COUNT")]
    retire_per_hour: u64,
    /// How long a StatefulSet or VirtualMachine must have been deleted before its addresses go to other pods
    #[arg(long, default_value = "5m", value_parser = parse::duration, value_name = "DURATION")]
    end_waits_after: Duration,
    #[command(flatten)]
    healing: healing::HealingArgs,
    /// Time between two rounds while nothing changes in Kubernetes, from 100ms to 1m
    #[arg(long, default_value = "30s", value_parser = parse::duration, value_name = "DURATION")]
    interval: Duration,
    /// Address for /metrics, /livez and /readyz
    #[arg(long, default_value = "127.0.0.1:7603", value_name = "IP:PORT")]
    http_listen: SocketAddr,
    /// Format of the log
    #[arg(long, value_enum, default_value_t = LogFormat::Text)]
    log_format: LogFormat,
}

#[derive(Debug, thiserror::Error)]
enum ControllerError {
    #[error("cannot listen on {0}: {1}. Give another --http-listen")]
    Listen(SocketAddr, #[source] std::io::Error),
    #[error("cannot wait for signals: {0}")]
    Signals(#[source] std::io::Error),
    #[error(
        "the certificate is for the Kubernetes cluster {certificate}, but --cluster is {given}: use the certificate of \
         this cluster"
    )]
    OtherCluster { certificate: String, given: String },
    #[error("Kubernetes has not listed its {0} yet")]
    Unlisted(&'static str),
}

impl PartError for ControllerError {}

/// The state that the tasks share.
struct Controller {
    settings: ControllerArgs,
    kubernetes: Kubernetes,
    session: Session,
    health: Arc<Health>,
    nodes: Mirror<nodes::NodeFacts>,
    namespaces: Mirror<nodes::Labels>,
    /// The keys of the labels that Pool objects use, that `nodes` keeps, and that every node has got in Quorate.
    declared_keys: watch::Sender<Keys>,
    watched_keys: watch::Sender<Keys>,
    copied_keys: watch::Sender<Keys>,
    /// Wakes its subscribers when an object has changed a pool.
    applied: watch::Sender<()>,
    /// Whether a skipped node keeps addresses in doubt. `None` until `overview` has looked.
    is_in_doubt: watch::Sender<Option<bool>>,
    catch_up: CatchUp,
    /// The time of the settings in the Secrets; 0 until they are read.
    settings_copied_ms: AtomicU64,
    started: Timestamp,
}

/// Keys of labels.
type Keys = BTreeSet<String>;

/// Runs the controller until it gets a signal. It may be killed at any point.
pub async fn run(options: &Options, settings: ControllerArgs) -> Result<()> {
    // The leader takes a longer pause between two lists for an outage.
    if !(Duration::from_millis(100)..=Duration::from_secs(60)).contains(&settings.interval) {
        return Err(Error::Usage("--interval must be from 100ms to 1m"));
    }
    let kubernetes = Kubernetes::without_retries(options)?;
    let session = connect(options, &kubernetes, &settings.cluster).await?;
    let address = settings.http_listen;
    let listener = TcpListener::bind(address).await;
    let listener = listener.map_err(|why| ControllerError::Listen(address, why))?;
    let mut terminate = signal(SignalKind::terminate()).map_err(ControllerError::Signals)?;
    log::start(settings.log_format, "info");
    let ControllerArgs { no_pools, no_labels, names, retire_nodes, .. } = settings;
    let (cluster, pools, labels) = (settings.cluster.as_str(), !no_pools, !no_labels);
    tracing::info!(cluster, pools, labels, names, retire_nodes, "the controller starts");
    let (health, nodes, declared_keys, watched_keys, copied_keys) = Default::default();
    let controller = &Controller {
        settings,
        kubernetes,
        session,
        health,
        nodes,
        declared_keys,
        watched_keys,
        copied_keys,
        namespaces: Mirror::default(),
        applied: watch::Sender::default(),
        is_in_doubt: watch::Sender::default(),
        catch_up: CatchUp::default(),
        settings_copied_ms: AtomicU64::new(0),
        started: Timestamp::now(),
    };
    let healing::HealingArgs { settings_namespace, no_healing, .. } = &controller.settings.healing;
    let secrets = || {
        SettingsSecrets::new(
            &controller.kubernetes,
            settings_namespace.as_deref().unwrap_or_default(),
        )
    };
    let keeps_settings = settings_namespace.is_some();
    tokio::select! {
        _ = terminate.recv() => {}
        () = Box::pin(nodes::follow(controller)) => {}
        () = Box::pin(deleted::run(controller)) => {}
        () = Box::pin(switched_off::run(controller)) => {}
        () = Box::pin(workloads::run(controller)) => {}
        () = Box::pin(labels::run(controller)), if labels => {}
        () = Box::pin(namespaces::run(controller)), if labels => {}
        () = Box::pin(objects::run(controller)), if pools => {}
        () = Box::pin(overview::run(controller)), if pools => {}
        () = Box::pin(names::run(controller)), if names => {}
        () = Box::pin(settings::run(controller, secrets())), if keeps_settings => {}
        () = Box::pin(node_list::run(controller)), if !no_healing => {}
        () = Box::pin(healing::run(controller, secrets())), if keeps_settings && !no_healing => {}
        served = controller.health.serve(listener) => {
            served.map_err(|why| ControllerError::Listen(address, why))?;
        }
    }
    Ok(())
}

/// Unlike other commands, it runs for longer than a certificate lasts.
async fn connect(options: &Options, kubernetes: &Kubernetes, cluster: &str) -> Result<Session> {
    if options.endpoints.is_empty() {
        return Box::pin(kubernetes.session(options)).await;
    }
    let tls = options.tls_files()?.map(quorate_tls::Client::watch).transpose()?;
    let holder = tls.as_ref().map(quorate_tls::Client::identity);
    if let Some(other) = holder.filter(|it| it.role() == Role::Controller && it.name() != cluster) {
        let (certificate, given) = (other.name().to_owned(), cluster.to_owned());
        return Err(ControllerError::OtherCluster { certificate, given }.into());
    }
    Session::new(options, options.endpoints.clone(), tls)
}

impl Controller {
    /// Records the result of a round, and returns the pause until the next one.
    fn end_round(&self, task: &'static str, result: Result<()>) -> Duration {
        let pause = if result.is_ok() { Duration::MAX } else { RETRY };
        self.health.record(task, result.err().map(|error| error.to_string()));
        pause.min(self.settings.interval)
    }

    /// The first page of this cluster's nodes, for its header and the state of the recovery.
    async fn standing(&self) -> Result<v1::ListNodesResponse> {
        query::first_node(&self.session, &self.settings.cluster).await
    }

    /// A node of this cluster.
    fn node(&self, name: &str) -> v1::Node {
        v1::Node { cluster: self.settings.cluster.clone(), name: name.to_owned() }
    }

    /// Logs what has happened to an object, and makes it an event. A lost event is not worth another round.
    async fn announce(&self, about: &ObjectReference, type_: EventType, reason: &str, note: &str) {
        let (kind, name) = (about.kind.as_deref(), about.name.as_deref());
        let namespace = about.namespace.as_deref();
        match type_ {
            EventType::Normal => tracing::info!(kind, namespace, name, reason, "{note}"),
            EventType::Warning => tracing::warn!(kind, namespace, name, reason, "{note}"),
        }
        let note = Some(note[..note.floor_char_boundary(MAX_NOTE)].to_owned());
        let (reason, action) = (reason.to_owned(), "Reconcile".to_owned());
        let event = Event { type_, reason, note, action, secondary: None };
        // One that remembers would show the first note for all later events of that reason.
        let recorder = Recorder::new(self.kubernetes.login.client(), "quorate-controller".into());
        let sent =
            self.kubernetes.request("create an event".into(), recorder.publish(&event, about));
        if let Err(error) = sent.await {
            tracing::warn!(%error, "an event is lost");
        }
    }

    /// The same for an event of a Node.
    async fn announce_node(&self, name: &str, reason: &str, note: &str) {
        let (api_version, kind, name) =
            (Some("v1".into()), Some("Node".into()), Some(name.to_owned()));
        // `kubectl describe node` looks for events whose uid is the name, as those of the kubelet have it.
        let about =
            ObjectReference { api_version, kind, uid: name.clone(), name, ..Default::default() };
        self.announce(&about, EventType::Normal, reason, note).await;
    }

    /// The same for a warning about the replicas.
    async fn announce_replicas(&self, reason: &str, note: &str) {
        let replicas = ObjectReference {
            api_version: Some("apps/v1".to_owned()),
            kind: Some("StatefulSet".to_owned()),
            name: Some(NAME.to_owned()),
            namespace: Some(self.kubernetes.namespace.clone()),
            ..ObjectReference::default()
        };
        self.announce(&replicas, EventType::Warning, reason, note).await;
    }
}

/// Waits for the pause, or for a change and those that follow it at once.
async fn wait(pause: Duration, change: impl Future) {
    if tokio::time::timeout(pause, change).await.is_ok() {
        sleep(GATHER).await;
    }
}

/// Stores keys, and wakes those who wait for them if they differ.
fn set_keys(place: &watch::Sender<Keys>, keys: &Keys) {
    place.send_if_modified(|old| std::mem::replace(old, keys.clone()) != *keys);
}

/// The keys of the labels that a pool asks for.
fn keys_of(pool: &v1::PoolSpec) -> impl Iterator<Item = String> {
    query::placement::label_conditions(pool).map(|label| label.key)
}
