//! What the agent of its node knows of an allocation that an operator wants to release.

use quorate_ctl_core::query::SILENT_AGENT_MS;
use quorate_ctl_core::view::findings::{OUTDATED_MS, because, findings_of};
use quorate_proto::v1;
use quorate_shim::reclaim::Keep;
use quorate_text::duration::roughly;

/// The age of findings is rounded down to seconds.
const ROUNDING_MS: u64 = 1_000;

/// What follows from an agent's report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Conclusion {
    /// The agent has found that the container runtime no longer has the container.
    Gone,
    /// No agent reports, so only the operator can know.
    Silent,
    /// The agent has found a sign of life, or cannot tell.
    MayRun,
    /// A later report may tell.
    Awaited,
}

/// A conclusion, with its reason.
#[derive(Debug)]
pub(crate) struct Opinion {
    pub(crate) conclusion: Conclusion,
    /// Follows the words "the agent".
    pub(super) text: String,
}

impl Opinion {
    /// `agent` is `None` if the node is known to have none. `waited_ms` is the time since the allocation was read.
    pub(crate) fn of(
        agent: Option<&v1::AgentInfo>,
        allocation: &v1::Allocation,
        waited_ms: u64,
    ) -> Opinion {
        let unknown = |conclusion, why| Opinion {
            conclusion,
            text: format!("{why}, so the container may be running"),
        };
        let Some(agent) = agent else { return unknown(Conclusion::Silent, "is silent") };
        let is_silent = agent.age_ms >= SILENT_AGENT_MS;
        let Some((findings, age_ms)) = findings_of(agent).filter(|(_, age)| *age < OUTDATED_MS)
        else {
            return match (is_silent, &agent.status) {
                (true, _) => unknown(Conclusion::Silent, "is silent"),
                (false, None) => unknown(Conclusion::Awaited, "has not reported to this leader"),
                (false, Some(_)) => unknown(Conclusion::Awaited, "has not checked its node lately"),
            };
        };
        let order = |revision: Option<v1::Revision>| revision.map(|at| (at.index, at.position));
        let is_covered = order(allocation.revision) <= order(findings.revision);
        let found = findings.attachments.iter().find(|one| one.attachment == allocation.attachment);
        let listed = (is_covered && findings.omitted == 0).then_some((false, Keep::Known.name()));
        let verdict = found.map(|one| (one.release, one.reason.as_str())).or(listed);
        // A finding can be older than the container's last ADD.
        let verdict = verdict.filter(|(release, why)| is_covered || !is_gone(*release, why));
        let Some((release, reason)) = verdict else {
            return if is_silent {
                unknown(Conclusion::Silent, "is silent")
            } else if is_covered {
                unknown(Conclusion::MayRun, "has more findings than the leader keeps")
            } else if age_ms.saturating_add(ROUNDING_MS) <= waited_ms {
                unknown(Conclusion::MayRun, "has checked its node, but the address is too new")
            } else {
                unknown(Conclusion::Awaited, "has not reported on it")
            };
        };
        let lives = [Keep::Known, Keep::NetnsAlive, Keep::InUse, Keep::PodListed]
            .map(Keep::name)
            .contains(&reason);
        let conclusion = if is_gone(release, reason) {
            Conclusion::Gone
        } else if is_silent && !lives {
            Conclusion::Silent
        } else {
            Conclusion::MayRun
        };
        let verb = if release { "would release it" } else { "keeps it" };
        let text = format!("{verb} ({reason}, {} ago): {}", roughly(age_ms), because(reason));
        Opinion { conclusion, text }
    }
}

/// Whether the agent would release it, or has only doubts about its network namespace: two listings of the runtime lack
/// its sandbox. That proves nothing for an address that never had a sandbox, or that outlasts its sandboxes.
fn is_gone(release: bool, reason: &str) -> bool {
    let is_unlisted =
        |keep: &Keep| keep.is_uncertain() && !matches!(keep, Keep::NoSandbox | Keep::PodsUnknown);
    release || Keep::all().filter(is_unlisted).any(|keep| keep.name() == reason)
}

#[cfg(test)]
mod tests {
    use super::Conclusion::{Awaited, Gone, MayRun, Silent};
    use super::*;

    fn at(index: u64) -> Option<v1::Revision> {
        Some(v1::Revision { index, position: 0 })
    }

    /// Findings up to a revision, with this reason for the allocation.
    fn checked(index: u64, reason: Option<&str>) -> v1::Findings {
        let finding = |reason: &str| v1::Finding {
            release: reason == "gone",
            reason: reason.into(),
            ..Default::default()
        };
        let attachments = reason.into_iter().map(finding).collect();
        v1::Findings { revision: at(index), attachments, ..Default::default() }
    }

    /// The conclusion for an allocation of revision 5.
    fn conclusion(findings: Option<v1::Findings>, age_ms: u64, waited_ms: u64) -> Conclusion {
        let status = Some(v1::AgentStatus { findings, ..Default::default() });
        let agent = v1::AgentInfo { status, age_ms, ..Default::default() };
        let allocation = v1::Allocation { revision: at(5), ..Default::default() };
        Opinion::of(Some(&agent), &allocation, waited_ms).conclusion
    }

    #[test]
    fn only_a_sandbox_that_the_runtime_lacks_is_gone() {
        let all = Keep::all().map(Keep::name).chain(["gone", "of-a-later-release"]);
        let (gone, others): (Vec<_>, Vec<_>) =
            all.partition(|reason| conclusion(Some(checked(5, Some(reason))), 0, 0) == Gone);
        assert_eq!(
            gone.join(" "),
            "netns-covered netns-unknown netns-elsewhere blind place-unproved guarded gone"
        );
        for reason in others {
            assert_eq!(conclusion(Some(checked(4, Some(reason))), 0, 0), MayRun, "{reason}");
        }
    }

    #[test]
    fn unknown_is_not_gone_until_the_agent_is_silent() {
        let cut = v1::Findings { omitted: 1, ..checked(5, None) };
        let old = v1::Findings { age_s: 300, ..checked(5, Some("gone")) };
        for (case, findings, reporting, silent) in [
            ("no pass", None, Awaited, Silent),
            ("passes fail", Some(old), Awaited, Silent),
            ("newer than the pass", Some(checked(4, None)), Awaited, Silent),
            ("added again since", Some(checked(4, Some("gone"))), Awaited, Silent),
            ("too many findings", Some(cut), MayRun, Silent),
            ("no runtime", Some(checked(5, Some("no-runtime"))), MayRun, Silent),
            ("listed", Some(checked(5, None)), MayRun, MayRun),
        ] {
            let by_age =
                [89_999, 90_000, OUTDATED_MS].map(|ms| conclusion(findings.clone(), ms, 0));
            assert_eq!(by_age, [reporting, silent, Silent], "{case}");
        }
    }

    #[test]
    fn a_later_pass_that_leaves_it_out_ends_the_wait() {
        let after = |waited_ms| conclusion(Some(checked(4, None)), 2_000, waited_ms);
        assert_eq!([after(2_999), after(3_000)], [Awaited, MayRun]);
    }
}
