//! Builder for hand-written histories with several pools, where tests choose the log positions.

use super::{Checker, Subject, Verdict};
use crate::history::call::{Answer, Call, Owner, Pool, Read, Refused, Revision, Stamp};
use crate::history::event::{Nanos, Process};
use crate::history::operation::{Operation, Outcome};
use crate::plan::Plan;

/// A history under construction.
#[derive(Default)]
pub(super) struct Script(Vec<Operation>);

impl Script {
    /// Adds a successful call with its start and end time.
    pub(super) fn ok(
        mut self,
        (began, ended): (Nanos, Nanos),
        call: Call,
        answer: Answer,
    ) -> Script {
        self.push(began, Some(ended), call, Outcome::Ok(answer));
        self
    }

    /// Adds a call with unknown outcome.
    pub(super) fn unknown(mut self, began: Nanos, call: Call) -> Script {
        self.push(began, None, call, Outcome::Unknown(String::new()));
        self
    }

    /// Adds a refused call with its start and end time.
    pub(super) fn fail(
        mut self,
        (began, ended): (Nanos, Nanos),
        call: Call,
        reason: &str,
    ) -> Script {
        let refused = Refused {
            f: call.name().to_owned(),
            reason: reason.to_owned(),
            decided: true,
            message: String::new(),
        };
        self.push(began, Some(ended), call, Outcome::Fail(refused));
        self
    }

    fn push(&mut self, began: Nanos, ended: Option<Nanos>, call: Call, outcome: Outcome) {
        let index = self.0.len() as u64;
        let process = Process::Client(u32::try_from(index).unwrap());
        self.0.push(Operation { index, process, call, began, ended, outcome });
    }

    /// Runs a checker on the history.
    pub(super) fn check(mut self, checker: Checker) -> Verdict {
        self.0.sort_by_key(|operation| operation.began);
        let plan = Plan::default();
        checker(Subject { plan: &plan, operations: &self.0, windows: &[] })
    }
}

/// A log position.
pub(super) fn at(index: u64) -> Revision {
    Revision { index, position: 0 }
}

/// A container of the only node.
pub(super) fn owner(container: &str) -> Owner {
    Owner::new("node", "net", container, "eth0")
}

fn stamp(at: u64) -> Stamp {
    Stamp { epoch: 1, at }
}

/// An ADD for one address.
pub(super) fn add(container: &str, pool: &str, at: u64) -> Call {
    Call::Allocate {
        owner: owner(container),
        slots: vec![vec![pool.to_owned()]],
        requested: Vec::new(),
        stamp: stamp(at),
        pod: String::new(),
    }
}

/// A DEL.
pub(super) fn del(container: &str, at: u64) -> Call {
    Call::Release { owner: owner(container), stamp: stamp(at) }
}

/// The abort of an ADD.
pub(super) fn abort(container: &str, at: u64) -> Call {
    Call::Abort { owner: owner(container), stamp: stamp(at) }
}

/// A linearizable listing.
pub(super) fn list(pool: &str) -> Call {
    Call::List { pool: pool.to_owned(), read: Read::default() }
}

/// A listing that may be stale.
pub(super) fn stale(pool: &str) -> Call {
    Call::List { pool: pool.to_owned(), read: Read { stale: true, replica: Some(1) } }
}

/// A linearizable read of a pool's counters.
pub(super) fn count(pool: &str) -> Call {
    Call::Count { pool: pool.to_owned(), read: Read::default() }
}

/// Answer to an ADD that assigned this address.
pub(super) fn assigned(index: u64, address: &str) -> Answer {
    Answer::Allocate { revision: at(index), addresses: vec![address.to_owned()], fresh: true }
}

/// Answer to an ADD that found this address already assigned to its owner.
pub(super) fn existing(index: u64, address: &str) -> Answer {
    Answer::Allocate { revision: at(index), addresses: vec![address.to_owned()], fresh: false }
}

/// Answer to a DEL that released this address; an empty text means none.
pub(super) fn freed(index: u64, address: &str) -> Answer {
    let addresses = Some(address.to_owned()).filter(|address| !address.is_empty());
    Answer::Release { revision: at(index), addresses: addresses.into_iter().collect() }
}

/// Answer to a listing: owners by address.
pub(super) fn listed(index: u64, owners: &[(&str, &str)]) -> Answer {
    let owners = owners.iter().map(|(address, name)| ((*address).to_owned(), owner(name)));
    Answer::List { revision: at(index), owners: owners.collect() }
}

/// Answer with a pool's counters; no address is cooling down.
pub(super) fn counted(index: u64, capacity: u64, allocated: u64) -> Answer {
    Answer::Count { revision: at(index), capacity, allocated, cooling: 0 }
}

/// A pool.
pub(super) fn pool(name: &str, cidr: &str) -> Pool {
    Pool { name: name.to_owned(), cidr: cidr.to_owned(), ..Pool::default() }
}
