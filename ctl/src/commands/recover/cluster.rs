//! Takes the steps up to a recovering cluster with the newest data.

use std::time::Duration;

use quorate_client::Reason;
use quorate_ctl_core::confirm;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::replicas::look;
use quorate_ctl_core::session::Session;
use quorate_ctl_recovery::{Backup as _, Look, Step, take};
use tokio::time::{Instant, sleep};

use super::super::backup::newest::LocalBackup;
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
}

impl<'a> Replacement<'a> {
    pub(super) fn new(
        session: &'a Session,
        arguments: &'a Recover,
        backups: &'a [LocalBackup],
    ) -> Self {
        Replacement { session, arguments, backups, may_lack: None }
    }

    pub(super) async fn run(&mut self) -> Result<Found> {
        let (mut since, mut steps) = (Instant::now(), 0);
        loop {
            let (look, replicas) = look(self.session).await?;
            match self.next_step(&look) {
                Step::Nothing => return Ok(Found::Working),
                Step::Wait(obstacle) => {
                    if since.elapsed()
                        > if self.may_lack.is_some() { PATIENCE } else { FIRST_PATIENCE }
                    {
                        return Err(RecoverError::Blocked(obstacle).into());
                    }
                }
                step if self.may_lack.is_none() => {
                    plan::show(&look, &step, self.backups);
                    if step == Step::AwaitReports
                        && self.would_lose_backup(&look)
                        && !self.arguments.without_backup
                    {
                        return Err(RecoverError::NotLoadable.into());
                    }
                    if self.arguments.dry_run {
                        return Ok(Found::OnlyLooked);
                    }
                    if step == Step::AwaitReports {
                        return Ok(Found::Recovering);
                    }
                    self.confirm(&look)?;
                    since = Instant::now();
                }
                Step::AwaitReports => return Ok(Found::Recovering),
                _ if steps == MAX_STEPS => return Err(RecoverError::Unsettled.into()),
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

    fn next_step(&self, look: &Look) -> Step {
        let heads = Vec::from_iter(self.backups.iter().map(LocalBackup::head));
        look.next_step(&heads, &self.may_lack.clone().unwrap_or_else(|| look.silent()))
    }

    /// Whether the recovery began with data from before `cluster upgrade`, and a backup is from after it.
    fn would_lose_backup(&self, look: &Look) -> bool {
        let state = look.leader().and_then(|leader| leader.state.as_ref());
        state.filter(|state| state.basis.is_none()).is_some_and(|state| {
            let mut heads = self.backups.iter().map(LocalBackup::head);
            heads.any(|head| head.settings.is_some() || head.version > state.version)
        })
    }

    fn confirm(&mut self, look: &Look) -> Result<()> {
        if self.arguments.asks()? {
            confirm::ask("", "recover")?;
        } else if self.backups.is_empty()
            && look.survivors().next().is_none()
            && !self.arguments.without_backup
        {
            return Err(RecoverError::NoSource.into());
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
