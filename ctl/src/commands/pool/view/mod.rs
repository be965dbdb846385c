//! Pools.

mod holder;
mod range;
mod settings;
mod usage;

use quorate_ctl_core::output::{Cell, Column, List, Output, Row};
use quorate_ctl_core::time;
use quorate_ctl_core::view::FileVersion;
use quorate_ctl_core::view::parts::{Revision, shown, some};
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, fields};
use quorate_text::words::escape;
use serde::Serialize;

use range::Range;
use usage::Usage;

pub(crate) use holder::PoolHolder;
pub(crate) use settings::Settings;
pub(super) use usage::short;

/// A pool, with its settings and how full it is. `quoratectl apply` must know each of its keys.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Pool {
    #[serde(flatten)]
    settings: Settings,
    /// Whether the cluster has created the pool: for an inline range, or as the subnet of a node.
    inline: bool,
    #[serde(flatten)]
    usage: Usage,
    /// The fullest first. Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ranges: Vec<Range>,
    /// Only of a pool with `perNode`.
    #[serde(skip_serializing_if = "Option::is_none")]
    subnets: Option<SubnetCounts>,
    #[serde(skip)]
    is_subnet: bool,
    created: Option<Revision>,
    updated: Option<Revision>,
    changed_at: Option<String>,
    changed_by: Option<String>,
    #[serde(skip)]
    changed_ms: u64,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct SubnetCounts {
    capacity: u64,
    assigned: u64,
}

impl SubnetCounts {
    fn text(self) -> String {
        format!("{} of {}", self.assigned, short(&self.capacity.to_string()))
    }
}

impl From<v1::PoolStatus> for Pool {
    fn from(status: v1::PoolStatus) -> Pool {
        Pool {
            usage: Usage::from(&status),
            settings: status.spec.unwrap_or_default().into(),
            inline: status.inline,
            subnets: status
                .subnets
                .map(|it| SubnetCounts { capacity: it.capacity, assigned: it.assigned }),
            is_subnet: status.is_subnet,
            ranges: status.ranges.into_iter().map(Range::from).collect(),
            created: status.created.map(Revision::from),
            updated: status.updated.map(Revision::from),
            changed_at: time::rfc3339(status.changed_wall_ms),
            changed_by: some(status.changed_by),
            changed_ms: status.changed_wall_ms,
        }
    }
}

fn optional(value: Option<impl ToString>) -> Cell {
    Cell::Whole(value.map(|value| value.to_string()).unwrap_or_default())
}

impl Row for Pool {
    const KEY: &'static str = "pools";
    const EMPTY: &'static str = "no pools";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("SPACE", |pool| Cell::Name(pool.settings.space.clone())),
        Column::new("NAME", |pool| Cell::Name(pool.name())),
        Column::new("CIDR", |pool: &Self| Cell::whole(&pool.settings.cidr)).optional(),
        Column::narrow("GROUP", |pool: &Self| Cell::Name(pool.group())).optional(),
        Column::narrow("ONLY FOR", |pool: &Self| Cell::Text(pool.settings.placement.limits()))
            .optional(),
        Column::narrow("SUBNETS", |pool: &Self| optional(pool.subnets.map(SubnetCounts::text)))
            .optional(),
        Column::narrow("CAPACITY", |pool: &Self| Cell::Whole(short(&pool.usage.capacity_text)))
            .optional(),
        Column::wide("CAPACITY", |pool| Cell::whole(&pool.usage.capacity_text)),
        Column::new("ALLOCATED", |pool| Cell::whole(pool.usage.allocated)),
        Column::new("COOLING", |pool: &Pool| Cell::whole(pool.usage.resting)).in_csv_as("resting"),
        Column::narrow("RESERVED", |pool| Cell::whole(short(&pool.usage.reserved_text))),
        Column::wide("RESERVED", |pool| Cell::whole(&pool.usage.reserved_text)),
        Column::narrow("FREE", |pool| Cell::whole(short(&pool.usage.free_text))),
        Column::wide("FREE", |pool| Cell::whole(&pool.usage.free_text)),
        Column::narrow("USE", |pool| {
            if pool.settings.disabled {
                Cell::whole("off")
            } else {
                Cell::Whole(pool.usage.share())
            }
        }),
        Column::narrow("FULLEST RANGE", |pool| {
            Cell::Name(pool.ranges.first().map(Range::brief).unwrap_or_default())
        }),
        Column::wide("USED PERCENT", |pool| optional(pool.usage.used_percent)),
        Column::new("OUTSIDE", |pool| Cell::whole(pool.usage.outside)),
        Column::wide("DISABLED", |pool| Cell::whole(pool.settings.disabled)),
        Column::wide("GATEWAY", |pool| optional(pool.settings.gateway.as_ref())),
        Column::wide("ORDER", |pool| Cell::whole(pool.settings.order)),
        Column::wide("CHANGED", |pool| Cell::Time(pool.changed_ms)),
        Column::wide("CHANGED BY", |pool| optional(pool.changed_by.as_ref())),
        Column::wide("FULLEST RANGE", |pool| optional(pool.ranges.first().map(Range::name))),
        Column::wide("RANGE TAKEN PERCENT", |pool| {
            optional(pool.ranges.first().map(Range::taken_percent))
        }),
        Column::wide("GROUP", |pool| Cell::Name(pool.group())),
        Column::wide("ONLY FOR", |pool| Cell::Text(pool.settings.placement.limits())),
        Column::wide("SUBNETS", |pool| optional(pool.subnets.map(|it| it.assigned))),
    ];

    fn name(&self) -> String {
        self.settings.name.clone()
    }
}

impl Pool {
    fn group(&self) -> String {
        self.settings.placement.group.clone().unwrap_or_default()
    }

    /// Its settings for people. Of a placement, only what is set.
    fn rows(&self) -> impl Iterator<Item = (&'static str, String)> {
        let own = self.settings.rows_of_every_pool().into_iter().map(|(name, text)| {
            let is_unset =
                name == "Cool-down" || text == "-" && ["Routes", "Name servers"].contains(&name);
            (
                name,
                if self.is_subnet && is_unset {
                    format!("as in pool {}", escape(&self.group()))
                } else {
                    text
                },
            )
        });
        let placement =
            self.settings.placement.rows().into_iter().filter(|(_, text)| !text.is_empty());
        let subnets = self.subnets.map(|counts| ("Subnets", counts.text()));
        own.chain(placement.map(|(name, text)| (name, escape(&text)))).chain(subnets)
    }

    /// The list for these pools. To fit a terminal, its table has no columns that say nothing.
    pub(crate) fn list(output: Output, pools: &[Pool]) -> List<Pool> {
        let any = |has: fn(&Pool) -> bool| pools.iter().any(has);
        let has_spaces = any(|pool| pool.settings.space != DEFAULT_SPACE);
        let has_resting = any(|pool| pool.usage.resting > 0);
        let has_reserved = any(|pool| pool.usage.reserved > 0);
        List::new(output)
            .column_if("SPACE", has_spaces)
            .column_if("CIDR", any(|pool| pool.settings.name != pool.settings.cidr))
            .column_if("GROUP", any(|pool| pool.settings.placement.group.is_some()))
            .column_if("ONLY FOR", any(|pool| !pool.settings.placement.limits().is_empty()))
            .column_if("SUBNETS", any(|pool| pool.subnets.is_some()))
            .column_if("COOLING", has_resting)
            .column_if("RESERVED", has_reserved)
            .column_if("FULLEST RANGE", any(|pool| !pool.ranges.is_empty()))
            .column_if("OUTSIDE", any(|pool| pool.usage.outside > 0))
    }
}

/// One pool, as a file that can be applied.
#[derive(Debug, Serialize)]
pub(crate) struct PoolFile {
    #[serde(flatten)]
    version: FileVersion,
    #[serde(flatten)]
    pool: Pool,
}

impl From<v1::PoolStatus> for PoolFile {
    fn from(status: v1::PoolStatus) -> PoolFile {
        PoolFile { version: FileVersion::CURRENT, pool: status.into() }
    }
}

impl View for PoolFile {
    fn table(&self, style: Style) -> String {
        let Pool { settings, usage, .. } = &self.pool;
        let revision =
            |revision: Option<Revision>| shown(revision.map(|it| it.to_string()).as_ref());
        let names = [("Space", escape(&settings.space)), ("Name", escape(&settings.name))];
        let origin = [
            match self.pool.is_subnet {
                true => ("Declared", (!self.pool.inline).to_string()),
                false => ("From an inline range", self.pool.inline.to_string()),
            },
            ("Created at revision", revision(self.pool.created)),
            ("Updated at revision", revision(self.pool.updated)),
            ("Changed", time::local(self.pool.changed_ms)),
            ("Changed by", shown(self.pool.changed_by.as_ref())),
        ];
        let rows = names.into_iter().chain(self.pool.rows()).chain(origin);
        let ranges =
            self.pool.ranges.iter().map(|range| ("Range", escape(&range.describe()).into()));
        fields(
            style,
            rows.map(|(name, text)| (name, Value::Plain(text))).chain(usage.rows()).chain(ranges),
        )
    }
}

/// A pool after a change. Programs and `-o wide` get all of it.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub(crate) struct PoolChanged {
    pub(crate) pool: PoolFile,
    /// What was done, such as "created".
    #[serde(skip)]
    pub(crate) verb: &'static str,
}

impl View for PoolChanged {
    fn table(&self, style: Style) -> String {
        if style.wide {
            return self.pool.table(style);
        }
        let Pool { settings: Settings { space, name, cidr, .. }, usage, .. } = &self.pool.pool;
        let (used, capacity) = (usage.allocated, short(&usage.capacity_text));
        let verb = self.verb;
        escape(&format!(
            "pool {space}:{name} {verb}: {cidr}, {used} of {capacity} addresses in use"
        ))
    }
}
