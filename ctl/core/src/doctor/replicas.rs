//! Checks of the replicas: members, versions, disks and certificates.

use std::collections::BTreeSet;

use quorate_proto::LOWEST_VERSION;
use quorate_proto::v1::{self, GetStatusResponse};
use quorate_text::duration::roughly;
use tonic::Code;

use super::diagnosis::Check;
use super::nodes::of_agents;
use super::problems;
use super::survey::Survey;
use crate::error::Error;
use crate::replicas::progress;
use crate::view::cluster::ClusterError;
use crate::view::findings::node_of;

/// A busy follower is behind by far fewer log entries.
const MAX_LAG: u64 = 10_000;
const MAX_CLOCK_ERROR_MS: u64 = 60_000;
const RENEW_BEFORE_MS: u64 = 30 * 86_400_000;

/// The replicas about which `detail` has something to say.
fn of_replicas(
    survey: &Survey,
    detail: impl Fn(&GetStatusResponse) -> Option<String>,
) -> Vec<String> {
    survey
        .statuses()
        .filter_map(|status| Some(format!("{}: {}", status.name, detail(status)?)))
        .collect()
}

/// The same for the members that the leader knows.
fn of_members(survey: &Survey, detail: impl Fn(&v1::Member) -> Option<String>) -> Vec<String> {
    let members = survey.members.iter().flat_map(|list| &list.members);
    members.filter_map(|member| Some(format!("{}: {}", member.name, detail(member)?))).collect()
}

/// Replicas that do not answer, lag behind, or have no part in the cluster.
fn absent(survey: &Survey) -> Vec<String> {
    let committed = survey.statuses().map(|status| status.committed_index).max().unwrap_or(0);
    let lack =
        |member: &v1::Member| match committed.saturating_sub(member.matched.unwrap_or(committed)) {
            _ if member.answers == Some(false) => Some("does not answer the leader".to_owned()),
            lag => (lag > MAX_LAG).then(|| format!("is {lag} log entries behind")),
        };
    let members = || survey.members.iter().flat_map(|list| &list.members);
    let failed = || {
        survey.replicas.iter().filter_map(|(to, answer)| Some((&to.name, answer.as_ref().err()?)))
    };
    // A replica that is down gets one line, although the leader and this machine both miss it.
    let unreachable = failed().map(|(name, error)| {
        let why = match error.code {
            Code::Unauthenticated => "no connection, because of a certificate",
            _ => &error.message,
        };
        match members().find(|member| member.name == *name).and_then(lack) {
            Some(lack) => format!("{name}: {lack}. From this machine: {why}"),
            None => format!("{name}: {why}"),
        }
    });
    let missing = of_members(survey, |member| {
        lack(member).filter(|_| failed().all(|(name, _)| *name != member.name))
    });
    let idle = of_replicas(survey, |status| match status.role.as_str() {
        "leader" | "follower" | "learner" | "disputed" => None,
        "joining" => {
            // The brackets have the answer of each other replica.
            let wanted = status.waits_for.split(" (").next().unwrap_or_default();
            Some(format!("is joining, and waits for {wanted}"))
        }
        "unborn" => Some("has no data".to_owned()),
        "isolated" => Some("runs, but reaches no majority".to_owned()),
        "candidate" => Some("finds no majority to elect a leader".to_owned()),
        role => Some(role.to_owned()),
    });
    unreachable.chain(missing).chain(idle).collect()
}

/// Replicas of different clusters, or with different states at the same index.
fn differing(survey: &Survey) -> Vec<String> {
    of_replicas(survey, |status| {
        let id = |one: &GetStatusResponse| {
            one.header.clone().map(|header| header.cluster_id).filter(|id| !id.is_empty())
        };
        let differs = |other: &GetStatusResponse| {
            let digests_differ =
                other.applied_index == status.applied_index && other.digest != status.digest;
            id(status).zip(id(other)).is_some_and(|(ours, theirs)| ours != theirs || digests_differ)
        };
        (status.role == "disputed" || survey.statuses().any(differs)).then(|| {
            format!(
                "cluster {}, digest {} at index {}",
                id(status).unwrap_or_default(),
                status.digest,
                status.applied_index
            )
        })
    })
}

/// Members that are at none of the endpoints.
fn unasked(survey: &Survey) -> Vec<String> {
    of_members(survey, |member| {
        let was_asked = survey.statuses().any(|status| status.name == member.name)
            || survey
                .replicas
                .iter()
                .any(|(to, _)| to.name == member.name || to.address == member.address);
        (!was_asked).then(|| member.address.clone())
    })
}

/// The check `replicas`, with one finding about the replicas that are missing. Its text depends on the cause.
fn presence(survey: &Survey) -> Check {
    let verdict = survey.cluster().verdict();
    let problem = match verdict.as_ref().err().and_then(Error::of_part) {
        None => &problems::MISSING,
        Some(ClusterError::Healing) => &problems::HEALING,
        Some(ClusterError::NoLeader(..) | ClusterError::Waits(..)) => &problems::NO_LEADER,
        Some(ClusterError::DisksLost { .. }) => &problems::DISKS_LOST,
        Some(ClusterError::Unborn) => &problems::EMPTY,
        Some(ClusterError::Unreachable(_)) => &problems::NO_ANSWER,
        Some(ClusterError::Refused(..)) => &problems::REFUSED,
        // The check of the certificates has the finding.
        Some(ClusterError::Certificates(..)) => {
            let down = survey.replicas.iter().filter_map(|(endpoint, answer)| {
                let error = answer.as_ref().err().filter(|it| it.code != Code::Unauthenticated)?;
                Some(format!("{}: {}", endpoint.name, error.message))
            });
            return Check::unknown("replicas", "no connection, because of a certificate")
                .find(&problems::MISSING, down);
        }
    };
    let answering = format!("{} of {} answer", survey.statuses().count(), survey.replicas.len());
    let mut subjects = absent(survey);
    if subjects.is_empty() && verdict.is_err() {
        subjects.push(answering.clone());
    }
    Check::new("replicas", Some(answering)).find(problem, subjects)
}

pub(super) fn members(survey: &Survey) -> Check {
    let is_recovering = survey.statuses().any(|status| status.recovering);
    let reports = survey.reports.as_ref().map_or(
        "the reports of the nodes were not read".to_owned(),
        |reports| {
            let more =
                ". That counts only the nodes that the cluster knows, and others may be missing";
            progress(reports) + if reports.silent.is_empty() { more } else { "" }
        },
    );
    let clocks = of_replicas(survey, |status| {
        let error = status
            .wall_ms
            .saturating_sub(survey.now_ms)
            .max(survey.asked_ms.saturating_sub(status.wall_ms));
        (status.wall_ms > 0 && error > MAX_CLOCK_ERROR_MS).then(|| format!("by {}", roughly(error)))
    });
    let voters = of_members(survey, |member| member.voter.then(|| "voter".to_owned()));
    let too_few = if voters.len() < 3 { voters } else { Vec::new() };
    let recovering = if survey.heals() { &problems::HEALING } else { &problems::RECOVERING };
    presence(survey)
        .find(&problems::DIFFERENT_DATA, differing(survey))
        .find(recovering, is_recovering.then_some(reports))
        .find(&problems::CALLS_FAILED, survey.failures.clone())
        .find(&problems::CLOCKS, clocks)
        .find(&problems::NOT_ASKED, unasked(survey))
        .find(&problems::FEW_VOTERS, too_few)
}

pub(super) fn versions(survey: &Survey) -> Check {
    let releases: BTreeSet<&String> = survey.statuses().map(|status| &status.version).collect();
    let version =
        survey.statuses().map(|status| status.cluster_version).max().filter(|version| *version > 0);
    let supported = survey.statuses().map(|status| status.supports).min();
    let mixed = of_replicas(survey, |status| (releases.len() > 1).then(|| status.version.clone()));
    let old = version.filter(|version| *version < LOWEST_VERSION);
    let pending =
        version.xor(old).zip(supported).filter(|(version, supported)| version < supported);
    let pending =
        pending.map(|(version, supported)| format!("from version {version} to {supported}"));
    let nodes = of_agents(survey, |v1::AgentStatus { version, plugin_version, .. }| {
        let differs =
            [version, plugin_version].iter().any(|one| !one.is_empty() && !releases.contains(one));
        differs.then(|| format!("agent {version}, plugin {plugin_version}"))
    });
    Check::new("versions", version.map(|version| format!("cluster version {version}")))
        .find(&problems::OLD_DATA, old.map(|version| format!("it has cluster version {version}")))
        .find(&problems::MIXED_RELEASES, mixed)
        .find(&problems::UPGRADE_PENDING, pending)
        .find(&problems::NODE_RELEASES, nodes)
}

pub(super) fn disks(survey: &Survey) -> Check {
    let least = survey.statuses().filter_map(|status| Some(status.disk?.free_bytes)).min();
    let short = of_replicas(survey, |status| {
        let v1::DiskStatus { free_bytes, min_free_bytes } = status.disk?;
        (free_bytes / 2 < min_free_bytes).then(|| {
            format!("{} MiB free; it needs {} MiB", free_bytes >> 20, min_free_bytes >> 20)
        })
    });
    Check::new("disks", least.map(|bytes| format!("at least {} MiB free", bytes >> 20)))
        .find(&problems::DISKS_FULL, short)
}

pub(super) fn backups(survey: &Survey) -> Check {
    let Some(newest) = survey.statuses().max_by_key(|status| status.last_backup_wall_ms) else {
        return Check::new("backups", None);
    };
    if survey.statuses().all(|status| status.cluster_version == 0) {
        return Check::unknown("backups", "a replica without data knows of none");
    }
    let max_ms = survey.statuses().map(|status| status.backup_max_age_ms).max().unwrap_or(0);
    let since = |wall_ms: u64| (wall_ms > 0).then(|| survey.now_ms.saturating_sub(wall_ms));
    let age_ms = since(newest.last_backup_wall_ms);
    let has_controller = survey.statuses().any(|status| !status.controllers.is_empty());
    let summary = match age_ms {
        Some(age_ms) => format!("the newest is {} old", roughly(age_ms)),
        None if max_ms > 0 => "the first one is not due yet".to_owned(),
        None if has_controller => "the controller keeps the settings".to_owned(),
        None => "none is known".to_owned(),
    };
    // The first one has had at least as much time as the leader has led.
    let led_ms = survey.statuses().filter_map(|status| since(status.leads_since_wall_ms)).max();
    let late = age_ms.or(led_ms).filter(|ms| max_ms > 0 && *ms > max_ms).map(|ms| {
        let last = age_ms.map(|_| format!("; the last one is {}", newest.last_backup_place));
        format!(
            "none for {}, and {} are allowed{}",
            roughly(ms),
            roughly(max_ms),
            last.unwrap_or_default()
        )
    });
    // Only a leader knows of a controller.
    let has_no_copy = led_ms.is_some() && age_ms.is_none() && max_ms == 0 && !has_controller;
    Check::new("backups", Some(summary)).find(&problems::BACKUP_OVERDUE, late).find(
        &problems::NO_COPY,
        has_no_copy.then(|| "no controller, no schedule and no backup".to_owned()),
    )
}

pub(super) fn certificates(survey: &Survey) -> Check {
    let left_ms =
        |end_s: u64| (end_s > 0).then(|| end_s.saturating_mul(1_000).saturating_sub(survey.now_ms));
    let replicas =
        survey.statuses().map(|status| (status.name.clone(), status.certificate_expires_s));
    let nodes =
        survey.agents.iter().flatten().filter_map(|agent| {
            Some((node_of(agent), agent.status.as_ref()?.certificate_expires_s))
        });
    let all = replicas.chain(nodes).chain([("yours".to_owned(), survey.own_certificate_expires_s)]);
    let all: Vec<(String, u64)> =
        all.filter_map(|(name, end_s)| Some((name, left_ms(end_s)?))).collect();
    let mut expired =
        Vec::from_iter(all.iter().filter(|(_, left)| *left == 0).map(|(name, _)| name.clone()));
    let mut unusable = Vec::new();
    for (endpoint, answer) in &survey.replicas {
        match answer {
            Err(error) if error.has_expired_server() => expired.push(endpoint.name.clone()),
            Err(error) if error.code == Code::Unauthenticated => {
                unusable.push(format!("{}: {}", endpoint.name, error.message));
            }
            _ => {}
        }
    }
    let soon = all.iter().filter(|(_, left)| (1..RENEW_BEFORE_MS).contains(left));
    let soon = soon.map(|(name, left)| format!("{name}: {} left", roughly(*left)));
    let authority =
        survey.statuses().filter_map(|status| left_ms(status.authority_expires_s)).min();
    let first = all.iter().map(|(_, left)| *left).chain(authority).min();
    let summary = first.map_or_else(
        || "TLS is off".to_owned(),
        |left| format!("the first expires in {}", roughly(left)),
    );
    let authority = authority
        .filter(|left| *left < RENEW_BEFORE_MS)
        .map(|left| format!("{} left", roughly(left)));
    Check::new(
        "certificates",
        survey.statuses().any(|status| status.wall_ms > 0).then_some(summary),
    )
    .find(&problems::EXPIRED, expired)
    .find(&problems::EXPIRING, soon)
    .find(&problems::AUTHORITY_EXPIRING, authority)
    .find(&problems::UNUSABLE, unusable)
}
