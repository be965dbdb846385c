//! Checks of the nodes, by the statuses of their agents.

use quorate_proto::v1::{AgentInfo, AgentStatus};
use quorate_shim::reclaim::Keep;
use quorate_text::duration::roughly;

use super::diagnosis::Check;
use super::diagnosis::Severity::{Critical, Note, Warning};
use super::survey::Survey;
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
    const SILENT: &str = "docs/operate/alerts-nodes.md#quorateagentsilent";
    let reports = |agent: &&AgentInfo| agent.status.is_some() && agent.age_ms < OUTDATED_MS;
    let missed =
        survey.agents.iter().flatten().filter(|agent| agent.has_addresses && !reports(agent));
    let reporting = survey.agents.iter().flatten().filter(reports).count();
    let check = match reporting + missed.clone().count() {
        _ if survey.agents.is_none() => Check::new("agents", None),
        0 => Check::unknown("agents", "none has reported yet"),
        all => Check::new("agents", Some(format!("{reporting} of {all} report"))),
    };
    let (silent, awaited): (Vec<_>, Vec<_>) = missed.partition(|agent| agent.age_ms >= OUTDATED_MS);
    let silent = silent
        .into_iter()
        .map(|agent| format!("{}: for at least {}", node_of(agent), roughly(agent.age_ms)));
    let unready = of_agents(survey, |status| {
        if status.ready && status.findings.as_ref().is_some_and(|found| found.runtime_missing) {
            return Some("it cannot reach its container runtime".to_owned());
        }
        let why = if status.plugin_installed {
            "see `quorate-agent status`"
        } else {
            "the plugin is not installed"
        };
        (!status.ready).then(|| why.to_owned())
    });
    let lacking = of_agents(survey, |AgentStatus { replicas_known, replicas_expected, .. }| {
        (replicas_known < replicas_expected)
            .then(|| format!("{replicas_known} of {replicas_expected}"))
    });
    let deleted = survey.agents.iter().flatten();
    let deleted =
        deleted.filter_map(|agent| Some(format!("{}: {}", node_of(agent), deletion_of(agent)?)));
    check
        .find(
            Warning,
            "Nodes that Kubernetes no longer has still hold addresses.",
            "docs/operate/alerts-nodes.md#quoratenodedeleted",
            deleted,
        )
        .find(
            Warning,
            "A recovery has skipped nodes that may use unknown addresses. Start their agents, or retire them if they are dead.",
            "docs/operate/skipped-nodes.md",
            survey.agents.iter().flatten().filter(|agent| agent.unreported).map(node_of),
        )
        .find(Warning, "Nodes hold addresses, and their agents are silent.", SILENT, silent)
        .find(
            Warning,
            "Agents cannot do all of their work.",
            "docs/operate/monitoring.md#look-at-one-node",
            unready,
        )
        .find(
            Warning,
            "Agents have a problem with the profiles or the socket for DRANET.",
            "docs/operate/dra-problems.md#a-pod-does-not-start",
            of_agents(survey, |status| some(status.dra_problem.clone())),
        )
        .find(
            Warning,
            "Agents do not know all replicas.",
            "docs/operate/alerts-nodes.md#quorateagentslackreplicas",
            lacking,
        )
        .find(
            Note,
            "The leader is new, and these agents have not reported to it yet.",
            SILENT,
            awaited.into_iter().map(node_of),
        )
}

pub(super) fn spools(survey: &Survey) -> Check {
    const PAGE: &str = "docs/operate/alerts-nodes.md#quoratereleasesstuck";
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
    Check::new("spools", waiting.map(|count| format!("waiting releases: {count}")))
        .find(Warning, "Releases are stuck on nodes.", PAGE, spools(true))
        .find(Note, "Releases wait on nodes.", PAGE, spools(false))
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
        _ => Check::new(
            "ledgers",
            count.map(|count| format!("differences between nodes and cluster: {count}")),
        ),
    }
}

pub(super) fn ledgers(survey: &Survey) -> Check {
    const KEPT: &str = "docs/operate/monitoring.md#why-the-agent-keeps-an-address";
    let counted = |number: fn(&AgentStatus) -> u64| {
        of_agents(survey, |status| (number(status) > 0).then(|| number(status).to_string()))
    };
    let kept = |reasons: &[Keep]| {
        of_agents(survey, |status| {
            let kept = status.kept.iter().filter(|kept| {
                kept.count > 0 && reasons.iter().any(|one| one.name() == kept.reason)
            });
            kept.map(|kept| format!("{} {}", kept.count, kept.reason))
                .reduce(|all, next| format!("{all}, {next}"))
        })
    };
    let stuck = kept(&[
        Keep::OtherMachine,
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
        .find(
            Critical,
            "Containers use addresses that the cluster does not record for them.",
            "docs/operate/alerts-nodes.md#quorateledgerdiffers",
            counted(|status| status.ledger_differences),
        )
        .find(
            Critical,
            "Nodes have pinned another incarnation of the cluster.",
            "docs/operate/alerts-nodes.md#quorateincarnationmismatch",
            mismatched,
        )
        .find(
            Warning,
            "Nodes have attachments under an earlier name.",
            "docs/operate/alerts-nodes.md#quoratenoderenamed",
            counted(|status| status.earlier_name_attachments),
        )
        .find(
            Warning,
            "Agents need help to decide on addresses: `quoratectl leaks` lists them.",
            KEPT,
            stuck,
        )
        .find(
            Note,
            "Agents keep addresses that may be unused: `quoratectl leaks` lists them.",
            KEPT,
            doubtful,
        )
}
