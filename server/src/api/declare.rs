//! `ApplyPools`: declared pools and reservations.

use std::sync::Arc;

use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::Done;
use tonic::Status;

use super::ipam::unexpected;
use super::route::{Call, Edge};
use super::status;
use crate::codec::{command, declare, identity};
use crate::runtime::Runtime;

impl<RT: Runtime> Edge<RT> {
    /// Applies a declaration. A dry run is a read, and does not go through the log.
    pub(super) async fn write_declared(
        &self,
        request: v1::ApplyPoolsRequest,
        call: Call<RT>,
    ) -> Result<v1::ApplyPoolsResponse, Status> {
        request.reservations.iter().try_for_each(|one| self.check_identity(one))?;
        let (header, plan) = if request.dry_run {
            let declared = declare::declaration(&request).map_err(|e| status::malformed(&e))?;
            self.linearize(call).await?;
            let (header, plan) = self.read(|state| state.plan(&declared));
            (header, Arc::new(plan.map_err(|refusal| status::refusal(&refusal))?))
        } else {
            let (revision, done) = self.write(Command::ApplyPools(request), call).await?;
            let Done::Declared(plan) = done else { return Err(unexpected(&done)) };
            (self.header(revision), plan)
        };
        let diff = declare::diff(&plan, |before, after| {
            self.replica.machine.read(|state| state.left_outside(before, after))
        });
        Ok(v1::ApplyPoolsResponse { header, ..diff })
    }

    /// Refuses a reservation for a name that no pod can have. One that exists from an earlier release stays valid.
    pub(super) fn check_identity(&self, reservation: &v1::Reservation) -> Result<(), Status> {
        let Err(refused) = identity::check(&reservation.identity) else { return Ok(()) };
        let spec = command::reservation_spec(reservation).map_err(|e| status::malformed(&e))?;
        let exists = self.replica.machine.read(|state| {
            state
                .reservation_of(&spec.space, spec.first)
                .is_some_and(|existing| existing.spec == spec)
        });
        if exists { Ok(()) } else { Err(status::malformed(&refused)) }
    }
}
