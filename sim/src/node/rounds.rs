//! Shows the reports and passes of an agent to the judges, and counts what they meet for the coverage.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_agent::reconcile::{Keep, Outcome, Release, Verdict};
use quorate_agent::report::LedgerReport;
use quorate_proto::v1;

use super::Role;
use super::process::Process;
use crate::event::{Attachment, Moment, RunEvent};
use crate::pods::controller::LAUNCHER;
use crate::runtime::world;
use crate::wire::{from_wire, without_prefix};

const PART_LEFT_OUT: &str = "agent: an unchanged ledger is not sent";
/// Too rare for a campaign, so a saved plan aims at it.
pub(crate) const GUARDED: &str = "agent: delays the release of most of its node's addresses";
const POD_GONE: &str = "agent: releases a claim whose pod is gone";
const POD_LISTED: &str = "agent: keeps a claim whose pod has no sandbox";
const PODS_UNKNOWN: &str = "agent: keeps a claim while the kubelet has forgotten its pods";
const NO_POD: &str = "agent: keeps a claim without a pod";
const EARLIER_BOOT: &str = "agent: releases an address of an earlier boot";
const NO_LISTING: &str = "agent: the container runtime does not answer";
const DIFFERS: &str = "agent: finds a running pod without its address";
const UNCLEAR: &str = "recovery: a report does not count for its node";
const SHARED: &str = "recovery: a reported address has an unrelated owner";
const KEPT: &str = "recovery: a report has an address that is kept for a guest";
const SPARE: &str = "recovery: a report has a spare address";
const LAUNCHER_RUNS: &str = "recovery: a report has a launcher pod";
const LAUNCHER_ENDED: &str = "recovery: a report has a launcher pod that has ended";
const LAUNCHER_FOREIGN: &str = "recovery: a report has a launcher pod from whereabouts";
const CLAIM_IN_USE: &str = "recovery: a report has a claim";
const CLAIM_ENDED: &str = "recovery: a report has a claim that no pod uses";
const TWO_INCARNATIONS: &str = "recovery: a report began before it";
/// What a campaign must have seen of the agent's rounds.
pub(crate) const STEPS: [&str; 18] = [
    NO_LISTING,
    PART_LEFT_OUT,
    POD_GONE,
    POD_LISTED,
    PODS_UNKNOWN,
    NO_POD,
    EARLIER_BOOT,
    DIFFERS,
    UNCLEAR,
    SHARED,
    KEPT,
    SPARE,
    LAUNCHER_RUNS,
    LAUNCHER_ENDED,
    LAUNCHER_FOREIGN,
    CLAIM_IN_USE,
    CLAIM_ENDED,
    TWO_INCARNATIONS,
];

/// What the simulation has seen of an agent's rounds.
#[derive(Default)]
pub(super) struct Rounds {
    /// When the last report began.
    report_began: Moment,
    /// Whether that report has sent any part of the ledger.
    has_sent_part: bool,
    /// The allocations of each list that the cluster has sent, by its fingerprint.
    pub listed: BTreeMap<Vec<u8>, Vec<v1::Allocation>>,
    pass_began: Moment,
    /// What the judges know of the addresses that imported launcher pods keep.
    kept: BTreeMap<Attachment, BTreeSet<IpAddr>>,
    /// The claims that only an operator can release.
    pub without_pod: Vec<Attachment>,
}

impl Process {
    pub(super) fn sends_part(&self, part: &v1::ReportRequest) {
        let (mut rounds, is_opening) = (self.rounds.lock(), part.incarnation.is_empty());
        if is_opening {
            rounds.report_began = world::now();
        }
        rounds.has_sent_part = !is_opening;
    }

    pub(super) fn has_sent_part(&self, part: &v1::ReportRequest, answer: &v1::ReportResponse) {
        self.note_ignored(part, answer);
        if !part.more {
            self.node.state().reported = self.rounds.lock().report_began;
        }
        if self.node.cluster().is_recovering() && !part.incarnation.is_empty() {
            self.note_recovery(part, answer);
        }
    }

    fn note_recovery(&self, part: &v1::ReportRequest, answer: &v1::ReportResponse) {
        let note = |step, has_happened: bool| {
            if has_happened {
                self.node.note(step);
            }
        };
        note(UNCLEAR, part.unclear);
        note(SHARED, self.node.cluster().has_conflict_on(&self.node.name()));
        note(
            TWO_INCARNATIONS,
            answer.header.as_ref().is_some_and(|it| it.incarnation != part.incarnation),
        );
        for record in part.claims.iter().chain(&part.foreign) {
            let is_launcher = record.pod.as_ref().is_some_and(|pod| pod.name.starts_with(LAUNCHER));
            note(if record.gone { LAUNCHER_ENDED } else { LAUNCHER_RUNS }, is_launcher);
            note(LAUNCHER_FOREIGN, is_launcher && record.imported);
            record
                .kept
                .iter()
                .for_each(|kept| note(if kept.spare { SPARE } else { KEPT }, !record.gone));
            let of = from_wire(&record.attachment.clone().unwrap_or_default());
            let is_up = self.node.with_boot(|boot| boot.containers.up.contains(&of)) == Some(true);
            note(if is_up { CLAIM_IN_USE } else { CLAIM_ENDED }, of.is_claim() && !record.gone);
        }
    }

    /// Records the imported addresses that have no owner in the incarnation that had confirmed them.
    fn note_ignored(&self, part: &v1::ReportRequest, answer: &v1::ReportResponse) {
        let incarnation = answer.header.as_ref().map(|header| &header.incarnation);
        let is_ignored = |record: &&v1::Claim| {
            let mut free = answer.differences.iter().filter(|it| it.holder.is_none());
            record.imported
                && Some(&record.incarnation) == incarnation
                && free.any(|it| it.attachment == record.attachment)
        };
        for record in part.claims.iter().filter(is_ignored) {
            let (attachment, began) = (
                from_wire(&record.attachment.clone().unwrap_or_default()),
                self.rounds.lock().report_began,
            );
            self.node.cluster().record_leader();
            self.node.record(RunEvent::ImportIgnored { attachment, began });
        }
    }

    pub(super) fn has_reported(&self, report: &LedgerReport) {
        let mut rounds = self.rounds.lock();
        self.node.state().reported = rounds.report_began;
        rounds.pass_began = world::now();
        if !rounds.has_sent_part {
            self.node.note(PART_LEFT_OUT);
        }
        if !report.unrecorded().is_empty() {
            self.node.note(DIFFERS);
        }
        if self.watches_whereabouts() {
            self.node.cluster().record_leader();
        }
    }

    pub(super) fn has_passed(&self, outcome: &Outcome) {
        self.note_kept_imports();
        let (node, mut rounds) = (&self.node, self.rounds.lock());
        let began = rounds.pass_began;
        if outcome.runtime_problem.is_some() {
            node.note(NO_LISTING);
        } else if self.watches_whereabouts() && outcome.import_problem.is_none() {
            node.record(RunEvent::RoundEnded { node: node.name(), began });
        }
        if outcome.runtime_problem.is_none() {
            node.state().passed = began;
        }
        node.with_boot(|boot| boot.clean = outcome.attachments.is_empty().then_some(began));
        for line in outcome.attachments.iter().chain(&outcome.records) {
            match line.verdict {
                Verdict::Release(Release::PodGone) => node.note(POD_GONE),
                Verdict::Release(Release::EarlierBoot) => node.note(EARLIER_BOOT),
                Verdict::Keep(Keep::Guarded) => node.note(GUARDED),
                Verdict::Keep(Keep::PodListed) => node.note(POD_LISTED),
                Verdict::Keep(Keep::PodsUnknown) => node.note(PODS_UNKNOWN),
                Verdict::Keep(Keep::NoSandbox) => {
                    node.note(NO_POD);
                    rounds.without_pod.push(from_wire(&line.attachment.to_wire()));
                }
                _ => {}
            }
        }
    }

    /// Shows the judges which addresses the agent has written into the records of imported launcher pods.
    pub(super) fn note_kept_imports(&self) {
        if !self.node.cluster().plan().whereabouts.is_some_and(|network| network.has_vm) {
            return;
        }
        for record in
            self.node.files().ledger().into_iter().filter(|it| it.imported && !it.kept.is_empty())
        {
            let attachment = from_wire(&record.attachment.to_wire());
            let addresses: BTreeSet<_> =
                record.kept.iter().filter_map(|kept| without_prefix(&kept.cidr)).collect();
            if self.rounds.lock().kept.insert(attachment.clone(), addresses.clone()).as_ref()
                != Some(&addresses)
            {
                self.node.record(RunEvent::LauncherKeeps { attachment, addresses });
            }
        }
    }

    fn watches_whereabouts(&self) -> bool {
        self.node.0.role != Role::Scripted && self.node.cluster().plan().whereabouts.is_some()
    }
}
