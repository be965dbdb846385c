//! `quoratectl pool trend`

use std::io::Write as _;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{Cell, Column, List, Row};
use quorate_ctl_core::query::forecast::{HOUR_MS, first_full};
use quorate_ctl_core::view::event::note_lost;
use quorate_ctl_core::{parse, time};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::duration::roughly;
use quorate_text::words::escape;
use serde::Serialize;

use super::stored::PoolName;
use crate::verb::Verb;

/// Show how a pool has filled, and when it will be full
///
/// There is a line for each hour in which the pool changed, for up to 90 days. The forecast continues the
/// growth of the last six days, and needs the counts of at least one day.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool trend prod --since 30d")]
pub(crate) struct Trend {
    #[command(flatten)]
    pool: PoolName,
    /// Not before this time, such as '2026-12-21 14:03' (local time) or 2h (ago)
    #[arg(long, value_name = "TIME", value_parser = parse::time, default_value = "2d")]
    since: u64,
}

impl Verb for Trend {
    const IS_LIST: bool = true;
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Trend { pool: PoolName { name, space }, since } = self;
        let failed = Error::call(format!("the trend of pool {name} was not read"));
        // All hours, so that the forecast does not depend on those that are shown.
        let request = v1::GetPoolTrendRequest {
            space,
            name,
            since_wall_ms: 0,
            consistency: session.consistency,
        };
        let trend =
            session.client.get_pool_trend(request, session.budget()).await.map_err(failed)?;
        let shown = trend.hours.iter().filter(|hour| hour.wall_ms.saturating_add(HOUR_MS) > since);
        let mut list = List::new(session.output);
        list.write(&shown.map(Hour::from).collect::<Vec<_>>())?;
        let now_ms = time::now_ms();
        let forecast = Forecast::new(first_full(&trend, now_ms), now_ms);
        list.finish_with(&forecast)?;
        if session.output.is_table() && session.output.headers {
            writeln!(std::io::stdout(), "\n{}", forecast.sentence)?;
        }
        note_lost(
            trend.lost.iter().filter(|lost| lost.until_wall_ms == 0 || lost.until_wall_ms > since),
        );
        Ok(())
    }
}

/// The counts of a pool in one hour.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Hour {
    /// Its start, RFC 3339.
    at: Option<String>,
    #[serde(skip)]
    wall_ms: u64,
    allocated: u64,
    capacity: u64,
    capacity_text: String,
    allocations: u64,
    releases: u64,
    refusals: u64,
}

impl From<&v1::PoolHour> for Hour {
    fn from(hour: &v1::PoolHour) -> Hour {
        let v1::PoolHour { wall_ms, allocated, capacity, allocations, releases, refusals } = *hour;
        let (at, capacity_text) = (time::rfc3339(wall_ms), capacity.to_string());
        Hour { at, wall_ms, allocated, capacity, capacity_text, allocations, releases, refusals }
    }
}

impl Row for Hour {
    const KEY: &'static str = "hours";
    const EMPTY: &'static str = "no counts in this time";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("HOUR", |hour| Cell::Time(hour.wall_ms)),
        Column::new("ALLOCATED", |hour| Cell::whole(hour.allocated)),
        Column::wide("CAPACITY", |hour| Cell::whole(hour.capacity)),
        Column::narrow("USED", |hour| {
            let percent = hour.allocated.saturating_mul(100).checked_div(hour.capacity);
            Cell::Whole(percent.map(|percent| format!("{percent}%")).unwrap_or_default())
        }),
        Column::new("ALLOCATIONS", |hour| Cell::whole(hour.allocations)),
        Column::new("RELEASES", |hour| Cell::whole(hour.releases)),
        Column::new("REFUSALS", |hour| Cell::whole(hour.refusals)),
    ];

    fn name(&self) -> String {
        self.at.clone().unwrap_or_default()
    }
}

/// When a pool will be full.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Forecast {
    full_at: Option<String>,
    /// Set if it is a range that will be full then.
    #[serde(skip_serializing_if = "Option::is_none")]
    full_range: Option<String>,
    #[serde(skip)]
    pub(crate) sentence: String,
}

impl Forecast {
    pub(crate) fn new(full: Option<(u64, Option<String>)>, now_ms: u64) -> Forecast {
        let (full_at, full_range) = full.map_or((None, None), |(at, range)| (Some(at), range));
        let what =
            full_range.as_ref().map_or("pool".to_owned(), |name| escape(&format!("range {name}")));
        let sentence = match full_at {
            None => {
                "No forecast: it needs a day of steady growth that fills the pool within a year."
                    .to_owned()
            }
            Some(at) if at <= now_ms => format!("The {what} is full."),
            Some(at) => {
                let time = time::local(at);
                let day = time.split(' ').next().unwrap_or_default();
                format!("At this rate the {what} is full on {day}, in {}.", roughly(at - now_ms))
            }
        };
        Forecast { full_at: full_at.and_then(time::rfc3339), full_range, sentence }
    }
}
