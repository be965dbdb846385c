//! `quoratectl pool map`

use clap::Args;
use ipnet::IpNet;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::{output, parse};
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

use super::stored::PoolName;
use crate::verb::Verb;

/// Draw which parts of a pool are in use
///
/// Each character stands for a block of addresses. Zoom in with --cidr, down to single addresses. -o json has
/// the numbers of each block.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool map prod --cidr 10.20.4.0/24")]
pub(crate) struct Map {
    #[command(flatten)]
    pool: PoolName,
    /// Draw only this part of the pool's network
    #[arg(long, value_parser = parse::cidr)]
    cidr: Option<IpNet>,
    /// Most blocks, up to 4096; rounded down to a power of two
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=4096))]
    blocks: u32,
}

impl Verb for Map {
    const CAN_BE_STALE: bool = true;

    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let Map { pool: PoolName { name, space }, cidr, blocks } = self;
        let request = v1::MapPoolRequest {
            space: space.clone(),
            name: name.clone(),
            cidr: cidr.map(|cidr| cidr.to_string()).unwrap_or_default(),
            blocks,
            consistency: session.consistency,
            ..Default::default()
        };
        let map = session.client.map_pool(request, session.budget()).await;
        let map = map.map_err(Error::call(format!("pool {name} was not drawn")))?;
        output::write(session.output, &PoolMap::new(space, name, map))
    }
}

/// Blocks in a line, which leaves room for the longest address.
const LINE: usize = 32;
/// Blocks between two blanks.
const GROUP: usize = 8;
const LEGEND: &str = "# in use   1-9 tenths in use   ~ cooling   R reserved   . free
x never assigned   ! in use, but will not be assigned again";

/// A pool's network, or a part of it, in blocks of equal size.
#[derive(Debug, Serialize)]
pub(crate) struct PoolMap {
    space: String,
    name: String,
    cidr: String,
    blocks: Vec<Block>,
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
        let each = match self.blocks.first().and_then(|block| block.cidr.parse::<IpNet>().ok()) {
            Some(net) if net.prefix_len() < net.max_prefix_len() => {
                format!("a /{}", net.prefix_len())
            }
            _ => "one address".to_owned(),
        };
        let lines = lines.collect::<Vec<_>>().join("\n");
        format!("{}: each character is {each}\n\n{lines}\n\n{LEGEND}", escape(&self.cidr))
    }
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
