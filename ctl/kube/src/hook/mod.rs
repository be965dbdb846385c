//! `quoratectl hook …`: the jobs of the Helm chart, one file for each.
//!
//! Each one looks at what exists and does what is missing. So it can be killed at any point and run again, and it need
//! not know whether this is an install or an upgrade: Argo CD runs the same hooks at every sync.

mod certificates;
mod check;
mod error;
mod initialize;
mod prepare;
mod register;
mod uninstall;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::query::replicas::ask_responsive;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::{parse, replicas};
use quorate_ctl_recovery::Step;
use quorate_proto::v1;
use tokio::time::Instant;

use crate::settings::SettingsSecrets;
use crate::{Kubernetes, MARKER_NAMESPACE, Marker, connect};
use error::HookError;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// Run a job of the Helm chart; Helm does this for you
#[derive(Debug, Args)]
#[command(hide = true)]
pub struct HookArgs {
    /// How long to try again
    #[arg(long, default_value = "20s", value_parser = parse::duration, value_name = "DURATION")]
    wait: Duration,

    /// Namespace of the ConfigMap that remembers earlier installations
    #[arg(long, default_value = MARKER_NAMESPACE, value_name = "NAME")]
    marker_namespace: String,

    /// Let nodes enrol, and say what becomes of their shared certificate
    // The chart sets the variable, since earlier images would refuse the flag.
    #[arg(long, env = "QUORATE_HOOK_ENROLMENT", value_enum, value_name = "SHARED")]
    enrolment: Option<Shared>,

    /// What the controller does after a loss of the disks
    #[arg(long, env = "QUORATE_HOOK_CONTROLLER", value_enum, value_name = "MODE")]
    controller: Option<Controller>,

    #[command(subcommand)]
    command: HookCommand,
}

/// What becomes of the shared node certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Shared {
    /// Make it, and renew it
    Always,
    /// Renew it if it exists
    Auto,
    /// Delete it
    Refuse,
}

/// What the controller does after a loss of the disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Controller {
    /// There is no controller
    Off,
    /// It has kept the settings for quoratectl recover
    KeepsSettings,
    /// It recovers the cluster from these settings
    Heals,
}

/// The Kubernetes cluster that a hook runs in.
#[derive(Debug, Args)]
pub(crate) struct ThisCluster {
    /// The agents' name for this Kubernetes cluster
    #[arg(long, value_name = "NAME")]
    cluster: String,
}

/// In the order in which they run.
#[derive(Debug, Subcommand)]
pub(crate) enum HookCommand {
    /// Create the Secrets with certificates, and renew those that end soon
    #[command(after_help = "Example:\n  quoratectl hook certificates --replicas 3 --days 365")]
    Certificates(certificates::Wanted),
    /// Record whether there was a cluster before; fail if a replica is missing
    #[command(after_help = "Example:\n  quoratectl hook prepare")]
    Prepare {
        /// Go on although a replica is missing
        #[arg(long)]
        skip_replica_check: bool,
    },
    /// Initialize the cluster if all replicas are empty, and wait for the agents
    #[command(after_help = "Example:\n  quoratectl hook initialize --cluster kubernetes")]
    Initialize(ThisCluster),
    /// Get an address through the plugin of this node, and release it
    #[command(after_help = "Example:\n  quoratectl hook check --plugin /opt/cni/bin/quorate")]
    Check {
        /// The plugin that the agent has installed
        #[arg(long, value_name = "FILE")]
        plugin: PathBuf,
        /// The node file that the agent has written
        #[arg(long, default_value = "/etc/cni/net.d/quorate.d/node.json", value_name = "FILE")]
        node_file: String,
    },
    /// Fail while pods have addresses from Quorate
    #[command(after_help = "Example:\n  quoratectl hook uninstall")]
    Uninstall,
    /// Give the replicas the present keys of this cluster's tokens
    #[command(after_help = "Example:\n  quoratectl hook register --cluster east")]
    Register(ThisCluster),
    /// Without replicas: register this cluster; fail if another one has its name
    #[command(after_help = "Example:\n  quoratectl hook join --cluster east")]
    Join(ThisCluster),
    /// Without replicas: wait until the agents have reached the other Quorate
    #[command(after_help = "Example:\n  quoratectl hook agents --cluster east")]
    Agents(ThisCluster),
    /// Without replicas: fail while pods of this cluster have addresses
    #[command(after_help = "Example:\n  quoratectl hook leave --cluster east")]
    Leave(ThisCluster),
}

/// Runs a hook.
pub async fn run(options: &Options, arguments: &HookArgs) -> Result<()> {
    let hook = Hook { options, arguments, started: Instant::now() };
    let here = || Kubernetes::of_this_pod(options);
    match &arguments.command {
        HookCommand::Certificates(wanted) => {
            let kubernetes = here()?;
            hook.retry(async || certificates::run(&kubernetes, wanted, arguments.enrolment).await)
                .await
        }
        HookCommand::Prepare { skip_replica_check } => {
            prepare::run(&hook, *skip_replica_check).await
        }
        HookCommand::Initialize(ThisCluster { cluster }) => initialize::run(&hook, cluster).await,
        HookCommand::Check { plugin, node_file } => {
            let session = connect(options).await?;
            hook.retry(async || check::run(&session, plugin, node_file).await).await
        }
        HookCommand::Uninstall => uninstall::run(&hook).await,
        HookCommand::Register(ThisCluster { cluster }) => {
            hook.retry(async || register::refresh(&hook, &here()?, cluster).await).await
        }
        HookCommand::Join(ThisCluster { cluster }) => {
            hook.retry(async || register::join(&hook, &here()?, cluster).await).await
        }
        HookCommand::Agents(ThisCluster { cluster }) => {
            hook.retry(async || initialize::check_calls(&hook, &here()?, cluster).await).await
        }
        HookCommand::Leave(ThisCluster { cluster }) => {
            hook.retry(async || register::leave(&hook, &here()?, cluster).await).await
        }
    }
}

/// One run of a hook.
struct Hook<'a> {
    options: &'a Options,
    arguments: &'a HookArgs,
    started: Instant,
}

impl Hook<'_> {
    /// Repeats a step until it succeeds, needs a person, or the hook's time is up.
    async fn retry<T>(&self, step: impl AsyncFn() -> Result<T>) -> Result<T> {
        let mut last = String::new();
        loop {
            let error = match Box::pin(step()).await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let needs_a_person = error.of_part().is_some_and(HookError::needs_a_person);
            if needs_a_person || self.started.elapsed() >= self.arguments.wait {
                return Err(error);
            }
            if error.to_string() != last {
                last = error.to_string();
                print_note(&format!("not yet: {last}"));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn settings(&self, kubernetes: &Kubernetes) -> SettingsSecrets {
        SettingsSecrets::new(kubernetes, &self.arguments.marker_namespace)
    }

    async fn marker(&self, kubernetes: &Kubernetes) -> Result<Marker> {
        Ok(Marker::read(kubernetes, &self.arguments.marker_namespace).await?)
    }
}

/// What the replicas are, taken together.
enum Replicas {
    /// All of them answer, and wait to be initialized.
    Uninitialized,
    /// They have a leader, with this status.
    Led(Box<v1::GetStatusResponse>),
    /// All of them answer, and too many have lost their data.
    Lost,
    /// None of these. The text has the state of each one.
    Unknown(String),
}

impl Replicas {
    async fn ask(session: &Session) -> Replicas {
        let answers = ask_responsive(session).await;
        let with_role = |role: &'static str| {
            let statuses = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
            statuses.filter(move |status| status.role == role)
        };
        if let Some(leader) = with_role("leader").max_by_key(|status| status.term) {
            return Replicas::Led(Box::new(leader.clone()));
        }
        if with_role("unborn").count() == answers.len() {
            return Replicas::Uninitialized;
        }
        if let Ok((look, _)) = Box::pin(replicas::look(session)).await
            && matches!(look.next_step(&[], &[]), Step::SetAside(_) | Step::Form { .. })
        {
            return Replicas::Lost;
        }
        let states = answers.iter().map(|(endpoint, answer)| {
            let state = match answer {
                Ok(status) if status.role == "unborn" => "not initialized",
                Ok(status) => &status.role,
                Err(error) => &error.message,
            };
            format!("{}: {state}", endpoint.name)
        });
        Replicas::Unknown(states.collect::<Vec<_>>().join("; "))
    }
}
