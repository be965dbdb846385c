//! The check for addresses that several running pods have.

use std::collections::BTreeSet;

use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::diagnosis::Check;
use super::diagnosis::Severity::{Critical, Note, Warning};
use super::survey::Survey;
use crate::view::duplicate::{AddressUser, to_delete};
use crate::view::findings::{OUTDATED_MS, node_of};

/// The page of the manual that says what to do.
pub const PAGE: &str = "docs/operate/alerts-nodes.md#quorateduplicateaddress";

pub(super) fn check(survey: &Survey) -> Check {
    let Some(found) = &survey.duplicates else { return Check::new("duplicates", None) };
    let agents = survey.agents.iter().flatten();
    let reporting: BTreeSet<_> = agents
        .filter(|agent| agent.status.is_some() && agent.age_ms < OUTDATED_MS)
        .filter_map(|agent| agent.node.as_ref().map(|node| (&node.cluster, &node.name)))
        .collect();
    // The leader counts an owner as running until its agent reports that it has stopped.
    let user = |user: &v1::AddressUser| {
        let node = user.attachment.as_ref().and_then(|attachment| attachment.node.as_ref());
        let is_seen = node.is_some_and(|node| reporting.contains(&(&node.cluster, &node.name)));
        let doubt = match (user.only_in_backup, is_seen) {
            (true, _) => " (only in the backup)",
            (false, false) => " (no report of its agent)",
            (false, true) => "",
        };
        AddressUser::from(user).summary() + doubt
    };
    let subject = |one: &v1::Duplicate| {
        let v1::AddressUser { space, address, .. } = one.users.first()?;
        let space =
            if space == DEFAULT_SPACE { String::new() } else { format!(" in space {space}") };
        let users = Vec::from_iter(one.users.iter().map(user)).join(", ");
        let advice =
            to_delete(&one.users).map(|it| format!("; delete {}", AddressUser::from(it).summary()));
        Some(format!("{address}{space}: {users}{}", advice.unwrap_or_default()))
    };
    let (running, doubtful): (Vec<_>, Vec<_>) =
        found.listed.iter().partition(|one| to_delete(&one.users).is_some());
    let omitted = (found.omitted() > 0).then(|| format!("{} further addresses", found.omitted()));
    let count = running.len() as u64 + found.omitted();
    let check = Check::new("duplicates", Some(format!("addresses with several running pods: {count}")))
        .find(Critical, "Several running pods have the same address.", PAGE, running.into_iter().filter_map(subject).chain(omitted))
        .find(
            Warning,
            "Addresses also belong to pods that are only in the backup. That ends when their nodes report, or are retired.",
            PAGE,
            doubtful.into_iter().filter_map(subject),
        );
    add_old_conflicts(check, survey)
}

/// The reservations that a recovery has made below cluster version 4.
fn add_old_conflicts(check: Check, survey: &Survey) -> Check {
    const PAGE: &str = "docs/operate/upgrade.md#reservations-for-conflicts";
    let is_complete = |agent: &v1::AgentInfo| match &agent.status {
        _ if agent.unreported => false,
        Some(status) if agent.age_ms < OUTDATED_MS => {
            !status.ledger_unchecked && status.ledger_differences == 0
        }
        _ => false,
    };
    let awaited = survey.agents.iter().flatten().find(|agent| !is_complete(agent));
    let reserved =
        survey.old_conflicts.iter().map(|it| format!("{} in space {}", it.first, it.space));
    match awaited {
        None => check.find(
            Note,
            "Reservations for conflicts are no longer needed: delete them with `quoratectl reservation delete`.",
            PAGE,
            reserved,
        ),
        Some(agent) => check.find(
            Note,
            "Keep the reservations for conflicts until the cluster has recorded the pods of every node.",
            PAGE,
            reserved.map(|it| format!("{it}: waits for {}", node_of(agent))),
        ),
    }
}
