//! G14 by the surveys: an address that the cluster held for a launcher pod stays with its VM, as long as the cluster
//! has to know one of the VM's running launcher pods. A restore brings it back from the ledgers.

use super::OUTAGE;
use super::facts::{Facts, Sandbox, end_of};
use crate::checker::Finding;
use crate::history::event::Nanos;
use crate::history::operation::Operation;
use crate::history::site::{Ipam, Job};

/// A survey of a cluster that is not recovering, and the addresses of launcher pods in it with their containers.
pub(super) type Survey<'a> = (&'a Operation, &'a [(String, String)]);

/// What the surveys have shown of an address after the end of its launcher pod.
#[derive(Default)]
pub(super) struct Seen {
    /// Another launcher pod has kept it.
    pub(super) is_kept: bool,
    /// It did so after a restore that came in between.
    pub(super) is_restored: bool,
}

/// The cluster holds an address for a VM.
#[derive(Clone, Copy)]
struct Held {
    since: Nanos,
    /// Until this time, a launcher pod runs that the cluster knows.
    until: Nanos,
    is_restored: bool,
}

/// The address of one launcher pod.
struct Followed<'a> {
    facts: &'a Facts<'a>,
    launcher: &'a Sandbox<'a>,
    /// The launcher pods from the VM's start to its stop.
    all: Vec<&'a Sandbox<'a>>,
    surveys: &'a [Survey<'a>],
}

/// Follows the address of a launcher pod through the surveys, up to the first one that lacks it.
pub(super) fn follow<'a>(
    facts: &'a Facts<'a>,
    launcher: &'a Sandbox<'a>,
    surveys: &'a [Survey<'a>],
) -> Result<Seen, Finding> {
    let mut seen = Seen::default();
    let Some(life) = launcher.life else { return Ok(seen) };
    let is_of_life =
        |one: &&Sandbox<'_>| one.life == Some(life) && one.owner.is_one_with(launcher.owner);
    let all = facts.sandboxes.iter().filter(is_of_life).collect();
    let followed = Followed { facts, launcher, all, surveys };
    // An address that whereabouts gives to two VMs is kept for only one of them.
    let rivals = followed.others().filter(|other| {
        other.life.is_some() && [other.plugin, launcher.plugin].contains(&Ipam::Whereabouts)
    });
    let disputed = rivals.map(|rival| rival.start.began).min().unwrap_or(Nanos::MAX);
    let mut held = None;
    for &(survey, owners) in surveys {
        let end = end_of(survey);
        let is_cut = facts.losses_before(end).any(|loss| survey.began <= loss.at);
        if survey.began <= launcher.from || disputed <= end || is_cut {
            continue;
        }
        let is_shown = owners.iter().any(|(address, _)| address == launcher.address);
        let is_known = |one: &Sandbox<'_>| match one.plugin {
            Ipam::Quorate => one.from < survey.began && end < one.until,
            Ipam::Whereabouts => facts.must_be_listed(one, survey),
        };
        held = held.and_then(|held| followed.still_held(held, survey));
        if held.is_some() && !is_shown {
            let (address, owner) = (launcher.address, launcher.owner);
            let what = format!(
                "{owner} has had {address} and its VM still runs, but no launcher pod owns the address"
            );
            return Err(Finding::of("G14", what, &[launcher.start, survey]));
        }
        if let Some(held) = held.filter(|_| launcher.until < survey.began) {
            seen = Seen { is_kept: true, is_restored: seen.is_restored || held.is_restored };
        }
        if held.is_none() && is_shown && is_known(launcher) {
            held = Some(Held { since: survey.began, until: launcher.until, is_restored: false });
        }
        if let Some(Held { until, .. }) = &mut held {
            let known = followed.all.iter().filter(|one| is_known(one));
            *until = known.fold(*until, |end, one| end.max(one.until));
        }
    }
    Ok(seen)
}

impl Followed<'_> {
    /// The sandboxes of other pods and VMs with this address.
    fn others(&self) -> impl Iterator<Item = &Sandbox<'_>> {
        let Sandbox { address, owner, .. } = self.launcher;
        let all = self.facts.sandboxes.iter();
        all.filter(move |one| one.address == *address && !one.owner.is_one_with(owner))
    }

    /// What the cluster must still hold in a survey.
    fn still_held(&self, mut held: Held, survey: &Operation) -> Option<Held> {
        let (network, end) = (self.launcher.owner.network(), end_of(survey));
        // The cluster knows the pods that Quorate starts at once.
        held.until = self.extended(held.until, |one| one.plugin == Ipam::Quorate);
        let mut losses = self.facts.losses_before(end).filter(|loss| held.since <= loss.at);
        if let (Some(restore), None) = (losses.next(), losses.next())
            && self.facts.losses_before(end).all(|loss| !loss.is_silent)
            // No launcher pod keeps an address that the backup has from Quorate for another pod.
            && self.others().all(|other| other.plugin != Ipam::Quorate || end < other.start.began)
            // The backup may be of a time at which the range was given back.
            && !self.facts.has_begun(Job::WayBack, network, 0, end)
            && self.all.iter().any(|one| self.brings_back(one, (held.since, restore.at), end))
        {
            // Each report has the pods that run by then.
            let reports = restore.at + Nanos::try_from(OUTAGE.as_nanos()).unwrap_or_default();
            let until = self.extended(held.until, |one| one.from < reports);
            held = Held { since: survey.began, until, is_restored: true };
        }
        (end < held.until && !self.facts.may_forget(network, held.since, end)).then_some(held)
    }

    /// Extends a time by such launcher pods as have started within it.
    fn extended(&self, until: Nanos, counts: impl Fn(&Sandbox<'_>) -> bool) -> Nanos {
        let all = self.all.iter().filter(|one| counts(one));
        all.fold(until, |until, one| if one.from < until { until.max(one.until) } else { until })
    }

    /// Whether the ledger record of a launcher pod had the address when the cluster was lost, and counts until `end`.
    fn brings_back(&self, pod: &Sandbox<'_>, (since, lost): (Nanos, Nanos), end: Nanos) -> bool {
        if pod.plugin == Ipam::Quorate {
            let has_it = pod.address == self.launcher.address || since < pod.start.began;
            return has_it && pod.from < lost && end < pod.until;
        }
        let is_its = |(address, container): &(String, String)| {
            address == self.launcher.address && container == pod.owner.container()
        };
        let mut shown = self.surveys.iter().filter(|(survey, _)| since <= survey.began);
        let owns_since = match pod.address == self.launcher.address {
            true => Some(pod.from),
            false => {
                shown.find(|(_, all)| all.iter().any(is_its)).map(|(survey, _)| end_of(survey))
            }
        };
        // The record of a gone pod yields to any other pod, also to one of the backup.
        let counts = end < pod.until
            || lost < pod.until && self.others().all(|other| end < other.start.began);
        counts && owns_since.is_some_and(|since| self.facts.round_after(pod, since) < lost)
    }
}
