//! Checks of the nodes, by the statuses of their agents.

use quorate_proto::v1::{AgentInfo, AgentStatus};
use quorate_shim::reclaim::Keep;
use quorate_text::duration::roughly;
use quorate_text::words::counted;

use super::diagnosis::Check;
use super::problems;
use super::survey::Survey;
use crate::output::quote;
use crate::view::findings::{OUTDATED_MS, deletion_of, node_of};
use crate::view::parts::some;

/// A release that has waited this long is stuck.
const STUCK_S: u64 = 600;

/// The nodes about which `detail` has something to say.
pub(super) fn of_agents(
    survey: &Survey,
    detail: impl Fn(&AgentStatus) -> Option<String>,
) -> Vec<String> {
    let agents = survey.agents.iter().flatten();
    agents
        .filter_map(|agent| {
            Some(format!("{}: {}", node_of(agent), detail(agent.status.as_ref()?)?))
        })
        .collect()
}

/// The sum of a number over all nodes; `None` if no agent has reported.
fn total(survey: &Survey, number: impl Fn(&AgentStatus) -> u64) -> Option<u64> {
    let statuses = survey.agents.iter().flatten().filter_map(|agent| agent.status.as_ref());
    statuses.map(number).reduce(u64::saturating_add)
}

pub(super) fn agents(survey: &Survey) -> Check {
    let reports = |agent: &&AgentInfo| agent.status.is_some() && agent.age_ms < OUTDATED_MS;
    let missed =
        survey.agents.iter().flatten().filter(|agent| agent.has_addresses && !reports(agent));
    let reporting = survey.agents.iter().flatten().filter(reports).count();
    let check = match reporting + missed.clone().count() {
        _ if survey.agents.is_none() => Check::new("agents", None),
        0 => Check::unknown("agents", "none has reported yet"),
        all => Check::new("agents", Some(format!("{reporting} of {all} report"))),
    };
    let (silent, awaited): (Vec<_>, Vec<_>) = missed
        // A skipped node has a finding of its own.
        .filter(|agent| !agent.unreported)
        .partition(|agent| agent.age_ms >= OUTDATED_MS);
    let silent = silent
        .into_iter()
        .map(|agent| format!("{}: for at least {}", node_of(agent), roughly(agent.age_ms)));
    let unready = of_agents(survey, |status| {
        if status.ready && status.findings.as_ref().is_some_and(|found| found.runtime_missing) {
            return Some("it cannot reach its container runtime".to_owned());
        }
        let why =
            if status.plugin_installed { "it is not ready" } else { "the plugin is not installed" };
        (!status.ready).then(|| why.to_owned())
    });
    let lacking = of_agents(survey, |AgentStatus { replicas_known, replicas_expected, .. }| {
        (replicas_known < replicas_expected)
            .then(|| format!("it knows {replicas_known} of {replicas_expected}"))
    });
    let deleted = survey.agents.iter().flatten();
    let deleted =
        deleted.filter_map(|agent| Some(format!("{}: {}", node_of(agent), deletion_of(agent)?)));
    let retired = survey
        .agents
        .iter()
        .flatten()
        .filter(|agent| reports(agent) && !agent.retired_machine.is_empty());
    let accept = retired.clone().next().map(|agent| {
        format!(
            "quoratectl node accept {} --machine-id {}",
            quote(&node_of(agent)),
            quote(&agent.retired_machine)
        )
    });
    let skipped = survey.agents.iter().flatten().filter(|agent| agent.unreported);
    let (forced, skipped): (Vec<_>, Vec<_>) = skipped.partition(|agent| agent.is_risk_accepted);
    check
        .find(&problems::DELETED, deleted)
        .find_with_command(&problems::RETIRED, retired.clone().map(node_of), accept)
        .find(&problems::SKIPPED_BY_FORCE, forced.into_iter().map(node_of))
        .find(&problems::SKIPPED, skipped.into_iter().map(node_of))
        .find(&problems::SILENT, silent)
        .find(&problems::NOT_READY, unready)
        .find(&problems::DRA, of_agents(survey, |status| some(status.dra_problem.clone())))
        .find(&problems::LACK_REPLICAS, lacking)
        .find(&problems::AWAITED, awaited.into_iter().map(node_of))
}

pub(super) fn spools(survey: &Survey) -> Check {
    let spools = |stuck: bool| {
        of_agents(survey, |status| {
            let Some(spool) = status.spool else {
                return stuck.then(|| "the spool cannot be read".to_owned());
            };
            let is_stuck = spool.set_aside > 0 || spool.oldest_age_s > STUCK_S;
            let age = roughly(spool.oldest_age_s.saturating_mul(1_000));
            (is_stuck == stuck && (stuck || spool.entries > 0)).then(|| {
                format!("{} waiting for up to {age}, {} set aside", spool.entries, spool.set_aside)
            })
        })
    };
    let waiting = total(survey, |status| status.spool.unwrap_or_default().entries);
    Check::new("spools", waiting.map(|_| "no release waits".to_owned()))
        .find(&problems::RELEASES_STUCK, spools(true))
        .find(&problems::RELEASES_WAIT, spools(false))
}

/// The nodes whose comparison with the cluster is still to come, because their agent or the leader is new.
pub(super) fn unchecked(survey: &Survey) -> Vec<String> {
    let is_unchecked = |agent: &&AgentInfo| match &agent.status {
        Some(status) => status.ledger_unchecked,
        None => agent.has_addresses && agent.age_ms < OUTDATED_MS,
    };
    survey.agents.iter().flatten().filter(is_unchecked).map(node_of).collect()
}

/// The check `ledgers` without its findings.
fn differences(survey: &Survey) -> Check {
    let count = total(survey, |status| status.ledger_differences);
    match (count, &unchecked(survey)[..]) {
        (Some(0), all @ [first, ..]) => {
            let text = format!("nodes not compared yet: {}, such as {first}", all.len());
            Check::unknown("ledgers", &text)
        }
        _ => Check::new("ledgers", count.map(|_| "nodes and cluster agree".to_owned())),
    }
}

pub(super) fn ledgers(survey: &Survey) -> Check {
    let interfaces = |number: fn(&AgentStatus) -> u64| {
        of_agents(survey, |status| {
            (number(status) > 0).then(|| counted(number(status), "interface"))
        })
    };
    let kept = |reasons: &[Keep]| {
        of_agents(survey, |status| {
            let kept = status.kept.iter().filter(|kept| {
                kept.count > 0 && reasons.iter().any(|one| one.name() == kept.reason)
            });
            kept.map(|kept| format!("{} kept as {}", counted(kept.count, "interface"), kept.reason))
                .reduce(|all, next| format!("{all}, {next}"))
        })
    };
    let stuck = kept(&[
        Keep::OtherName,
        Keep::OtherHardware,
        Keep::BootUnknown,
        Keep::NoRuntime,
        Keep::ListingFailed,
        Keep::Blind,
        Keep::InUse,
        Keep::PodsUnknown,
    ]);
    let doubtful = kept(&[
        Keep::NetnsCovered,
        Keep::NetnsUnknown,
        Keep::NetnsElsewhere,
        Keep::PlaceUnproved,
        Keep::Guarded,
    ]);
    let mismatched = of_agents(survey, |status| {
        status.incarnation_mismatch.then(|| "its new pods get no address".to_owned())
    });
    differences(survey)
        .find(&problems::UNRECORDED, interfaces(|status| status.ledger_differences))
        .find(&problems::OTHER_INCARNATION, mismatched)
        .find(&problems::UNREADABLE, interfaces(|status| status.unreadable_records))
        .find(&problems::RENAMED, interfaces(|status| status.earlier_name_attachments))
        .find(&problems::OTHER_MACHINE, kept(&[Keep::OtherMachine]))
        .find(&problems::UNDECIDED, stuck)
        .find(&problems::MAYBE_UNUSED, doubtful)
}
