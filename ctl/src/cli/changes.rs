//! `quoratectl history`, `audit` and `watch`.

use std::net::IpAddr;

use clap::{Args, ValueEnum};
use quorate_proto::v1::{self, EventKind};

use super::parse;
use crate::time;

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
    #[arg(long, value_name = "[CLUSTER/]NODE", value_parser = parse::any_node)]
    node: Option<v1::Node>,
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

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Kind {
    /// A pod got an address
    Allocated,
    /// A pod lost an address, in whatever way
    Released,
    /// An ADD was refused
    Refused,
    /// A call of an operator
    Operation,
}

impl Kind {
    pub(crate) fn events(self) -> &'static [EventKind] {
        use EventKind::{Aborted, Allocated, Collected, Lost, Released, Retired, TakenOver};
        match self {
            Kind::Allocated => &[Allocated],
            Kind::Released => &[Released, Aborted, TakenOver, Collected, Retired, Lost],
            Kind::Refused => &[EventKind::Refused],
            Kind::Operation => &[EventKind::Operation],
        }
    }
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
            node: filter.node,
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

/// A part of the log of changes.
#[derive(Debug, Args)]
pub(crate) struct Period {
    /// Not before this time, such as '2026-12-21 14:03' (local time) or 2h (ago)
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    pub(crate) since: Option<u64>,
    /// Not after this time
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    pub(crate) until: Option<u64>,
    /// Most changes to show; 0 for all
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub(crate) limit: usize,
    /// Go on where the last call stopped: it has printed this token
    #[arg(long = "continue", value_name = "TOKEN")]
    pub(crate) token: Option<String>,
}

/// Show allocations, releases and refused ADDs of the past
///
/// The newest change comes first. The log of changes is limited by size and age; a note says where it begins if
/// you reach its end.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl history --pod shop/web-0 --since 2d")]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    pub(crate) filter: ChangeFilter,
    #[command(flatten)]
    pub(crate) period: Period,
}

/// Show who changed what, and with which result
///
/// The newest call comes first. -o wide shows the arguments in full, and the address of the caller.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl audit --since 7d")]
pub(crate) struct AuditArgs {
    /// Only calls about this pool
    #[arg(long, value_name = "NAME")]
    pub(crate) pool: Option<String>,
    #[command(flatten)]
    pub(crate) period: Period,
}

/// Show changes as they happen
///
/// After a change of leader it goes on by itself, and misses nothing. With -o json, each change is one line.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl watch --pool blue")]
pub(crate) struct WatchArgs {
    #[command(flatten)]
    pub(crate) filter: ChangeFilter,
    /// Begin after this revision, such as 4711.0; 0 for the whole log [default: now]
    #[arg(long, value_name = "REVISION", value_parser = parse::revision)]
    pub(crate) after: Option<v1::Revision>,
    /// Refuse unless the cluster has this incarnation (see cluster status). After a restore it has another one, and uses
    /// revisions again
    #[arg(long, value_name = "ID")]
    pub(crate) incarnation: Option<String>,
    /// End after this many changes, and the others of the same revision
    #[arg(long, value_name = "N")]
    pub(crate) limit: Option<std::num::NonZeroUsize>,
}
