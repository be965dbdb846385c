//! The bar and the trend of a pool, as SVG.

use maud::{Html, html};
use quorate_ctl_core::query::forecast::first_full;
use quorate_ctl_core::time;
use quorate_ctl_core::view::parts::range_name;
use quorate_proto::v1;
use quorate_text::duration::roughly;

use crate::parts::{Text, count};

/// How far a trend looks back.
const SHOWN_MS: u64 = 14 * 86_400_000;
const HOUR_MS: u64 = 3_600_000;

/// The addresses of a pool or a block.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Shares {
    pub(super) capacity: u128,
    pub(super) used: u128,
    pub(super) resting: u128,
    pub(super) reserved: u128,
    pub(super) free: u128,
    pub(super) outside: u128,
}

impl From<&v1::PoolUsage> for Shares {
    fn from(usage: &v1::PoolUsage) -> Shares {
        let [capacity, reserved, free] =
            [&usage.capacity, &usage.reserved, &usage.free].map(|text| text.parse().unwrap_or(0));
        let [used, resting, outside] =
            [usage.allocated, usage.resting, usage.outside].map(u128::from);
        Shares { capacity, used, resting, reserved, free, outside }
    }
}

impl Shares {
    pub(super) fn of(pool: &v1::PoolStatus) -> Shares {
        pool.usage.as_ref().map(Shares::from).unwrap_or_default()
    }

    /// The addresses of two pools together.
    pub(super) fn plus(self, other: Shares) -> Shares {
        let sum = |part: fn(Shares) -> u128| part(self).saturating_add(part(other));
        Shares {
            capacity: sum(|it| it.capacity),
            used: sum(|it| it.used),
            resting: sum(|it| it.resting),
            reserved: sum(|it| it.reserved),
            free: sum(|it| it.free),
            outside: sum(|it| it.outside),
        }
    }

    /// Class, name and size of each part of the capacity.
    pub(super) fn parts(&self) -> [(&'static str, &'static str, u128); 4] {
        [
            ("used", "in use", self.used),
            ("resting", "cooling", self.resting),
            ("reserved", "reserved", self.reserved),
            ("free", "free", self.free),
        ]
    }

    /// The share that is in use or reserved.
    pub(super) fn percent_taken(&self) -> String {
        let taken = self.used.saturating_add(self.reserved);
        match taken
            .checked_mul(100)
            .map_or(taken / (self.capacity / 100).max(1), |it| it / self.capacity.max(1))
        {
            0 if taken > 0 => "<1%".to_owned(),
            percent => format!("{percent}%"),
        }
    }

    /// The bar, with its numbers below.
    pub(super) fn bar(&self) -> Html {
        let parts = self.parts().into_iter().filter(|(.., size)| *size > 0).scan(0.0, |left, (class, _, size)| {
            // A few addresses of a large pool must be visible too.
            let width = (size as f64 * 100.0 / self.capacity.max(1) as f64).max(0.4);
            *left += width;
            Some(html! { rect class=(class) x=(percent(*left - width)) width=(percent(width)) height="100%" {} })
        });
        html! {
            svg.bar aria-hidden="true" { @for part in parts { (part) } }
            ul.legend {
                @for (class, name, size) in self.parts() { li { i class=(class) {} b { (count(size)) } " " (name) } }
                @if self.outside > 0 { li { i.outside {} b { (count(self.outside)) } " in use outside its range" } }
            }
        }
    }
}

pub(crate) fn percent(value: f64) -> String {
    format!("{value:.2}%")
}

/// The first ranges of a pool, each with its bar.
pub(crate) fn ranges(pool: &v1::PoolStatus, most: usize) -> Html {
    html! {
        @for v1::RangeStatus { network, first, last, usage } in pool.ranges.iter().take(most) {
            @let shares = usage.as_ref().map(Shares::from).unwrap_or_default();
            p.range { (Text(&range_name(network, first, last))) ": " b { (shares.percent_taken()) } }
            (shares.bar())
        }
    }
}

/// The addresses in use over the last days, and the day on which the pool or a range of it will be full.
pub(crate) fn trend(trend: &v1::GetPoolTrendResponse) -> Html {
    let (hours, now_ms) = (&trend.hours, time::now_ms());
    let (Some(first), Some(last)) = (hours.first(), hours.last()) else {
        return html! { p.forecast.muted { "No trend is recorded" } };
    };
    let start_ms =
        first.wall_ms.max(now_ms.saturating_sub(SHOWN_MS)).min(now_ms.saturating_sub(HOUR_MS));
    let shown = &hours[hours.partition_point(|hour| hour.wall_ms <= start_ms).saturating_sub(1)..];
    let most = shown.iter().map(|hour| hour.allocated).max().unwrap_or(0).max(1);
    let has_ceiling = last.capacity / 4 <= most;
    let top = if has_ceiling { last.capacity.max(most) as f64 } else { most as f64 * 1.25 };
    let x = |ms: u64| {
        (ms.clamp(start_ms, now_ms) - start_ms) as f64 * 100.0 / (now_ms - start_ms) as f64
    };
    let y = |count: u64| 98.0 - (count as f64 / top).min(1.0) * 94.0;
    // A count holds until the next hour that has one.
    let steps: String = shown
        .iter()
        .map(|hour| format!("H{:.2}V{:.2}", x(hour.wall_ms), y(hour.allocated)))
        .collect();
    let oldest = shown.first().unwrap_or(last);
    // A count is that at the end of its hour.
    let at_first = match oldest.wall_ms < start_ms {
        true => oldest.allocated,
        false => {
            oldest.allocated.saturating_add(oldest.releases).saturating_sub(oldest.allocations)
        }
    };
    let line = format!("M0 {:.2}{steps}H100", y(at_first));
    let full = |range: &Option<String>| if range.is_some() { "A range is full" } else { "Full" };
    let span = roughly(now_ms - start_ms);
    html! {
        svg.trend viewBox="0 0 100 100" preserveAspectRatio="none" role="img" {
            title { "Addresses in use in the last " (span) @if has_ceiling { ". The dotted line is the capacity" } }
            path.area d={ (line) "V100H0Z" } {}
            path.line d=(line) {}
            @if has_ceiling { path.ceiling d=(format!("M0 {:.2}H100", y(last.capacity))) {} }
        }
        p.forecast {
            span.muted { (count(at_first)) " → " (count(last.allocated)) " in " (span) }
            @match first_full(trend, now_ms) {
                Some((at, range)) if at <= now_ms => b.critical title=[&range] { (full(&range)) " now" },
                Some((at, range)) => b.warning[at - now_ms < SHOWN_MS] title=[&range] {
                    (full(&range)) " on " (time::local(at).split(' ').next().unwrap_or_default())
                },
                None if now_ms - start_ms < 24 * HOUR_MS => span.muted { "A forecast needs one day" },
                None => span.muted { "Not full soon" },
            }
        }
    }
}
