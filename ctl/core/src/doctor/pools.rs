//! Checks of the pools, and of the ADDs that were refused.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::reason::{ADDRESS_ANSWERS, Reason};
use quorate_proto::v1;
use quorate_text::duration::roughly;

use super::diagnosis::Check;
use super::problems;
use super::survey::{MAX_REFUSALS, RECENT_MS, Survey, name, share_taken, shares};
use crate::output::quote;
use crate::query;
use crate::query::forecast::first_full;

const NEARLY_FULL: f64 = 0.9;
const DAY_MS: u64 = 86_400_000;

/// The pools of which another plugin has given an address outside a handover within a day.
fn used_by_another_plugin(survey: &Survey) -> impl Iterator<Item = String> {
    let found = survey.pools.iter().flatten().filter(|pool| pool.foreign_wall_ms != 0);
    found.filter_map(|pool| {
        let age_ms = survey.now_ms.saturating_sub(pool.foreign_wall_ms);
        (age_ms < DAY_MS).then(|| format!("{}: last found {} ago", name(pool), roughly(age_ms)))
    })
}

pub(super) fn room(survey: &Survey) -> Check {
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
            None => "none exists yet".to_owned(),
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
        .find(&problems::OTHER_PLUGIN, used_by_another_plugin(survey))
        .find(&problems::IMPORTING, handovers(true))
        .find(&problems::TAKEOVER, handovers(false))
        .find(&problems::POOLS_FULL, full)
        .find(&problems::FULL_IN_A_DAY, filling(1..DAY_MS))
        .find(&problems::FULL_IN_TWO_WEEKS, filling(DAY_MS..14 * DAY_MS))
}

/// Adds the pools that ADDs have skipped. A replica remembers those from the time in which it led.
pub(super) fn add_missing(check: Check, survey: &Survey) -> Check {
    let all = survey.statuses().flat_map(|status| &status.missing_pools);
    let missing =
        BTreeSet::from_iter(all.map(|it| format!("{}, in network {}", it.pool, it.network)));
    check.find(&problems::MISSING_POOLS, missing)
}

pub(super) fn refusals(survey: &Survey) -> Check {
    // The first two came late, and no pod waits for them. The check of the probes has the third.
    let counts =
        |event: &&v1::Event| !["FENCED", "SUPERSEDED", ADDRESS_ANSWERS].contains(&reason_of(event));
    let needs_operator = survey.statuses().any(|status| status.recovering) && !survey.heals();
    let is_past =
        |event: &&v1::Event| !needs_operator && reason_of(event) == Reason::Recovering.as_str();
    let (past, present): (Vec<_>, Vec<_>) =
        survey.refusals.iter().flatten().filter(counts).partition(is_past);
    let newest = present.iter().find_map(|event| pod_of(event));
    let explain = newest.map(|pod| format!("quoratectl explain {}", quote(&pod)));
    let summary = format!("no pod was refused in the last {}", roughly(RECENT_MS));
    Check::new("refusals", survey.refusals.as_ref().map(|_| summary))
        .find_with_command(&problems::REFUSALS, by_cause(&present, survey), explain)
        .find(&problems::RECOVERY_REFUSALS, by_cause(&past, survey))
}

/// One line for each reason and list of pools. The newest event comes first.
fn by_cause(events: &[&v1::Event], survey: &Survey) -> Vec<String> {
    let mut causes = BTreeMap::new();
    for event in events {
        causes.entry((reason_of(event), event.pools.join(", "))).or_insert((0, event)).0 += 1;
    }
    let is_cut = survey.refusals.as_ref().is_some_and(|all| all.len() == MAX_REFUSALS);
    let more = if is_cut { " or more" } else { "" };
    let lines = causes.into_iter().map(|((reason, pools), (count, newest))| {
        let pools = if pools.is_empty() { pools } else { format!(" in {pools}") };
        let pod = pod_of(newest).map(|pod| format!(", the last for {pod}")).unwrap_or_default();
        format!("{count}{more} with {reason}{pools}{pod}")
    });
    lines.collect()
}

fn reason_of(event: &v1::Event) -> &str {
    event.refused.as_ref().map_or("", |refused| &refused.reason)
}

fn pod_of(event: &v1::Event) -> Option<String> {
    let pod = event.pod.as_ref().filter(|pod| !pod.name.is_empty())?;
    Some(format!("{}/{}", pod.namespace, pod.name))
}
