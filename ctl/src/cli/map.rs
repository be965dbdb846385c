//! `quoratectl pool map` and `quoratectl pool trend`.

use clap::Args;
use ipnet::IpNet;

use super::parse;
use crate::time;

/// Draw which parts of a pool are in use
///
/// Each character stands for a block of addresses. Zoom in with --cidr, down to single addresses. -o json has
/// the numbers of each block.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool map prod --cidr 10.20.4.0/24")]
pub(crate) struct MapArgs {
    /// Name of the pool
    pub(crate) name: String,
    /// Address space of the pool
    #[arg(long, default_value = "default")]
    pub(crate) space: String,
    /// Draw only this part of the pool's network
    #[arg(long, value_parser = parse::cidr)]
    pub(crate) cidr: Option<IpNet>,
    /// Most blocks, up to 4096; rounded down to a power of two
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub(crate) blocks: u32,
}

/// Show how a pool has filled, and when it will be full
///
/// There is a line for each hour in which the pool changed, for up to 90 days. The forecast continues the
/// growth of the last six days, and needs the counts of at least one day.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl pool trend prod --since 30d")]
pub(crate) struct TrendArgs {
    /// Name of the pool
    pub(crate) name: String,
    /// Address space of the pool
    #[arg(long, default_value = "default")]
    pub(crate) space: String,
    /// Not before this time, such as '2026-12-21 14:03' (local time) or 2h (ago)
    #[arg(long, value_name = "TIME", value_parser = time::parse, default_value = "2d")]
    pub(crate) since: u64,
}
