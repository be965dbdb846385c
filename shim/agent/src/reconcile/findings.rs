//! What the leader learns of a pass, for `quoratectl leaks`, `quoratectl address release` and the
//! search for duplicates.

use quorate_proto::v1;
use quorate_shim::kernel::NetnsState;

use super::Revision;
use super::decisions::Decision;
use super::rules::{Candidate, Keep, Source, Verdict};
use super::runtimes::Listing;

/// Most findings in a status. The leader may keep fewer.
pub(crate) const MAX_FINDINGS: usize = 500;

/// The allocations that are left, except those that are new or whose sandbox the runtime lists.
pub(super) fn of(found: &[Decision]) -> v1::Findings {
    let mut doubtful = found.iter().filter(|one| !one.done).filter_map(|one| {
        let reason = match one.verdict {
            Verdict::Keep(Keep::Known | Keep::Young) => return None,
            Verdict::Keep(keep) => keep.name(),
            Verdict::Release(release) => release.name(),
        };
        Some(v1::Finding {
            attachment: Some(one.candidate.attachment.to_wire()),
            release: one.should_release(),
            reason: reason.to_owned(),
            ..v1::Finding::default()
        })
    });
    // Up to this revision, an allocation without a finding has a sandbox.
    let young = found.iter().filter(|one| one.verdict == Verdict::Keep(Keep::Young));
    let young = young.map(|one| one.revision).min();
    let checked =
        found.iter().map(|one| one.revision).filter(|at| young.is_none_or(|young| *at < young));
    v1::Findings {
        attachments: doubtful.by_ref().take(MAX_FINDINGS).collect(),
        omitted: doubtful.count() as u64,
        revision: checked.max().map(|Revision(index, position)| v1::Revision { index, position }),
        ..v1::Findings::default()
    }
}

/// The allocations that are left although their containers do not run. They make no duplicates.
/// Imported ones come first, since the other plugin gives their addresses again.
pub(super) fn stopped(found: &[Decision], listing: &Listing) -> Vec<v1::Attachment> {
    let has_stopped = |one: &&Candidate| {
        // The container id of an import may be a guess, and a claim's is in no listing.
        one.source != Source::Imported
            && !matches!(one.netns.state, NetnsState::Alive | NetnsState::Placeholder)
            && !listing.is_ready(&one.attachment.container_id)
    };
    let left = found.iter().filter(|one| !one.done).map(|one| &one.candidate);
    let mut stopped: Vec<_> = left.filter(has_stopped).collect();
    stopped.sort_by_key(|one| one.source == Source::Quorate);
    stopped.iter().take(MAX_FINDINGS).map(|one| one.attachment.to_wire()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconcile::rules::Release;

    fn decision(index: u64, verdict: Verdict, done: bool) -> Decision {
        let (candidate, recorded) =
            (Candidate::of(&v1::Allocation::default()), v1::Netns::default());
        Decision {
            candidate,
            revision: Revision(index, 0),
            recorded,
            pod: String::new(),
            age_s: None,
            verdict,
            done,
        }
    }

    #[test]
    fn only_doubts_are_sent_and_new_allocations_count_as_unchecked() {
        let kept = |index, keep| decision(index, Verdict::Keep(keep), false);
        let gone = |index, done| decision(index, Verdict::Release(Release::Gone), done);
        let findings = of(&[
            gone(1, true),
            gone(2, false),
            kept(3, Keep::Known),
            kept(4, Keep::Young),
            kept(5, Keep::Blind),
        ]);
        let sent: Vec<_> =
            findings.attachments.iter().map(|one| (one.reason.as_str(), one.release)).collect();
        assert_eq!(sent, [("gone", true), ("blind", false)]);
        assert_eq!(findings.revision.unwrap().index, 3);
        assert_eq!(of(&vec![kept(1, Keep::Blind); MAX_FINDINGS + 2]).omitted, 2);
    }
}
