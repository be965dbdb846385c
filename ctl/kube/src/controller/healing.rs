//! Replaces a lost cluster, and ends its recovery. [`Healer`] decides; this task makes the calls, and says what happens.

use std::time::Duration;

use clap::Args;
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::replicas::{look_with, names};
use quorate_ctl_core::{parse, query, time};
use quorate_ctl_recovery::{
    Awaited, Backup, Ending, Healer, Look, Obstacle, Patience, Reports, Step, take,
};
use quorate_proto::v1::{DiskContent, Healing, InspectRequest};
use tokio::time::{Instant, sleep};

use super::Controller;
use super::stranded::Stranded;
use crate::settings::SettingsSecrets;

/// Pause between two looks at the replicas.
const PAUSE: Duration = Duration::from_secs(2);
/// How long a recovery waits for the other tasks. Addresses never depend on them for longer.
const CATCH_UP: Duration = Duration::from_secs(30);
/// How long a replica may take to answer a look. One on a dead node would slow every step down.
const LOOK: Duration = Duration::from_secs(2);
/// After this time, a healing is not likely to end without an operator.
const USUAL: Duration = Duration::from_secs(180);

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
    /// How long a majority of the replicas must be empty before a new cluster is formed. A silent replica is waited for three
    /// times as long
    #[arg(long, default_value = "10s", value_parser = parse::duration, value_name = "DURATION")]
    heal_after: Duration,
    /// How long a recovery waits for a node whose addresses are unknown. With cluster version 5, it does not wait for one
    /// that is down or deleted
    #[arg(long, default_value = "5m", value_parser = parse::duration, value_name = "DURATION")]
    skip_after: Duration,
    /// Never go on without such a node
    #[arg(long)]
    no_skipping: bool,
    /// How long the node of a replica's volume must have been gone before the replica gets a new volume
    #[arg(long, default_value = "5m", value_parser = parse::duration, value_name = "DURATION")]
    replace_after: Duration,
    /// For tests: the time in which every agent calls
    #[arg(long, hide = true, default_value = "20s", value_parser = parse::duration)]
    agents_call_within: Duration,
    /// For tests: use only so many bytes of the Secrets
    #[arg(long, hide = true)]
    pub(super) max_settings_bytes: Option<usize>,
}

/// Why the cluster assigns no addresses yet.
#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error(transparent)]
    Obstacle(Obstacle),
    #[error("the replicas have no leader yet{}", .0.iter().map(|it| format!(", and {it} does not answer")).collect::<Vec<_>>().concat())]
    Unsettled(Vec<String>),
    #[error(
        "the recovery waits for nodes that are ready, but have not reported: {0}. Their agents' logs may say why"
    )]
    ReadyNodes(String),
    #[error("the recovery waits for nodes whose addresses are unknown: {0}")]
    UnknownNodes(String),
}

/// A cause, with advice only if the controller cannot go on by itself.
#[derive(Debug, thiserror::Error)]
#[error("{cause}{}", if *.is_stuck { ". `quoratectl recover` shows what you can do" } else { "" })]
struct Waiting {
    cause: Cause,
    is_stuck: bool,
}

impl PartError for Waiting {}

/// The state that lasts from one round to the next.
struct Task<'a> {
    controller: &'a Controller,
    healer: Healer,
    stranded: Stranded,
    started: Instant,
    /// When the other tasks were told of the present recovery.
    announced: Instant,
    /// What the next look tells the replicas.
    healing: Healing,
    /// When the present loss was first seen.
    lost: Option<Instant>,
    /// The last wait that has become an event.
    told: String,
}

pub(super) async fn run(controller: &Controller, mut secrets: SettingsSecrets) {
    let flags = &controller.settings.healing;
    let patience = Patience {
        for_disks: flags.heal_after,
        for_replicas: flags.heal_after.saturating_mul(3),
        for_agents: flags.agents_call_within,
        for_unknown: (!flags.no_skipping).then_some(flags.skip_after),
    };
    let (healer, now) = (Healer::new(&controller.settings.cluster, patience), Instant::now());
    let mut task = Task {
        controller,
        healer,
        stranded: Stranded::default(),
        started: now,
        announced: now,
        healing: Healing::Unspecified,
        lost: None,
        told: String::new(),
    };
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
        let Controller { session, settings, .. } = self.controller;
        // Unless this round gets far enough to know better, the replicas stop trusting the controller's word.
        let request = InspectRequest { healing: std::mem::take(&mut self.healing).into() };
        let (look, replicas) = look_with(session, request, LOOK).await?;
        let replaced =
            Box::pin(self.stranded.check(self.controller, &look, settings.healing.replace_after))
                .await;
        let works = look.leader().is_some_and(|leader| !leader.recovering);
        let stored = if works { None } else { secrets.read().await? };
        let step = self.healer.next_step(&look, stored.map(Backup::head), self.started.elapsed());
        self.assess(&look, &step, stored.is_some());
        let cause = match step {
            Step::Nothing => return replaced,
            // These come with advice, but replicas restart in every healing.
            Step::Wait(Obstacle::NoAnswer | Obstacle::Silent(_) | Obstacle::NoLeader)
                if self.lost.is_some() && self.healing != Healing::Stuck =>
            {
                Some(Cause::Unsettled(look.silent()))
            }
            Step::Wait(obstacle) => Some(Cause::Obstacle(obstacle)),
            Step::AwaitReports => {
                let state = look.leader().and_then(|leader| leader.state.as_ref());
                self.await_reports(state.map_or("", |it| &it.incarnation)).await?
            }
            step => {
                let note = format!("the replicas have lost data: {step}");
                take(step, &replicas, stored.map_or(&[], std::slice::from_ref)).await?;
                self.controller.announce_replicas("Healing", &note).await;
                None
            }
        };
        let Some(cause) = cause else { return Ok(()) };
        let waiting = Waiting { cause, is_stuck: self.healing == Healing::Stuck };
        let note = waiting.to_string();
        if self.lost.is_some() && std::mem::replace(&mut self.told, note.clone()) != note {
            self.controller.announce_replicas("HealingWaits", &note).await;
        }
        Err(waiting.into())
    }

    /// Notes whether data is lost, and whether the controller can heal that alone.
    fn assess(&mut self, look: &Look, step: &Step, has_settings: bool) {
        if *step == Step::Nothing {
            (self.healing, self.lost) = (Healing::Ready, None);
            self.told.clear();
            return;
        }
        // Empty replicas are a new installation, unless something shows an earlier one.
        let was_used = has_settings || look.answers().iter().any(|it| it.caller.is_some());
        let lacks_data = look.answers().iter().any(|it| it.disk() != DiskContent::InUse);
        if look.leader().is_some() || was_used && lacks_data {
            self.lost.get_or_insert_with(Instant::now);
        }
        let is_hopeless = !has_settings
            || matches!(step, Step::Wait(Obstacle::OldRecovery | Obstacle::Version { .. }));
        self.healing = match step {
            _ if is_hopeless || self.lost.is_some_and(|since| since.elapsed() > USUAL) => {
                Healing::Stuck
            }
            // These replicas may return with their data.
            Step::Wait(Obstacle::NoAnswer | Obstacle::Silent(_) | Obstacle::NoLeader) => {
                Healing::Ready
            }
            _ => Healing::Busy,
        };
    }

    /// Ends the recovery, or returns what it waits for, if that is more than the usual calls.
    async fn await_reports(&mut self, incarnation: &str) -> Result<Option<Cause>> {
        let Controller { session, catch_up, .. } = self.controller;
        if catch_up.ask(incarnation) {
            self.announced = Instant::now();
        }
        let (known, lists) = (query::node_infos(session).await?, query::node_lists(session).await?);
        match self.healer.ending(&known, &lists, self.started.elapsed()) {
            Ok(ending) if catch_up.is_done() || self.announced.elapsed() > CATCH_UP => {
                self.end(ending).await.map(|()| None)
            }
            Ok(_) | Err(Awaited::Calls) => Ok(None),
            Err(Awaited::ReadyNodes(nodes)) => Ok(Some(Cause::ReadyNodes(names(&nodes)))),
            Err(Awaited::UnknownNodes(nodes)) => Ok(Some(Cause::UnknownNodes(names(&nodes)))),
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
        self.controller.announce_replicas("Healed", &note).await;
        Ok(())
    }
}
