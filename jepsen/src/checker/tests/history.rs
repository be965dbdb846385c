//! Histories that tests write by hand, and the calls and answers in them. Times are in milliseconds, and all stamps have
//! epoch 1.

use crate::checker::{Checker, Outcome, Subject, Verdict};
use crate::history::call::{Answer, Call, Pool, Read, Revision, Stamp};
use crate::history::event::{Fault, Nanos, Phase, Process};
use crate::history::operation::{Operation, Outcome as Ended, Window};
use crate::history::owner::Owner;
use crate::plan::Plan;
use crate::workload::test_answers::{refused, unknown};

/// Start and end of a call or a fault.
pub(crate) type When = (u64, u64);

/// A history under construction. Operations are numbered from 0, in the order in which they are added.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    pub(crate) plan: Plan,
    operations: Vec<Operation>,
    windows: Vec<Window>,
    /// The highest revision in any answer.
    revision: u64,
}

impl History {
    /// Has a pool `p` with the addresses 10.0.0.1 to 10.0.0.6 and no cool-down, created at revision 1.
    pub(crate) fn new() -> History {
        History::with_cool_down(0)
    }

    pub(crate) fn with_cool_down(cool_down_ms: u64) -> History {
        History::default().create((0, 0), 1, Pool { cool_down_ms, ..pool("p", "10.0.0.0/29") })
    }

    /// Adds a call with any outcome. If that is unknown, the call has no end.
    pub(crate) fn push(&mut self, (began, ended): When, call: Call, outcome: Ended) {
        let (index, process) = (self.operations.len() as u64, Process::Client(0));
        let ended = (!matches!(outcome, Ended::Unknown(_))).then_some(nanos(ended));
        let operation = Operation { index, process, call, began: nanos(began), ended, outcome };
        if let Some(revision) = operation.answer().and_then(Answer::revision) {
            self.revision = self.revision.max(revision.index);
        }
        let position = self.operations.partition_point(|other| other.began <= operation.began);
        self.operations.insert(position, operation);
    }

    /// Adds a successful call.
    pub(crate) fn ok(mut self, when: When, call: Call, answer: Answer) -> History {
        self.push(when, call, Ended::Ok(answer));
        self
    }

    /// Adds a refused call.
    pub(crate) fn fail(mut self, when: When, call: Call, reason: &str) -> History {
        let outcome = refused(&call, reason);
        self.push(when, call, outcome);
        self
    }

    /// Adds a call with unknown outcome.
    pub(crate) fn unknown(mut self, began: u64, call: Call) -> History {
        self.push((began, began), call, unknown());
        self
    }

    pub(crate) fn create(self, when: When, index: u64, pool: Pool) -> History {
        self.ok(when, Call::CreatePool { pool }, Answer::CreatePool { revision: revision(index) })
    }

    /// Adds an ADD that got a new address of pool `p`, at the next revision.
    pub(crate) fn add(self, when: When, container: &str, stamp: u64, address: &str) -> History {
        self.write(when, add(container, "p", stamp), |next| assigned(next, address))
    }

    /// Adds an ADD for each container. The nth one begins at n milliseconds, and gets 10.0.0.n.
    pub(crate) fn fill(mut self, containers: &[&str]) -> History {
        for (container, host) in containers.iter().zip(1..) {
            self = self.add((host, host + 1), container, 1, &format!("10.0.0.{host}"));
        }
        self
    }

    /// Adds an ADD that found this address already assigned to its owner, at the next revision.
    pub(crate) fn add_again(
        self,
        when: When,
        container: &str,
        stamp: u64,
        address: &str,
    ) -> History {
        self.write(when, add(container, "p", stamp), |next| existing(next, address))
    }

    /// Adds a DEL, at the next revision.
    pub(crate) fn del(
        self,
        when: When,
        container: &str,
        stamp: u64,
        addresses: &[&str],
    ) -> History {
        self.write(when, del(container, stamp), |next| freed(next, addresses))
    }

    /// Adds an abort, at the next revision.
    pub(crate) fn abort(
        self,
        when: When,
        container: &str,
        stamp: u64,
        addresses: &[&str],
    ) -> History {
        let (revision, addresses) = (revision(self.revision + 1), strings(addresses));
        self.ok(when, abort(container, stamp), Answer::Abort { revision, addresses })
    }

    /// Adds a successful call whose answer has the next revision.
    fn write(self, when: When, call: Call, answer: impl FnOnce(u64) -> Answer) -> History {
        let answer = answer(self.revision + 1);
        self.ok(when, call, answer)
    }

    /// Adds a listing of pool `p`, at the revision of the last write.
    pub(crate) fn list(self, when: When, owners: &[(&str, &str)]) -> History {
        let answer = listed(self.revision, owners);
        self.ok(when, list("p"), answer)
    }

    pub(crate) fn fault(mut self, (began, ended): When, name: &str, in_force: bool) -> History {
        let fault = Fault {
            fault: name.to_owned(),
            number: 0,
            phase: Phase::End,
            targets: vec!["quorate-0".to_owned()],
            evidence: String::new(),
            in_force,
        };
        self.windows.push(Window { fault, began: nanos(began), ended: nanos(ended) });
        self
    }

    pub(crate) fn check(&self, checker: Checker) -> Verdict {
        checker(Subject { plan: &self.plan, operations: &self.operations, windows: &self.windows })
    }

    /// The broken guarantees, sorted and without duplicates.
    pub(crate) fn guarantees(&self, checker: Checker) -> Vec<String> {
        let verdict = self.check(checker);
        let mut broken: Vec<String> =
            verdict.findings.iter().map(|finding| finding.guarantee.clone()).collect();
        assert_eq!(verdict.outcome == Outcome::Invalid, !broken.is_empty());
        broken.sort();
        broken.dedup();
        broken
    }

    /// Each finding with its operations, such as `G8 [1, 2]`. Without findings, the history must be valid.
    pub(crate) fn findings(&self, checker: Checker) -> Vec<String> {
        let verdict = self.check(checker);
        assert_eq!(verdict.outcome == Outcome::Valid, verdict.findings.is_empty(), "{verdict:?}");
        verdict.findings.iter().map(|f| format!("{} {:?}", f.guarantee, f.operations)).collect()
    }
}

/// Pool `p` of 14 addresses, created at revision 1; `a` has .1 since revision 5.
pub(crate) fn start() -> History {
    let created = History::default().create((0, 10), 1, pool("p", "10.0.0.0/28"));
    created.ok((20, 30), add("a", "p", 1), assigned(5, "10.0.0.1"))
}

fn nanos(ms: u64) -> Nanos {
    ms * 1_000_000
}

fn strings(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

/// A log position.
pub(crate) fn revision(index: u64) -> Revision {
    Revision { index, position: 0 }
}

/// A container of the only node.
fn owner(container: &str) -> Owner {
    Owner::new("node", "net", container, "eth0")
}

fn stamp(at: u64) -> Stamp {
    Stamp { epoch: 1, at }
}

/// An ADD for one address.
pub(crate) fn add(container: &str, pool: &str, at: u64) -> Call {
    add_for(container, "", &[&[pool]], &[], at)
}

/// An ADD of a pod for one address of pool `p`.
pub(crate) fn add_for_pod(container: &str, pod: &str, at: u64) -> Call {
    add_for(container, pod, &[&["p"]], &[], at)
}

/// An ADD for a pod, with the pools of each slot and the requested addresses.
pub(crate) fn add_for(
    container: &str,
    pod: &str,
    slots: &[&[&str]],
    requested: &[&str],
    at: u64,
) -> Call {
    Call::Allocate {
        owner: owner(container),
        slots: slots.iter().map(|pools| strings(pools)).collect(),
        requested: strings(requested),
        stamp: stamp(at),
        pod: pod.to_owned(),
    }
}

/// A DEL.
pub(crate) fn del(container: &str, at: u64) -> Call {
    Call::Release { owner: owner(container), stamp: stamp(at) }
}

/// The abort of an ADD.
pub(crate) fn abort(container: &str, at: u64) -> Call {
    Call::Abort { owner: owner(container), stamp: stamp(at) }
}

/// A linearizable listing.
pub(crate) fn list(pool: &str) -> Call {
    Call::List { pool: pool.to_owned(), read: Read::default() }
}

/// A listing that may be stale.
pub(crate) fn stale(pool: &str) -> Call {
    Call::List { pool: pool.to_owned(), read: Read { stale: true, replica: Some(1) } }
}

/// A linearizable read of a pool's counters.
pub(crate) fn count(pool: &str) -> Call {
    Call::Count { pool: pool.to_owned(), read: Read::default() }
}

/// Answer to an ADD that assigned this address.
pub(crate) fn assigned(index: u64, address: &str) -> Answer {
    assigned_all(index, &[address])
}

/// Answer to an ADD that assigned these addresses.
pub(crate) fn assigned_all(index: u64, addresses: &[&str]) -> Answer {
    Answer::Allocate { revision: revision(index), addresses: strings(addresses), fresh: true }
}

/// Answer to an ADD that found this address already assigned to its owner.
pub(crate) fn existing(index: u64, address: &str) -> Answer {
    Answer::Allocate {
        revision: revision(index),
        addresses: vec![address.to_owned()],
        fresh: false,
    }
}

/// Answer to a DEL that released these addresses.
pub(crate) fn freed(index: u64, addresses: &[&str]) -> Answer {
    Answer::Release { revision: revision(index), addresses: strings(addresses) }
}

/// Answer to a listing: owners by address.
pub(crate) fn listed(index: u64, owners: &[(&str, &str)]) -> Answer {
    let owners = owners.iter().map(|(address, name)| ((*address).to_owned(), owner(name)));
    Answer::List { revision: revision(index), owners: owners.collect() }
}

/// Answer with a pool's counters; no address is cooling down.
pub(crate) fn counted(index: u64, capacity: u64, allocated: u64) -> Answer {
    Answer::Count { revision: revision(index), capacity, allocated, cooling: 0 }
}

/// A pool.
pub(crate) fn pool(name: &str, cidr: &str) -> Pool {
    Pool { name: name.to_owned(), cidr: cidr.to_owned(), ..Pool::default() }
}
