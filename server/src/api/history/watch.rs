//! `Admin.Watch`. A stream is a position in the log of changes, and reads on when its client takes a response. So a slow
//! client needs no buffer, and applying a command does nothing for it.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self};
use openraft::Instant as _;
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_state::record::Cluster;
use quorate_state::types::Revision;
use tokio::sync::OwnedSemaphorePermit;
use tonic::{Code, Status};

use super::log;
use crate::api::edge::{Call, Edge, MAX_WATCHES};
use crate::api::route::{Answer, Handler, Route};
use crate::api::status;
use crate::codec::{Malformed, pages, parse};
use crate::runtime::Runtime;
use crate::storage::Line;
use crate::storage::state::changes::{Filter, Start};
use crate::types::Moment;

/// How often a stream looks for new events.
const POLL: Duration = Duration::from_millis(50);
/// Time after which a response is sent without events. Clients are promised 5 s, but the controller has to notice sooner that
/// the leader hangs.
const PROGRESS: Duration = Duration::from_secs(1);
/// Longest life of a stream. It keeps its connection open, and only a new one checks the certificate again.
const LIFE: Duration = Duration::from_secs(3600);

struct Watch<RT: Runtime> {
    edge: Edge<RT>,
    filter: Filter,
    /// The cluster record when the stream began.
    cluster: Cluster,
    /// All events up to here were sent.
    sent: Line,
    /// A revision of which all events were sent.
    complete: Revision,
    /// When the next response is sent, even without events.
    due: Moment<RT>,
    ends: Moment<RT>,
    _permit: OwnedSemaphorePermit,
}

impl Handler for v1::WatchRequest {
    fn route(&self) -> Route {
        Route::Leader
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let filter = log::filter(self.filter.as_ref())?;
        let permit = Arc::clone(&edge.watches).try_acquire_owned().map_err(|_full| {
            let message = format!("{MAX_WATCHES} watches are already running; end one of them");
            status::refused(Code::ResourceExhausted, Reason::Overloaded, &message)
        })?;
        edge.linearize(call).await?;
        let start = edge.replica.machine.changes_start();
        let cluster = edge.replica.machine.read(|state| state.cluster().clone());
        if !self.incarnation.is_empty() {
            check_incarnation(&cluster, &self.incarnation)?;
        }
        let complete = match parse::revision(&self.after) {
            None => cluster.revision,
            Some(Revision { index: 0, position: 0 }) => start.dropped.unwrap_or_default(),
            Some(after) if after <= cluster.revision => after,
            Some(after) => {
                let problem = format!("is later than the cluster's revision {}", cluster.revision);
                return Err(Malformed::new("after", &after.to_string(), problem).into());
            }
        };
        let (edge, sent, due) = (edge.clone(), Line::end_of(complete), Moment::<RT>::now());
        let watch =
            Watch { edge, filter, cluster, sent, complete, due, ends: due + LIFE, _permit: permit };
        watch.check_kept(start)?;
        Ok(Box::pin(stream::try_unfold(watch, |mut watch| async {
            Ok(watch.next().await?.map(|response| (response, watch)))
        })))
    }
}

impl<RT: Runtime> Watch<RT> {
    async fn next(&mut self) -> Result<Option<v1::WatchResponse>, Status> {
        while Moment::<RT>::now() < self.ends {
            // Not before the first response, and not while it catches up.
            if self.sent == Line::end_of(self.complete) && Moment::<RT>::now() < self.due {
                RT::sleep(POLL).await;
            }
            let replica = &self.edge.replica;
            if !replica.has_majority() || replica.disk.is_disputed() {
                let message = "this replica no longer leads; watch again after the last revision";
                return Err(status::refused(Code::Unavailable, Reason::NoLeader, &message));
            }
            let is_behind = replica.machine.read(|state| state.cluster().revision > self.complete);
            let events = if is_behind { self.read().await? } else { Vec::new() };
            if !events.is_empty() || Moment::<RT>::now() >= self.due {
                self.due = Moment::<RT>::now() + PROGRESS;
                let header = Some(self.edge.header_of(&self.cluster, self.complete));
                return Ok(Some(v1::WatchResponse { header, events }));
            }
        }
        Ok(None)
    }

    async fn read(&mut self) -> Result<Vec<v1::Event>, Status> {
        let (filter, sent) = (self.filter.clone(), self.sent);
        let found = log::read(&self.edge, move |machine| {
            let search = machine.changes();
            Ok((search.after(&filter, sent, pages::size(0))?, search.cluster))
        });
        let (page, cluster) = found.await?;
        check_incarnation(&cluster, &self.cluster.incarnation)?;
        self.check_kept(page.start)?;
        self.sent = page.next.unwrap_or(Line::end_of(cluster.revision));
        let revisions = page.events.iter().map(|event| Line::of(event).revision);
        let mut revisions = revisions.chain([cluster.revision]);
        let complete = revisions.rfind(|revision| Line::end_of(*revision) <= self.sent);
        self.complete = complete.unwrap_or(self.complete);
        Ok(page.events)
    }

    fn check_kept(&self, start: Start) -> Result<(), Status> {
        let has_gap = start.dropped.is_some_and(|dropped| Line::end_of(dropped) > self.sent);
        if has_gap { Err(log::trimmed(&self.edge.replica.machine, start)) } else { Ok(()) }
    }
}

fn check_incarnation(cluster: &Cluster, given: &str) -> Result<(), Status> {
    if cluster.incarnation == given {
        return Ok(());
    }
    let message = "the cluster was restored or initialized again, so earlier revisions are no longer valid. List the \
                   addresses again, then begin a new watch";
    let facts = vec![
        ("expected", cluster.incarnation.clone()),
        ("given", given.chars().take(100).collect()),
    ];
    Err(status::with_metadata(Code::FailedPrecondition, Reason::WrongIncarnation, &message, facts))
}
