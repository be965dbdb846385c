//! G14 by the surveys: an address that the cluster held for a launcher pod stays with its VM, as long as the cluster
//! has to know one of the VM's running launcher pods.

use super::facts::{Facts, Sandbox, end_of};
use crate::checker::Finding;
use crate::checker::revisions::finding;
use crate::history::event::Nanos;
use crate::history::operation::Operation;
use crate::history::site::Ipam;

/// A survey of a cluster that is not recovering, and the addresses of launcher pods in it.
pub(super) type Survey<'a> = (&'a Operation, &'a [String]);

/// Whether a survey has shown the address after the end of its launcher pod, or the first one that lacks it.
pub(super) fn is_kept(
    facts: &Facts<'_>,
    launcher: &Sandbox<'_>,
    surveys: &[Survey<'_>],
) -> Result<bool, Finding> {
    let Some(life) = launcher.life else { return Ok(false) };
    let is_of_life =
        |one: &&Sandbox<'_>| one.life == Some(life) && one.owner.is_one_with(launcher.owner);
    let all: Vec<_> = facts.sandboxes.iter().filter(is_of_life).collect();
    // Since when the cluster holds the address, and until when a launcher pod runs that it knows.
    let (mut held, mut was_kept): (Option<(Nanos, Nanos)>, _) = (None, false);
    for &(survey, addresses) in surveys.iter().filter(|(one, _)| launcher.from < one.began) {
        let (end, is_shown) = (end_of(survey), addresses.iter().any(|one| one == launcher.address));
        let is_known = |one: &Sandbox<'_>| match one.plugin {
            Ipam::Quorate => one.from < survey.began && end < one.until,
            Ipam::Whereabouts => facts.must_be_listed(one, survey),
        };
        let still_holds = |(since, until): &(Nanos, Nanos)| {
            end < *until && !facts.may_forget(launcher.owner.network(), *since, end)
        };
        held = held.map(|(since, until)| (since, with_given(&all, until))).filter(still_holds);
        if held.is_some() && !is_shown {
            let (address, owner) = (launcher.address, launcher.owner);
            let what = format!(
                "{owner} has had {address} and its VM still runs, but no launcher pod owns the address"
            );
            return Err(finding("G14", what, &[launcher.start, survey]));
        }
        was_kept |= held.is_some() && launcher.until < survey.began;
        if held.is_none() && is_shown && is_known(launcher) {
            held = Some((survey.began, launcher.until));
        }
        if let Some((_, until)) = &mut held {
            *until =
                all.iter().filter(|one| is_known(one)).fold(*until, |end, one| end.max(one.until));
        }
    }
    Ok(was_kept)
}

/// Extends a time by the launcher pods that Quorate has started within it. The cluster knows these at once.
fn with_given(launchers: &[&Sandbox<'_>], until: Nanos) -> Nanos {
    let given = launchers.iter().filter(|one| one.plugin == Ipam::Quorate);
    given.fold(until, |until, one| if one.from < until { until.max(one.until) } else { until })
}
