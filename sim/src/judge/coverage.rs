//! Whether a campaign has seen enough to prove anything: faults that took effect, and answers of every kind.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use strum::VariantArray;

use crate::cluster::{
    careless, deleted, disaster, enrolment, healing, losses, members, misleading, procedure, racks,
    skipped, successor, taints, takeover, upkeep, workloads,
};
use crate::event::{Action, Answer, Attachment, CallId, Event, FaultStage, RunEvent};
use crate::faults::FaultKind;
use crate::node::{calls, plugin, relay, rounds};
use crate::pods::racks::BRIDGED;
use crate::pods::{blue, claims, controller, dranet, kubelet, lan};

/// Answers and events that a campaign must have seen: if one of them never happened, its handling was not tested.
const REQUIRED: [&str; 23] = [
    "ADD: new address",
    "ADD: repeated, same address",
    "ADD: address inherited from the pod's older sandbox",
    "ADD: refused",
    "ADD: outcome unknown",
    "ADD: caller died",
    "DEL: address released",
    "DEL: nothing to release",
    "DEL: spooled",
    "DEL: delivered from the spool",
    "abort: delivered from the spool",
    "collection",
    "listing",
    "node retired",
    "node skipped in a recovery",
    "pool created",
    "all disks lost",
    "limited pools declared",
    "node labelled",
    "subnet declared",
    "subnet deleted",
    "ADD: address of a group",
    "ADD: address of a subnet",
];

/// The step of a restore whose backup has an address that has become a subnet's gateway since.
const POD_AT_GATEWAY: &str = "recovery: the backup has a pod at a later gateway";

/// The step of a listing that its caller reads after all replicas have ended. It is too rare for a campaign.
const LATE_LISTING: &str = "listing: read after its cluster has ended";

/// Counts of what happened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// How often each kind of fault took effect.
    faults: BTreeMap<&'static str, u64>,
    /// How often each kind of answer was given.
    answers: BTreeMap<&'static str, u64>,
}

impl Coverage {
    /// Counts the events of a run.
    pub fn add(&mut self, events: &[Event]) {
        let mut actions: BTreeMap<CallId, &Action> = BTreeMap::new();
        let (mut pods, mut gateways) = (BTreeMap::new(), BTreeSet::new());
        let mut is_outage = false;
        for event in events {
            match &event.kind {
                RunEvent::CallBegan { call, action, .. } => drop(actions.insert(*call, action)),
                RunEvent::CallEnded { call, answer } => {
                    let Some(action) = actions.remove(call) else { continue };
                    if let Some(name) = name(action, answer) {
                        *self.answers.entry(name).or_default() += 1;
                    }
                    if let (Action::DeclareSubnet { gateway, .. }, Answer::Done { .. }) =
                        (action, answer)
                    {
                        gateways.insert(*gateway);
                    }
                    if is_outage && matches!(answer, Answer::Listed { .. }) {
                        *self.answers.entry(LATE_LISTING).or_default() += 1;
                    }
                    if has_inherited(&mut pods, action, answer) {
                        let name = "ADD: address inherited from the pod's older sandbox";
                        *self.answers.entry(name).or_default() += 1;
                    }
                }
                RunEvent::Step { step, .. } => *self.answers.entry(step).or_default() += 1,
                RunEvent::OutageBegan { of_others } => {
                    is_outage = true;
                    if !of_others.is_disjoint(&gateways) {
                        *self.answers.entry(POD_AT_GATEWAY).or_default() += 1;
                    }
                }
                RunEvent::AllDisksLost => {
                    is_outage = false;
                    *self.answers.entry("all disks lost").or_default() += 1;
                }
                RunEvent::Fault { kind, stage: FaultStage::TookEffect, .. } => {
                    *self.faults.entry(kind).or_default() += 1;
                }
                _ => {}
            }
        }
    }

    /// Whether a run can count something under this name.
    pub fn knows(name: &str) -> bool {
        let optional = [
            "ADD: not carried out",
            "DEL: caller died",
            rounds::GUARDED,
            members::SNAPSHOT_INTERRUPTED,
            LATE_LISTING,
            kubelet::RETRIED_WITH_NEW_LEADER,
            kubelet::RETRIED_AFTER_LOSS,
            FaultKind::NodeReplaced.name(),
        ];
        optional.contains(&name) || Coverage::default().missing().iter().any(|it| it == name)
    }

    /// How often a fault took effect, or an answer was given.
    pub fn count(&self, name: &str) -> u64 {
        self.faults.get(name).or(self.answers.get(name)).copied().unwrap_or(0)
    }

    /// Required faults and answers that never happened.
    pub fn missing(&self) -> Vec<String> {
        let faults = FaultKind::VARIANTS
            .iter()
            .filter(|kind| **kind != FaultKind::NodeReplaced)
            .map(|kind| kind.name());
        let faults = faults.filter(|name| !self.faults.contains_key(name));
        let answers = REQUIRED
            .into_iter()
            .chain(rounds::STEPS)
            .chain(controller::STEPS)
            .chain(dranet::STEPS)
            .chain(plugin::STEPS)
            .chain(claims::STEPS)
            .chain(calls::STEPS)
            .chain(relay::STEPS)
            .chain(takeover::STEPS)
            .chain(upkeep::STEPS)
            .chain(enrolment::STEPS)
            .chain(deleted::STEPS)
            .chain(racks::STEPS)
            .chain(skipped::STEPS)
            .chain(lan::STEPS)
            .chain(careless::STEPS)
            .chain(members::STEPS)
            .chain([BRIDGED, POD_AT_GATEWAY, kubelet::RETRIED_AFTER_RENAME])
            .chain([successor::HEARD])
            .chain([blue::DELETED_BY_FORCE])
            .chain(disaster::STEPS)
            .chain(losses::STEPS)
            .chain(misleading::STEPS)
            .chain(healing::STEPS)
            .chain(taints::STEPS)
            .chain(workloads::STEPS)
            .chain(procedure::STEPS)
            .filter(|name| !self.answers.contains_key(name));
        faults.chain(answers).map(str::to_owned).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let groups = [("Faults that took effect", &self.faults), ("Answers", &self.answers)];
        for (title, counts) in groups.into_iter().filter(|(_, counts)| !counts.is_empty()) {
            writeln!(f, "{title}:")?;
            for (name, count) in counts {
                writeln!(f, "  {count:>8} {name}")?;
            }
        }
        Ok(())
    }
}

/// The last owner of each pod interface, and the answer to its ADD.
type Pods<'a> = BTreeMap<(&'a str, &'a str), (&'a Attachment, &'a Answer)>;

fn has_inherited<'a>(pods: &mut Pods<'a>, action: &'a Action, answer: &'a Answer) -> bool {
    let (Action::Add { attachment, pod_uid, .. }, Answer::Allocated { addresses, fresh, .. }) =
        (action, answer)
    else {
        return false;
    };
    if pod_uid.is_empty() {
        return false;
    }
    let last = pods.insert((pod_uid, &attachment.node), (attachment, answer));
    last.is_some_and(|(other, had)| {
        let same = matches!(had, Answer::Allocated { addresses: had, .. } if had == addresses);
        *fresh && other != attachment && same
    })
}

fn name(action: &Action, answer: &Answer) -> Option<&'static str> {
    Some(match (action, answer) {
        (Action::Add { slots, .. }, Answer::Allocated { fresh: true, .. })
            if *slots == [[racks::GROUP]] =>
        {
            "ADD: address of a group"
        }
        (Action::Add { slots, .. }, Answer::Allocated { fresh: true, .. })
            if *slots == [[racks::RAIL]] =>
        {
            "ADD: address of a subnet"
        }
        (Action::Add { .. }, Answer::Allocated { fresh: true, .. }) => "ADD: new address",
        (Action::Add { .. }, Answer::Allocated { .. }) => "ADD: repeated, same address",
        (Action::Add { .. }, Answer::Refused { .. }) => "ADD: refused",
        (Action::Add { .. }, Answer::NotDone { .. }) => "ADD: not carried out",
        (Action::Add { .. }, Answer::Unknown { .. }) => "ADD: outcome unknown",
        (Action::Add { .. }, Answer::CallerDied) => "ADD: caller died",
        (Action::Del { spooled: true, .. }, Answer::Released { .. }) => {
            "DEL: delivered from the spool"
        }
        (Action::Del { .. }, Answer::Released { addresses, .. }) if addresses.is_empty() => {
            "DEL: nothing to release"
        }
        (Action::Del { .. }, Answer::Released { .. }) => "DEL: address released",
        (Action::Del { .. }, Answer::Spooled) => "DEL: spooled",
        (Action::Del { .. }, Answer::CallerDied) => "DEL: caller died",
        (Action::Abort { .. }, Answer::Released { .. }) => "abort: delivered from the spool",
        (Action::Collect { .. }, Answer::Released { .. }) => "collection",
        (Action::List { .. }, Answer::Listed { .. }) => "listing",
        (Action::RetireNode { .. }, Answer::Done { .. }) => "node retired",
        (Action::SkipNode { .. }, Answer::Done { .. }) => "node skipped in a recovery",
        (Action::CreatePool(_), Answer::Done { .. }) => "pool created",
        (Action::Declare(_), Answer::Done { .. }) => "limited pools declared",
        (Action::Label { .. }, Answer::Done { .. }) => "node labelled",
        (Action::DeclareSubnet { .. }, Answer::Done { .. }) => "subnet declared",
        (Action::DeleteSubnet(_), Answer::Done { .. }) => "subnet deleted",
        _ => return None,
    })
}
