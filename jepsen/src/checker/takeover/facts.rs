//! When sandboxes ran, when the cluster lost its memory, and from when on it had to know an address.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::checker::Subject;
use crate::history::call::{Answer, Call};
use crate::history::event::Nanos;
use crate::history::operation::Operation;
use crate::history::owner::Owner;
use crate::history::site::{Act, Ipam, Job};

/// The fault that restores a backup.
pub const RESTORE: &str = "restore-backup";
/// The fault that gives all replicas old copies of their disks.
pub const OLD_VOLUMES: &str = "old-volumes";
/// Both faults lose at least this time before their beginning.
pub const LOST_TIME: Duration = Duration::from_secs(5);
const NEVER: Nanos = Nanos::MAX;

/// A sandbox that ran.
pub(super) struct Sandbox<'a> {
    pub(super) owner: &'a Owner,
    pub(super) plugin: Ipam,
    pub(super) address: &'a str,
    pub(super) start: &'a Operation,
    pub(super) from: Nanos,
    pub(super) until: Nanos,
    /// Set for a launcher pod.
    pub(super) life: Option<Life>,
}

/// A time in which a VM always had a running launcher pod.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Life {
    from: Nanos,
    pub(super) until: Nanos,
    /// whereabouts gave the address of one of them.
    pub(super) has_foreign: bool,
}

/// A restore, or the return of old volumes.
#[derive(Clone, Copy)]
pub(super) struct Loss {
    pub(super) at: Nanos,
    /// Until this time, it is not known which replicas answer.
    over: Nanos,
    /// The cluster does not know that it has lost something.
    pub(super) is_silent: bool,
    /// By this time a recovery has certainly begun.
    recovers_by: Nanos,
}

pub(super) struct Facts<'a> {
    /// In the order in which they began to run.
    pub(super) sandboxes: Vec<Sandbox<'a>>,
    /// The beginnings and ends of each node's rounds, in order.
    rounds: BTreeMap<&'a str, Vec<(Nanos, Nanos)>>,
    jobs: Vec<(Job, &'a str, &'a Operation)>,
    losses: Vec<Loss>,
}

impl Sandbox<'_> {
    /// Whether it is the target pod of a migration.
    pub(super) fn is_target(&self) -> bool {
        self.life.is_some_and(|life| life.from < self.from)
    }
}

pub(super) fn end_of(operation: &Operation) -> Nanos {
    operation.ended.unwrap_or(NEVER)
}

impl<'a> Facts<'a> {
    pub(super) fn of(subject: Subject<'a>) -> Facts<'a> {
        let (sandboxes, rounds, jobs, losses) = Default::default();
        let mut facts = Facts { sandboxes, rounds, jobs, losses };
        let mut stops: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for operation in subject.operations {
            let Call::Site(act) = &operation.call else { continue };
            match (act, operation.answer()) {
                (Act::Start { owner, plugin }, Some(Answer::Plugin { addresses })) => {
                    facts.sandboxes.extend(addresses.iter().map(|address| Sandbox {
                        owner,
                        plugin: *plugin,
                        address,
                        start: operation,
                        from: end_of(operation),
                        until: NEVER,
                        life: None,
                    }));
                }
                (Act::Stop { owner }, _) => stops.entry(owner).or_default().push(operation.began),
                (Act::Round { node }, Some(_)) => {
                    facts
                        .rounds
                        .entry(node)
                        .or_default()
                        .push((operation.began, end_of(operation)));
                }
                (Act::Operate { job, target }, _) => {
                    facts.jobs.push((*job, target.as_str(), operation))
                }
                _ => {}
            }
        }
        for sandbox in &mut facts.sandboxes {
            let all = stops.get(sandbox.owner).into_iter().flatten().copied();
            sandbox.until = all.filter(|stop| sandbox.start.began < *stop).min().unwrap_or(NEVER);
        }
        facts.sandboxes.sort_by_key(|sandbox| sandbox.from);
        facts.find_lives();
        for window in subject.windows {
            let at = window.began;
            let (is_silent, over, recovers_by) = match window.fault.fault.as_str() {
                _ if window.fault.targets.is_empty() => continue,
                RESTORE => (false, at, at),
                OLD_VOLUMES => (true, window.ended, facts.first_report_of_loss(at)),
                _ => continue,
            };
            facts.losses.push(Loss { at, over, is_silent, recovers_by });
        }
        facts.losses.sort_by_key(|loss| loss.at);
        facts
    }

    fn find_lives(&mut self) {
        let mut lives: BTreeMap<&str, Vec<Life>> = BTreeMap::new();
        for &Sandbox { owner, plugin, from, until, .. } in &self.sandboxes {
            let Some(vm) = owner.vm() else { continue };
            let lives = lives.entry(vm).or_default();
            let has_foreign = plugin == Ipam::Whereabouts;
            match lives.last_mut().filter(|life| from < life.until) {
                Some(life) => {
                    life.until = life.until.max(until);
                    life.has_foreign |= has_foreign;
                }
                None => lives.push(Life { from, until, has_foreign }),
            }
        }
        for sandbox in &mut self.sandboxes {
            let of_vm = sandbox.owner.vm().and_then(|vm| lives.get(vm));
            let life = of_vm.into_iter().flatten().rfind(|life| life.from <= sandbox.from);
            sandbox.life = life.copied();
        }
    }

    /// The end of the first round in which a node must have reported an address that the old volumes lack.
    fn first_report_of_loss(&self, at: Nanos) -> Nanos {
        let copied_by = at.saturating_sub(u64::try_from(LOST_TIME.as_nanos()).unwrap_or(NEVER));
        let was_recorded = |one: &Sandbox<'_>| match one.plugin {
            Ipam::Quorate => one.from < at,
            // An earlier container of the node may stand for it in the old state.
            Ipam::Whereabouts => {
                let mut earlier = self.sandboxes.iter().filter(|it| it.start.began <= copied_by);
                self.round_after(one, one.from) < at
                    && !self.has_begun(Job::WayBack, one.owner.network(), 0, at)
                    && !earlier
                        .any(|it| it.address == one.address && it.owner.node() == one.owner.node())
            }
        };
        let lost =
            self.sandboxes.iter().filter(|one| one.start.began > copied_by && was_recorded(one));
        let reports = lost.map(|one| (self.round_after(one, at), one.until));
        reports.filter(|(end, until)| end < until).map(|(end, _)| end).min().unwrap_or(NEVER)
    }

    /// Every two sandboxes with one address, the earlier one first.
    pub(super) fn pairs(&self) -> Vec<(&Sandbox<'a>, &Sandbox<'a>)> {
        let mut earlier: BTreeMap<&str, Vec<&Sandbox<'a>>> = BTreeMap::new();
        let mut pairs = Vec::new();
        for second in &self.sandboxes {
            let earlier = earlier.entry(second.address).or_default();
            earlier.retain(|one| second.from < one.life.map_or(one.until, |life| life.until));
            pairs.extend(earlier.iter().map(|first| (*first, second)));
            earlier.push(second);
        }
        pairs
    }

    /// The operator's jobs of a kind, with their targets.
    pub(super) fn jobs(&self, job: Job) -> impl Iterator<Item = (&'a str, &'a Operation)> {
        self.jobs.iter().filter(move |one| one.0 == job).map(|one| (one.1, one.2))
    }

    pub(super) fn has_begun(&self, job: Job, network: &str, from: Nanos, to: Nanos) -> bool {
        self.jobs(job).any(|(target, one)| target == network && (from..=to).contains(&one.began))
    }

    pub(super) fn losses_before(&self, time: Nanos) -> impl Iterator<Item = &Loss> {
        self.losses.iter().filter(move |loss| loss.at < time)
    }

    /// Whether the cluster may have forgotten addresses of a network between two times, or before them without a
    /// recovery.
    pub(super) fn may_forget(&self, network: &str, from: Nanos, to: Nanos) -> bool {
        let mut ways_back = self.jobs(Job::WayBack).filter(|(target, _)| *target == network);
        ways_back.any(|(_, one)| one.began <= to && from <= end_of(one))
            || self.losses_before(to).any(|loss| from <= loss.over.max(loss.recovers_by))
    }

    /// The end of the first round on the sandbox's node that began after a time.
    pub(super) fn round_after(&self, sandbox: &Sandbox<'_>, time: Nanos) -> Nanos {
        let rounds = self.rounds.get(sandbox.owner.node()).map_or(&[][..], Vec::as_slice);
        let next = rounds.get(rounds.partition_point(|(began, _)| *began <= time));
        next.map_or(NEVER, |(_, ended)| *ended)
    }

    /// Whether a launcher pod got an address that its VM had already.
    pub(super) fn is_shared_in_vm(&self, launcher: &Sandbox<'_>) -> bool {
        launcher.is_target()
            && self.sandboxes.iter().any(|one| {
                one.from < launcher.from
                    && (one.life, one.address) == (launcher.life, launcher.address)
                    && one.owner.is_one_with(launcher.owner)
            })
    }

    /// Whether only takeovers and ways back have changed the network's plugin so far, and none was forgotten. Then the
    /// two plugins give from separate parts.
    pub(super) fn is_orderly(&self, network: &str, time: Nanos) -> bool {
        self.has_begun(Job::Takeover, network, 0, time)
            && !self.has_begun(Job::SwitchType, network, 0, time)
            && self.losses_before(time).next().is_none()
    }

    /// The takeovers that had to account for a sandbox, and that were not forgotten by the end of `operation`.
    pub(super) fn takeovers_of(
        &self,
        sandbox: &Sandbox<'_>,
        operation: &Operation,
    ) -> impl Iterator<Item = &'a Operation> {
        let lost = self.losses_before(end_of(operation)).last().map(|loss| loss.at);
        let counts = move |(network, takeover): &(&str, &Operation)| {
            *network == sandbox.owner.network()
                && sandbox.from < end_of(takeover)
                && takeover.began < operation.began
                && lost.is_none_or(|lost| lost < takeover.began)
        };
        self.jobs(Job::Takeover).filter(counts).map(|(_, takeover)| takeover)
    }

    /// Whether, during all of `operation`, the cluster had to know a sandbox's address or to be recovering.
    pub(super) fn is_protected(&self, sandbox: &Sandbox<'_>, operation: &Operation) -> bool {
        let loss = self.losses_before(end_of(operation)).last();
        let loss = loss.filter(|loss| sandbox.start.began < loss.at);
        let known_by = match (loss, sandbox.plugin) {
            (None, Ipam::Quorate) => return true,
            (None, Ipam::Whereabouts) => self.round_after(sandbox, sandbox.from),
            (Some(loss), Ipam::Quorate) if !loss.is_silent => return true,
            (Some(loss), _) if loss.at < sandbox.from => self.round_after(sandbox, sandbox.from),
            (Some(loss), _) => self.round_after(sandbox, loss.at).min(loss.recovers_by),
        };
        known_by < operation.began
    }

    /// Whether a survey of a cluster that is not recovering has to show the address of a sandbox of whereabouts.
    pub(super) fn must_be_listed(&self, sandbox: &Sandbox<'_>, survey: &Operation) -> bool {
        let (network, end) = (sandbox.owner.network(), end_of(survey));
        let runs = sandbox.from < survey.began && end < sandbox.until;
        if sandbox.plugin != Ipam::Whereabouts || !runs {
            return false;
        }
        let is_served_since = |time| !self.has_begun(Job::WayBack, network, time, end);
        let is_over = |one: &Operation| one.answer().is_some() && end_of(one) < survey.began;
        (is_served_since(0) && self.is_protected(sandbox, survey))
            || self.takeovers_of(sandbox, survey).any(|it| is_over(it) && is_served_since(it.began))
    }
}
