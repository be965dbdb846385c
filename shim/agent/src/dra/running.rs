//! Keeps the addresses of a claim for as long as its pod runs.
//!
//! The kubelet releases the claims of a pod that was deleted by force while the pod still uses its grace period. Such a release
//! waits here, with the stamp of its call, so a later request for the claim wins over it. An agent that restarts forgets what
//! waits, and its reconciliation treats that like any lost release.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_netconf::config::settings::CLAIM_DEL_BUDGET;
use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::node::NodeFile;
use quorate_shim::reclaim::claims::{PodSandbox, is_running};
use quorate_shim::{kernel, ledger};
use tokio::sync::{Mutex, Notify};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::LAST_MOMENT;
use super::plugin::InstalledPlugin;
use super::request::Device;
use crate::agent::Agent;
use crate::reconcile::Sockets;
use crate::reconcile::runtimes::Runtimes;
use crate::reconcile_loop::pass_settings;
use crate::settings::Run;

/// How long a call waits for the runtimes.
const LIST_TIME: Duration = Duration::from_secs(1);
/// How long a release without a record waits for the cluster. In an outage, it must still reach the spool.
const ASK_TIME: Duration = Duration::from_millis(500);
/// Pause between two listings while a release waits.
const PAUSE: Duration = Duration::from_secs(2);

/// See the module.
#[derive(Debug)]
pub(super) struct RunningPods {
    agent: Arc<Agent>,
    runtimes: Mutex<Runtimes>,
    /// By device and network. Each had addresses, which limits their number.
    waiting: Mutex<BTreeMap<(Device, String), WaitingRelease>>,
    postponed: Notify,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct WaitingRelease {
    pod_uid: String,
    boot_ns: u64,
}

impl RunningPods {
    pub(super) fn new(agent: &Arc<Agent>, settings: &Run) -> RunningPods {
        let sockets = match pass_settings(&settings.runtime).sockets {
            // Such an agent needs no runtime.
            Sockets::Given(given) if settings.no_reconcile => Sockets::IfThere(given),
            sockets => sockets,
        };
        let runtimes = Runtimes::new(sockets).into();
        RunningPods {
            agent: Arc::clone(agent),
            runtimes,
            waiting: Mutex::default(),
            postponed: Notify::new(),
        }
    }

    /// The uid of the pod that got a device's addresses in this boot, if the ledger names it.
    pub(super) async fn holder(&self, device: &Device, network: &str) -> Option<String> {
        let record = self.record(device, network).await?;
        of_this_boot(record.pod_uid, &record.boot_id)
    }

    async fn record(&self, device: &Device, network: &str) -> Option<ledger::Record> {
        let file = self.agent.dir.ledger().join(attachment(device, network).file_name());
        spawn_blocking(move || ledger::read(&file)).await.ok()?.ok()?
    }

    /// [`RunningPods::holder`] by the cluster's answer, for a record that is lost or damaged.
    async fn holder_in_cluster(&self, device: &Device, network: &str) -> Option<String> {
        let node = NodeFile::read(self.agent.node_file()).ok()?;
        let client = self.agent.connection.client(&node).ok()?;
        let own =
            Attachment { cluster: node.cluster, node: node.node, ..attachment(device, network) };
        let request = v1::GetAttachmentRequest { attachment: Some(own.to_wire()), caller: None };
        let allocation =
            Box::pin(client.get_attachment(request, ASK_TIME)).await.ok()?.allocation?;
        of_this_boot(allocation.pod?.uid, &allocation.boot_id)
    }

    /// Whether a pod runs, or a runtime does not answer.
    pub(super) async fn may_run(&self, pod_uid: &str) -> bool {
        let listed = timeout(LIST_TIME, self.sandboxes()).await.ok().flatten();
        listed.is_none_or(|sandboxes| is_running(pod_uid, &sandboxes))
    }

    /// `None` if a runtime does not answer.
    async fn sandboxes(&self) -> Option<Vec<PodSandbox>> {
        Some(self.runtimes.lock().await.list().await.ok()?.unwrap_or_default().sandboxes())
    }

    /// Lets a release wait if its pod may still run, and returns whether it does. The caller must have the device's turn.
    pub(super) async fn postpone(&self, device: &Device, network: &str) -> bool {
        let holder = match self.record(device, network).await {
            Some(record) => of_this_boot(record.pod_uid, &record.boot_id),
            None => self.holder_in_cluster(device, network).await,
        };
        let Some(pod_uid) = holder else { return false };
        if !self.may_run(&pod_uid).await {
            return false;
        }
        tracing::info!(
            claim = device.claim_uid,
            pod_uid,
            "a release waits until the runtime shows that its pod has stopped"
        );
        let release = WaitingRelease { pod_uid, boot_ns: kernel::boot_ns() };
        self.waiting.lock().await.insert((device.clone(), network.to_owned()), release);
        self.postponed.notify_one();
        true
    }

    /// Runs each waiting release once its pod has stopped. Never returns.
    pub(super) async fn release_when_stopped(&self, plugin: &InstalledPlugin) {
        loop {
            while self.waiting.lock().await.is_empty() {
                self.postponed.notified().await;
            }
            sleep(PAUSE).await;
            let waiting = self.waiting.lock().await.clone();
            let Some(sandboxes) = self.sandboxes().await else { continue };
            for (key @ (device, network), release) in &waiting {
                if is_running(&release.pod_uid, &sandboxes) {
                    continue;
                }
                let deadline = Instant::now() + LAST_MOMENT;
                match plugin.del(device, network, release.boot_ns, CLAIM_DEL_BUDGET, deadline).await
                {
                    // A later release may have taken its place meanwhile.
                    Ok(()) => {
                        self.waiting.lock().await.retain(|at, it| (at, &*it) != (key, release))
                    }
                    Err(failure) => {
                        tracing::warn!(why = failure.message, "a release failed; trying again")
                    }
                }
            }
        }
    }
}

/// The attachment of a device, without its node.
fn attachment(device: &Device, network: &str) -> Attachment {
    let Device { claim_uid: container_id, ifname } = device.clone();
    Attachment { container_id, ifname, network: network.to_owned(), ..Attachment::default() }
}

/// The uid of a pod, unless DRANET has not named it, or the node has rebooted since its ADD.
fn of_this_boot(pod_uid: String, boot_id: &str) -> Option<String> {
    let has_rebooted = kernel::boot_id().is_ok_and(|present| present != boot_id);
    (!pod_uid.is_empty() && !has_rebooted).then_some(pod_uid)
}
