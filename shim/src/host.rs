//! How the simulation runs this code: a task can have a [`Host`] in place of the real machine.
//!
//! Only [`crate::clock`], [`crate::kernel`], [`crate::client`] and a few functions like them ask for it. Other code
//! follows the rules in docs/develop/agent.md#code-that-the-simulation-runs. Files are always real.

use std::pin::Pin;
use std::sync::Arc;
use std::time::SystemTime;

use quorate_client::Options;
use quorate_proto::v1;

use crate::client::Replicas;
use crate::clock::Instant;
use crate::kernel::{NetnsLocation, NetnsState};
use crate::notice::Notice;
use crate::probe;
use crate::relay::Relay;
use crate::relay::wire::Socket;

/// The future of a host's method.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A simulated machine, as one of its processes sees it.
pub trait Host: Send + Sync {
    /// The monotonic clock.
    fn now(&self) -> Instant;
    /// The wall clock.
    fn wall(&self) -> SystemTime;
    /// Waits until the monotonic clock shows this time.
    fn sleep_until(&self, deadline: Instant) -> Pending<'static, ()>;
    /// The content of `/etc/machine-id`.
    fn machine_id(&self) -> String;
    /// The id of its [hardware](crate::machine::hardware).
    fn hardware_id(&self) -> String;
    /// The kernel boot id.
    fn boot_id(&self) -> String;
    /// `CLOCK_BOOTTIME` in nanoseconds.
    fn boot_ns(&self) -> u64;
    /// See [`crate::kernel::netns`].
    fn netns(&self, path: &str) -> v1::Netns;
    /// See [`crate::kernel::netns_state`].
    fn netns_state(&self, recorded: &v1::Netns) -> NetnsState;
    /// See [`crate::kernel::netns_location`].
    fn netns_location(&self, path: &str) -> Option<NetnsLocation>;
    /// See [`crate::kernel::end_with_parent`].
    fn end_with_parent(&self) -> bool;
    /// See [`crate::probe::run`].
    fn probe<'a>(&'a self, probe: &'a probe::Request) -> Pending<'a, Vec<probe::Answer>>;
    /// Gives a notice to the machine's agent, if that runs.
    fn notify_agent(&self, notice: &Notice);
    /// Connects to the relay of the machine's agent, if that runs.
    fn connect_to_agent(&self) -> Option<Box<dyn Socket>>;
    /// The replicas, as a client with these options reaches them.
    fn connect(self: Arc<Self>, options: Options, relay: Option<Arc<Relay>>) -> Arc<dyn Replicas>;
}

tokio::task_local!(static HOST: Arc<dyn Host>);

/// Runs work on a simulated machine.
pub fn run_on<F: Future>(host: Arc<dyn Host>, work: F) -> impl Future<Output = F::Output> {
    HOST.scope(host, work)
}

/// The simulated machine of this task. The released programs never have one.
pub(crate) fn simulated() -> Option<Arc<dyn Host>> {
    HOST.try_with(Arc::clone).ok()
}
