//! What a recording keeps of an answer. Texts for people are left out, since they may change.

use quorate_server::codec::{handover, refusal, view};
use quorate_state::record::Allocation;
use quorate_state::types::AttachmentKey;
use quorate_state::{Changes, Done, Outcome};

/// The facts of a refusal on which programs act.
const FACTS: [&str; 12] = [
    "slot",
    "pool",
    "allocated",
    "capacity",
    "cooling",
    "address",
    "field",
    "fence",
    "container_id",
    "replaces",
    "epoch",
    "count",
];

/// The name of an outcome, and those details that the digest of the state does not cover.
pub(super) fn of(outcome: &Outcome) -> (&'static str, String) {
    let plain = |name| (name, String::new());
    match outcome {
        Err(why) => {
            let mut facts = refusal::facts(why);
            facts.retain(|(name, _)| FACTS.contains(name));
            (refusal::name(why), list(&facts, |(name, value)| format!("{name}={value}")))
        }
        Ok(Done::Allocated { allocation, fresh: true, .. }) => ("allocated", addresses(allocation)),
        Ok(Done::Allocated { allocation, fresh: false, .. }) => ("repeated", addresses(allocation)),
        Ok(Done::Released(all)) => ("released", list(all, ToString::to_string)),
        Ok(Done::Collected(all)) => ("collected", list(all, attachment)),
        Ok(Done::Retired(all)) => ("retired", list(all, attachment)),
        Ok(Done::Accepted(count)) => ("accepted", count.to_string()),
        Ok(Done::Declared(plan)) => ("declared", plan.id().to_string()),
        Ok(Done::Imported(all)) => {
            ("imported", list(&handover::results(all), |one| one.outcome.to_string()))
        }
        Ok(Done::Confirmed(all)) => ("confirmed", list(all, addresses)),
        Ok(Done::Enrolled { serial }) => ("enrolled", serial.to_string()),
        Ok(Done::Version(version)) => ("version", version.to_string()),
        Ok(Done::Recovering) => plain("recovering"),
        Ok(Done::Reported { waits: false }) => plain("reported"),
        Ok(Done::Reported { waits: true }) => plain("waits"),
        Ok(Done::Skipped) => plain("skipped"),
        Ok(Done::Recovered) => plain("recovered"),
        Ok(_) => plain("done"),
    }
}

/// The lines that a command adds to the history of addresses.
pub(super) fn events(changes: &Changes) -> String {
    list(&changes.events, |event| {
        let (kind, owner) = (view::event(event).kind, attachment(&event.attachment));
        format!("{kind} {} {} {} {owner}", event.space, event.pool, event.address)
    })
}

fn addresses(allocation: &Allocation) -> String {
    attachment(&allocation.attachment) + &list(&allocation.addresses, |one| one.address.to_string())
}

fn attachment(AttachmentKey { node, network, container_id, ifname }: &AttachmentKey) -> String {
    format!("{} {} {network} {container_id} {ifname}", node.cluster, node.name)
}

fn list<T>(all: &[T], show: impl Fn(&T) -> String) -> String {
    Vec::from_iter(all.iter().map(show)).join(",")
}
