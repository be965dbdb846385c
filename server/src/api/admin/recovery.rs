//! The calls with which `quoratectl recover` and the controller replace a lost cluster. Each checks by itself that it does
//! no harm, since the caller's view may be old.

use std::time::Duration;

use openraft::Instant as _;
use quorate_proto::reason::Reason;
use quorate_proto::sources::MAX_BACKUPS;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use tonic::{Code, Status};

use super::cluster::bootstrap_failed;
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::describe::Description;
use crate::codec::raft::MAX_MEMBERS;
use crate::codec::{Malformed, parse, view};
use crate::raft::membership::form::{self, FormError};
use crate::raft::membership::lost_cluster;
use crate::raft::replica::Replica;
use crate::runtime::Runtime;
use crate::storage::state::{RestoreError, head_of};
use crate::types::Moment;

/// How long a leader may take to confirm that it leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(500);
/// Longest name of an upload.
const MAX_UPLOAD_NAME: usize = 100;

impl Handler for v1::InspectRequest {
    fn route(&self) -> Route {
        Route::Here
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        edge.controllers.hear_healing(self.healing(), edge.uptime());
        let replica = &edge.replica;
        let leads = replica.read_barrier(Moment::<RT>::now() + CONFIRM_TIMEOUT).await.is_ok();
        let (header, cluster) = edge.read(|state| state.cluster().clone());
        let disk = if replica.log.is_empty() {
            v1::DiskContent::Empty
        } else if cluster.is_closed || !leads && lost_cluster::is_lost(replica).await {
            v1::DiskContent::Lost
        } else {
            v1::DiskContent::InUse
        };
        Ok(v1::InspectResponse {
            header,
            replica: Some(id_of(replica)),
            disk: disk.into(),
            configured: form::configured(replica).into_iter().map(|peer| peer.name).collect(),
            supports: replica.supports,
            leads,
            term: replica.term(),
            recovering: cluster.recovering.is_some(),
            state: (cluster.version > 0).then(|| head_of(&cluster, RT::wall_ms())),
            kept: replica.sources.kept(),
            caller: edge.living.any(edge.uptime()).as_ref().map(view::node),
        })
    }
}

fn id_of<RT: Runtime>(replica: &Replica<RT>) -> v1::ReplicaId {
    let own = &replica.identity;
    v1::ReplicaId { name: own.name.clone(), id: own.id, cluster_id: own.cluster_id() }
}

fn changed(message: &str) -> Status {
    status::refused(
        Code::Aborted,
        Reason::RevisionMismatch,
        &format_args!("{message}: run `quoratectl recover` again"),
    )
}

impl Handler for v1::CloseRecoveryRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.word(&self.incarnation))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (header, _closed) = edge.write(Command::CloseRecovery(self.incarnation), call).await?;
        Ok(v1::CloseRecoveryResponse { header })
    }
}

impl Handler for v1::SetDataAsideRequest {
    // A lost cluster can record nothing.
    fn route(&self) -> Route {
        Route::Here
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let replica = &edge.replica;
        if self.replica != Some(id_of(replica)) || !lost_cluster::is_lost(replica).await {
            return Err(changed("this replica does not have the data of that lost cluster"));
        }
        let caller = call.caller.map(|it| tracing::field::display(&it.identity));
        tracing::warn!(
            caller,
            cluster = replica.identity.cluster_id(),
            "giving up the lost cluster"
        );
        lost_cluster::leave(replica).map_err(status::storage_failed)?;
        Ok(v1::SetDataAsideResponse { header: edge.present_header() })
    }
}

impl Handler for v1::UploadBackupRequest {
    fn route(&self) -> Route {
        Route::Here
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        check_upload_name("name", &self.name)?;
        if !edge.replica.log.is_empty() {
            return Err(changed("this replica has data"));
        }
        if edge.replica.disk_space.is_short() {
            return Err(status::refused(
                Code::ResourceExhausted,
                Reason::DiskFull,
                &"this replica has no space for the backup",
            ));
        }
        let files = edge.replica.sources.clone();
        let written =
            RT::spawn_blocking(move || files.upload(&self.name, self.offset, &self.bytes)).await;
        if !written.flatten().map_err(status::storage_failed)? {
            return Err(changed("this replica lacks the earlier parts of the backup"));
        }
        Ok(v1::UploadBackupResponse { header: edge.present_header() })
    }
}

/// The name becomes that of a file.
fn check_upload_name(field: &str, name: &str) -> Result<(), Malformed> {
    if (1..=MAX_UPLOAD_NAME).contains(&name.len())
        && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
    {
        return Ok(());
    }
    Err(Malformed::new(
        field,
        name,
        format!("must have 1 to {MAX_UPLOAD_NAME} letters, digits or hyphens"),
    ))
}

impl Handler for v1::FormClusterRequest {
    fn route(&self) -> Route {
        let call = Description::default().list("replicas", self.replicas.iter().map(|it| &it.name));
        Route::ChangeHere(Box::new(call.list("backups", &self.backups)))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        parse::bounded("replicas", &self.replicas, MAX_MEMBERS)?;
        parse::bounded("backups", &self.backups, MAX_BACKUPS)?;
        self.backups.iter().try_for_each(|name| check_upload_name("backups", name))?;
        form::form(&edge.replica, &self.replicas, &self.backups).await.map_err(form_failed)?;
        Ok(v1::FormClusterResponse { header: edge.present_header() })
    }
}

fn form_failed(error: FormError) -> Status {
    let (code, reason) = match error {
        FormError::Start(error) => return bootstrap_failed(error),
        FormError::Changed(_) | FormError::NoUpload(_) => (Code::Aborted, Reason::RevisionMismatch),
        FormError::TooFew { .. } => (Code::Unavailable, Reason::NotInitialized),
        FormError::Restore(RestoreError::Version { .. } | RestoreError::Format { .. }) => {
            (Code::FailedPrecondition, Reason::VersionUnsupported)
        }
        FormError::Restore(
            RestoreError::Backup(_) | RestoreError::Load(_) | RestoreError::NotInitialized,
        ) => (Code::InvalidArgument, Reason::InvalidArgument),
        FormError::Restore(
            RestoreError::Io(_) | RestoreError::Database(_) | RestoreError::Failed(_),
        ) => (Code::Internal, Reason::StorageFailed),
    };
    status::refused(code, reason, &format_args!("{:#}", anyhow::Error::from(error)))
}
