//! Takes the steps up to a recovering cluster with the newest data.

use std::time::Duration;

use quorate_client::Reason;
use quorate_ctl_core::confirm;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::replicas::look;
use quorate_ctl_core::session::Session;
use quorate_ctl_recovery::{Backup as _, Doubt, Look, Restarting, Step, take};
use quorate_proto::v1::BackupHead;
use quorate_text::words::escape;
use tokio::time::{Instant, sleep};

use super::super::backup::newest::LocalBackup;
use super::sources::Sources;
use super::{Recover, RecoverError, plan, say};

/// Pause between two looks.
const PAUSE: Duration = Duration::from_millis(500);
/// How long an obstacle may last at the start, where it may be an election.
const FIRST_PATIENCE: Duration = Duration::from_secs(3);
/// The same after a step, since replicas then start again and load their states.
const PATIENCE: Duration = Duration::from_secs(60);
/// Most steps. Three are enough unless others take steps too.
const MAX_STEPS: usize = 30;

/// Where the steps have ended.
pub(super) enum Found {
    Working,
    OnlyLooked,
    Recovering,
}

/// The replacement of a lost cluster.
pub(super) struct Replacement<'a> {
    pub(super) session: &'a Session,
    pub(super) arguments: &'a Recover,
    backups: &'a [LocalBackup],
    /// Set once the plan is confirmed: the replicas that were silent then.
    may_lack: Option<Vec<String>>,
    /// The operator has accepted a cluster that begins without any data.
    may_begin_empty: bool,
    restarting: Restarting,
}

impl<'a> Replacement<'a> {
    pub(super) fn new(
        session: &'a Session,
        arguments: &'a Recover,
        backups: &'a [LocalBackup],
    ) -> Self {
        Replacement {
            session,
            arguments,
            backups,
            may_lack: None,
            may_begin_empty: arguments.without_backup,
            restarting: Restarting::default(),
        }
    }

    pub(super) async fn run(&mut self) -> Result<Found> {
        let (mut since, mut steps, mut has_said_why) = (Instant::now(), 0, false);
        loop {
            let (look, replicas) = look(self.session).await?;
            match self.restarting.check(&look, self.next_step(&look)) {
                Step::Nothing => return Ok(Found::Working),
                Step::Wait(obstacle) => {
                    let restarting = self.restarting.silent(&look).join(", ");
                    if !has_said_why && !restarting.is_empty() && since.elapsed() > FIRST_PATIENCE {
                        say("", &format!("Waiting for {restarting} to start again."));
                        has_said_why = true;
                    }
                    if since.elapsed()
                        > if self.may_lack.is_some() { PATIENCE } else { FIRST_PATIENCE }
                    {
                        return Err(RecoverError::Blocked(obstacle).into());
                    }
                }
                step if self.may_lack.is_none() => {
                    self.show_plan(&look, &step)?;
                    if self.arguments.dry_run {
                        return Ok(Found::OnlyLooked);
                    }
                    if step == Step::AwaitReports {
                        return Ok(Found::Recovering);
                    }
                    self.confirm(&look).await?;
                    since = Instant::now();
                }
                Step::AwaitReports => return Ok(Found::Recovering),
                _ if steps == MAX_STEPS => return Err(RecoverError::Unsettled.into()),
                // Also if the disks were lost again after the plan.
                _ if !self.may_begin_empty && Sources::of(&look, self.backups).is_empty() => {
                    return Err(RecoverError::NoSource.into());
                }
                step => {
                    say("Step", &step.to_string());
                    match take(step, &replicas, self.backups).await {
                        Err(error) if may_pass(&error) && steps + 1 < MAX_STEPS => {
                            say("", "A replica was busy or has changed. Looking again.")
                        }
                        taken => taken?,
                    }
                    (since, steps) = (Instant::now(), steps + 1);
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// Whether the cluster with the newest data still waits for its nodes.
    pub(super) async fn still_waits(&self) -> Result<bool> {
        Ok(self.next_step(&look(self.session).await?.0) == Step::AwaitReports)
    }

    /// The same after the operator's answers, which an election or a restart of a replica must not undo.
    pub(super) async fn still_waits_once_settled(&self) -> Result<bool> {
        let (since, mut has_said_why) = (Instant::now(), false);
        loop {
            match self.next_step(&look(self.session).await?.0) {
                Step::Wait(_) if since.elapsed() < PATIENCE => {
                    if !std::mem::replace(&mut has_said_why, true) {
                        say("", "Waiting for the replicas to have a leader again.");
                    }
                    sleep(PAUSE).await;
                }
                step => return Ok(step == Step::AwaitReports),
            }
        }
    }

    fn heads(&self) -> Vec<&'a BackupHead> {
        self.backups.iter().map(LocalBackup::head).collect()
    }

    fn next_step(&self, look: &Look) -> Step {
        look.next_step(&self.heads(), &self.may_lack.clone().unwrap_or_else(|| look.silent()))
    }

    /// Fails if the operator has to settle a doubt first.
    fn show_plan(&self, look: &Look, step: &Step) -> Result<()> {
        let Recover { backups, without_backup, without_old_replicas, .. } = self.arguments;
        let replaces = *step != Step::AwaitReports;
        for doubt in look.doubts(&self.heads()).into_iter().filter(|_| replaces) {
            match doubt {
                Doubt::SeveralOrigins(origins) if !backups.is_empty() => {
                    Sources::of(look, self.backups).show_origins(&origins);
                    return Err(RecoverError::SeveralOrigins.into());
                }
                Doubt::OldMajority(silent) if !without_old_replicas => {
                    return Err(
                        RecoverError::OldMajority(escape(&silent.join(", ")).to_string()).into()
                    );
                }
                Doubt::SeveralOrigins(_) | Doubt::OldMajority(_) => {}
            }
        }
        plan::show(look, step, self.backups);
        if !replaces && !without_backup && self.would_lose_backup(look) {
            return Err(RecoverError::NotLoadable.into());
        }
        Ok(())
    }

    /// Whether an early release began the recovery, and a backup is from after the raise of its data.
    fn would_lose_backup(&self, look: &Look) -> bool {
        let state = look.leader().and_then(|leader| leader.state.as_ref());
        state.filter(|state| state.basis.is_none()).is_some_and(|state| {
            self.heads().iter().any(|head| head.settings.is_some() || head.version >= state.version)
        })
    }

    async fn confirm(&mut self, look: &Look) -> Result<()> {
        if self.arguments.asks()? {
            confirm::ask("", "recover").await?;
            self.may_begin_empty |= Sources::of(look, self.backups).is_empty();
        }
        self.may_lack = Some(look.silent());
        Ok(())
    }
}

/// Whether a step may have failed only because a replica was restarting, or another caller was faster.
fn may_pass(error: &Error) -> bool {
    error.is_unreachable()
        || matches!(error.reason(), Some(Reason::RevisionMismatch | Reason::AlreadyInitialized))
}
