//! Keeps the addresses of a claim for as long as its pod runs.
//!
//! The kubelet releases the claims of a pod that was deleted by force while the pod still uses its grace period. Such a release
//! waits here, with the stamp of its call, so a later request for the claim wins over it. An agent that restarts forgets what
//! waits, and its reconciliation treats that like any lost release.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_netconf::config::settings::CLAIM_DEL_BUDGET;
use quorate_shim::attachment::Attachment;
use quorate_shim::reclaim::claims::{PodSandbox, is_running};
use quorate_shim::statedir::StateDir;
use quorate_shim::{kernel, ledger};
use tokio::sync::{Mutex, Notify};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::LAST_MOMENT;
use super::plugin::InstalledPlugin;
use super::request::Device;
use crate::reconcile::Sockets;
use crate::reconcile::runtimes::Runtimes;
use crate::reconcile_loop::pass_settings;
use crate::settings::Run;

/// How long a call waits for the runtimes.
const LIST_TIME: Duration = Duration::from_secs(1);
/// Pause between two listings while a release waits.
const PAUSE: Duration = Duration::from_secs(2);

/// See the module.
#[derive(Debug)]
pub(super) struct RunningPods {
    dir: StateDir,
    runtimes: Mutex<Runtimes>,
    /// By device and network. Each had a ledger record, which limits their number.
    waiting: Mutex<BTreeMap<(Device, String), WaitingRelease>>,
    postponed: Notify,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct WaitingRelease {
    pod_uid: String,
    boot_ns: u64,
}

impl RunningPods {
    pub(super) fn new(dir: &StateDir, settings: &Run) -> RunningPods {
        let sockets = match pass_settings(&settings.runtime).sockets {
            // Such an agent needs no runtime.
            Sockets::Given(given) if settings.no_reconcile => Sockets::IfThere(given),
            sockets => sockets,
        };
        let runtimes = Runtimes::new(sockets).into();
        RunningPods {
            dir: dir.clone(),
            runtimes,
            waiting: Mutex::default(),
            postponed: Notify::new(),
        }
    }

    /// The uid of the pod that got a device's addresses in this boot, if the ledger names it.
    pub(super) async fn holder(&self, device: &Device, network: &str) -> Option<String> {
        let Device { claim_uid: container_id, ifname } = device.clone();
        let attachment = Attachment {
            container_id,
            ifname,
            network: network.to_owned(),
            ..Attachment::default()
        };
        let file = self.dir.ledger().join(attachment.file_name());
        let record = spawn_blocking(move || ledger::read(&file)).await.ok()?.ok()??;
        let has_rebooted = kernel::boot_id().is_ok_and(|boot_id| boot_id != record.boot_id);
        Some(record.pod_uid).filter(|uid| !uid.is_empty() && !has_rebooted)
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
        let Some(pod_uid) = self.holder(device, network).await else { return false };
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
