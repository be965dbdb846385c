//! Metrics of the agent, in the OpenMetrics text format.
//!
//! Events are counted when they happen. Values that come from disk are read for each request.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric as _};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
use quorate_proto::v1;
use quorate_shim::clock::Instant;
use quorate_shim::deliver::Delivered;
use quorate_shim::notice::Notice;
use quorate_shim::spool;
use quorate_shim::statedir::StateDir;

use crate::health::Health;
use crate::notices;
use crate::reconcile::{self, Outcome};

/// Most combinations of verb, code and reason with a series of their own. Others are counted
/// together.
const MAX_CALL_LABELS: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, EncodeLabelSet)]
struct CallLabels {
    verb: String,
    code: u32,
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct VerbLabels {
    verb: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabels {
    outcome: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DraLabels {
    call: &'static str,
    code: u16,
}

type Durations = Family<VerbLabels, Histogram, fn() -> Histogram>;

/// All metrics of the agent.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    calls: Family<CallLabels, Counter>,
    known_calls: Mutex<BTreeSet<CallLabels>>,
    call_seconds: Durations,
    dra_calls: Family<DraLabels, Counter>,
    spooled: Counter,
    ignored: Counter,
    deliveries: Family<OutcomeLabels, Counter>,
    relayed: Family<OutcomeLabels, Counter>,
    passes: Family<OutcomeLabels, Counter>,
    released: Family<ReasonLabels, Counter>,
    kept: Family<ReasonLabels, Gauge>,
    /// The series of `kept` that are not 0. A family cannot be listed.
    kept_now: Mutex<Vec<v1::KeptAttachments>>,
    plugin_version: Mutex<String>,
    records_removed: Counter,
    /// Installations of the plugin.
    pub plugin_installs: Counter,
    /// Writes of the node file.
    pub node_file_writes: Counter,
    /// 1 while the plugin is installed.
    pub plugin_installed: Gauge,
    /// Unix time at which the node's certificate expires; 0 without one, or if the agent renews it.
    pub certificate_expires: Gauge,
    /// Replicas in the node file.
    pub replicas_known: Gauge,
    /// Value of `--replicas`; 0 if it is not set.
    pub replicas_expected: Gauge,
    ready: Gauge,
    last_contact_age: Gauge,
    node_file_age: Gauge,
    started: Instant,
    /// 1 while the cluster has another incarnation than this node has pinned.
    pub incarnation_mismatch: Gauge,
    /// Seconds for which another process has held the spool's lock; 0 if none holds it.
    pub delivery_blocked: Gauge,
    earlier_name_attachments: Gauge,
    /// Ledger records that did not match the cluster at the last report.
    pub ledger_differences: Gauge,
}

fn buckets() -> Histogram {
    // From 1 ms to about 65 s.
    Histogram::new(exponential_buckets(0.001, 2.0, 17))
}

impl Metrics {
    /// Metrics of an agent with this state folder.
    pub fn new(dir: &StateDir) -> Metrics {
        let mut metrics = Metrics {
            registry: Registry::with_prefix("quorate_agent"),
            calls: Family::default(),
            known_calls: Mutex::default(),
            call_seconds: Family::new_with_constructor(buckets),
            dra_calls: Family::default(),
            spooled: Counter::default(),
            ignored: Counter::default(),
            deliveries: Family::default(),
            relayed: Family::default(),
            passes: Family::default(),
            released: Family::default(),
            kept: Family::default(),
            kept_now: Mutex::default(),
            plugin_version: Mutex::default(),
            records_removed: Counter::default(),
            plugin_installs: Counter::default(),
            node_file_writes: Counter::default(),
            plugin_installed: Gauge::default(),
            certificate_expires: Gauge::default(),
            replicas_known: Gauge::default(),
            replicas_expected: Gauge::default(),
            ready: Gauge::default(),
            last_contact_age: Gauge::default(),
            node_file_age: Gauge::default(),
            started: Instant::now(),
            incarnation_mismatch: Gauge::default(),
            delivery_blocked: Gauge::default(),
            earlier_name_attachments: Gauge::default(),
            ledger_differences: Gauge::default(),
        };
        quorate_metrics::register_build_info(&mut metrics.registry);
        metrics.register_counters();
        metrics.register_gauges();
        metrics.registry.register_collector(Box::new(OnDisk(dir.clone())));
        // Create all series now, so that `rate()` works from the first event on.
        for outcome in ["delivered", "set_aside", "stopped"] {
            metrics.deliveries.get_or_create(&OutcomeLabels { outcome }).inc_by(0);
        }
        for outcome in ["decided", "failed"] {
            metrics.relayed.get_or_create(&OutcomeLabels { outcome }).inc_by(0);
        }
        for outcome in ["ok", "blind", "failed"] {
            metrics.passes.get_or_create(&OutcomeLabels { outcome }).inc_by(0);
        }
        metrics.count_reasons(&Outcome::default());
        metrics
    }

    fn register_counters(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "calls",
            "Calls of the plugin, by verb, CNI error code and reason",
            self.calls.clone(),
        );
        registry.register_with_unit(
            "call_duration",
            "Duration of calls of the plugin",
            Unit::Seconds,
            self.call_seconds.clone(),
        );
        registry.register(
            "deliveries",
            "Spool entries that were delivered or set aside, and rounds that stopped early",
            self.deliveries.clone(),
        );
        registry.register(
            "dra_calls",
            "Calls of DRANET, by call and HTTP status",
            self.dra_calls.clone(),
        );
        registry.register(
            "relayed_calls",
            "Calls that the agent has passed on for the plugin. After `failed`, the plugin called the replicas itself",
            self.relayed.clone(),
        );
        registry.register("reconciliations", "Reconciliation passes", self.passes.clone());
        registry.register(
            "released",
            "Attachments released because their containers no longer exist, by reason",
            self.released.clone(),
        );
        registry.register(
            "kept",
            "Attachments kept by the last reconciliation pass, by reason",
            self.kept.clone(),
        );
        for (name, help, counter) in [
            ("calls_spooled", "Calls of the plugin that wrote a spool entry", &self.spooled),
            ("notices_ignored", "Invalid notifications on the agent's socket", &self.ignored),
            (
                "ledger_records_removed",
                "Ledger records removed because their containers no longer exist",
                &self.records_removed,
            ),
            ("plugin_installs", "Installations of the plugin", &self.plugin_installs),
            ("node_file_writes", "Writes of the node file", &self.node_file_writes),
        ] {
            registry.register(name, help, counter.clone());
        }
    }

    fn register_gauges(&mut self) {
        let registry = &mut self.registry;
        for (name, help, gauge) in [
            ("ready", "1 while /readyz returns 200", &self.ready),
            ("replicas_known", "Replicas in the node file", &self.replicas_known),
            (
                "replicas_expected",
                "Value of --replicas; 0 if it is not set",
                &self.replicas_expected,
            ),
            ("plugin_installed", "1 while the plugin is installed", &self.plugin_installed),
            (
                "node_file_age_seconds",
                "Age of the node file; -1 if there is none",
                &self.node_file_age,
            ),
            (
                "last_contact_seconds",
                "Time since the last answer of the cluster",
                &self.last_contact_age,
            ),
            (
                "certificate_expires_timestamp_seconds",
                "Time at which the node's certificate expires; 0 without one, or if the agent renews it",
                &self.certificate_expires,
            ),
            (
                "incarnation_mismatch",
                "1 while the cluster has another incarnation than this node has pinned",
                &self.incarnation_mismatch,
            ),
            (
                "delivery_blocked_seconds",
                "How long another process has held the spool's lock; 0 if none holds it",
                &self.delivery_blocked,
            ),
            (
                "earlier_name_attachments",
                "Attachments under earlier names of this node, at the last reconciliation pass",
                &self.earlier_name_attachments,
            ),
            (
                "ledger_differences",
                "Ledger records that did not match the cluster at the last report",
                &self.ledger_differences,
            ),
        ] {
            registry.register(name, help, gauge.clone());
        }
    }

    /// Counts a call of the plugin.
    pub fn count_call(&self, notice: &Notice) {
        let mut labels = CallLabels {
            verb: notices::verb(notice).to_owned(),
            code: notice.code,
            reason: notices::reason(notice).to_owned(),
        };
        if !self.has_own_series(&labels) {
            labels.code = u32::MAX;
            "OTHER".clone_into(&mut labels.reason);
        }
        let verb = labels.verb.clone();
        self.calls.get_or_create(&labels).inc();
        let seconds = Duration::from_millis(notice.ms).as_secs_f64();
        self.call_seconds.get_or_create(&VerbLabels { verb }).observe(seconds);
        if notice.spooled {
            self.spooled.inc();
        }
    }

    fn has_own_series(&self, labels: &CallLabels) -> bool {
        let mut known = self.known_calls.lock().unwrap_or_else(PoisonError::into_inner);
        if known.contains(labels) {
            return true;
        }
        known.len() < MAX_CALL_LABELS && known.insert(labels.clone())
    }

    /// Counts a call of DRANET that was answered with this HTTP status.
    pub fn count_dra_call(&self, call: &'static str, code: u16) {
        self.dra_calls.get_or_create(&DraLabels { call, code }).inc();
    }

    /// Counts a call that the relay has passed on.
    pub fn count_relayed(&self, is_decided: bool) {
        let outcome = if is_decided { "decided" } else { "failed" };
        self.relayed.get_or_create(&OutcomeLabels { outcome }).inc();
    }

    /// Counts an invalid notification.
    pub fn count_ignored(&self) {
        self.ignored.inc();
    }

    /// Counts the results of a delivery round.
    pub fn count_delivery(&self, delivered: &Delivered) {
        let count = |outcome, by: usize| {
            let by = u64::try_from(by).unwrap_or(u64::MAX);
            self.deliveries.get_or_create(&OutcomeLabels { outcome }).inc_by(by);
        };
        count("delivered", delivered.done);
        count("set_aside", delivered.set_aside.len());
        count("stopped", usize::from(delivered.stopped.is_some()));
    }

    /// Counts the result of a reconciliation pass.
    pub fn count_pass(&self, pass: Result<&Outcome, &reconcile::Error>) {
        let outcome = match pass {
            Ok(outcome) if outcome.blind.is_some() || outcome.runtime_problem.is_some() => "blind",
            Ok(_) => "ok",
            Err(_) => "failed",
        };
        self.passes.get_or_create(&OutcomeLabels { outcome }).inc();
        if let Ok(outcome) = pass {
            self.count_reasons(outcome);
        }
    }

    fn count_reasons(&self, outcome: &Outcome) {
        for (reason, count) in outcome.released_by() {
            let labels = ReasonLabels { reason: reason.name().to_owned() };
            let count = u64::try_from(count).unwrap_or(u64::MAX);
            self.released.get_or_create(&labels).inc_by(count);
        }
        let mut kept = Vec::new();
        for (reason, count) in outcome.kept_by() {
            let labels = ReasonLabels { reason: reason.name().to_owned() };
            self.kept.get_or_create(&labels).set(i64::try_from(count).unwrap_or(i64::MAX));
            if count > 0 {
                kept.push(v1::KeptAttachments { reason: labels.reason, count: count as u64 });
            }
        }
        *self.kept_now.lock().unwrap_or_else(PoisonError::into_inner) = kept;
        let removed = u64::try_from(outcome.records_removed).unwrap_or(u64::MAX);
        self.records_removed.inc_by(removed);
        let earlier: usize = outcome.earlier_names.values().sum();
        self.earlier_name_attachments.set(i64::try_from(earlier).unwrap_or(i64::MAX));
    }

    /// Updates the gauges whose values come from elsewhere. Call it before [`Metrics::text`].
    pub fn refresh(&self, health: &Health, node_file: &Path) {
        self.ready.set(i64::from(health.report().ready));
        // Without any answer so far, count from the start of the agent.
        let since = health.since_contact().unwrap_or_else(|| self.started.elapsed());
        self.last_contact_age.set(whole_seconds(since));
        let written = std::fs::metadata(node_file).and_then(|metadata| metadata.modified());
        let age = written.ok().and_then(|at| at.elapsed().ok());
        self.node_file_age.set(age.map_or(-1, whole_seconds));
    }

    /// Records the version of the plugin that was installed.
    pub fn set_plugin_version(&self, version: &str) {
        version.clone_into(&mut self.plugin_version.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// The version of the installed plugin; empty if unknown.
    pub fn plugin_version(&self) -> String {
        self.plugin_version.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The values that the leader exports for this node. Call [`Metrics::refresh`] first.
    pub fn status(&self, dir: &StateDir) -> v1::AgentStatus {
        let value = |gauge: &Gauge| u64::try_from(gauge.get()).unwrap_or(0);
        let spool = spool::depth(dir).ok().map(|depth| v1::SpoolStatus {
            entries: depth.pending as u64,
            oldest_age_s: depth.oldest.unwrap_or_default().as_secs(),
            set_aside: depth.bad as u64,
        });
        v1::AgentStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            plugin_version: self.plugin_version(),
            ready: value(&self.ready) > 0,
            plugin_installed: value(&self.plugin_installed) > 0,
            spool,
            kept: self.kept_now.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            ledger_differences: value(&self.ledger_differences),
            incarnation_mismatch: value(&self.incarnation_mismatch) > 0,
            replicas_known: value(&self.replicas_known),
            replicas_expected: value(&self.replicas_expected),
            earlier_name_attachments: value(&self.earlier_name_attachments),
            certificate_expires_s: value(&self.certificate_expires),
            last_contact_s: value(&self.last_contact_age),
            ..v1::AgentStatus::default()
        }
    }

    /// All metrics as text.
    ///
    /// # Errors
    /// If the encoder fails.
    pub fn text(&self) -> Result<String, fmt::Error> {
        quorate_metrics::page(&self.registry)
    }
}

fn whole_seconds(time: Duration) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Metrics of the spool, read from disk for each request.
#[derive(Debug)]
struct OnDisk(StateDir);

impl Collector for OnDisk {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Ok(depth) = spool::depth(&self.0) else { return Ok(()) };
        let oldest = depth.oldest.unwrap_or_default().as_secs();
        let count = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        for (name, help, value) in [
            ("spool_entries", "Spool entries waiting to be delivered", count(depth.pending)),
            (
                "spool_set_aside",
                "Spool entries set aside because they cannot be delivered",
                count(depth.bad),
            ),
            ("spool_oldest_age_seconds", "Age of the oldest spool entry that is waiting", oldest),
        ] {
            let gauge = ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
            let kind = prometheus_client::metrics::MetricType::Gauge;
            gauge.encode(encoder.encode_descriptor(name, help, None, kind)?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_testbed::manual;

    use super::{MAX_CALL_LABELS, Metrics, Notice, StateDir};

    #[test]
    fn the_manual_has_every_metric_of_the_agent() {
        let folder = tempfile::tempdir().unwrap();
        let metrics = Metrics::new(&StateDir::new(folder.path()));
        metrics.count_call(&Notice { verb: "ADD".into(), ..Notice::default() });
        metrics.count_dra_call("prepare", 200);
        let table = manual::metrics_table(
            &metrics.text().unwrap(),
            |name| name.starts_with("quorate_"),
            &[],
        );
        manual::keep_generated("operate/metrics.md", "agent", &table.unwrap()).unwrap();
    }

    #[test]
    fn the_number_of_call_series_is_bounded() {
        let folder = tempfile::tempdir().unwrap();
        let metrics = Metrics::new(&StateDir::new(folder.path()));
        for code in 0..1_000 {
            metrics.count_call(&Notice { verb: "ADD".into(), code, ms: 7, ..Notice::default() });
        }
        metrics.count_call(&Notice { verb: "evil\n".into(), spooled: true, ..Notice::default() });
        let text = metrics.text().unwrap();
        let series = text.lines().filter(|line| line.starts_with("quorate_agent_calls_total{"));
        assert!(series.count() <= MAX_CALL_LABELS + 2);
        let count = r#"quorate_agent_call_duration_seconds_count{verb="ADD"} 1000"#;
        assert!(text.contains(count) && text.contains("quorate_agent_calls_spooled_total 1"));
        assert!(text.contains("quorate_agent_spool_entries 0"), "{text}");
        assert!(text.contains(r#"quorate_agent_released_total{reason="gone"} 0"#), "{text}");
    }
}
