//! `quoratectl history`

use std::net::IpAddr;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{List, Row, print_note};
use quorate_ctl_core::query::pages;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::event::{Event, HistoryEnd, Kind, note_lost};
use quorate_ctl_core::{parse, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;

use crate::filter::ClusterFilter;
use crate::verb::Verb;

/// Show allocations, releases and refused ADDs of the past
///
/// The newest change comes first. The log of changes is limited by size and age; a note says where it begins if
/// you reach its end.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl history --pod shop/web-0 --since 2d")]
pub(crate) struct History {
    #[command(flatten)]
    filter: ChangeFilter,
    #[command(flatten)]
    period: Period,
}

impl Verb for History {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        self.filter.only.check(session).await;
        list(session, self.filter.into(), self.period, Event::all).await
    }
}

pub(super) async fn list<R: Row>(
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
    let (start, mut lost, oldest_ms) = loop {
        request.page_size = left.try_into().unwrap_or(u32::MAX).min(pages::PAGE_SIZE);
        let page = session.client.list_events(request.clone(), session.budget()).await;
        let page = page.map_err(Error::call("the log of changes was not read"))?;
        list.write(&rows(&page.events))?;
        left = left.saturating_sub(page.events.len());
        if !pages::turn(&mut request.page_token, page.next_page_token)? || left == 0 {
            break (
                page.start.unwrap_or_default(),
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
    Ok(())
}

/// A part of the log of changes.
#[derive(Debug, Args)]
pub(crate) struct Period {
    /// Not before this time, such as '2026-12-21 14:03' (local time) or 2h (ago)
    #[arg(long, value_name = "TIME", value_parser = parse::time)]
    pub(crate) since: Option<u64>,
    /// Not after this time
    #[arg(long, value_name = "TIME", value_parser = parse::time)]
    pub(crate) until: Option<u64>,
    /// Most changes to show; 0 for all
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub(crate) limit: usize,
    /// Go on where the last call stopped: it has printed this token
    #[arg(long = "continue", value_name = "TOKEN")]
    pub(crate) token: Option<String>,
}

/// Which changes to show.
#[derive(Debug, Args)]
pub(crate) struct ChangeFilter {
    /// Only changes of this address
    #[arg(long, value_parser = parse::host)]
    address: Option<IpAddr>,
    /// Only changes of this pod
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse::pod)]
    pod: Option<(String, String)>,
    /// Only changes on this node
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node, conflicts_with = "cluster")]
    node: Option<v1::Node>,
    #[command(flatten)]
    pub(super) only: ClusterFilter,
    /// Only changes of this pool
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
    /// Only changes in this address space [default: all; with --address: default]
    #[arg(long, value_name = "NAME")]
    space: Option<String>,
    /// Only these kinds of changes
    #[arg(long, value_enum, value_delimiter = ',', ignore_case = true)]
    kind: Vec<Kind>,
}

impl From<ChangeFilter> for v1::EventFilter {
    fn from(filter: ChangeFilter) -> v1::EventFilter {
        v1::EventFilter {
            space: filter.space.unwrap_or_default(),
            address: filter.address.map(|address| address.to_string()).unwrap_or_default(),
            pod: filter
                .pod
                .map(|(namespace, name)| format!("{namespace}/{name}"))
                .unwrap_or_default(),
            node: filter.node.or(filter.only.nodes()),
            pool: filter.pool.unwrap_or_default(),
            kinds: filter
                .kind
                .into_iter()
                .flat_map(Kind::events)
                .map(|kind| (*kind).into())
                .collect(),
        }
    }
}
