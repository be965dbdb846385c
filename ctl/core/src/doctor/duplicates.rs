//! The check for addresses that several running pods have.

use std::collections::BTreeSet;

use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::diagnosis::Check;
use super::diagnosis::Severity::Critical;
use super::survey::Survey;
use crate::view::duplicate::AddressUser;
use crate::view::findings::OUTDATED_MS;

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
        AddressUser::from(user).summary() + if is_seen { "" } else { " (no report of its agent)" }
    };
    let subjects = found.listed.iter().filter_map(|one| {
        let v1::AddressUser { space, address, .. } = one.users.first()?;
        let space =
            if space == DEFAULT_SPACE { String::new() } else { format!(" in space {space}") };
        Some(format!("{address}{space}: {}", Vec::from_iter(one.users.iter().map(user)).join(", ")))
    });
    let omitted = (found.omitted() > 0).then(|| format!("{} further addresses", found.omitted()));
    Check::new("duplicates", Some(format!("addresses with several running pods: {}", found.count)))
        .find(
            Critical,
            "Several running pods have the same address.",
            PAGE,
            subjects.chain(omitted),
        )
}
