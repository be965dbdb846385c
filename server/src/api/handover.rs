//! Handovers, imports and their confirmations.

use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::Done;
use tonic::Status;

use super::ipam::unexpected;
use super::route::{Call, Edge};
use super::status;
use crate::codec::{handover, view};
use crate::runtime::Runtime;

impl<RT: Runtime> Edge<RT> {
    pub(super) async fn write_handover(
        &self,
        request: v1::SetHandoverRequest,
        call: Call<RT>,
    ) -> Result<v1::SetHandoverResponse, Status> {
        let (revision, done) = self.write(Command::SetHandover(request), call).await?;
        let Done::Handover(new) = done else { return Err(unexpected(&done)) };
        let handover = new.map(|new| handover::message(&new, new.changed));
        Ok(v1::SetHandoverResponse { header: self.header(revision), handover })
    }

    pub(super) fn view_handovers(
        &self,
        _request: &v1::ListHandoversRequest,
    ) -> Result<v1::ListHandoversResponse, Status> {
        let now = self.replica.cluster_time();
        let (header, all) = self.read(|state| state.handovers().cloned().collect::<Vec<_>>());
        let all = all.iter().map(|one| handover::message(one, now));
        let (returned, handovers) = all.partition(|one| one.returned);
        Ok(v1::ListHandoversResponse { header, handovers, returned })
    }

    /// A dry run is a read, and works at every cluster version.
    pub(super) async fn write_import(
        &self,
        request: v1::ImportRequest,
        call: Call<RT>,
    ) -> Result<v1::ImportResponse, Status> {
        let (header, results) = if request.dry_run {
            let all = handover::import(&request).map_err(|e| status::malformed(&e))?;
            self.linearize(call).await?;
            self.read(|state| state.plan_import(&all))
        } else {
            let (revision, done) = self.write(Command::Import(request), call).await?;
            let Done::Imported(results) = done else { return Err(unexpected(&done)) };
            (self.header(revision), results)
        };
        Ok(v1::ImportResponse { header, results: handover::results(&results) })
    }

    pub(super) async fn write_confirmations(
        &self,
        request: v1::ConfirmImportsRequest,
        call: Call<RT>,
    ) -> Result<v1::ConfirmImportsResponse, Status> {
        self.check_caller(request.caller.as_ref(), &request.node)?;
        let (revision, done) = self.write(Command::ConfirmImports(request), call).await?;
        let Done::Confirmed(written) = done else { return Err(unexpected(&done)) };
        let allocations = written.iter().map(view::allocation).collect();
        Ok(v1::ConfirmImportsResponse { header: self.header(revision), allocations })
    }
}
