//! `quoratectl watch`

use std::time::Duration;

use quorate_proto::v1;
use tonic::Streaming;

use super::print_note;
use crate::cli::changes::WatchArgs;
use crate::error::{Error, Result};
use crate::output::List;
use crate::session::Session;
use crate::view::Revision;
use crate::view::event::Event;

/// The leader sends something every 5 s. A stream that is silent for this long has lost its connection.
const SILENCE: Duration = Duration::from_secs(12);
/// Time between the end of a stream and the next one.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn run(session: &Session, arguments: WatchArgs) -> Result<()> {
    let mut list = List::new(session.output).column_if("TIME", false).endless();
    let request = v1::WatchRequest {
        filter: Some(arguments.filter.into()),
        after: arguments.after,
        incarnation: arguments.incarnation.unwrap_or_default(),
    };
    if arguments.after.is_some_and(|after| after.index == 0) {
        let newest = v1::ListEventsRequest { page_size: 1, ..v1::ListEventsRequest::default() };
        // If it fails, so does the watch, with the better message.
        let page = session.client.list_events(newest, session.budget()).await;
        super::history::note_lost(&page.unwrap_or_default().lost);
    }
    let mut changes = Changes::new(session, request);
    let mut left = arguments.limit.map_or(usize::MAX, usize::from);
    // The revision of the last change that was shown.
    let mut last = None;
    loop {
        let mut events =
            changes.next().await.inspect_err(|error| changes.note_how_to_resume(error))?;
        let wanted = events.iter().take_while(|event| {
            if left > 0 {
                (left, last) = (left - 1, event.revision);
            }
            event.revision == last
        });
        events.truncate(wanted.count());
        list.write(&Event::all(&events))?;
        if left == 0 && position(changes.request.after) >= position(last) {
            return Ok(());
        }
    }
}

fn position(revision: Option<v1::Revision>) -> Option<(u64, u32)> {
    revision.map(|revision| (revision.index, revision.position))
}

/// Follows the log of changes across changes of the leader. Returns each event once.
struct Changes<'a> {
    session: &'a Session,
    /// The request that resumes the stream.
    request: v1::WatchRequest,
    stream: Option<Streaming<v1::WatchResponse>>,
    /// The last event that was returned. If a stream ends in the middle of a revision, the next one repeats its start.
    seen: (Option<(u64, u32)>, u32),
}

impl<'a> Changes<'a> {
    fn new(session: &'a Session, request: v1::WatchRequest) -> Self {
        Changes { session, request, stream: None, seen: (None, 0) }
    }

    /// The next events, which may be none. Fails if there is no leader within the time limit.
    async fn next(&mut self) -> Result<Vec<v1::Event>> {
        let Some(stream) = &mut self.stream else {
            let stream =
                self.session.client.watch(self.request.clone(), self.session.budget()).await;
            self.stream = Some(stream.map_err(Error::call("changes cannot be watched"))?);
            return Ok(Vec::new());
        };
        let Ok(Ok(Some(mut response))) = tokio::time::timeout(SILENCE, stream.message()).await
        else {
            // If the cause lasts, the next call is refused with it.
            self.stream = None;
            tokio::time::sleep(PAUSE).await;
            return Ok(Vec::new());
        };
        let header = response.header.ok_or(Error::Incomplete("header"))?;
        (self.request.after, self.request.incarnation) = (header.revision, header.incarnation);
        let place = |event: &v1::Event| (position(event.revision), event.ordinal);
        response.events.retain(|event| place(event) > self.seen);
        self.seen = response.events.last().map_or(self.seen, place);
        Ok(response.events)
    }

    fn note_how_to_resume(&self, error: &Error) {
        if let Some(after) = self.request.after.filter(|_| error.is_unreachable()) {
            let (after, incarnation) = (Revision::from(after), &self.request.incarnation);
            print_note(&format!(
                "note: to go on later, add --after {after} --incarnation={incarnation}"
            ));
        }
    }
}
