//! The result of a reconciliation pass, for metrics, logs and command output.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::ledger::Record;
use quorate_shim::reclaim::Source;
use serde::Serialize;

use super::decisions::Decision;
use super::rules::{Keep, Release, ThisNode, Verdict};
use super::{earlier_names, findings};

/// Result of a pass.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// True if nothing was changed. `released` and `recordsRemoved` then count what a real pass
    /// would do.
    pub dry_run: bool,
    /// Allocations of this node in the cluster, ordered by attachment.
    pub attachments: Vec<Line>,
    /// Ledger records without an allocation in the cluster.
    pub records: Vec<Line>,
    /// How many of the allocations that stay are from Quorate, and not imported.
    #[serde(skip)]
    pub given: usize,
    /// Number of released attachments.
    pub released: usize,
    /// Number of removed ledger records, including those of released attachments.
    pub records_removed: usize,
    /// File names of ledger records that cannot be read.
    pub damaged_records: Vec<String>,
    /// Sockets of the runtimes that answered.
    pub runtimes: Vec<String>,
    /// Number of pod sandboxes in the second listing.
    pub sandboxes: usize,
    /// Those that are running and have their own network namespace.
    pub running: usize,
    /// Those of `running` whose network namespace this process can see.
    pub seen: usize,
    /// Why there is no complete list of sandboxes, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runtime_problem: Option<String>,
    /// Why the kubelet did not list its pods, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubelet_problem: Option<String>,
    /// Number of attachments kept under each earlier name of this node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub earlier_names: BTreeMap<String, usize>,
    /// Why attachments under an earlier name could not be released, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_problem: Option<String>,
    /// Why nothing from this boot was released, although containers may be gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blind: Option<String>,
    /// Why one running sandbox is not visible, if that did not prevent other releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unseen: Option<String>,
    /// Why imported addresses are not confirmed, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub import_problem: Option<String>,
    /// The cluster knows all containers that had addresses of a handover at this revision.
    #[serde(skip)]
    pub handovers_checked: Option<v1::Revision>,
    /// Only after [`watch`](super::Reconciler::watch): the cluster has every address that another plugin has given here.
    #[serde(skip)]
    pub has_all_foreign: bool,
    /// What the leader gets with the next status.
    #[serde(skip)]
    pub findings: v1::Findings,
}

/// An attachment or a ledger record, and what was decided.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Line {
    /// The attachment.
    pub attachment: Attachment,
    /// `NAMESPACE/NAME` of the pod; empty if unknown.
    pub pod: String,
    /// Addresses with prefix length.
    pub addresses: Vec<String>,
    /// Seconds since its newest ADD. `None` if that was in another boot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_s: Option<u64>,
    /// Whether to keep or release it.
    #[serde(serialize_with = "verdict")]
    pub verdict: Verdict,
    /// Name of the reason, for programs.
    pub reason: &'static str,
    /// The reason for people.
    pub because: &'static str,
    /// True if it was released or removed. False also if it changed before it could be released.
    pub done: bool,
}

impl Line {
    fn of(found: &Decision) -> Line {
        let (reason, because) = match found.verdict {
            Verdict::Keep(keep) => (keep.name(), keep.text()),
            Verdict::Release(release) => (release.name(), release.text()),
        };
        Line {
            attachment: found.candidate.attachment.clone(),
            pod: found.pod.clone(),
            addresses: found.candidate.addresses.iter().map(|held| held.cidr.clone()).collect(),
            age_s: found.age_s,
            verdict: found.verdict,
            reason,
            because,
            done: found.done,
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields by reference")]
fn verdict<S: serde::Serializer>(verdict: &Verdict, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(match verdict {
        Verdict::Keep(_) => "keep",
        Verdict::Release(_) => "release",
    })
}

impl Outcome {
    /// Fills in the decisions and what was done. `ledger` has the records from before the pass.
    pub(super) fn finish(
        &mut self,
        here: &ThisNode,
        found: &[Decision],
        records: &[Decision],
        ledger: &[Record],
    ) {
        for one in found.iter().filter(|one| !one.done) {
            let attachment = &one.candidate.attachment;
            if !attachment.is_of(&here.node) {
                *self
                    .earlier_names
                    .entry(earlier_names::text(&earlier_names::of(attachment)))
                    .or_default() += 1;
            }
        }
        self.given =
            found.iter().filter(|one| !one.done && one.candidate.source == Source::Quorate).count();
        self.findings = findings::of(found);
        self.attachments = found.iter().map(Line::of).collect();
        self.records = records.iter().map(Line::of).collect();
        let gone = |one: &&Decision| one.done || (self.dry_run && one.should_release());
        let recorded: BTreeSet<String> =
            ledger.iter().map(|record| record.attachment.file_name()).collect();
        let went = found.iter().filter(gone);
        self.released = went.clone().count();
        let of_released =
            went.filter(|one| recorded.contains(&one.candidate.attachment.file_name())).count();
        self.records_removed = of_released + records.iter().filter(gone).count();
    }

    /// Logs released attachments, and warnings that are not in `logged`, those of the last pass.
    /// Problems that affect the whole pass are reported through health and the command's output
    /// instead.
    pub(super) fn log(&self, logged: &mut BTreeSet<String>) {
        for line in self.attachments.iter().filter(|line| line.done) {
            tracing::info!(
                attachment = ?line.attachment,
                addresses = ?line.addresses,
                pod = line.pod,
                because = line.because,
                "released"
            );
        }
        let warnings = self.warnings();
        for warning in warnings.iter().filter(|text| !logged.contains(*text)) {
            tracing::warn!("{warning}");
        }
        *logged = warnings.into_iter().collect();
    }

    /// Attachments in the cluster, then ledger records without one.
    pub fn lines(&self) -> impl Iterator<Item = &Line> {
        self.attachments.iter().chain(&self.records)
    }

    fn warnings(&self) -> Vec<String> {
        let unseen = self.unseen.iter().map(|why| {
            format!(
                "{why}. Its addresses are kept while the runtime lists it. Other containers are not affected"
            )
        });
        let renamed = self.earlier_names.iter().map(|(name, attachments)| {
            format!(
                "this node was called {name} before: {attachments} attachments keep their addresses under that \
                 name until their containers end"
            )
        });
        let kept = self.kept_by();
        let doubts = [
            Keep::PlaceUnproved,
            Keep::NetnsElsewhere,
            Keep::NoSandbox,
            Keep::PodsUnknown,
            Keep::InUse,
            Keep::Guarded,
            Keep::OtherMachine,
            Keep::OtherName,
            Keep::OtherHardware,
            Keep::BootUnknown,
        ];
        let doubts = doubts.into_iter().filter_map(|keep| {
            let attachments = kept.get(&keep).copied().filter(|count| *count != 0)?;
            Some(format!("{attachments} attachments kept ({}): {}", keep.name(), keep.text()))
        });
        unseen.chain(renamed).chain(doubts).collect()
    }

    /// Number of kept attachments for every reason, including 0.
    pub fn kept_by(&self) -> BTreeMap<Keep, usize> {
        let mut counts: BTreeMap<Keep, usize> = Keep::all().map(|keep| (keep, 0)).collect();
        for line in &self.attachments {
            if let Verdict::Keep(keep) = line.verdict {
                *counts.entry(keep).or_default() += 1;
            }
        }
        counts
    }

    /// Number of released attachments for every reason, including 0. In a dry run, those that would
    /// be released.
    pub fn released_by(&self) -> BTreeMap<Release, usize> {
        let mut counts: BTreeMap<Release, usize> = Release::all().map(|why| (why, 0)).collect();
        for line in self.attachments.iter().filter(|line| line.done || self.dry_run) {
            if let Verdict::Release(why) = line.verdict {
                *counts.entry(why).or_default() += 1;
            }
        }
        counts
    }
}
