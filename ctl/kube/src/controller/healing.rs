//! Replaces a lost cluster, and ends its recovery. [`Healer`] decides; this task makes the calls, and says what happens.

use std::time::Duration;

use clap::Args;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::EventType;
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::replicas::{look, names};
use quorate_ctl_core::{parse, query, time};
use quorate_ctl_recovery::{
    Awaited, Backup, Ending, Healer, Obstacle, Patience, Reports, Step, take,
};
use tokio::time::{Instant, sleep};

use super::Controller;
use crate::NAME;
use crate::settings::SettingsSecrets;

/// Pause between two looks at the replicas.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a recovery waits for the other tasks. Addresses never depend on them for longer.
const CATCH_UP: Duration = Duration::from_secs(30);

/// The flags of `quoratectl controller` for a loss of the disks.
#[derive(Debug, Args)]
pub(super) struct HealingArgs {
    /// Keep the settings in the Secrets quorate-settings* of this namespace, and heal a loss of the disks from them
    // The chart sets the variable, since earlier images would refuse the flag.
    #[arg(long, env = "QUORATE_SETTINGS_NAMESPACE", value_name = "NAME")]
    pub(super) settings_namespace: Option<String>,
    /// Leave every recovery to quoratectl recover
    #[arg(long)]
    pub(super) no_healing: bool,
    /// How long a majority of the replicas must be empty before a new cluster is formed
    #[arg(long, default_value = "30s", value_parser = parse::duration, value_name = "DURATION")]
    heal_after: Duration,
    /// How long a recovery waits for a node that is down or deleted, and whose addresses are unknown
    #[arg(long, default_value = "5m", value_parser = parse::duration, value_name = "DURATION")]
    skip_after: Duration,
    /// Never go on without such a node
    #[arg(long)]
    no_skipping: bool,
    /// For tests: the time in which every agent calls
    #[arg(long, hide = true, default_value = "20s", value_parser = parse::duration)]
    agents_call_within: Duration,
    /// For tests: use only so many bytes of the Secrets
    #[arg(long, hide = true)]
    pub(super) max_settings_bytes: Option<usize>,
}

/// Why the cluster assigns no addresses yet.
#[derive(Debug, thiserror::Error)]
enum Waiting {
    #[error("{0}. `quoratectl recover` shows what you can do")]
    Obstacle(Obstacle),
    #[error(
        "the recovery waits for nodes that are ready, but have not reported: {0}. Read the logs of their agents. \
         `quoratectl recover` can go on without them"
    )]
    ReadyNodes(String),
    #[error(
        "the recovery waits for nodes that are down or deleted, and whose addresses are unknown: {0}. `quoratectl recover` \
         can go on without them"
    )]
    UnknownNodes(String),
}

impl PartError for Waiting {}

/// The state that lasts from one round to the next.
struct Task<'a> {
    controller: &'a Controller,
    healer: Healer,
    started: Instant,
    /// When the other tasks were told of the present recovery.
    announced: Instant,
}

pub(super) async fn run(controller: &Controller, mut secrets: SettingsSecrets) {
    let flags = &controller.settings.healing;
    let patience = Patience {
        for_disks: flags.heal_after,
        for_agents: flags.agents_call_within,
        for_unknown: (!flags.no_skipping).then_some(flags.skip_after),
    };
    let (healer, now) = (Healer::new(&controller.settings.cluster, patience), Instant::now());
    let mut task = Task { controller, healer, started: now, announced: now };
    loop {
        let result = match Box::pin(task.round(&mut secrets)).await {
            // Another controller or a person was faster.
            Err(error) if error.reason() == Some(Reason::RevisionMismatch) => Ok(()),
            result => result,
        };
        sleep(controller.end_round("healing", result).min(PAUSE)).await;
    }
}

impl Task<'_> {
    async fn round(&mut self, secrets: &mut SettingsSecrets) -> Result<()> {
        let (look, replicas) = look(&self.controller.session).await?;
        let works = look.leader().is_some_and(|leader| !leader.recovering);
        let stored = if works { None } else { secrets.read().await? };
        match self.healer.next_step(&look, stored.map(Backup::head), self.started.elapsed()) {
            Step::Nothing => Ok(()),
            Step::Wait(obstacle) => Err(Waiting::Obstacle(obstacle).into()),
            Step::AwaitReports => {
                let state = look.leader().and_then(|leader| leader.state.as_ref());
                self.await_reports(state.map_or("", |it| &it.incarnation)).await
            }
            step => {
                let note = format!("the replicas have lost data: {step}");
                take(step, &replicas, stored.map_or(&[], std::slice::from_ref)).await?;
                self.announce("Healing", &note).await;
                Ok(())
            }
        }
    }

    async fn await_reports(&mut self, incarnation: &str) -> Result<()> {
        let Controller { session, catch_up, .. } = self.controller;
        if catch_up.ask(incarnation) {
            self.announced = Instant::now();
        }
        let (known, lists) = (query::node_infos(session).await?, query::node_lists(session).await?);
        match self.healer.ending(&known, &lists, self.started.elapsed()) {
            Ok(ending) if catch_up.is_done() || self.announced.elapsed() > CATCH_UP => {
                self.end(ending).await
            }
            Ok(_) | Err(Awaited::Calls) => Ok(()),
            Err(Awaited::ReadyNodes(nodes)) => Err(Waiting::ReadyNodes(names(&nodes)).into()),
            Err(Awaited::UnknownNodes(nodes)) => Err(Waiting::UnknownNodes(names(&nodes)).into()),
        }
    }

    async fn end(&self, Ending { skips, finish }: Ending) -> Result<()> {
        let Controller { session, health, .. } = self.controller;

        for skip in skips {
            let answer = session.client.skip_silent_node(skip, session.budget()).await;
            answer.map_err(Error::call("a silent node was not skipped"))?;
        }
        let skipped = Reports::of(&query::node_infos(session).await?, &[]).skipped;
        let survived = time::rfc3339(query::first_node(session, "").await?.survived_wall_ms);
        let answer = session.client.finish_healing(finish, session.budget()).await;
        answer.map_err(Error::call("the recovery was not finished"))?;
        health.count("healed");
        let mut note =
            "the cluster has recovered from a loss of its data, and assigns addresses again"
                .to_owned();
        if let Some(time) = survived {
            note += &format!(". If you changed settings after {time}, do that again");
        }
        if !skipped.is_empty() {
            note +=
                &format!(". It has gone on without {}: see `quoratectl doctor`", names(&skipped));
        }
        self.announce("Healed", &note).await;
        Ok(())
    }

    async fn announce(&self, reason: &str, note: &str) {
        let replicas = ObjectReference {
            api_version: Some("apps/v1".to_owned()),
            kind: Some("StatefulSet".to_owned()),
            name: Some(NAME.to_owned()),
            namespace: Some(self.controller.kubernetes.namespace.clone()),
            ..ObjectReference::default()
        };
        self.controller.announce(&replicas, EventType::Warning, reason, note).await;
    }
}
