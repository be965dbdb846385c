//! Reservations.

use quorate_proto::identity::is_pattern;
use quorate_proto::storage::v1::ReservationKey;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::Done;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::api::status::NEEDS_VERSION_5;
use crate::codec::describe::Description;
use crate::codec::{Malformed, command, identity, pages, view};
use crate::runtime::Runtime;

impl Handler for v1::CreateReservationRequest {
    fn route(&self) -> Route {
        Route::change(|call| self.reservation.iter().fold(call, Description::reservation))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let reservation = self.reservation.unwrap_or_default();
        check_identity(edge, &reservation)?;
        let command = Command::CreateReservation(reservation);
        let (header, done) = edge.write(command, call).await?;
        let Done::Reservation(reservation) = done else { return Err(status::unexpected(&done)) };
        let reservation = Some(view::reservation(&reservation));
        Ok(v1::CreateReservationResponse { header, reservation })
    }
}

impl Handler for v1::DeleteReservationRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.address(&self.space, &self.first).field("last", &self.last))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let v1::DeleteReservationRequest { space, first, last } = self;
        let command = Command::DeleteReservation(ReservationKey { space, first, last });
        let (header, _deleted) = edge.write(command, call).await?;
        Ok(v1::DeleteReservationResponse { header })
    }
}

impl Handler for v1::ListReservationsRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let space =
            Some(self.space.as_str()).filter(|space| !space.is_empty() && !self.every_space);
        let after = pages::address(&self.page_token)?;
        let size = if self.page_size == 0 { usize::MAX } else { pages::size(self.page_size) };
        let (header, (found, next_page_token)) = edge.read(|state| {
            let all = state.reservations_after(space, after.as_ref()).cloned();
            pages::cut(all, size, |last| {
                pages::join(&[&last.spec.space, &last.spec.first.to_string()])
            })
        });
        let reservations = found.iter().map(|reservation| view::reservation(reservation)).collect();
        Ok(v1::ListReservationsResponse { header, reservations, next_page_token })
    }
}

/// Refuses a reservation for a name that no pod can have. One that exists from an earlier release stays valid.
pub(super) fn check_identity<RT: Runtime>(
    edge: &Edge<RT>,
    reservation: &v1::Reservation,
) -> Result<(), Malformed> {
    let name = &reservation.identity;
    let is_too_early = is_pattern(name) && !edge.replica.machine.read(|it| it.has_version_5());
    let too_early = || Malformed::new("reservation.identity", name, NEEDS_VERSION_5);
    let Some(refused) = identity::check(name).err().or(is_too_early.then(too_early)) else {
        return Ok(());
    };
    let spec = command::reservation_spec(reservation)?;
    let exists = edge.replica.machine.read(|state| state.has_reservation(&spec));
    if exists { Ok(()) } else { Err(refused) }
}
