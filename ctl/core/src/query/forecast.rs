//! When a pool will be full.

use quorate_proto::v1::{self, PoolHour};

use crate::view::parts::range_name;

/// An hour in milliseconds.
pub const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// When a pool or one of its ranges will be full, with the name of that range.
pub fn first_full(trend: &v1::GetPoolTrendResponse, now_ms: u64) -> Option<(u64, Option<String>)> {
    let ranges =
        trend.ranges.iter().filter_map(|v1::RangeTrend { network, first, last, hours }| {
            Some((full_at(hours, now_ms)?, Some(range_name(network, first, last))))
        });
    full_at(&trend.hours, now_ms).map(|at| (at, None)).into_iter().chain(ranges).min()
}

/// When a pool will be full, if that is within a year. `hours` are oldest first, and must begin at least a day ago.
///
/// The growth is the lower of that in two periods of up to three days: one large rollout is not a trend. Whole days
/// are compared if there are enough, so that the daily rhythm cancels out.
fn full_at(hours: &[PoolHour], now_ms: u64) -> Option<u64> {
    let (first, last) = (hours.first()?, hours.last()?);
    let room = last.capacity.saturating_sub(last.allocated);
    if room == 0 {
        return Some(now_ms);
    }
    let known = now_ms.saturating_sub(first.wall_ms);
    let period = [3 * DAY_MS, 2 * DAY_MS, DAY_MS, DAY_MS / 2]
        .into_iter()
        .find(|period| 2 * period <= known)?;
    let before =
        |ms| hours.iter().rfind(|hour| hour.wall_ms <= now_ms - ms).map(|hour| hour.allocated);
    let (start, middle) = (before(2 * period)?, before(period)?);
    let growth = middle.checked_sub(start)?.min(last.allocated.checked_sub(middle)?);
    let left_ms = room.checked_mul(period)?.checked_div(growth)?;
    now_ms.checked_add(left_ms).filter(|_| left_ms <= 365 * DAY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Days until a pool is full, from its counts at these hours. It is the last of them now.
    fn days(capacity: u64, counts: impl IntoIterator<Item = (u64, u64)>) -> Option<u64> {
        let hour = |(hour, allocated)| PoolHour {
            wall_ms: hour * HOUR_MS,
            allocated,
            capacity,
            ..PoolHour::default()
        };
        let hours: Vec<_> = counts.into_iter().map(hour).collect();
        let now_ms = hours.last().map_or(0, |last| last.wall_ms);
        full_at(&hours, now_ms).map(|at| (at - now_ms) / DAY_MS)
    }

    #[test]
    fn a_range_that_fills_first_gives_the_forecast() {
        let hours = |capacity| {
            let hour = |hour| PoolHour {
                wall_ms: hour * HOUR_MS,
                allocated: hour,
                capacity,
                ..PoolHour::default()
            };
            (0..=240).map(hour).collect()
        };
        let range = |network: &str, capacity| v1::RangeTrend {
            network: network.into(),
            first: "a".into(),
            last: "b".into(),
            hours: hours(capacity),
        };
        let ranges = vec![range("wide", 480), range("narrow", 264)];
        let trend = v1::GetPoolTrendResponse { hours: hours(960), ranges, ..Default::default() };
        assert_eq!(
            first_full(&trend, 10 * DAY_MS),
            Some((11 * DAY_MS, Some("a-b of network narrow".into())))
        );
    }

    #[test]
    fn only_steady_growth_gives_a_forecast() {
        let steady = |hours| (0..=hours).map(|hour| (hour, hour));
        assert_eq!(days(480, steady(240)), Some(10));
        assert_eq!(days(480, steady(24)), Some(19));
        assert_eq!(days(480, steady(23)), None, "too short");
        assert_eq!(days(u64::MAX, steady(240)), None, "too far");
        assert_eq!(days(480, [(0, 10), (239, 400), (240, 401)]), None, "one rollout");
        assert_eq!(days(480, (0..140).map(|hour| (hour, hour % 24 * 20))), None, "a daily rhythm");
        assert_eq!(days(480, [(0, 300), (72, 200), (144, 100)]), None);
        assert_eq!((days(480, [(0, 480)]), days(480, [])), (Some(0), None));
    }
}
