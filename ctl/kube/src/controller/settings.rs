//! Keeps the newest settings in Secrets, and shows the cluster when it has gone back in time.

use std::io::Write as _;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::session::Session;
use quorate_ctl_recovery::Backup as _;
use quorate_proto::v1::backup_part::Part;
use quorate_proto::{backup, sources, v1};
use tokio::time::{sleep, timeout};

use super::Controller;
use crate::KubernetesError;
use crate::settings::{CAPACITY, MAX_FILE_BYTES, SettingsBackup, SettingsSecrets};

/// Pause between two rounds. With it, a change is in the Secrets within ten seconds.
const PAUSE: Duration = Duration::from_secs(4);

#[derive(Debug, thiserror::Error)]
enum KeepError {
    #[error("the backup of the settings broke off")]
    CutOff,
    #[error(
        "the settings are too large for their Secrets, so the {0} addresses that have waited longest for their pods are left \
         out. After a loss of all disks, these pods get other addresses"
    )]
    LeftOut(u64),
    #[error(
        "the settings are too large for their Secrets, so the controller cannot heal a loss of the disks. Keep them with \
         `quoratectl backup rotate --settings --follow`"
    )]
    TooLarge,
}

impl PartError for KeepError {}

/// What a request for the settings has brought.
enum Download {
    Unchanged,
    Backup(Box<SettingsBackup>),
    /// With this number of waiting addresses.
    TooLarge(u64),
}

pub(super) async fn run(controller: &Controller, mut secrets: SettingsSecrets) {
    loop {
        let result = match Box::pin(round(controller, &mut secrets)).await {
            Err(error) if is_harmless(&error) => Ok(()),
            result => result,
        };
        sleep(controller.end_round("settings", result).min(PAUSE)).await;
    }
}

/// The cluster has no settings to give yet, or another controller was faster.
fn is_harmless(error: &Error) -> bool {
    error.reason() == Some(Reason::Recovering)
        || error.of_part().is_some_and(KubernetesError::is_outdated)
}

async fn round(controller: &Controller, secrets: &mut SettingsSecrets) -> Result<()> {
    let capacity = controller.settings.healing.max_settings_bytes.unwrap_or(CAPACITY).min(CAPACITY);
    let stored = secrets.read().await?;
    let mut request = v1::BackupSettingsRequest {
        max_waiting: stored.and_then(|it| limit_of_waiting(it, capacity)),
        ..sources::request_of_controller(stored.map(SettingsBackup::head))
    };
    let stored_left_out = stored.map_or(0, left_out);
    let copied_ms = stored.map_or(0, |it| it.head().made_wall_ms);
    controller.settings_copied_ms.store(copied_ms, std::sync::atomic::Ordering::Relaxed);
    let left_out = loop {
        match download(&controller.session, request.clone(), capacity).await? {
            Download::Unchanged => break stored_left_out,
            Download::Backup(backup) => {
                let count = left_out(&backup);
                secrets.write(*backup).await?;
                controller.health.count("settings_kept");
                break count;
            }
            Download::TooLarge(0) => {
                // The stored settings would grow old, and a healing would still load them.
                secrets.forget().await?;
                return Err(KeepError::TooLarge.into());
            }
            Download::TooLarge(waiting) => request.max_waiting = Some(waiting / 2),
        }
    };
    if left_out > 0 { Err(KeepError::LeftOut(left_out).into()) } else { Ok(()) }
}

fn left_out(backup: &SettingsBackup) -> u64 {
    backup.head().settings.as_ref().map_or(0, |it| it.left_out)
}

/// The limit of the stored settings stays until there is clearly room again.
fn limit_of_waiting(stored: &SettingsBackup, capacity: usize) -> Option<u64> {
    let v1::SettingsHead { waiting, left_out, .. } = stored.head().settings.as_ref()?;
    (*left_out > 0 && stored.compressed().len() > capacity / 3).then_some(*waiting)
}

async fn download(
    session: &Session,
    request: v1::BackupSettingsRequest,
    capacity: usize,
) -> Result<Download> {
    let parts = session.client.backup_settings(request, session.budget()).await;
    let mut parts = parts.map_err(Error::call("the settings were not read"))?;
    let mut file = GzEncoder::new(Vec::new(), Compression::default());
    let (mut bytes, mut waiting) = (backup::opening().len(), None);
    file.write_all(&backup::opening())?;
    loop {
        let Ok(Ok(part)) = timeout(session.budget(), parts.message()).await else {
            return Err(KeepError::CutOff.into());
        };
        let Some(part) = part else { break };
        if let Some(Part::Head(head)) = &part.part {
            waiting = head.settings.as_ref().map(|it| it.waiting);
        }
        let frame = backup::frame(&part);
        bytes += frame.len();
        file.write_all(&frame)?;
        if bytes > MAX_FILE_BYTES || file.get_ref().len() > capacity {
            break;
        }
    }
    let (Some(waiting), compressed) = (waiting, file.finish()?) else {
        return Ok(Download::Unchanged);
    };
    if bytes > MAX_FILE_BYTES || compressed.len() > capacity {
        return Ok(Download::TooLarge(waiting));
    }
    Ok(Download::Backup(
        SettingsBackup::from_compressed(compressed).ok_or(KeepError::CutOff)?.into(),
    ))
}
