//! Keeps the addresses of a claim for as long as its pod runs.
//!
//! The kubelet releases the claims of a pod that was deleted by force while the pod still uses its grace period. Such a release
//! waits here, with the stamp of its call, so a later request for the claim wins over it. An agent that restarts forgets what
//! waits, and its reconciliation treats that like any lost release.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_bugs::planted;
use quorate_netconf::config::settings::CLAIM_DEL_BUDGET;
use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::clock::{Instant, sleep, timeout};
use quorate_shim::node::NodeFile;
use quorate_shim::reclaim::claims::{Holder, PodSandbox};
use quorate_shim::{kernel, ledger};
use tokio::sync::{Mutex, Notify};

use super::LAST_MOMENT;
use super::plugin::InstalledPlugin;
use super::request::Device;
use crate::agent::Agent;
use crate::host;
use crate::reconcile::Sockets;
use crate::reconcile::runtimes::Runtimes;
use crate::reconcile_loop::pass_settings;
use crate::settings::Run;

/// How long a call waits for the runtimes.
const LIST_TIME: Duration = Duration::from_secs(1);
/// How long a call waits for the cluster to name a pod. In an outage, its ADD must still fail quickly.
const ASK_TIME: Duration = Duration::from_millis(250);
/// Most releases that wait. A further one counts as lost.
const MAX_WAITING: usize = 4096;
/// Pause between two listings while a release waits.
const PAUSE: Duration = Duration::from_secs(2);

/// See the module.
#[derive(Debug)]
pub(super) struct RunningPods {
    agent: Arc<Agent>,
    runtimes: Mutex<Runtimes>,
    /// By device and network.
    waiting: Mutex<BTreeMap<(Device, String), WaitingRelease>>,
    postponed: Notify,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct WaitingRelease {
    holder: Holder,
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

    /// The pod of a device's addresses. If the ledger has no readable record, the cluster gets `limit` to name it.
    async fn holder(&self, device: &Device, network: &str, limit: Duration) -> Holder {
        let file = self.agent.dir.ledger().join(attachment(device, network).file_name());
        match host::blocking(move || ledger::read(&file)).await {
            Ok(Ok(Some(record))) => of_this_boot(record.pod_uid, &record.boot_id),
            _ => self.holder_in_cluster(device, network, limit).await.unwrap_or(Holder::Unknown),
        }
    }

    async fn holder_in_cluster(
        &self,
        device: &Device,
        network: &str,
        limit: Duration,
    ) -> Option<Holder> {
        let node = NodeFile::read(self.agent.node_file()).ok()?;
        let client = self.agent.connection.client(&node).ok()?;
        let own =
            Attachment { cluster: node.cluster, node: node.node, ..attachment(device, network) };
        let request = v1::GetAttachmentRequest { attachment: Some(own.to_wire()), caller: None };
        let answer = Box::pin(client.get_attachment(request, limit)).await.ok()?;
        let allocation = answer.allocation.unwrap_or_default();
        let holder = of_this_boot(allocation.pod.unwrap_or_default().uid, &allocation.boot_id);
        // After a return to a snapshot, the cluster can name a pod of the time that was undone.
        let is_undone = allocation.latest.is_some_and(|stamp| stamp.boot_ns > kernel::boot_ns());
        (holder == Holder::None || !is_undone).then_some(holder)
    }

    /// Whether a holder runs, or a runtime does not answer.
    async fn may_run(&self, holder: &Holder) -> bool {
        if *holder == Holder::None {
            return false;
        }
        let listed = timeout(LIST_TIME, self.sandboxes()).await.ok().flatten();
        listed.is_none_or(|sandboxes| holder.may_run(&sandboxes))
    }

    /// The other pod that may still run with the addresses for which this pod asks.
    pub(super) async fn predecessor(
        &self,
        device: &Device,
        network: &str,
        pod_uid: &str,
    ) -> Option<Holder> {
        planted!(PassesOnClaimInUse => return None);
        let mut holder = self.holder(device, network, ASK_TIME).await;
        if holder == Holder::Unknown {
            // A new claim has no record either. But a claim passes to another pod only after a release.
            let key = (device.clone(), network.to_owned());
            holder = self.waiting.lock().await.get(&key)?.holder.clone();
        }
        let is_other = holder != Holder::Pod(pod_uid.to_owned());
        (is_other && self.may_run(&holder).await).then_some(holder)
    }

    /// `None` if a runtime does not answer.
    async fn sandboxes(&self) -> Option<Vec<PodSandbox>> {
        Some(self.runtimes.lock().await.list().await.ok()?.unwrap_or_default().sandboxes())
    }

    /// Lets a release wait if its pod may still run, and returns whether it does. The caller must have the device's turn.
    pub(super) async fn postpone(&self, device: &Device, network: &str) -> bool {
        planted!(ReleasesUnderRunningPod => return false);
        let holder = self.holder(device, network, ASK_TIME).await;
        if !self.may_run(&holder).await {
            return false;
        }
        let claim = &device.claim_uid;
        let mut waiting = self.waiting.lock().await;
        if waiting.len() >= MAX_WAITING {
            tracing::warn!(claim, "too many releases wait; this one is left to the reconciliation");
            return true;
        }
        tracing::info!(claim, ?holder, "a release waits until its pod is known to have stopped");
        let release = WaitingRelease { holder, boot_ns: kernel::boot_ns() };
        waiting.insert((device.clone(), network.to_owned()), release);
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
                let holder = match &release.holder {
                    Holder::Unknown => self.holder(device, network, CLAIM_DEL_BUDGET).await,
                    known => known.clone(),
                };
                if holder.may_run(&sandboxes) {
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

/// A pod, unless DRANET has not named it, or the node has rebooted since its ADD.
fn of_this_boot(pod_uid: String, boot_id: &str) -> Holder {
    let has_rebooted = kernel::boot_id().is_ok_and(|present| present != boot_id);
    if pod_uid.is_empty() || has_rebooted { Holder::None } else { Holder::Pod(pod_uid) }
}
