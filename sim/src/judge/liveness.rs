//! Once faults are over, every replica serves and every node finishes its work. G6 checks that addresses become
//! available again, G10 that calls end.

use super::Finding;
use super::history::{Call, RunHistory, name};
use crate::event::{Action, Answer, Event, RunEvent};

/// Reasons that call an ADD older than what ended or replaced its attachment.
const TOO_OLD: [&str; 2] = ["FENCED", "SUPERSEDED"];

/// Finds ADDs that are refused as too old although their node has sent nothing newer: a new container must always get
/// an address.
pub(super) fn on_event(history: &RunHistory, event: &Event) -> Vec<Finding> {
    let RunEvent::CallEnded { call, answer: Answer::Refused { reason } } = &event.kind else {
        return Vec::new();
    };
    let Some(call) = history.calls.get(call) else { return Vec::new() };
    // The lost cluster refused it, for a reason that the history of the new cluster does not have.
    if call.began < history.cluster_began {
        return Vec::new();
    }
    let Action::Add { attachment, stamp, .. } = &call.action else { return Vec::new() };
    let newer = |other: &Call| match &other.action {
        Action::Add { stamp: other, .. }
        | Action::Del { stamp: other, .. }
        | Action::Abort { stamp: other, .. } => other.ns >= stamp.ns,
        _ => true,
    };
    let mut others = history.releases_of(attachment).chain(history.rivals_of(attachment));
    if !TOO_OLD.contains(&reason.as_str()) || others.any(newer) {
        return Vec::new();
    }
    // A sandbox from before its node went back in time can end before the plugin looks at it: it is released, or an ADD of the
    // lost time replaces it. Then the plugin cannot know that the clock went back, and the runtime's next ADD succeeds.
    let has_ended = |rival: &Call| match &rival.action {
        Action::Add { attachment: sandbox, .. } => {
            let is_of_lost_time = |next: &Call| {
                next.began > rival.began
                    && matches!(&next.action, Action::Add { attachment: it, .. } if it != sandbox)
                    && matches!(next.answer(), Some(Answer::CallerDied))
            };
            history.releases_of(sandbox).next().is_some()
                || history.rivals_of(attachment).any(is_of_lost_time)
        }
        _ => false,
    };
    if reason == "SUPERSEDED" && history.rivals_of(attachment).any(has_ended) {
        return Vec::new();
    }
    // Without its own file, the plugin cannot know that no DEL has ended the ADD, so it does not try it in a new epoch.
    if history.node_files_lost.is_some_and(|at| at >= call.began) {
        return Vec::new();
    }
    let message = format!(
        "the ADD of {} was refused as too old ({reason}), but nothing newer was sent for it",
        name(attachment)
    );
    vec![Finding { guarantee: "liveness", at: event.at, calls: vec![call.id], message }]
}

/// Checks that all replicas run and have the same state. Their log indexes may differ, since Raft's own entries
/// change nothing.
pub(super) fn at_end(history: &RunHistory) -> Vec<Finding> {
    let Some(faults_over) = history.faults_over else { return Vec::new() };
    let finding =
        |message| Finding { guarantee: "liveness", at: history.now, calls: Vec::new(), message };
    let last = |name: &String| history.holdings.get(name).filter(|(at, _)| *at >= faults_over);
    let unsettled = history.settled.is_none();
    let unsettled = unsettled.then(|| {
        finding(
            "replicas or nodes had not finished their work a minute after the last fault"
                .to_owned(),
        )
    });
    let refused = history.calls.values().filter(|call| {
        let lists_all = matches!(call.action, Action::List { node: None });
        let late = history.settled.is_some_and(|settled| call.began >= settled);
        lists_all && late && !matches!(call.answer(), Some(Answer::Listed { .. }))
    });
    let refused = refused.map(|call| Finding {
        calls: vec![call.id],
        ..finding(format!("call {}, a read after all faults, was not answered", call.id))
    });
    let missing = history.replicas.iter().filter(|name| last(name).is_none());
    let missing =
        missing.map(|name| finding(format!("{name} does not serve after the last fault")));
    let mut found: Vec<Finding> = refused.chain(missing).chain(unsettled).collect();
    let mut serving = history.replicas.iter().filter_map(last).map(|(_, holding)| holding);
    let Some(first) = serving.next() else { return found };
    found.extend(serving.filter(|other| other.digest != first.digest).map(|other| {
        let (one, two) = (&first.replica, &other.replica);
        let (here, there) = (first.applied, other.applied);
        finding(format!(
            "{one} (log index {here}) and {two} (log index {there}) have different states after the last fault"
        ))
    }));
    found
}
