//! The check for addresses that several running pods have.

use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;

use super::diagnosis::Check;
use super::problems::{CONFLICTS_NEEDED, CONFLICTS_OVER, DUPLICATES, IN_BACKUP};
use super::survey::Survey;
use crate::view::duplicate::{AddressUser, doubt_about, to_delete};
use crate::view::findings::{OUTDATED_MS, node_of};

pub(super) fn check(survey: &Survey) -> Check {
    let Some(found) = &survey.duplicates else { return Check::new("duplicates", None) };
    let reporting = survey.reporting_nodes();
    let user = |user: &v1::AddressUser| {
        let doubt = doubt_about(user, &reporting).map(|doubt| format!(" ({doubt})"));
        AddressUser::from(user).summary() + &doubt.unwrap_or_default()
    };
    let subject = |one: &v1::Duplicate| {
        let v1::AddressUser { space, address, .. } = one.users.first()?;
        let space =
            if space == DEFAULT_SPACE { String::new() } else { format!(" in space {space}") };
        let unwanted = to_delete(&one.users);
        let others = one.users.iter().filter(|it| Some(*it) != unwanted);
        let others = Vec::from_iter(others.map(user)).join(", ");
        Some(match unwanted {
            Some(it) => format!("{address}{space}: delete {}. Other owners: {others}", user(it)),
            None => format!("{address}{space}: {others}"),
        })
    };
    let (running, doubtful): (Vec<_>, Vec<_>) =
        found.listed.iter().partition(|one| to_delete(&one.users).is_some());
    let omitted = (found.omitted() > 0).then(|| format!("{} further addresses", found.omitted()));
    let check = Check::new("duplicates", Some("no address has two running pods".to_owned()))
        .find(&DUPLICATES, running.into_iter().filter_map(subject).chain(omitted))
        .find(&IN_BACKUP, doubtful.into_iter().filter_map(subject));
    add_old_conflicts(check, survey)
}

/// The reservations that the recovery of an early release has made.
fn add_old_conflicts(check: Check, survey: &Survey) -> Check {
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
        None => check.find(&CONFLICTS_OVER, reserved),
        Some(agent) => check.find(
            &CONFLICTS_NEEDED,
            reserved.map(|it| format!("{it}: waits for {}", node_of(agent))),
        ),
    }
}
