//! Backups: their data, and the note that one was stored.

use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::SettingsKept;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_proto::v1::backup_part::Part;
use quorate_state::State;
use quorate_state::record::Cluster;
use quorate_tls::Role;
use tonic::{Code, Status};

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::{loss, status};
use crate::runtime::Runtime;
use crate::storage::state::Export;

impl Handler for v1::BackupRequest {
    fn route(&self) -> Route {
        Route::change(|call| call)
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        edge.linearize(call).await?;
        let export = edge.replica.machine.export(RT::wall_ms()).await;
        let export = export
            .map_err(status::storage_failed)?
            .with_past(edge.replica.disk.identity().replaced, 0);
        Ok(Box::pin(futures::stream::unfold(Some(export), |export| async {
            let (part, export) = next_part::<RT>(export?).await;
            part.map(|part| (part, export))
        })))
    }
}

/// Reads the next part of a backup. Reading blocks, so it must not run on the threads that handle votes. After an error
/// there is nothing more to read.
async fn next_part<RT: Runtime>(
    mut export: Export,
) -> (Option<Result<v1::BackupPart, Status>>, Option<Export>) {
    let failed = |error: &dyn std::fmt::Display| {
        tracing::error!(%error, "cannot read the backup that is being sent");
        Some(Err(status::storage_failed(error)))
    };
    let read = RT::spawn_blocking(move || {
        let part = export.next_part();
        (part, export)
    });
    match read.await {
        Ok((Ok(part), export)) => (part.map(Ok), Some(export)),
        Ok((Err(error), _)) => (failed(&error), None),
        Err(error) => (failed(&error), None),
    }
}

impl Handler for v1::BackupSettingsRequest {
    // Not recorded, since it is called every few seconds.
    fn route(&self) -> Route {
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        // The role `backup` only reads, so it must not begin a recovery.
        let may_write = call.caller.is_none_or(|it| it.identity.role() != Role::Backup);
        let is_kept = may_write && self.is_for_controller;
        if may_write {
            loss::check_kept_settings(edge, call, &self).await?;
        }
        let (machine, replaced) =
            (edge.replica.machine.clone(), edge.replica.disk.identity().replaced);
        let parts = RT::spawn_blocking(move || {
            let export = machine.export_settings();
            check_settings_of(export.settings().cluster())?;
            Ok::<_, Status>(export.into_parts(&self, replaced, RT::wall_ms()))
        });
        let mut parts = parts.await.map_err(status::storage_failed)??;
        // After the export, so that each state with this command has all that the copy has.
        if let Some(v1::BackupPart { part: Some(Part::Head(head)) }) = parts.first_mut()
            && is_kept
            && edge.replica.machine.read(State::has_version_5)
        {
            let (header, _noted) = edge.write(Command::SettingsKept(SettingsKept {}), call).await?;
            head.settings_kept = header.and_then(|it| it.revision);
        }
        Ok(Box::pin(futures::stream::iter(parts.into_iter().map(Ok))))
    }
}

/// Refuses settings that must not take the place of an earlier backup.
fn check_settings_of(cluster: &Cluster) -> Result<(), Status> {
    if cluster.recovering.is_some() {
        let message = "the cluster is recovering, and may lack settings that the last backup has. Finish the recovery \
                       first: run `quoratectl recover`";
        return Err(status::refused(Code::FailedPrecondition, Reason::Recovering, &message));
    }
    Ok(())
}

impl Handler for v1::RecordBackupRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.place))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        // The command carries the call, and the log of calls keeps the last one.
        let (header, _noted) = edge.write(Command::Note(v1::Operation::default()), call).await?;
        Ok(v1::RecordBackupResponse { header })
    }
}
