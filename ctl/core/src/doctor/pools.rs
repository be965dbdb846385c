//! Checks of the pools, and of the ADDs that were refused.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::reason::ADDRESS_ANSWERS;
use quorate_text::duration::roughly;

use super::diagnosis::Check;
use super::diagnosis::Severity::{Note, Warning};
use super::survey::{MAX_REFUSALS, RECENT_MS, Survey, name, share_taken, shares};
use crate::query;
use crate::query::forecast::first_full;

const NEARLY_FULL: f64 = 0.9;
const DAY_MS: u64 = 86_400_000;

/// The pools of which whereabouts has given an address outside a handover within a day.
fn used_by_whereabouts(survey: &Survey) -> impl Iterator<Item = String> {
    let found = survey.pools.iter().flatten().filter(|pool| pool.foreign_wall_ms != 0);
    found.filter_map(|pool| {
        let age_ms = survey.now_ms.saturating_sub(pool.foreign_wall_ms);
        (age_ms < DAY_MS).then(|| format!("{}: last found {} ago", name(pool), roughly(age_ms)))
    })
}

pub(super) fn room(survey: &Survey) -> Check {
    const FILLING: &str = "docs/operate/alerts.md#quoratepoolfillingup";
    const TAKEOVER: &str = "docs/operate/takeover.md#if-it-stops";
    let percent = |share: f64| format!("{}%", (share * 100.0).floor());
    let pools = || survey.pools.iter().flatten();
    let full = pools().flat_map(shares).filter(|(_, share)| *share > NEARLY_FULL);
    let full = full.map(|(name, share)| format!("{name}: {} used or reserved", percent(share)));
    let filling = |within: std::ops::Range<u64>| {
        survey.trends.iter().filter_map(move |(name, trend)| {
            let (at, range) = first_full(trend, survey.now_ms)?;
            let (left, range) =
                (at.saturating_sub(survey.now_ms), range.map(|range| format!(", {range}")));
            within
                .contains(&left)
                .then(|| format!("{name}{}: in about {}", range.unwrap_or_default(), roughly(left)))
        })
    };
    let summary =
        survey.pools.as_ref().map(|all| match pools().map(share_taken).reduce(f64::max) {
            Some(share) => format!("{} in all; the fullest is {} taken", all.len(), percent(share)),
            None => "none".to_owned(),
        });
    let handovers = |importing: bool| {
        let found = survey.handovers.iter().filter(move |one| one.importing == importing);
        found.map(|one| {
            let back =
                if query::is_way_back(one) { "; a way back, so go on with --back" } else { "" };
            format!("{}:{}: unchanged for {}{back}", one.space, one.cidr, roughly(one.age_ms))
        })
    };
    Check::new("pools", summary)
        .find(
            Warning,
            "whereabouts assigns addresses of these pools outside a takeover, so two pods can get the \
             same one. Run `quoratectl takeover`, or with --back to return the range. If both share a \
             subnet on purpose, reserve the part of whereabouts: this warning then ends within a day.",
            "docs/operate/diagnose.md#whereabouts-assigns-addresses-of-a-pool",
            used_by_whereabouts(survey),
        )
        .find(
            Warning,
            "Ranges assign no address until their import is complete.",
            TAKEOVER,
            handovers(true),
        )
        .find(
            Note,
            "Ranges are shared with another plugin until their takeover is finished.",
            TAKEOVER,
            handovers(false),
        )
        .find(
            Warning,
            "Pools are full or nearly full.",
            "docs/operate/pools.md#a-pool-is-full",
            full,
        )
        .find(
            Warning,
            "By their trend, pools will be full within a day.",
            FILLING,
            filling(1..DAY_MS),
        )
        .find(
            Note,
            "By their trend, pools will be full within two weeks.",
            FILLING,
            filling(DAY_MS..14 * DAY_MS),
        )
}

/// Adds the pools that ADDs have skipped. A replica remembers those from the time in which it led.
pub(super) fn add_missing(check: Check, survey: &Survey) -> Check {
    let all = survey.statuses().flat_map(|status| &status.missing_pools);
    let missing =
        BTreeSet::from_iter(all.map(|it| format!("{}, in network {}", it.pool, it.network)));
    let text = "Networks name pools that do not exist, so their pods get addresses of the next pool. Create the pool, or \
                correct the network: this warning then ends within a day.";
    check.find(Warning, text, "docs/operate/pools.md#drain-a-pool", missing)
}

pub(super) fn refusals(survey: &Survey) -> Check {
    let mut causes = BTreeMap::new();
    for event in survey.refusals.iter().flatten() {
        let reason = event.refused.as_ref().map_or("", |refused| &refused.reason);
        causes.entry((reason, event.pools.join(", "))).or_insert((0, event)).0 += 1;
    }
    // The first two came late, and no pod waits for them. The check of the probes has the third.
    causes.retain(|(reason, _), _| !["FENCED", "SUPERSEDED", ADDRESS_ANSWERS].contains(reason));
    let causes = causes.into_iter().map(|((reason, pools), (count, newest))| {
        let pod = newest.pod.as_ref().filter(|pod| !pod.name.is_empty());
        let advice =
            pod.map(|pod| format!("; `quoratectl explain {}/{}`", pod.namespace, pod.name));
        let pools = if pools.is_empty() { pools } else { format!(" in {pools}") };
        format!("{count} with {reason}{pools}{}", advice.unwrap_or_default())
    });
    let summary = survey.refusals.as_ref().map(|all| {
        let more = if all.len() == MAX_REFUSALS { " or more" } else { "" };
        format!("{}{more} in the last {}", all.len(), roughly(RECENT_MS))
    });
    Check::new("refusals", summary).find(
        Warning,
        "ADDs were refused lately.",
        "docs/operate/index.md#a-pod-gets-no-address",
        causes,
    )
}
