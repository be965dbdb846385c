//! Judges a run by its events alone.
//!
//! Each file `gNN_*` checks one guarantee of `docs/develop/guarantees.md`; other files check rules of
//! `docs/develop/semantics.md`. Most checks run on every event. The others need all answers in the order of their
//! revisions, so they run at the end. A call with an unknown outcome may or may not have taken effect: either way
//! explains what is seen later. G11 is not checked, since a simulation has no Kubernetes API.
//!
//! - `history`: calls with their answers, interfaces, pools and replicas.
//! - `ownership`: who owned an address, in the order of revisions.
//! - `foreign`: sandboxes with addresses from whereabouts; `guests`: the addresses that virtual machines have had.
//! - `outage`: those of them whose launcher pods end while the cluster is lost.
//! - `causes`: whether a request explains why an owner lost an address.
//! - `g01_neighbours` to `g18_replaced`, `cool_down`, `one_sandbox`, `probes`, `lost`, `liveness`: the checks.
//! - [`coverage`]: whether a campaign has seen enough to prove anything.

use crate::event::{CallId, Event, Moment, RunEvent};

mod causes;
mod cool_down;
pub mod coverage;
mod foreign;
mod g01_neighbours;
mod g01_skipped;
mod g01_unique;
mod g02_committed;
mod g03_idempotent;
mod g04_atomic;
mod g05_fenced;
mod g06_no_leak;
mod g07_no_theft;
mod g07_silence;
mod g08_linearizable;
mod g09_durable;
mod g10_bounded;
mod g12_steady;
mod g13_watchful;
mod g14_guest;
mod g15_enrolled;
mod g16_limited;
mod g17_recorded;
mod g18_replaced;
mod guests;
mod history;
mod liveness;
mod lost;
mod one_sandbox;
mod outage;
mod ownership;
mod probes;
#[cfg(test)]
mod tests;

use history::RunHistory;

/// A broken guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// `G1` to `G18`, `cool-down`, `one-sandbox`, `probe` or `liveness`; `panicked` if a replica panicked.
    pub guarantee: &'static str,
    /// When it showed.
    pub at: Moment,
    /// Calls that are involved.
    pub calls: Vec<CallId>,
    /// What happened, for people.
    pub message: String,
}

/// What a guarantee promises, for people who read a finding.
pub fn promise(guarantee: &str) -> &'static str {
    match guarantee {
        "G1" => "an address has at most one owner at a time",
        "G2" => "an address is assigned only after a majority has stored the allocation",
        "G3" => "a repeated ADD gets the same addresses, and a DEL always succeeds",
        "G4" => "a request gets all the addresses that it asks for, or none",
        "G5" => "an ADD has no effect once a later DEL or abort is committed",
        "G6" => "an address becomes available again when its container is gone",
        "G7" => "an address in use is never taken away",
        "G8" => "a read shows everything that was acknowledged before it began",
        "G9" => "an acknowledged change is never lost",
        "G10" => "every call ends within its deadline",
        "G12" => "an address stays with a name that returns",
        "G13" => {
            "the cluster learns the addresses that whereabouts has assigned, and assigns them to no new pod"
        }
        "G14" => "no other pod gets an address that a running virtual machine has had",
        "G15" => "a node can renew its certificate, unless that was revoked, retired or replaced",
        "G16" => "a limited pool gives no address to others, and a subnet belongs to one node",
        "G17" => "no unrelated pod gets an address that the cluster has recorded for a running pod",
        "G18" => {
            "only a lost cluster is replaced, and by one with the newest settings that have survived"
        }
        "cool-down" => "a released address cools down for a while before another owner gets it",
        "one-sandbox" => "only the newest sandbox of a pod interface owns addresses",
        "probe" => {
            "an address for which another device has answered is kept back, until a report explains the answer"
        }
        "liveness" => {
            "once all faults are over, every replica serves and every new container gets an address"
        }
        "panicked" => "no program panics, and no assertion fails",
        _ => "unknown guarantee",
    }
}

/// Checks a run, event by event.
#[derive(Debug, Default)]
pub struct Judge {
    history: RunHistory,
    enrolments: g15_enrolled::Enrolments,
    silences: g07_silence::Silences,
    users: g01_skipped::Users,
    neighbours: g01_neighbours::Neighbours,
    limits: g16_limited::Limits,
    records: g17_recorded::Records,
    answers: probes::Answers,
    /// Findings for [`Judge::finish`]: `observe` returns at most one for each event.
    more: Vec<Finding>,
}

impl Judge {
    /// Takes the next event. Returns a finding if the event shows that a guarantee is broken.
    pub fn observe(&mut self, event: &Event) -> Option<Finding> {
        type Check = fn(&RunHistory, &Event) -> Vec<Finding>;
        const CHECKS: [Check; 15] = [
            g01_unique::on_event,
            g02_committed::on_event,
            g03_idempotent::on_event,
            g04_atomic::on_event,
            g06_no_leak::on_event,
            g07_no_theft::on_event,
            g08_linearizable::on_event,
            g09_durable::on_event,
            g10_bounded::on_event,
            g12_steady::on_event,
            g13_watchful::on_event,
            g14_guest::on_event,
            g18_replaced::on_event,
            lost::on_event,
            liveness::on_event,
        ];
        self.more.extend(self.enrolments.observe(event));
        self.more.extend(self.silences.observe(event));
        self.more.extend(self.records.observe(event));
        self.more.extend(self.users.observe(event));
        self.more.extend(self.answers.observe(event));
        self.more.extend(self.neighbours.observe(event));
        self.more.extend(self.limits.observe(&self.history, event));
        if event.kind == RunEvent::AllDisksLost {
            // The revisions of the next cluster start again at 0, so the answers of the lost one are checked now.
            let lost = self.history.end_of_cluster();
            self.more.extend(in_revision_order(&lost));
            return None;
        }
        if let RunEvent::AddressesListed { began, .. } = event.kind {
            self.history.end_outage(began);
        }
        let mut found: Vec<Finding> =
            CHECKS.iter().flat_map(|check| check(&self.history, event)).collect();
        self.history.add(event);
        if found.is_empty() {
            return None;
        }
        let first = found.remove(0);
        self.more.extend(found);
        Some(first)
    }

    /// All other findings of the run, the earliest first.
    pub fn finish(self) -> Vec<Finding> {
        let Judge { history, more: mut found, .. } = self;
        found.extend(in_revision_order(&history));
        found.extend(g06_no_leak::at_end(&history));
        found.extend(g09_durable::at_end(&history));
        found.extend(g10_bounded::at_end(&history));
        found.extend(liveness::at_end(&history));
        found.sort_by_key(|finding| finding.at);
        found
    }
}

/// Checks the answers of one cluster in the order of their revisions.
fn in_revision_order(history: &RunHistory) -> Vec<Finding> {
    let changes = ownership::changes(history);
    let found = [
        g01_unique::in_revision_order(history, &changes),
        g02_committed::in_revision_order(history, &changes),
        g03_idempotent::in_revision_order(history, &changes),
        g04_atomic::in_revision_order(history),
        g05_fenced::in_revision_order(history, &changes),
        g07_no_theft::in_revision_order(history, &changes),
        g09_durable::in_revision_order(history, &changes),
        g12_steady::in_revision_order(history),
        cool_down::in_revision_order(history, &changes),
        one_sandbox::in_revision_order(history),
    ];
    found.concat()
}
