//! Builder for hand-written histories with one pool. Times are in milliseconds, all stamps have epoch 1, and each
//! write gets the next revision.

use super::{Checker, Outcome, Subject, Verdict};
use crate::history::call::{Answer, Call, Owner, Pool, Read, Refused, Revision, Stamp};
use crate::history::event::{Fault, Nanos, Phase, Process};
use crate::history::operation::{Operation, Outcome as Ended, Window};
use crate::plan::Plan;

/// Start and end of a call.
#[derive(Clone, Copy, Debug)]
pub(super) struct At(pub(super) Nanos, pub(super) Nanos);

/// Start and end of a call, in milliseconds.
pub(super) fn at(began: u64, ended: u64) -> At {
    At(ms(began), ms(ended))
}

fn ms(time: u64) -> Nanos {
    time * 1_000_000
}

pub(super) fn stamp(at: u64) -> Stamp {
    Stamp { epoch: 1, at }
}

pub(super) fn owner(name: &str) -> Owner {
    Owner::new("node", "net", name, "eth0")
}

/// A history under construction.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    pub(super) plan: Plan,
    pub(super) operations: Vec<Operation>,
    windows: Vec<Window>,
    /// Revision of the last write.
    pub(super) revision: u64,
}

impl History {
    /// Has a pool `p` with the addresses 10.0.0.1 to 10.0.0.6 and no cool-down.
    pub(super) fn new() -> History {
        History::with_cool_down(0)
    }

    pub(super) fn with_cool_down(cool_down_ms: u64) -> History {
        let plan = Plan::default();
        let mut history =
            History { plan, operations: Vec::new(), windows: Vec::new(), revision: 1 };
        let (name, cidr) = ("p".to_owned(), "10.0.0.0/29".to_owned());
        let pool = Pool { name, cidr, cool_down_ms, ..Pool::default() };
        let revision = history.next();
        history.ok(Call::CreatePool { pool }, at(0, 0), Answer::CreatePool { revision });
        history
    }

    pub(super) fn check(&mut self, checker: Checker) -> Verdict {
        self.operations.sort_by_key(|operation| operation.began);
        let (plan, operations, windows) = (&self.plan, &self.operations, &self.windows);
        checker(Subject { plan, operations, windows })
    }

    /// The broken guarantees, sorted and without duplicates.
    pub(super) fn guarantees(&mut self, checker: Checker) -> Vec<String> {
        let verdict = self.check(checker);
        let mut broken: Vec<String> =
            verdict.findings.iter().map(|finding| finding.guarantee.clone()).collect();
        assert_eq!(verdict.outcome == Outcome::Invalid, !broken.is_empty());
        broken.sort();
        broken.dedup();
        broken
    }

    fn next(&mut self) -> Revision {
        self.revision += 1;
        Revision { index: self.revision, position: 0 }
    }

    pub(super) fn push(&mut self, call: Call, began: Nanos, ended: Option<Nanos>, outcome: Ended) {
        let index = self.operations.len() as u64;
        let process = Process::Client(0);
        self.operations.push(Operation { index, process, call, began, ended, outcome });
    }

    fn ok(&mut self, call: Call, at: At, answer: Answer) {
        self.push(call, at.0, Some(at.1), Ended::Ok(answer));
    }

    fn unknown(&mut self, call: Call, began: u64) {
        self.push(call, ms(began), None, Ended::Unknown("no answer".to_owned()));
    }

    pub(super) fn add(&mut self, name: &str, by: u64, at: At, address: &str, fresh: bool) {
        self.add_for_pod(name, "", by, at, address, fresh);
    }

    pub(super) fn add_for_pod(
        &mut self,
        name: &str,
        pod: &str,
        by: u64,
        at: At,
        address: &str,
        fresh: bool,
    ) {
        let (revision, addresses) = (self.next(), vec![address.to_owned()]);
        self.ok(allocate(name, pod, by), at, Answer::Allocate { revision, addresses, fresh });
    }

    pub(super) fn unknown_add(&mut self, name: &str, by: u64, began: u64) {
        self.unknown(allocate(name, "", by), began);
    }

    pub(super) fn refused(&mut self, name: &str, by: u64, at: At, reason: &str) {
        let refused = Refused {
            f: "allocate".to_owned(),
            reason: reason.to_owned(),
            decided: true,
            message: String::new(),
        };
        self.push(allocate(name, "", by), at.0, Some(at.1), Ended::Fail(refused));
    }

    pub(super) fn release(&mut self, name: &str, by: u64, at: At, freed: &[&str]) {
        let (revision, addresses) = (self.next(), strings(freed));
        self.ok(release(name, by), at, Answer::Release { revision, addresses });
    }

    pub(super) fn unknown_release(&mut self, name: &str, by: u64, began: u64) {
        self.unknown(release(name, by), began);
    }

    pub(super) fn abort(&mut self, name: &str, by: u64, at: At, freed: &[&str]) {
        let (revision, addresses) = (self.next(), strings(freed));
        let call = Call::Abort { owner: owner(name), stamp: stamp(by) };
        self.ok(call, at, Answer::Abort { revision, addresses });
    }

    /// Adds a listing with the revision of the last write.
    pub(super) fn list(&mut self, at: At, owners: &[(&str, &str)]) {
        let owners = owners.iter().map(|(address, name)| ((*address).to_owned(), owner(name)));
        let revision = Revision { index: self.revision, position: 0 };
        let call = Call::List { pool: "p".to_owned(), read: Read::default() };
        self.ok(call, at, Answer::List { revision, owners: owners.collect() });
    }

    pub(super) fn fault(&mut self, name: &str, at: At, in_force: bool) {
        let fault = Fault {
            fault: name.to_owned(),
            number: 0,
            phase: Phase::End,
            targets: vec!["quorate-0".to_owned()],
            evidence: String::new(),
            in_force,
        };
        self.windows.push(Window { fault, began: at.0, ended: at.1 });
    }
}

pub(super) fn allocate(name: &str, pod: &str, by: u64) -> Call {
    Call::Allocate {
        owner: owner(name),
        slots: vec![vec!["p".to_owned()]],
        requested: Vec::new(),
        stamp: stamp(by),
        pod: pod.to_owned(),
    }
}

fn release(name: &str, by: u64) -> Call {
    Call::Release { owner: owner(name), stamp: stamp(by) }
}

fn strings(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}
