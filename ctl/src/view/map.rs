//! The map of a pool, and its trend.

use quorate_proto::v1;
use quorate_text::duration::roughly;
use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

use crate::output::{Cell, Column, Row};
use crate::time;

/// Blocks in a line, which leaves room for the longest address.
const LINE: usize = 32;
/// Blocks between two blanks.
const GROUP: usize = 8;
const LEGEND: &str = "# in use   1-9 tenths in use   ~ resting   R reserved   . free
x not handed out   ! in use, but no longer handed out";

/// A pool's network, or a part of it, in blocks of equal size.
#[derive(Debug, Serialize)]
pub(crate) struct PoolMap {
    space: String,
    name: String,
    cidr: String,
    blocks: Vec<Block>,
}

/// Counts that can exceed 64 bits are texts.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Block {
    cidr: String,
    capacity_text: String,
    allocated: u64,
    resting: u64,
    reserved_text: String,
    free_text: String,
    outside: u64,
    #[serde(skip)]
    symbol: char,
}

impl PoolMap {
    pub(crate) fn new(space: String, name: String, map: v1::MapPoolResponse) -> PoolMap {
        let block = |block: v1::Block| {
            let usage = block.usage.unwrap_or_default();
            Block {
                cidr: block.cidr,
                symbol: symbol(&usage),
                capacity_text: usage.capacity,
                allocated: usage.allocated,
                resting: usage.resting,
                reserved_text: usage.reserved,
                free_text: usage.free,
                outside: usage.outside,
            }
        };
        PoolMap { space, name, cidr: map.cidr, blocks: map.blocks.into_iter().map(block).collect() }
    }
}

/// The character of a block. One address in use shows, however large the block is.
fn symbol(usage: &v1::PoolUsage) -> char {
    let capacity: u128 = usage.capacity.parse().unwrap_or(0);
    match (u128::from(usage.allocated) * 10).checked_div(capacity) {
        _ if usage.outside > 0 => '!',
        None => 'x',
        Some(10..) => '#',
        Some(tenths) if usage.allocated > 0 => {
            char::from(b'0' + u8::try_from(tenths.max(1)).unwrap_or(9))
        }
        _ if usage.resting > 0 => '~',
        _ if usage.reserved != "0" => 'R',
        _ => '.',
    }
}

fn coloured(symbol: char, style: Style) -> String {
    let colour = match symbol {
        _ if !style.colour => return symbol.into(),
        '!' => 31,
        '#' | '8' | '9' => 33,
        '1'..='7' => 32,
        '~' => 36,
        'R' => 35,
        _ => 2,
    };
    format!("\x1b[{colour}m{symbol}\x1b[0m")
}

impl View for PoolMap {
    fn table(&self, style: Style) -> String {
        let start = |block: &Block| escape(block.cidr.split('/').next().unwrap_or_default());
        let width =
            self.blocks.iter().step_by(LINE).map(|block| start(block).len()).max().unwrap_or(0);
        let group = |blocks: &[Block]| {
            blocks.iter().map(|block| coloured(block.symbol, style)).collect::<String>()
        };
        let lines = self.blocks.chunks(LINE).map(|line| {
            let groups: Vec<_> = line.chunks(GROUP).map(group).collect();
            format!("{:width$}  {}", start(&line[0]), groups.join(" "))
        });
        let each =
            match self.blocks.first().and_then(|block| block.cidr.parse::<ipnet::IpNet>().ok()) {
                Some(net) if net.prefix_len() < net.max_prefix_len() => {
                    format!("a /{}", net.prefix_len())
                }
                _ => "one address".to_owned(),
            };
        let lines = lines.collect::<Vec<_>>().join("\n");
        format!("{}: each character is {each}\n\n{lines}\n\n{LEGEND}", escape(&self.cidr))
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
