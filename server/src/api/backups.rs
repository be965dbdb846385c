//! The service `Backups`, and how old the last backup may get.

use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1::{self, backups_client::BackupsClient, backups_server::Backups};
use tonic::{Request, Response, Status};

use super::route::{Edge, version_too_low};
use crate::codec::batch::THIRD;
use crate::runtime::Runtime;

#[tonic::async_trait]
impl<RT: Runtime> Backups for Edge<RT> {
    async fn record_backup(
        &self,
        request: Request<v1::RecordBackupRequest>,
    ) -> Result<Response<v1::RecordBackupResponse>, Status> {
        let here = |_, call| async move {
            let version = self.replica.machine.read(|state| state.cluster().version);
            if (1..THIRD).contains(&version) {
                return Err(version_too_low(THIRD, version));
            }
            // The command carries the call, and the log of calls keeps the last one.
            let (revision, _noted) =
                self.write(Command::Note(v1::Operation::default()), call).await?;
            Ok(v1::RecordBackupResponse { header: self.header(revision) })
        };
        let there = |channel, request| async move {
            BackupsClient::new(channel).record_backup(request).await
        };
        self.change(request, here, there).await
    }
}

impl<RT: Runtime> Edge<RT> {
    /// How old the last backup may get, in seconds. 0 if none is expected, or the cluster cannot record one yet.
    pub fn backup_max_age_s(&self) -> u64 {
        let can_record = self.replica.machine.read(|state| state.cluster().version >= THIRD);
        if can_record { self.expects_backup_s } else { 0 }
    }
}
