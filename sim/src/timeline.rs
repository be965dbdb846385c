//! The events of a run as lines for people: when, who, what, and with what result.

use std::collections::BTreeMap;

use crate::event::{
    Action, Answer, Attachment, CallId, Event, FaultStage, LeaderState, ReplicaState, Revision,
    RunEvent,
};
use crate::judge::Finding;
use crate::run::RunReport;

/// Events that are shown before the first finding.
const BEFORE: usize = 60;
/// Events that are shown after it.
const AFTER: usize = 10;

const HEADING: &str = "time in s    who          what (#n is a call, @n.n a revision)\n";

/// The timeline of a run, with each finding at its time. Without `all` it has only the events around the first
/// finding and those of its calls; if there is no finding, the end of the run.
pub fn of(report: &RunReport, all: bool) -> String {
    format!("{HEADING}{}", lines(&report.events, &report.findings, all))
}

fn lines(events: &[Event], findings: &[Finding], all: bool) -> String {
    let first = findings.iter().min_by_key(|finding| finding.at);
    let center = first.map_or(events.len(), |finding| place_of(events, finding));
    let mut found: BTreeMap<usize, Vec<&Finding>> = BTreeMap::new();
    for finding in findings {
        found.entry(place_of(events, finding)).or_default().push(finding);
    }
    let mut calls: BTreeMap<CallId, (&str, &Action)> = BTreeMap::new();
    let (mut out, mut left_out) = (String::new(), 0u64);
    for at in 0..=events.len() {
        for finding in found.get(&at).into_iter().flatten() {
            add_gap(&mut out, &mut left_out);
            let text = format!("{}: {}", finding.guarantee, finding.message);
            add_line(&mut out, finding.at, "!! BROKEN", &text);
        }
        let Some(event) = events.get(at) else { break };
        if let RunEvent::CallBegan { call, by, action, .. } = &event.kind {
            calls.insert(*call, (by, action));
        }
        let near = (center.saturating_sub(BEFORE)..center.saturating_add(AFTER)).contains(&at);
        let involved =
            first.is_some_and(|finding| call(event).is_some_and(|c| finding.calls.contains(&c)));
        if all || near || involved {
            add_gap(&mut out, &mut left_out);
            let (who, text) = describe(event, &calls);
            add_line(&mut out, event.at, who, &text);
        } else {
            left_out += 1;
        }
    }
    add_gap(&mut out, &mut left_out);
    out
}

/// The place of a finding among the events: after all that happened until then.
fn place_of(events: &[Event], finding: &Finding) -> usize {
    events.partition_point(|event| event.at <= finding.at)
}

fn add_line(out: &mut String, at: u64, who: &str, text: &str) {
    out.push_str(format!("{} {who:<12} {text}", clock(at)).trim_end());
    out.push('\n');
}

fn add_gap(out: &mut String, left_out: &mut u64) {
    if *left_out > 0 {
        out.push_str(&format!("             ... {left_out} events left out\n"));
        *left_out = 0;
    }
}

fn call(event: &Event) -> Option<CallId> {
    match &event.kind {
        RunEvent::CallBegan { call, .. } | RunEvent::CallEnded { call, .. } => Some(*call),
        _ => None,
    }
}

/// A time in seconds.
pub(crate) fn clock(at: u64) -> String {
    format!("{:>5}.{:06}", at / 1_000_000_000, at / 1_000 % 1_000_000)
}

/// Who did something, and what.
fn describe<'a>(
    event: &'a Event,
    calls: &BTreeMap<CallId, (&'a str, &Action)>,
) -> (&'a str, String) {
    match &event.kind {
        RunEvent::CallBegan { call, by, action, .. } => {
            (by, format!("#{call} {}{}", verb(action), details(action)))
        }
        RunEvent::CallEnded { call, answer } => {
            let (by, verb) = calls.get(call).map_or(("?", "?"), |(by, action)| (*by, verb(action)));
            (by, format!("#{call} {verb}: {}", result(answer)))
        }
        RunEvent::InterfaceUp { attachment, addresses } => {
            at_interface(attachment, &format!("is up with {addresses:?}"))
        }
        RunEvent::InterfaceDown { attachment } => at_interface(attachment, "is down"),
        RunEvent::ForeignUp { attachment, address, .. } => {
            at_interface(attachment, &format!("is up with {address} from whereabouts"))
        }
        RunEvent::RepeatedAfterRename { attachment, addresses } => {
            at_interface(attachment, &format!("repeats its ADD, and gets {addresses:?}"))
        }
        RunEvent::RefusedAfterReport { attachment, .. } => {
            at_interface(attachment, "is refused again")
        }
        RunEvent::LauncherKeeps { attachment, addresses } => {
            at_interface(attachment, &format!("keeps {addresses:?}"))
        }
        RunEvent::RangeDefined(pool) => ("== PHASE", format!("ADDs can name {}", pool.name)),
        RunEvent::DefinitionChanged => as_fault("somebody changes the definition"),
        RunEvent::RoundEnded { node, began } => {
            (node, format!("ends the round that began at {}", clock(*began).trim_start()))
        }
        RunEvent::ImportIgnored { attachment, .. } => (
            &attachment.node,
            format!("the reported address of {} has no owner", short(attachment)),
        ),
        RunEvent::AddressesListed { addresses, .. } => ("operator", format!("sees {addresses:?}")),
        RunEvent::LeaderHolds(state) => ("leader", leader(state)),
        RunEvent::RenewalAnswered { node, is_granted: true } => (node, "renews".to_owned()),
        RunEvent::RenewalAnswered { node, .. } => (node, "may not renew".to_owned()),
        RunEvent::CertificateEnded { node, .. } => (node, "loses its certificate".to_owned()),
        RunEvent::RecoveryFinished => ("operator", "has no recovery left to finish".to_owned()),
        RunEvent::RetirementHeard => ("reused", "the retired machine has reported".to_owned()),
        RunEvent::Probed(what) => ("probe", format!("{what:?}")),
        RunEvent::Careless(what) => ("careless", format!("{what:?}")),
        RunEvent::AnsweredFromThePast { node } => (node, "gets an answer from the past".to_owned()),
        RunEvent::SuccessorReports => ("reused", "the successor reports".to_owned()),
        RunEvent::DeletedNodeHeard { node, .. } => (node, "is deleted, and calls".to_owned()),
        RunEvent::DeletedNodeRetired { node, .. } => (node, "is retired as deleted".to_owned()),
        RunEvent::AfterLoss(seen) => ("operator", format!("sees {seen:?}")),
        RunEvent::LostAddress(seen) => ("operator", format!("sees {seen:?}")),
        RunEvent::ClusterOmitted => ("operator", "finishes with too short a list".to_owned()),
        RunEvent::NodeBooted { node } => (node, "boots".to_owned()),
        RunEvent::NodeDied { node, for_good } => (node, death(*for_good).to_owned()),
        RunEvent::Replica { name, change } => (name, change.to_string()),
        RunEvent::Fault { kind, stage, detail } => ("** FAULT", fault(kind, *stage, detail)),
        RunEvent::Step { name, step } => (name, (*step).to_owned()),
        RunEvent::PodOnBridge { attachment, address, .. } => {
            (&attachment.node, format!("{address} is on a bridge"))
        }
        RunEvent::AssignedOnBridge(address) => ("leader", format!("assigns {address} on a bridge")),
        RunEvent::PodUses { pod, address } => (pod, format!("uses {address:?}")),
        RunEvent::AssignedInUse { pod } => (pod, "is refused an address in use".to_owned()),
        RunEvent::StateSaved { .. } => ("operator", "has saved the state".to_owned()),
        RunEvent::OutageBegan { .. } => as_fault("all replicas end"),
        RunEvent::AllDisksLost => as_fault("all disks are lost, or go back to old copies"),
        RunEvent::FaultsOver => ("== PHASE", "all faults are over".to_owned()),
        RunEvent::Settled => ("== PHASE", "replicas and nodes have finished their work".to_owned()),
        RunEvent::Refilled { wanted, given } => {
            ("== PHASE", format!("{given} of {wanted} new containers got an address"))
        }
        RunEvent::ReplicaHolds(holding) => (&holding.replica, replica(holding)),
    }
}

fn death(for_good: bool) -> &'static str {
    if for_good { "dies for good" } else { "loses its power" }
}

fn as_fault(what: &str) -> (&'static str, String) {
    ("** FAULT", what.to_owned())
}

/// What happens to an interface, with its node.
fn at_interface<'a>(attachment: &'a Attachment, what: &str) -> (&'a str, String) {
    (&attachment.node, format!("{} {what}", short(attachment)))
}

fn fault(kind: &str, stage: FaultStage, detail: &str) -> String {
    let stage = match stage {
        FaultStage::Began => "begins",
        FaultStage::TookEffect => "takes effect",
        FaultStage::Ended => "ends",
    };
    let detail = if detail.is_empty() { String::new() } else { format!(": {detail}") };
    format!("{kind} {stage}{detail}")
}

fn replica(holding: &ReplicaState) -> String {
    let (applied, rows, digest) = (holding.applied, holding.rows.len(), holding.digest >> 96);
    format!("has {rows} allocations at log index {applied}, digest {digest:08x}")
}

fn leader(state: &LeaderState) -> String {
    let LeaderState { applied, version, is_recovering, range } = state;
    let recovering = if *is_recovering { ", recovering" } else { "" };
    format!(
        "has version {version} at log index {applied}{recovering}; range of whereabouts: {range:?}"
    )
}

fn verb(action: &Action) -> &'static str {
    match action {
        Action::Add { .. } => "ADD",
        Action::Del { .. } => "DEL",
        Action::Abort { .. } => "abort",
        Action::Collect { .. } => "collect",
        Action::List { .. } => "list",
        Action::CreatePool(_) => "create pool",
        Action::Declare(_) => "declare",
        Action::Label { .. } => "label",
        Action::DeclareSubnet { .. } => "declare subnet",
        Action::DeleteSubnet(_) => "delete subnet",
        Action::ReleaseSubnets { .. } => "release subnets",
        Action::RetireNode { .. } => "retire",
        Action::SkipNode { .. } => "skip",
        Action::SetHandover(_) => "set handover",
    }
}

fn details(action: &Action) -> String {
    match action {
        Action::Add { attachment, pod_uid, stamp, slots, .. } => {
            let (epoch, ns, pools) = (stamp.epoch, stamp.ns, slots.concat().join(" and "));
            format!(" {} from {pools}, stamp {epoch}:{ns}, pod uid {pod_uid:?}", short(attachment))
        }
        Action::Del { attachment, stamp, spooled }
        | Action::Abort { attachment, stamp, spooled } => {
            let late = if *spooled { ", from the spool" } else { "" };
            format!(" {}, stamp {}:{}{late}", short(attachment), stamp.epoch, stamp.ns)
        }
        Action::Collect { victims, .. } => {
            let victim =
                |(owner, at): &(Attachment, Revision)| format!(" {}{}", short(owner), number(*at));
            victims.iter().map(victim).collect()
        }
        Action::List { node } => format!(" {}", node.as_deref().unwrap_or("all")),
        Action::CreatePool(pool) => format!(" {}", pool.name),
        Action::Declare(pools) => pools.iter().map(|pool| format!(" {}", pool.name)).collect(),
        Action::Label { node, rack } => format!(" {node}: rack {}", rack.unwrap_or("unknown")),
        Action::DeclareSubnet { subnet, node, gateway, .. } => {
            format!(" {subnet} for {node}, with the gateway {gateway}")
        }
        Action::DeleteSubnet(subnet) => format!(" {subnet}"),
        Action::RetireNode { node }
        | Action::SkipNode { node }
        | Action::ReleaseSubnets { node } => format!(" {node}"),
        Action::SetHandover(step) => format!(" ({step:?})"),
    }
}

fn result(answer: &Answer) -> String {
    match answer {
        Answer::Allocated { addresses, revision, fresh } => {
            let how = if *fresh { "new" } else { "same as before" };
            format!("{addresses:?}, {how}, {}", number(*revision))
        }
        Answer::Released { addresses, revision } => {
            format!("released {addresses:?}, {}", number(*revision))
        }
        Answer::Listed { rows, revision } => {
            format!("{} allocations, {}", rows.len(), number(*revision))
        }
        Answer::Done { revision } => format!("done, {}", number(*revision)),
        Answer::Refused { reason } => format!("refused, {reason}"),
        Answer::NotDone { why } => format!("not carried out: {why}"),
        Answer::Unknown { why } => format!("outcome unknown: {why}"),
        Answer::Spooled => "no answer; the release is in the spool".to_owned(),
        Answer::CallerDied => "the caller died before the answer".to_owned(),
    }
}

fn number(revision: Revision) -> String {
    format!("@{}.{}", revision.index, revision.position)
}

fn short(attachment: &Attachment) -> String {
    format!("{}/{}", attachment.node, attachment.container)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(at: u64) -> Event {
        Event { at: at * 1_000, kind: RunEvent::NodeBooted { node: format!("n{at}") } }
    }

    #[test]
    fn only_the_events_around_the_first_finding_are_shown() {
        let events: Vec<Event> = (0..1_000).map(event).collect();
        let message = "two owners".to_owned();
        let finding = Finding { guarantee: "G1", at: 500_000, calls: Vec::new(), message };
        let text = lines(&events, std::slice::from_ref(&finding), false);
        let count = text.lines().count();
        assert!(count < BEFORE + AFTER + 5, "{text}");
        let place = text.lines().position(|line| line.contains("G1: two owners"));
        let before = text.lines().position(|line| line.contains("n500 "));
        assert_eq!(place, before.map(|at| at + 1), "{text}");
        assert!(text.contains("... 441 events"), "{text}");
        assert_eq!(lines(&events, &[finding], true).lines().count(), 1_001);
    }
}
