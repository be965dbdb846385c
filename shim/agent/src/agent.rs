//! State that the parts of a running agent share.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_netconf::cni::Code;
use quorate_proto::v1;
use quorate_shim::clock::Instant;
use quorate_shim::failure::ADDRESS_IN_USE;
use quorate_shim::notice::Notice;
use quorate_shim::probe::PROXY_ARP;
use quorate_shim::statedir::StateDir;
use tokio::sync::Notify;

use crate::check::Checks;
use crate::connection::Connection;
use crate::folders::FolderGone;
use crate::health::Health;
use crate::metrics::Metrics;
use crate::nodefile::NodeFileWriter;
use crate::settings::Run;

/// How long the status names a network in which a router has answered for every address.
const PROXY_IS_NEWS_FOR: Duration = Duration::from_secs(3600);

/// Shared state of a running agent.
#[derive(Debug)]
pub struct Agent {
    /// The state folder, shared with the plugin.
    pub dir: StateDir,
    /// The connection to the cluster.
    pub connection: Connection,
    /// Status of each part.
    pub health: Health,
    /// Metrics.
    pub metrics: Metrics,
    /// The plugin has written a spool entry.
    pub spooled: Notify,
    /// The plugin has reached the cluster.
    pub reached: Notify,
    /// The cluster is reachable again or has another incarnation: compare the ledger with it now.
    pub compare: Notify,
    /// A pass has found something that the leader waits for: send the status now.
    pub news: Notify,
    /// The cluster has refused a call: ask it about the node's certificate now.
    pub check_certificate: Notify,
    /// The node cannot enrol before the cluster is initialized and knows this Kubernetes cluster.
    pub awaits_set_up: AtomicBool,
    /// Files of the ledger that the last report could not read.
    pub unreadable_records: AtomicUsize,
    /// See `--deliver-interval`.
    pub deliver_interval: Duration,
    /// See `--delivery-patience`.
    pub delivery_patience: Duration,
    pub(crate) checks: Checks,
    /// Attachments that this node had in the cluster after the last pass.
    held: Mutex<Option<usize>>,
    /// Findings of the last pass, and when it ended.
    findings: Mutex<Option<(v1::Findings, Instant)>>,
    unrecorded: Mutex<Option<Vec<v1::AddressUser>>>,
    handovers_checked: Mutex<(Option<v1::Revision>, String)>,
    /// The last network in which a router answered for every address, and when.
    proxied: Mutex<Option<(String, Instant)>>,
    node_file: PathBuf,
    node_file_writer: Mutex<NodeFileWriter>,
}

impl Agent {
    /// State of an agent that has not checked anything yet.
    pub fn new(settings: &Run) -> Agent {
        let dir = StateDir::new(&settings.paths.state_dir);
        Agent {
            metrics: Metrics::new(&dir),
            health: Health::default(),
            connection: Connection::default(),
            spooled: Notify::new(),
            reached: Notify::new(),
            compare: Notify::new(),
            news: Notify::new(),
            check_certificate: Notify::new(),
            awaits_set_up: AtomicBool::new(false),
            deliver_interval: settings.deliver_interval,
            delivery_patience: settings.delivery_patience,
            held: Mutex::default(),
            checks: Checks::default(),
            findings: Mutex::default(),
            unrecorded: Mutex::default(),
            handovers_checked: Mutex::default(),
            proxied: Mutex::default(),
            unreadable_records: AtomicUsize::new(0),
            node_file: settings.paths.node_file.clone(),
            node_file_writer: Mutex::new(NodeFileWriter::new(
                settings.identity.clone(),
                &settings.paths,
            )),
            dir,
        }
    }

    /// Counts a call of the plugin, and wakes the delivery if that can help.
    pub fn on_notice(&self, notice: &Notice) {
        self.metrics.count_call(notice);
        // These say nothing against the connection, and can come with each ADD for a long time.
        let refusals = [Code::PoolExhausted, Code::AddressTaken, Code::AddressOutsidePools];
        let is_answered = notice.code == 0 || refusals.map(Code::number).contains(&notice.code);
        if notice.spooled || !is_answered {
            self.connection.replace();
        }
        if notice.reason == PROXY_ARP {
            if self.proxied_network().is_none() {
                self.news.notify_one();
            }
            *self.proxied.lock().unwrap_or_else(PoisonError::into_inner) =
                Some((notice.network.clone(), Instant::now()));
        }
        if notice.reason == ADDRESS_IN_USE {
            self.compare.notify_one();
        }
        if notice.spooled {
            self.spooled.notify_one();
        } else if notice.code == 0 && notice.attempts > 0 {
            self.reached.notify_one();
        }
    }

    /// A network in which a router has lately answered for every address.
    pub fn proxied_network(&self) -> Option<String> {
        let (network, at) = self.proxied.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        (Instant::now() < at + PROXY_IS_NEWS_FOR).then_some(network)
    }

    /// Records how many attachments with addresses from Quorate are left after a pass.
    pub fn set_held(&self, attachments: usize) {
        *self.held.lock().unwrap_or_else(PoisonError::into_inner) = Some(attachments);
    }

    /// Attachments left after the last pass. `None` before the first one.
    pub fn held(&self) -> Option<usize> {
        *self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the findings of a pass.
    pub fn set_findings(&self, findings: v1::Findings) {
        let mut last = self.findings.lock().unwrap_or_else(PoisonError::into_inner);
        if last.as_ref().is_none_or(|(old, _)| old.stopped != findings.stopped) {
            self.news.notify_one();
        }
        *last = Some((findings, Instant::now()));
    }

    /// Findings of the last pass. `None` before the first one.
    pub fn findings(&self) -> Option<v1::Findings> {
        let (findings, at) =
            self.findings.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        Some(v1::Findings { age_s: at.elapsed().as_secs(), ..findings })
    }

    /// Records the containers that the last report found with addresses that they do not own.
    pub fn set_unrecorded(&self, users: Vec<v1::AddressUser>) {
        let mut last = self.unrecorded.lock().unwrap_or_else(PoisonError::into_inner);
        if last.as_ref() != Some(&users) {
            self.news.notify_one();
        }
        *last = Some(users);
    }

    /// The containers that the last report found with addresses that they do not own; `None` before the first one.
    pub fn unrecorded(&self) -> Option<Vec<v1::AddressUser>> {
        self.unrecorded.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records the revision of an incarnation at which a pass has checked the handovers.
    pub fn set_handovers_checked(&self, revision: Option<v1::Revision>, incarnation: &str) {
        *self.handovers_checked.lock().unwrap_or_else(PoisonError::into_inner) =
            (revision, incarnation.to_owned());
        if revision.is_some() {
            self.news.notify_one();
        }
    }

    /// The revision at which the last pass has checked the handovers, if it could, and its incarnation.
    pub fn handovers_checked(&self) -> (Option<v1::Revision>, String) {
        self.handovers_checked.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Path of the node file.
    pub fn node_file(&self) -> &Path {
        &self.node_file
    }

    /// The only writer of the node file. Do not hold the guard across an await.
    pub fn node_file_writer(&self) -> MutexGuard<'_, NodeFileWriter> {
        self.node_file_writer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why the parts of the agent were stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// The agent received a signal.
    Stopped,
    /// A folder was replaced on the host.
    FolderGone(FolderGone),
    /// With `--uninstall-when-empty`: the node seems to hold no addresses.
    Empty,
}
