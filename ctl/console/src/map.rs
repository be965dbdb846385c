//! The map of a pool: a cell for each address, or for each block of addresses.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::iter::successors;
use std::net::IpAddr;

use ipnet::IpNet;
use maud::{Html, html};
use quorate_ctl_core::time;
use quorate_proto::v1;
use quorate_text::words::counted;

use crate::chart::Shares;
use crate::link::{self, Query};
use crate::parts::{Text, count, pod_name};

/// Each zoom adds this many bits to the prefix.
const ZOOM: u8 = 10;
/// Most cells of a map.
pub(crate) const CELLS: u32 = 1 << ZOOM;
/// The closest zoom still shows this many bits.
const CLOSEST: u8 = 8;
/// The last one is only for a parent.
const COLOURS: [&str; 6] = ["state", "cluster", "node", "namespace", "age", "subnet"];
/// Number of nodes or namespaces with a colour of their own.
const NAMED: usize = 12;
/// Ages in milliseconds up to which a colour is used.
const AGES: [(u64, &str); 5] = [
    (600_000, "under 10 minutes"),
    (3_600_000, "under an hour"),
    (86_400_000, "under a day"),
    (604_800_000, "under a week"),
    (u64::MAX, "older"),
];

/// Gives each cell a class.
struct Palette<'a> {
    colour: &'a str,
    at_ms: u64,
    /// The nodes or namespaces with the most cells.
    names: Vec<&'a str>,
}

impl<'a> Palette<'a> {
    fn new(colour: &'a str, blocks: &'a [v1::Block], at_ms: u64) -> Palette<'a> {
        let mut palette = Palette { colour, at_ms, names: Vec::new() };
        let mut cells: BTreeMap<&str, usize> = BTreeMap::new();
        for name in blocks.iter().filter_map(|block| palette.name_of(block)) {
            *cells.entry(name).or_default() += 1;
        }
        palette.names = cells.keys().copied().collect();
        palette.names.sort_by_key(|name| Reverse(cells.get(name)));
        palette.names.truncate(NAMED);
        // By name, so that colours stay while the counts change.
        palette.names.sort_unstable();
        palette
    }

    fn name_of(&self, block: &'a v1::Block) -> Option<&'a str> {
        let sample = block.sample.as_ref()?;
        let name = match self.colour {
            "cluster" => &sample.attachment.as_ref()?.node.as_ref()?.cluster,
            "node" => &sample.attachment.as_ref()?.node.as_ref()?.name,
            "namespace" => &sample.pod.as_ref()?.namespace,
            _ => return None,
        };
        Some(name.as_str()).filter(|name| !name.is_empty())
    }

    /// The class of a cell, and its line of the legend.
    fn of(&self, block: &'a v1::Block) -> (String, &'a str) {
        let shares = shares_of(block);
        let plain = |class: &str, meaning| (class.to_owned(), meaning);
        match (self.colour, shares) {
            ("subnet", _) if block.subnets > 0 || shares.capacity > 0 => of_subnet(block),
            (_, Shares { capacity: 0, outside: 0, .. }) => plain("withheld", "never assigned"),
            ("state", Shares { outside: 1.., .. }) => {
                plain("outside", "in use outside the pool's range")
            }
            ("state", Shares { used: used @ 1.., capacity, .. }) => {
                match used * 2 / capacity.max(1) {
                    0 => plain("used-few", "less than half in use"),
                    1 => plain("used-most", "half or more in use"),
                    _ => plain("used", "in use"),
                }
            }
            ("state", Shares { resting: 1.., .. }) => plain("resting", "cooling"),
            ("state", Shares { reserved: 1.., .. }) => plain("reserved", "reserved"),
            ("state", _) => plain("free", "free"),
            (_, Shares { used: 0, outside: 0, .. }) => plain("free", "not in use"),
            ("age", _) => {
                let since = block.sample.as_ref().map(|sample| sample.wall_ms).filter(|ms| *ms > 0);
                let age = since.and_then(|since| {
                    AGES.iter()
                        .zip(0..)
                        .find(|((most, _), _)| self.at_ms.saturating_sub(since) <= *most)
                });
                age.map_or_else(
                    || plain("other", "age unknown"),
                    |((_, meaning), i)| (format!("age{i}"), *meaning),
                )
            }
            _ => {
                let named =
                    self.names.iter().zip(0..).find(|(name, _)| self.name_of(block) == Some(name));
                named.map_or_else(
                    || plain("other", "others"),
                    |(name, i)| (format!("c{i:x}"), *name),
                )
            }
        }
    }
}

/// Colours follow each other by address, so that neighbours differ however many subnets there are.
fn of_subnet(block: &v1::Block) -> (String, &'static str) {
    match (block.subnets, block.subnet.parse::<IpNet>().ok(), &block.node) {
        (0, ..) => ("free".to_owned(), "no subnet"),
        (_, None, _) => ("used".to_owned(), "has subnets: zoom in to see them"),
        (.., None) => ("outside".to_owned(), "a subnet without a node"),
        (_, Some(subnet), Some(_)) => {
            let number = match subnet.addr() {
                IpAddr::V4(address) => address.to_bits().into(),
                IpAddr::V6(address) => address.to_bits(),
            };
            let position =
                number.checked_shr((subnet.max_prefix_len() - subnet.prefix_len()).into());
            (
                format!("c{:x}", position.unwrap_or(0) % NAMED as u128),
                "the subnet of a node; point at it to see which",
            )
        }
    }
}

fn shares_of(block: &v1::Block) -> Shares {
    block.usage.as_ref().map(Shares::from).unwrap_or_default()
}

/// The map with its controls. `pool` is the whole network.
pub(crate) fn draw(
    query: &Query,
    (pool, is_parent): (IpNet, bool),
    map: &v1::MapPoolResponse,
    at_ms: Option<u64>,
    slider: &Html,
) -> Html {
    let (shown, blocks) = (map.cidr.parse().unwrap_or(pool), &map.blocks);
    let colours = &COLOURS[..COLOURS.len() - usize::from(!is_parent)];
    let colour =
        Some(query.get("colour")).filter(|colour| colours.contains(colour)).unwrap_or("state");
    let palette = Palette::new(colour, blocks, at_ms.unwrap_or_else(time::now_ms));
    let legend: BTreeMap<_, _> = blocks.iter().map(|block| palette.of(block)).collect();
    let mut legend = Vec::from_iter(legend);
    legend.dedup_by_key(|(_, meaning)| *meaning);
    let bits = (shown.max_prefix_len() - shown.prefix_len()).saturating_sub(ZOOM);
    let columns = if blocks.len() > 256 { 32 } else { 16 };
    let used: u128 = blocks.iter().map(shares_of).map(|shares| shares.used + shares.outside).sum();
    let first_used =
        blocks.iter().find_map(|block| block.sample.as_ref()?.address.parse::<IpAddr>().ok());
    let levels = successors(Some(pool), |level| {
        Some(around(shown, level.prefix_len().saturating_add(ZOOM)))
            .filter(|next| next.prefix_len() > level.prefix_len())
    });
    html! {
        div.controls {
            nav.zoom.mono aria-label="Zoom" {
                @for level in levels.filter(|level| level.prefix_len() < shown.prefix_len()) {
                    a href=(query.with("cidr", &level.to_string())) { (level) } " › "
                }
                b { (shown) }
            }
            nav.choice aria-label="Colour by" {
                @for &colour in colours { a href=(query.with("colour", colour)) aria-current=[(colour == palette.colour).then_some("true")] { (colour) } }
            }
        }
        (slider)
        p.muted {
            b #in-use { (count(used)) } " in use" @if let Some(at_ms) = at_ms { " at " b.warning { (time::local(at_ms)) } } ". "
            @if bits == 0 { "Each cell is one address." } @else {
                "Each cell is " (count(1_u128 << bits)) " addresses"
                @if !["state", "subnet"].contains(&colour) { ", in the colour of one of them" } ": click to zoom. "
                @if let Some(first) = first_used.filter(|_| bits > ZOOM) {
                    a href=(query.with("cidr", &around(first.into(), u8::MAX).to_string())) { b { "Go to the first in use" } } "."
                }
            }
            @if at_ms.is_some_and(|ms| ms < map.log_begins_wall_ms) { " That is before the first change that is recorded." }
            @if at_ms.is_some() { " Reservations and settings are those of today; an address that was in cool-down looks free." }
        }
        div #map data-columns=(columns) {
            @for (i, block) in blocks.iter().enumerate() {
                @if i % columns == 0 { span { (Text(block.cidr.split('/').next().unwrap_or_default())) } }
                // One stop for the Tab key; the arrow keys move within the map.
                a class=(palette.of(block).0) href=(target(query, block)) title=(Text(&description(block, bits == 0)))
                    tabindex=(if i == 0 { 0 } else { -1 }) {}
            }
        }
        p #pointed .mono {}
        ul.legend { @for (class, meaning) in legend { li { i class=(class) {} (Text(meaning)) } } }
    }
}

/// The network of that length around another one, but not smaller than the closest zoom.
fn around(inner: IpNet, length: u8) -> IpNet {
    IpNet::new(inner.addr(), length.min(inner.max_prefix_len() - CLOSEST)).unwrap_or(inner).trunc()
}

fn target(query: &Query, block: &v1::Block) -> String {
    let block: IpNet = block.cidr.parse().unwrap_or_default();
    if block.prefix_len() == block.max_prefix_len() {
        link::to(
            "address",
            [
                ("space", query.space()),
                ("address", &block.addr().to_string()),
                ("at", query.get("at")),
            ],
        )
    } else {
        query.with("cidr", &around(block, block.prefix_len()).to_string())
    }
}

fn description(block: &v1::Block, is_one: bool) -> String {
    let shares = shares_of(block);
    let parts = shares
        .parts()
        .into_iter()
        .chain([("", "in use outside", shares.outside)])
        .filter(|(.., size)| *size > 0);
    let parts = parts.map(
        |(_, name, size)| if is_one { name.to_owned() } else { format!("{} {name}", count(size)) },
    );
    let state = parts
        .reduce(|all, next| format!("{all}, {next}"))
        .unwrap_or_else(|| "never assigned".to_owned());
    let subnet = match (&block.node, block.subnets) {
        (_, 0) => String::new(),
        (Some(node), _) => format!("; subnet {} of {}", block.subnet, node.name),
        (None, subnets) => format!("; {}", counted(subnets, "subnet")),
    };
    if !is_one {
        return format!("{}: {state}{subnet}", block.cidr);
    }
    let owner = block.sample.as_ref().and_then(|sample| {
        let node = sample.attachment.as_ref()?.node.as_ref()?;
        Some(format!("{} on {}", pod_name(sample.pod.as_ref())?, node.name))
    });
    format!(
        "{}: {}{subnet}",
        block.cidr.split('/').next().unwrap_or_default(),
        owner.unwrap_or(state)
    )
}
