//! Addresses: searches, the status of one, and its release by an operator.

use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::search::{STEP, Search};
use tonic::Status;

use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status::NEEDS_VERSION_5;
use crate::api::{history, ipam, status};
use crate::codec::Malformed;
use crate::codec::addresses::{describe, filter, line, order};
use crate::codec::{pages, parse};
use crate::runtime::Runtime;

/// A long search gives up the lock and the thread between its steps, so that ADDs go on.
impl Handler for v1::ListAddressesRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let filter = filter(&self)?;
        let mut search = Search::new(&filter, order(&self)?, pages::size(self.page_size));
        loop {
            let now = edge.replica.cluster_time();
            let (header, page) = edge.read(|state| {
                let has_ended = search.step(state, STEP).map_err(|e| status::refusal(&e))?;
                let lines = search
                    .hits()
                    .map(|(address, hit)| line(state, &filter.space, address, hit, now));
                Ok::<_, Status>(has_ended.then(|| lines.collect()))
            });
            if let Some(addresses) = page? {
                let next_page_token =
                    search.next_page().map(|last| last.to_string()).unwrap_or_default();
                return Ok(v1::ListAddressesResponse {
                    header,
                    addresses,
                    next_page_token,
                    filtered: true,
                });
            }
            tokio::task::yield_now().await;
        }
    }
}

impl Handler for v1::GetAddressRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        history::refuse_lost_time(edge, self.at_wall_ms)?;
        let space = parse::space("space", &self.space)?;
        let address = parse::address("address", &self.address)?;
        let now = edge.replica.cluster_time();
        let (header, found) = edge.read(|state| describe(state, &space, address, now));
        history::add_past(edge, &self, v1::GetAddressResponse { header, ..found }).await
    }
}

impl Handler for v1::ReleaseAddressRequest {
    fn route(&self) -> Route {
        Route::change(|call| {
            let call = call.address(&self.space, &self.address).owner(&self.attachment);
            call.field("waits-for", &self.waits_for)
        })
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let command = match self.waits_for.as_str() {
            "" => Command::ReleaseAddress(self),
            _ if edge.replica.machine.read(|it| it.has_version_5()) => Command::EndWait(self),
            name => return Err(Malformed::new("waits_for", name, NEEDS_VERSION_5).into()),
        };
        let (header, done) = edge.write(command, call).await?;
        Ok(v1::ReleaseAddressResponse { header, released: ipam::released(done)? })
    }
}
