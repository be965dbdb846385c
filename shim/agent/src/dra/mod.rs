//! The provider for DRANET: gives addresses to the devices of ResourceClaims (`docs/develop/agent.md#claims`).
//!
//! In reading order: this file (the two calls); `socket`: HTTP and its limits; `request`: what DRANET sends; `profiles`: the
//! networks that it can name; `turns`: the order of calls; `plugin`: runs the installed plugin; `answer`: what DRANET gets;
//! `abort`: undoes what it does not get; `running`: keeps addresses while their pod runs.
//!
//! The plugin does all the work, so stamps, fences, ledger and spool are those of any other attachment.

mod abort;
mod answer;
mod caller;
mod plugin;
mod profiles;
mod request;
mod running;
mod socket;
mod turns;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use quorate_netconf::config::settings::{CLAIM_ADD_BUDGET, CLAIM_DEL_BUDGET};
use quorate_shim::clock::Instant;
use quorate_shim::failure::LOST_DATA;
use quorate_shim::kernel;
use quorate_shim::reclaim::claims::Holder;
use serde_json::{Value, json};
use tokio::sync::watch;

pub use self::caller::Caller;
use self::plugin::InstalledPlugin;
use self::profiles::Profiles;
use self::request::{Device, Preparation, Unpreparation};
use self::running::RunningPods;
use self::turns::{Turns, Verb};
use crate::agent::Agent;
use crate::host;
use crate::reconcile::{PodRequests, records};
use crate::settings::Run;

/// When a plugin is killed, counted from the start of the call. DRANET gives up after 10 s.
pub(crate) const LAST_MOMENT: Duration = Duration::from_millis(9_500);
/// Least time for which a plugin is started.
const LEAST_BUDGET: Duration = Duration::from_millis(500);

/// Why a call failed. DRANET puts status and message into an event of the pod.
#[derive(Debug, PartialEq, Eq)]
pub struct CallFailure {
    /// The HTTP status.
    pub status: StatusCode,
    /// The text for the event.
    pub message: String,
}

impl CallFailure {
    fn new(status: StatusCode, message: impl Into<String>) -> CallFailure {
        CallFailure { status, message: message.into() }
    }

    fn bad_request(message: impl Into<String>) -> CallFailure {
        CallFailure::new(StatusCode::BAD_REQUEST, message)
    }
}

/// Answers the calls of DRANET.
#[derive(Debug)]
pub struct Provider {
    agent: Arc<Agent>,
    socket: std::path::PathBuf,
    profiles: Profiles,
    plugin: InstalledPlugin,
    turns: Turns,
    running: RunningPods,
    requests: PodRequests,
}

impl Provider {
    /// `None` without `--dra-profiles`.
    pub fn new(
        agent: &Arc<Agent>,
        settings: &Run,
        plugin: &Path,
        requests: PodRequests,
    ) -> Option<Arc<Provider>> {
        Some(Arc::new(Provider {
            profiles: Profiles::new(settings.dra_profiles.as_ref()?),
            agent: Arc::clone(agent),
            socket: settings.dra_socket.clone(),
            plugin: InstalledPlugin::new(plugin, &settings.paths),
            turns: Turns::new(),
            running: RunningPods::new(agent, settings),
            requests,
        }))
    }

    /// Opens the socket and reads the profiles at once. The result serves calls until the agent stops, and checks both
    /// again after each pause of `every`.
    pub(crate) fn serve(
        self: &Arc<Self>,
        every: Duration,
        stop: watch::Receiver<bool>,
    ) -> impl Future<Output = ()> + use<> {
        let socket = socket::open(self);
        self.read_profiles();
        let provider = Arc::clone(self);
        async move {
            let mut stopped = stop.clone();
            let releases = async {
                tokio::select! {
                    () = provider.release_when_stopped() => {}
                    _ = stopped.changed() => {}
                }
            };
            tokio::join!(
                Box::pin(releases),
                socket::serve(&provider, socket, every, stop.clone()),
                profiles::follow(&provider, every, stop),
            );
        }
    }

    /// Reads the file of `--dra-profiles`.
    pub fn read_profiles(&self) {
        self.profiles.refresh(&self.agent.health);
    }

    /// Runs each release that has waited for its pod, once that has stopped. Never returns.
    pub async fn release_when_stopped(&self) {
        self.running.release_when_stopped(&self.plugin).await;
    }

    /// Calls wait for this, since the node may still have no plugin, or that of an older release.
    pub fn allow_plugin(&self) {
        self.turns.open();
    }

    /// `GetProfileConfig`: an ADD.
    ///
    /// # Errors
    /// If the request is invalid, or the claim gets no addresses.
    pub async fn prepare(&self, body: &[u8], caller: &Caller) -> Result<Value, CallFailure> {
        let request = Preparation::parse(body)?;
        let profile = self.profiles.get(&request.profile)?;
        let deadline = caller.since + CLAIM_ADD_BUDGET;
        let turn =
            self.turns.take(Verb::Add, &request.device, caller, deadline - LEAST_BUDGET).await?;
        if let Some(pod) = &request.pod {
            self.requests.note(pod);
            let earlier = self.running.predecessor(&request.device, &request.profile, &pod.uid);
            if let Some(holder) = Box::pin(earlier).await {
                let (which, source) = match holder {
                    Holder::Pod(uid) => (format!(" (uid {uid})"), "the container runtime answers"),
                    _ => (String::new(), "the replicas answer"),
                };
                let message = format!(
                    "an earlier pod{which} may still run with this claim's addresses: wait until it has stopped, and \
                     check that {source}"
                );
                return Err(CallFailure::new(StatusCode::CONFLICT, message));
            }
        }
        let budget = caller.left_of(CLAIM_ADD_BUDGET).max(LEAST_BUDGET).min(profile.budget);
        let (boot_ns, deadline) = (kernel::boot_ns(), caller.since + LAST_MOMENT);
        let output = self.plugin.add(&request, &profile.ipam, boot_ns, budget, deadline).await;
        let has_cleaned_up = matches!(output, Ok(Err(_)));
        let answer = output.and_then(|result| answer::of(&request, &result?));
        if !has_cleaned_up && (answer.is_err() || caller.is_gone()) {
            abort::run(&self.agent, &request, boot_ns, turn).await;
        }
        answer.map_err(|mut failure| {
            if failure.message.contains(LOST_DATA) {
                // Until a report starts the recovery, the cluster can assign addresses that are in use.
                self.agent.compare.notify_one();
            }
            if request.pod.is_none() && failure.message.contains("NO_POOL_FITS") {
                let cause = "this DRANET does not name the pod, so pools for namespaces are skipped: upgrade it, or use another pool";
                failure.message = format!("{cause}. {}", failure.message);
            }
            failure
        })
    }

    /// `ReleaseProfileConfig`: a DEL. It does not read the profile, which may be gone by now.
    ///
    /// # Errors
    /// If the request is invalid, or the release has reached neither the cluster nor the spool.
    pub async fn release(&self, body: &[u8], caller: &Caller) -> Result<Value, CallFailure> {
        let request = Unpreparation::parse(body)?;
        let deadline = caller.since + LAST_MOMENT;
        let _turn =
            self.turns.take(Verb::Del, &request.device, caller, deadline - LEAST_BUDGET).await?;
        let networks = match request.profile {
            Some(profile) => vec![profile],
            None => self.networks_of(&request.device).await?,
        };
        for network in networks {
            if self.running.postpone(&request.device, &network).await {
                continue;
            }
            // A call that has waited gets less time, so that those behind it reach the spool too.
            let budget = caller.left_of(CLAIM_DEL_BUDGET).max(LEAST_BUDGET);
            let del =
                || self.plugin.del(&request.device, &network, kernel::boot_ns(), budget, deadline);
            match del().await {
                // The plugin may have been killed for lack of memory, and DRANET does not ask again.
                Err(failure) if Instant::now() + budget < deadline => {
                    tracing::warn!(why = failure.message, "a release failed; trying once more");
                    del().await?;
                }
                other => other?,
            }
        }
        Ok(json!({}))
    }

    /// The networks in which the ledger has addresses for a device.
    async fn networks_of(&self, device: &Device) -> Result<Vec<String>, CallFailure> {
        let dir = self.agent.dir.clone();
        let ledger = host::blocking(move || records::read(&dir)).await;
        let ledger = ledger.unwrap_or_else(|crash| Err(crash.into())).map_err(|error| {
            CallFailure::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                format!("cannot read the ledger: {error}"),
            )
        })?;
        let all = ledger.records.into_iter().map(|record| record.attachment);
        let own =
            all.filter(|one| one.container_id == device.claim_uid && one.ifname == device.ifname);
        Ok(own.map(|one| one.network).collect())
    }
}
