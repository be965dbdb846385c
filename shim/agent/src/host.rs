//! What the agent needs of a simulated machine, beyond the plugin's [`Host`].

use std::io;
use std::ops::RangeInclusive;
use std::process::Command;
use std::sync::Arc;

use quorate_cri::pod_resources::ListPodResourcesResponse;
use quorate_cri::v1::{PodSandbox, PodSandboxStatusResponse};
use quorate_shim::host::{Host, Pending};
use rand::RngExt as _;
use tokio::task::JoinError;
use tonic::Status;

use crate::reconcile::Outcome;
use crate::report::LedgerReport;

/// What a plugin has printed: its result, or its CNI error.
pub type PluginOutput = Result<Vec<u8>, Vec<u8>>;

/// A simulated machine, as its agent sees it.
pub trait AgentHost: Host {
    /// A random number.
    fn random(&self, range: RangeInclusive<f64>) -> f64;
    /// `ListPodSandbox` of the container runtime.
    fn sandboxes(&self) -> Pending<'_, Result<Vec<PodSandbox>, Status>>;
    /// Its verbose `PodSandboxStatus`.
    fn sandbox_status(&self, id: &str) -> Pending<'_, Result<PodSandboxStatusResponse, Status>>;
    /// The kubelet's list of pods.
    fn pods(&self) -> ListPodResourcesResponse;
    /// Runs the plugin with the environment of a command. Fails if the plugin is killed, which dropping the future does too.
    fn run_plugin(
        &self,
        command: &Command,
        stdin: String,
    ) -> Pending<'static, io::Result<PluginOutput>>;
    /// Most records in one part of a report. No simulated node has enough for the real limit.
    fn records_per_part(&self) -> usize;
    /// Shows a finished report to the judges.
    fn on_report(&self, report: &LedgerReport);
    /// Shows a finished pass to the judges.
    fn on_pass(&self, outcome: &Outcome);
}

tokio::task_local!(static HOST: Arc<dyn AgentHost>);

/// Runs a task of the agent on a simulated machine.
pub fn run_on<F: Future>(host: Arc<dyn AgentHost>, work: F) -> impl Future<Output = F::Output> {
    quorate_shim::host::run_on(host.clone(), HOST.scope(host, work))
}

/// The simulated machine of this task. The released program never has one.
pub(crate) fn simulated() -> Option<Arc<dyn AgentHost>> {
    HOST.try_with(Arc::clone).ok()
}

/// A random number.
pub(crate) fn random(range: RangeInclusive<f64>) -> f64 {
    match simulated() {
        Some(host) => host.random(range),
        None => rand::rng().random_range(range),
    }
}

/// Runs work that may wait for the disk on another thread. Once begun, it goes on even if the future is dropped.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    match simulated() {
        Some(_) => Ok(work()),
        None => tokio::task::spawn_blocking(work).await,
    }
}
