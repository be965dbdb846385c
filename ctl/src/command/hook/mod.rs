//! `quoratectl hook …`: the jobs of the Helm chart, one file for each.
//!
//! Each one looks at what exists and does what is missing. So it can be killed at any point and run again, and it need
//! not know whether this is an install or an upgrade: Argo CD runs the same hooks at every sync.

mod certificates;
mod check;
mod error;
mod initialize;
mod prepare;
mod uninstall;

use std::time::Duration;

use quorate_proto::v1;
use tokio::time::Instant;

use super::print_note;
use super::replicas::ask_responsive;
use crate::cli::{Cli, HookArgs, HookCommand};
use crate::error::{Error, Result};
use crate::kubernetes::{Kubernetes, Marker};
use crate::session::Session;

pub(crate) use error::HookError;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn run(cli: &Cli, arguments: &HookArgs) -> Result<()> {
    let hook = Hook { cli, arguments, started: Instant::now() };
    match &arguments.command {
        HookCommand::Certificates { replicas, days, backup } => {
            let kubernetes = Kubernetes::of_this_pod(cli)?;
            hook.retry(async || certificates::run(&kubernetes, *replicas, *days, *backup).await)
                .await
        }
        HookCommand::Prepare { skip_replica_check } => {
            prepare::run(&hook, *skip_replica_check).await
        }
        HookCommand::Initialize { cluster } => initialize::run(&hook, cluster).await,
        HookCommand::Check { plugin, node_file } => {
            let session = Session::open(cli).await?;
            hook.retry(async || check::run(&session, plugin, node_file).await).await
        }
        HookCommand::Uninstall => uninstall::run(&hook).await,
    }
}

/// One run of a hook.
struct Hook<'a> {
    cli: &'a Cli,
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
            let needs_a_person = matches!(&error, Error::Hook(error) if error.needs_a_person());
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
    /// Neither. The text has the state of each one.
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
