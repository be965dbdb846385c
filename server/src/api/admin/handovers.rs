//! Handovers and imports.

use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::Done;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::handover;
use crate::runtime::Runtime;

impl Handler for v1::SetHandoverRequest {
    fn route(&self) -> Route {
        Route::change(|call| {
            self.handover.iter().fold(call, |call, one| call.handover(one, self.end))
        })
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (header, done) = edge.write(Command::SetHandover(self), call).await?;
        let Done::Handover(new) = done else { return Err(status::unexpected(&done)) };
        let handover = new.map(|new| handover::message(&new, new.changed));
        Ok(v1::SetHandoverResponse { header, handover })
    }
}

impl Handler for v1::ListHandoversRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let now = edge.replica.cluster_time();
        let (header, all) = edge.read(|state| state.handovers().cloned().collect::<Vec<_>>());
        let all = all.iter().map(|one| handover::message(one, now));
        let (returned, handovers) = all.partition(|one| one.returned);
        Ok(v1::ListHandoversResponse { header, handovers, returned })
    }
}

/// A dry run is a read.
impl Handler for v1::ImportRequest {
    fn route(&self) -> Route {
        if self.dry_run {
            Route::Leader
        } else {
            Route::change(|call| call.list("attachments", [self.attachments.len()]))
        }
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let (header, results) = if self.dry_run {
            let all = handover::import(&self)?;
            edge.linearize(call).await?;
            edge.read(|state| state.plan_import(&all))
        } else {
            let (header, done) = edge.write(Command::Import(self), call).await?;
            let Done::Imported(results) = done else { return Err(status::unexpected(&done)) };
            (header, results)
        };
        Ok(v1::ImportResponse { header, results: handover::results(&results) })
    }
}
