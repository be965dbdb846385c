//! The CNI verbs, one file each, and what they share: the invocation and its time limit.

mod add;
mod add_result;
mod call_summary;
mod check;
mod del;
mod gc;
mod gc_decisions;
mod repeated;
mod status;
mod tables;
mod version;

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_bugs::planted;
use quorate_netconf::cni::{Code, Env, Failure, Verb};
use quorate_netconf::config::Network;
use quorate_netconf::config::settings::{ADD_BUDGET, DEL_BUDGET, NODE_FILE};
use serde_json::Value;
use tracing::Instrument as _;

use self::call_summary::CallSummary;
use crate::attachment::Attachment;
use crate::clock::Instant;
use crate::machine::{self, Changed};
use crate::node::{self, NodeFile};
use crate::node_copy;
use crate::session::{CallContext, Session};
use crate::statedir::{self, StateDir};
use crate::{failure, kernel, log, output, stdin};

/// Time limits of the verbs that a configuration cannot change (`docs/develop/agent.md`).
const CHECK_BUDGET: Duration = Duration::from_secs(5);
const GC_BUDGET: Duration = Duration::from_secs(10);
const STATUS_BUDGET: Duration = Duration::from_secs(1);
/// Part of the time limit that is kept for durable writes after the last call.
const RESERVE: Duration = Duration::from_millis(300);

/// One run of the plugin.
#[derive(Debug)]
pub struct Invocation {
    /// When the process started.
    pub started: Instant,
    /// CLOCK_BOOTTIME at the start, in nanoseconds. Part of the run's stamp.
    pub boot_ns: u64,
    /// The environment, from the runtime.
    pub env: Env,
    /// The network configuration, from the operator.
    pub network: Network,
}

impl Invocation {
    /// Runs the verb. `Ok(None)` prints nothing.
    ///
    /// # Errors
    /// The CNI error to print.
    pub async fn run(mut self) -> Result<Option<Value>, Failure> {
        let (span, mut summary) = (self.span(), CallSummary::default());
        let outcome = self.carry_out(&mut summary).instrument(span.clone()).await;
        span.in_scope(|| summary.report(&self, outcome.as_ref().err()));
        outcome
    }

    async fn carry_out(&mut self, summary: &mut CallSummary) -> Result<Option<Value>, Failure> {
        log::warnings(&mut self.network);
        match self.env.verb {
            Verb::Add => Box::pin(add::run(self, summary)).await.map(Some),
            Verb::Del => del::run(self, summary).await.map(|()| None),
            Verb::Check => check::run(self, summary).await.map(|()| None),
            Verb::Gc => gc::run(self, summary).await.map(|()| None),
            Verb::Status => status::run(self, summary).await.map(|()| None),
            Verb::Version => Ok(None),
        }
    }

    /// Many runs share a log file, so each line names its attachment.
    fn span(&self) -> tracing::Span {
        let Env { verb, container_id: container, ifname, .. } = &self.env;
        let (verb, network) = (verb.as_str(), &self.network.name);
        tracing::error_span!("run", verb, network, container, ifname)
    }

    /// The attachment that the environment names. Its node is not filled in.
    pub fn attachment(&self) -> Attachment {
        Attachment {
            network: self.network.name.clone(),
            container_id: self.env.container_id.clone(),
            ifname: self.env.ifname.clone(),
            ..Attachment::default()
        }
    }

    /// Start, deadline and trace context for the calls of this run.
    fn context(&self, budget: Duration) -> CallContext {
        let (boot_ns, deadline) = (self.boot_ns, self.deadline(budget));
        CallContext { boot_ns, deadline, trace: self.env.trace.clone() }
    }

    /// The node file, with the servers of the configuration if it names any.
    fn node(&self) -> Result<NodeFile, node::Error> {
        let path = self.node_file();
        NodeFile::read(&path)?.with(&self.network.servers, &path)
    }

    /// A session for verbs that release addresses.
    fn session(&self, budget: Duration) -> Result<Session, Failure> {
        let session = self.reading_session(budget)?;
        machine::check(&session.node, &self.node_file()).map_err(|changed| {
            failure::of_node_call(Code::TryAgain, Changed::REASON, Changed::REMEDY, &changed)
        })?;
        Ok(session)
    }

    /// A session for verbs that change nothing.
    fn reading_session(&self, budget: Duration) -> Result<Session, Failure> {
        let unusable = |remedy: &str, error: &dyn std::fmt::Display| {
            failure::of_node_call(Code::TryAgain, "NODE_FILE", remedy, error)
        };
        let node = self.node().map_err(|error| unusable(error.problem.remedy(), &error))?;
        Session::open(node, self.context(budget)).map_err(|error| unusable(error.remedy(), &error))
    }

    /// The state folder, for a run that ended before it had to be known.
    pub fn likely_dir(&self) -> StateDir {
        match NodeFile::read(&self.node_file()) {
            Ok(node) => node.state(),
            Err(_unusable) => self.fallback_dir(),
        }
    }

    fn node_file(&self) -> PathBuf {
        self.network.node_file.clone().unwrap_or_else(|| {
            let usual = Path::new(NODE_FILE);
            let is_hidden = usual.parent().is_some_and(|folder| !folder.exists());
            let copy = is_hidden.then(|| node_copy::find(&self.fallback_dir())).flatten();
            copy.unwrap_or_else(|| usual.to_owned())
        })
    }

    /// The state folder if the node file cannot be read.
    fn fallback_dir(&self) -> StateDir {
        let path = self.network.fallback_state_dir.clone();
        StateDir::new(path.unwrap_or_else(|| PathBuf::from(statedir::DEFAULT)))
    }

    /// When calls must have ended, so that there is time left to record their result.
    fn deadline(&self, budget: Duration) -> Instant {
        self.started + budget - RESERVE.min(budget / 5)
    }
}

/// Reads the configuration, and runs the verb. `Ok(None)` prints nothing.
///
/// # Errors
/// The CNI error to print.
pub fn run(env: Env, started: Instant) -> Result<Option<Value>, Failure> {
    let boot_ns = stamp_time(&env);
    let verb = env.verb;
    if verb == Verb::Version {
        // VERSION is answered even if stdin cannot be read.
        return Ok(Some(version::document(&stdin::read(STATUS_BUDGET).unwrap_or_default())));
    }
    let within = match verb {
        Verb::Add | Verb::Gc | Verb::Version => ADD_BUDGET,
        Verb::Del | Verb::Check => DEL_BUDGET,
        Verb::Status => STATUS_BUDGET,
    };
    let network = stdin::read(within / 2).map_err(Failure::from).and_then(|stdin| {
        let parsed = Network::parse(verb, &stdin);
        let version = parsed
            .as_ref()
            .map_or_else(|_| Network::version_of(&stdin), |network| Some(network.version));
        version.into_iter().for_each(output::use_version);
        Ok(parsed?)
    });
    let network = match network {
        Ok(network) => network,
        Err(failure) => {
            call_summary::report_unreadable(&env, started, &failure);
            return Err(failure);
        }
    };
    log::open(&network);
    run_on_this_thread(Invocation { started, boot_ns, env, network })
}

/// The time in the stamp of a run that starts now. The agent passes an earlier one.
pub fn stamp_time(env: &Env) -> u64 {
    planted!(StampsLateRelease if env.verb == Verb::Del => return kernel::boot_ns());
    kernel::boot_ns().min(env.boot_ns.unwrap_or(u64::MAX))
}

/// Runs a verb with an async runtime of its own.
///
/// # Errors
/// The CNI error to print.
pub fn run_on_this_thread(invocation: Invocation) -> Result<Option<Value>, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| {
        let message = format!("TRY_AGAIN: cannot start the async runtime: {error}");
        let failure = Failure::new(Code::TryAgain, message);
        invocation.span().in_scope(|| CallSummary::default().report(&invocation, Some(&failure)));
        failure
    })?;
    let outcome = runtime.block_on(invocation.run());
    // Do not wait for tasks that are still running.
    runtime.shutdown_background();
    outcome
}
