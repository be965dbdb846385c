//! Pages of events, and the hourly counts of a pool.

use quorate_proto::v1;
use quorate_state::types::Revision;

use super::log;
use crate::api::edge::{Call, Edge};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::{command, pages, view};
use crate::runtime::Runtime;
use crate::storage::Line;
use crate::storage::state::changes::Filter;

impl Handler for v1::ListEventsRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let filter = Filter {
            since_ms: self.since_wall_ms,
            until_ms: (self.until_wall_ms != 0).then_some(self.until_wall_ms),
            ..log::filter(self.filter.as_ref())?
        };
        let end = match self.page_token.as_str() {
            "" => None,
            token => Some(parse_token(token).ok_or_else(|| pages::bad_token(token))?),
        };
        let size = pages::size(self.page_size);
        let lost =
            edge.replica.machine.lost_times(filter.since_ms, filter.until_ms.unwrap_or(u64::MAX));
        let found = log::read(edge, move |machine| {
            let search = machine.changes();
            let page = search.before(&filter, end, size)?;
            Ok((machine.add_older_calls(page, &filter, (end, size))?, search.cluster))
        });
        let (page, cluster) = found.await?;
        let token = page.next.map(|line| format!("{}.{}", line.revision, line.ordinal));
        Ok(v1::ListEventsResponse {
            header: Some(edge.header_of(&cluster, cluster.revision)),
            events: page.events,
            next_page_token: token.unwrap_or_default(),
            start: Some(v1::LogStart {
                revision: page.start.oldest.map(view::revision),
                wall_ms: page.start.wall_ms,
                trimmed: page.start.dropped.is_some(),
            }),
            cluster_version: cluster.version,
            lost,
        })
    }
}

fn parse_token(token: &str) -> Option<Line> {
    let (index, rest) = token.split_once('.')?;
    let (position, ordinal) = rest.split_once('.')?;
    let revision = Revision { index: index.parse().ok()?, position: position.parse().ok()? };
    Some(Line { revision, ordinal: ordinal.parse().ok()? })
}

impl Handler for v1::GetPoolTrendRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let pool = command::pool_key(&self.space, &self.name)?;
        let (header, found) = edge
            .read(|state| state.pool(&pool).map(drop).ok_or_else(|| status::no_pool(state, &pool)));
        found?;
        let (since_ms, now_ms) = (self.since_wall_ms, RT::wall_ms());
        let hours = log::read(edge, move |machine| machine.pool_hours(&pool, since_ms, now_ms));
        let (hours, ranges) = hours.await?;
        let lost = edge.replica.machine.lost_times(since_ms, u64::MAX);
        Ok(v1::GetPoolTrendResponse { header, hours, ranges, lost })
    }
}
