//! `quoratectl history` and `quoratectl audit`.

use quorate_proto::v1;

use super::{pages, print_note};
use crate::cli::changes::{AuditArgs, HistoryArgs, Period};
use crate::error::{Error, Result};
use crate::output::{List, Row};
use crate::session::Session;
use crate::time;
use crate::view::event::{AuditEntry, Event, HistoryEnd, lost_sentence};

pub(super) async fn run(session: &Session, arguments: HistoryArgs) -> Result<()> {
    list(session, arguments.filter.into(), arguments.period, Event::all).await
}

pub(super) async fn audit(session: &Session, arguments: AuditArgs) -> Result<()> {
    let filter = v1::EventFilter {
        pool: arguments.pool.unwrap_or_default(),
        kinds: vec![v1::EventKind::Operation.into()],
        ..v1::EventFilter::default()
    };
    let rows = |events: &[v1::Event]| events.iter().map(AuditEntry::from).collect();
    list(session, filter, arguments.period, rows).await
}

async fn list<R: Row>(
    session: &Session,
    filter: v1::EventFilter,
    period: Period,
    rows: impl Fn(&[v1::Event]) -> Vec<R>,
) -> Result<()> {
    if period.until.is_some() && period.since > period.until {
        return Err(Error::Usage("--since is later than --until: swap them"));
    }
    let mut list = List::new(session.output).column_if("REVISION", false);
    let mut request = v1::ListEventsRequest {
        filter: Some(filter),
        since_wall_ms: period.since.unwrap_or(0),
        until_wall_ms: period.until.unwrap_or(0),
        consistency: session.consistency,
        page_size: 0,
        page_token: period.token.unwrap_or_default(),
    };
    let mut left = if period.limit == 0 { usize::MAX } else { period.limit };
    let (start, version, mut lost, oldest_ms) = loop {
        request.page_size = left.try_into().unwrap_or(u32::MAX).min(pages::PAGE_SIZE);
        let page = session.client.list_events(request.clone(), session.budget()).await;
        let page = page.map_err(Error::call("the log of changes was not read"))?;
        list.write(&rows(&page.events))?;
        left = left.saturating_sub(page.events.len());
        if !pages::turn(&mut request.page_token, page.next_page_token)? || left == 0 {
            break (
                page.start.unwrap_or_default(),
                page.cluster_version,
                page.lost,
                page.events.last().map(|it| it.wall_ms),
            );
        }
    };
    if let Some(oldest_ms) = oldest_ms.filter(|_| !request.page_token.is_empty()) {
        lost.retain(|lost| lost.until_wall_ms == 0 || lost.until_wall_ms >= oldest_ms);
    }
    list.finish_with(&HistoryEnd::new(&request.page_token, start, &lost))?;
    note_lost(&lost);
    if !request.page_token.is_empty() {
        print_note(&format!(
            "note: for older changes, add --continue {} or --limit 0",
            request.page_token
        ));
    } else if start.trimmed && request.since_wall_ms < start.wall_ms {
        print_note(&format!(
            "note: the log begins at {}; older changes were dropped",
            time::local(start.wall_ms)
        ));
    }
    if version == 1 {
        print_note(
            "note: refused ADDs and calls of operators are recorded only after `quoratectl cluster upgrade`",
        );
    }
    Ok(())
}

/// Notes that an answer says nothing about these times.
pub(super) fn note_lost<'a>(lost: impl IntoIterator<Item = &'a v1::LostTime>) {
    lost.into_iter().for_each(|lost| print_note(&format!("note: {}", lost_sentence(lost))));
}
