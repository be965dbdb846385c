//! Carries out one step.

use std::io::{self, Read};

use quorate_proto::v1::{
    BackupHead, CloseRecoveryRequest, FormClusterRequest, SetDataAsideRequest, UploadBackupRequest,
};

use crate::look::Step;

/// The calls of `quorate.v1.Recovery`, each to the replica with that name.
pub trait Replicas {
    /// Why a call has failed.
    type Error;

    /// The error for a backup that cannot be read.
    fn unreadable(error: io::Error) -> Self::Error;

    /// Calls the leader.
    fn close_recovery(
        &self,
        request: CloseRecoveryRequest,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Calls `SetDataAside`.
    fn set_data_aside(
        &self,
        name: &str,
        request: SetDataAsideRequest,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Calls `UploadBackup`.
    fn upload_backup(
        &self,
        name: &str,
        request: UploadBackupRequest,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Calls `FormCluster`, which takes as long as loading the backups.
    fn form_cluster(
        &self,
        name: &str,
        request: FormClusterRequest,
    ) -> impl Future<Output = Result<(), Self::Error>>;
}

/// A backup file that was checked.
pub trait Backup {
    /// Size of the parts in which it is sent.
    fn part_bytes(&self) -> u64 {
        1 << 20
    }

    /// Its head.
    fn head(&self) -> &BackupHead;

    /// Its bytes.
    ///
    /// # Errors
    /// If it cannot be read.
    fn open(&self) -> io::Result<Box<dyn Read + Send + '_>>;
}

/// Takes a step that was chosen for these backups. Whatever its result is, the caller has to look again.
///
/// # Errors
/// The first call that has failed.
pub async fn take<R: Replicas>(
    step: Step,
    replicas: &R,
    at_hand: &[impl Backup],
) -> Result<(), R::Error> {
    match step {
        Step::Nothing | Step::Wait(_) | Step::AwaitReports => Ok(()),
        Step::Close(incarnation) => {
            replicas.close_recovery(CloseRecoveryRequest { incarnation }).await
        }
        Step::SetAside(lost) => {
            for replica in lost {
                replicas
                    .set_data_aside(
                        &replica.name.clone(),
                        SetDataAsideRequest { replica: Some(replica) },
                    )
                    .await?;
            }
            Ok(())
        }
        Step::Form { founder, replicas: seen, backups } => {
            let mut names = Vec::new();
            for backup in backups.iter().filter_map(|at| at_hand.get(*at)) {
                names.push(upload(replicas, &founder, backup).await?);
            }
            replicas
                .form_cluster(&founder, FormClusterRequest { replicas: seen, backups: names })
                .await
        }
    }
}

/// Returns the name of the upload. Two callers with the same backup write the same bytes under it.
async fn upload<R: Replicas>(
    replicas: &R,
    to: &str,
    backup: &impl Backup,
) -> Result<String, R::Error> {
    let head = backup.head();
    let id =
        String::from_iter(head.cluster_id.chars().filter(char::is_ascii_alphanumeric).take(32));
    let kind = if head.settings.is_some() { "settings" } else { "whole" };
    let name =
        format!("{kind}-{id}-{}-{}", head.revision.unwrap_or_default().index, head.made_wall_ms);
    let (mut file, mut offset) = (backup.open().map_err(R::unreadable)?, 0);
    loop {
        let mut bytes = Vec::new();
        (&mut file).take(backup.part_bytes()).read_to_end(&mut bytes).map_err(R::unreadable)?;
        if bytes.is_empty() {
            return Ok(name);
        }
        let next = offset + bytes.len() as u64;
        replicas
            .upload_backup(to, UploadBackupRequest { name: name.clone(), offset, bytes })
            .await?;
        offset = next;
    }
}
