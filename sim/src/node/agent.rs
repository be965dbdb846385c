//! Runs the real agent, without the parts that need sockets or install the plugin.

use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use std::{future, io};

use clap::{Args as _, FromArgMatches as _};
use futures::FutureExt as _;
use futures::future::{OptionFuture, join4};
use quorate_agent::agent::Agent;
use quorate_agent::dra::Provider;
use quorate_agent::health::Part;
use quorate_agent::host::{self, AgentHost, PluginOutput};
use quorate_agent::reconcile::{Outcome, Reconciler};
use quorate_agent::reconcile_loop::{BUDGET, pass_settings};
use quorate_agent::report::LedgerReport;
use quorate_agent::settings::Run;
use quorate_agent::{run, upkeep};
use quorate_cri::pod_resources::ListPodResourcesResponse;
use quorate_cri::v1::{PodSandbox, PodSandboxStatusResponse};
use quorate_proto::limits::MAX_CLAIMS;
use quorate_shim::clock;
use quorate_shim::host::Pending;
use quorate_shim::node::NodeFile;
use quorate_shim::session::{CallContext, Session};
use rand::RngExt;
use serde_json::json;
use tokio::sync::{oneshot, watch};
use tonic::Status;
use tracing::Instrument;

use super::Node;
use super::process::Process;
use crate::cluster::authority;
use crate::event::Moment;
use crate::runtime::ProcessId;
use crate::runtime::world::{self, chance, pause};
use crate::wire::CLUSTER;

/// The times that differ from the agent's defaults, by the [fast clock](super::SPEED) of the node. The minimum age is longer
/// than an ADD.
const TIMES: [(&str, &str); 6] = [
    ("reconcile-interval", "1500ms"),
    ("listings-apart", "100ms"),
    ("min-age", "12500ms"),
    ("guard-time", "4s"),
    ("deliver-interval", "5s"),
    ("status-interval", "5s"),
];

/// The agent of a node. Only its main task holds this for long.
pub(super) struct RunningAgent {
    pub agent: Arc<Agent>,
    id: ProcessId,
    process: Arc<Process>,
    provider: Option<Arc<Provider>>,
}

/// Writes the node's files before the agent's task runs. They name the hardware, so that needs the simulated machine too.
fn check_files(process: Arc<Process>, agent: &Agent) {
    host::run_on(process, async { upkeep::check_files(agent) }).now_or_never();
}

impl Node {
    fn agent_settings(&self) -> Run {
        let (files, plan, state) = (self.files(), self.cluster().plan(), self.state());
        let mut arguments: Vec<OsString> = vec!["quorate-agent".into()];
        let mut give = |name: &str, value: &dyn AsRef<Path>| {
            arguments.extend([format!("--{name}").into(), value.as_ref().into()])
        };
        TIMES.iter().for_each(|(name, time)| give(name, time));
        give("cluster", &state.name.cluster);
        give("node-name", &state.name.name);
        give("node-file", &files.node_file());
        give("state-dir", &files.state().path());
        give("cni-cache-dir", &files.cache());
        give("machine-id-file", &files.write("machine-id", &state.machine_id));
        give("hardware-id-file", &files.write("hardware-id", &state.hardware_id));
        // The simulation answers in place of these.
        give("endpoint", &"quorate-0=127.0.0.1:1");
        give("runtime-socket", &files.path("runtime.sock"));
        give("kubelet-socket", &files.path("kubelet.sock"));
        if plan.claims.is_some() {
            let profiles = json!({"dra": {"profiles": {crate::pods::NETWORK: {"pools": self.cluster().pools()}}}});
            give("dra-profiles", &files.write("profiles.json", &profiles.to_string()));
        }
        if plan.enrols_workers
            && state.name.cluster == CLUSTER
            && state.name.name.starts_with(crate::pods::WORKER)
        {
            give("tls-ca", &files.write("ca.crt", &authority::certificate()));
            give("token-file", &files.write("token", "token"));
        } else {
            arguments.push("--insecure".into());
        }
        // Environment variables of this process must not change the agents.
        let command = Run::augment_args(clap::Command::new("run"))
            .mut_args(|argument| argument.env(None::<&'static str>));
        Run::from_arg_matches(&command.get_matches_from(arguments))
            .unwrap_or_else(|error| error.exit())
    }

    /// Only writes the node file, as `quorate-agent install` does.
    pub(crate) fn install(&self) {
        check_files(Process::new(self, None), &Agent::new(&self.agent_settings()));
    }

    /// Starts the agent, unless it runs or the node is down.
    pub(crate) fn start_agent(&self) {
        if !self.lives() || self.agent().is_some() {
            return;
        }
        let process = Process::new(self, None);
        let _in_log = process.span().entered();
        let settings = self.agent_settings();
        let agent = Arc::new(Agent::new(&settings));
        let reconciler = Reconciler::new(pass_settings(&settings.runtime));
        let provider =
            Provider::new(&agent, &settings, Path::new("quorate"), reconciler.requests());
        agent.health.note(Part::Plugin, Ok("simulated".to_owned()));
        check_files(process.clone(), &agent);
        if let Some(provider) = &provider {
            provider.read_profiles();
            provider.allow_plugin();
        }
        let id = self.cluster().new_process();
        let running = Arc::new(RunningAgent { agent, id, process: process.clone(), provider });
        self.with_boot(|boot| boot.agent = Arc::downgrade(&running));
        let run = Box::pin(running.run(settings, reconciler)).instrument(process.span());
        world::spawn(id, host::run_on(process, run));
        self.pause_hanging_agent();
    }

    pub(super) fn agent(&self) -> Option<Arc<RunningAgent>> {
        self.with_boot(|boot| boot.agent.upgrade())?
    }

    pub(crate) fn kill_agent(&self) {
        if let Some(running) = self.agent() {
            world::kill(running.id);
        }
    }

    /// Kills the agent, and starts it again a moment later.
    pub(crate) async fn restart_agent(&self) {
        self.kill_agent();
        pause(5, 50).await;
        self.start_agent();
    }

    /// Makes the agent hang for a while. False if the node was not up.
    pub async fn hang_agent(&self, lasts: Duration) -> bool {
        let lives = self.lives();
        self.state().agent_hangs += 1;
        self.pause_hanging_agent();
        world::sleep(lasts).await;
        self.state().agent_hangs -= 1;
        self.pause_hanging_agent();
        lives
    }

    pub(crate) fn agent_hangs(&self) -> bool {
        self.state().agent_hangs > 0
    }

    fn pause_hanging_agent(&self) {
        if let Some(running) = self.agent() {
            world::freeze(running.id, self.agent_hangs());
        }
    }

    /// Has the agent made a whole report that began at `since` or later?
    pub fn has_reported(&self, since: Moment) -> bool {
        self.state().reported >= since
    }

    /// Has the agent sent a status at `since` or later, and got an answer?
    pub(crate) fn has_published(&self, since: Moment) -> bool {
        self.state().published >= since
    }

    /// Begins a call of DRANET in the agent. The result is an error if the agent does not run, or is killed.
    pub(crate) fn call_provider<T: 'static>(
        &self,
        call: impl AsyncFnOnce(&Provider) -> T + 'static,
    ) -> oneshot::Receiver<T> {
        let (answer, answered) = oneshot::channel();
        if let Some(running) = self.agent()
            && let Some(provider) = running.provider.clone()
        {
            running.spawn(async move { drop(answer.send(Box::pin(call(&provider)).await)) });
        }
        answered
    }
}

impl RunningAgent {
    /// Starts a task in its process.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        let task = task.instrument(self.process.span());
        world::spawn(self.id, host::run_on(self.process.clone(), task));
    }

    async fn run(self: Arc<Self>, settings: Run, mut reconciler: Reconciler) {
        let (_never, stop) = watch::channel(false);
        let calls = Box::pin(run::call_cluster(&self.agent, &settings, &mut reconciler, stop));
        let releases = OptionFuture::from(
            self.provider.as_ref().map(|it| Box::pin(it.release_when_stopped())),
        );
        let checks = async {
            loop {
                clock::sleep(settings.refresh_interval).await;
                upkeep::check_files(&self.agent);
            }
        };
        let operator = async {
            while self.provider.is_some() {
                clock::sleep(settings.reconcile_interval).await;
                Box::pin(self.release_by_hand(&settings)).await;
            }
        };
        join4(calls, releases, checks, operator).await;
    }

    /// When all pods have ended, an operator names the claims that are left in `quorate-agent reconcile --gone`.
    async fn release_by_hand(&self, settings: &Run) -> Option<Outcome> {
        let node = &self.process.node;
        let mut gone = std::mem::take(&mut self.process.rounds.lock().without_pod);
        gone.retain(|claim| node.is_quiet() && !node.claim_pods().unanswered.contains(claim));
        gone.first()?;
        let mut reconciler = Reconciler::new(pass_settings(&settings.runtime));
        reconciler.attest(gone.into_iter().map(|claim| claim.container));
        let file = NodeFile::read(&settings.paths.node_file).ok()?;
        let mut session = Session::open(file, CallContext::begin(BUDGET)).ok()?;
        reconciler.pass(&mut session, false).await.ok()
    }
}

impl AgentHost for Process {
    fn random(&self, range: RangeInclusive<f64>) -> f64 {
        world::rng(|rng| rng.random_range(range))
    }

    fn sandboxes(&self) -> Pending<'_, Result<Vec<PodSandbox>, Status>> {
        let listed = match self.node.cluster().plan().runtimes_fail && chance(10) {
            true => Err(Status::unavailable("the runtime is restarting")),
            false => Ok(self.node.list_sandboxes()),
        };
        Box::pin(async {
            pause(0, 2).await;
            listed
        })
    }

    fn sandbox_status(&self, id: &str) -> Pending<'_, Result<PodSandboxStatusResponse, Status>> {
        Box::pin(future::ready(self.node.sandbox_status(id)))
    }

    fn pods(&self) -> ListPodResourcesResponse {
        self.node.list_pods()
    }

    fn run_plugin(
        &self,
        command: &Command,
        stdin: String,
    ) -> Pending<'static, io::Result<PluginOutput>> {
        Box::pin(self.node.run_for_agent(command, &stdin))
    }

    fn records_per_part(&self) -> usize {
        if self.node.cluster().plan().splits_reports { 2 } else { MAX_CLAIMS }
    }

    fn on_report(&self, report: &LedgerReport) {
        self.has_reported(report);
    }

    fn on_pass(&self, outcome: &Outcome) {
        self.has_passed(outcome);
    }
}
