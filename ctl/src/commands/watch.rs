//! `quoratectl watch`

use std::time::Duration;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{List, print_note};
use quorate_ctl_core::parse;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::event::{self, Event};
use quorate_ctl_core::view::parts::Revision;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use tonic::Streaming;

use super::history::ChangeFilter;
use crate::verb::Verb;

/// The leader sends something every 5 s. A stream that is silent for this long has lost its connection.
const SILENCE: Duration = Duration::from_secs(12);
/// Time between the end of a stream and the next one.
const PAUSE: Duration = Duration::from_millis(200);

/// Show changes as they happen
///
/// After a change of leader it goes on by itself, and misses nothing. With -o json, each change is one line.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl watch --pool blue")]
pub(crate) struct Watch {
    #[command(flatten)]
    filter: ChangeFilter,
    /// Begin after this revision, such as 4711.0; 0 for the whole log [default: now]
    #[arg(long, value_name = "REVISION", value_parser = parse::revision)]
    after: Option<v1::Revision>,
    /// Refuse unless the cluster has this incarnation (see cluster status). After a restore it has another one, and uses
    /// revisions again
    #[arg(long, value_name = "ID")]
    incarnation: Option<String>,
    /// End after this many changes, and the others of the same revision
    #[arg(long, value_name = "N")]
    limit: Option<std::num::NonZeroUsize>,
}

impl Verb for Watch {
    const IS_LIST: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        self.filter.only.check(session).await;
        let mut list = List::new(session.output).column_if("TIME", false).endless();
        let request = v1::WatchRequest {
            filter: Some(self.filter.into()),
            after: self.after,
            incarnation: self.incarnation.unwrap_or_default(),
        };
        if self.after.is_some_and(|after| after.index == 0) {
            let newest = v1::ListEventsRequest { page_size: 1, ..v1::ListEventsRequest::default() };
            // If it fails, so does the watch, with the better message.
            let page = session.client.list_events(newest, session.budget()).await;
            event::note_lost(&page.unwrap_or_default().lost);
        }
        let mut changes = Changes::new(session, request);
        let mut left = self.limit.map_or(usize::MAX, usize::from);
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
