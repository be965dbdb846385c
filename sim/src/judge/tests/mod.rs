//! Each test checks a run that is fine, and the same run with one guarantee broken.
//!
//! The modules are named by what they test. This file has [`ScriptedRun`], with which they write runs by hand.

use std::net::{IpAddr, Ipv4Addr};

use super::{Finding, Judge};
use crate::event::{
    Action, Answer, Attachment, Event, Identity, LeaderState, Pool, RangeService, ReplicaChange,
    ReplicaState, Revision, RunEvent, Stamp,
};

mod coverage;
mod durability;
mod identities;
mod limits;
mod liveness;
mod ownership;
mod release;
mod requests;
mod watching;

const MS: u64 = 1_000_000;

/// A run that is written by hand. Each event comes 10 ms after the one before it.
#[derive(Default)]
struct ScriptedRun {
    events: Vec<Event>,
    now: u64,
    calls: u64,
}

impl ScriptedRun {
    /// One replica and two pools: `pods` without a cool-down, and `slow` with one of 2 s.
    fn new() -> ScriptedRun {
        let mut run = ScriptedRun::default();
        run.replica_starts("q1");
        let pool = |name: &str, from: u8, cool_down_ms| Pool {
            name: name.to_owned(),
            addresses: (from..from + 50).map(ip).collect(),
            cool_down_ms,
        };
        run.call(Action::CreatePool(pool("pods", 1, 0)), Answer::Done { revision: revision(1) });
        run.call(
            Action::CreatePool(pool("slow", 101, 2_000)),
            Answer::Done { revision: revision(2) },
        );
        run
    }

    fn record(&mut self, kind: RunEvent) {
        self.now += 10 * MS;
        self.events.push(Event { at: self.now, kind });
    }

    fn replica_starts(&mut self, name: &str) {
        let (name, change) = (name.to_owned(), ReplicaChange::Started);
        self.record(RunEvent::Replica { name, change });
    }

    fn begin(&mut self, action: Action) -> u64 {
        self.calls += 1;
        let call = self.calls;
        self.record(RunEvent::CallBegan { call, by: "n".to_owned(), action, within: 1_000 * MS });
        call
    }

    fn end(&mut self, call: u64, answer: Answer) {
        self.record(RunEvent::CallEnded { call, answer });
    }

    fn call(&mut self, action: Action, answer: Answer) -> u64 {
        let call = self.begin(action);
        self.end(call, answer);
        call
    }

    /// An ADD that is answered with one address.
    fn add(&mut self, owner: &Attachment, ns: u64, address: u8, index: u64, fresh: bool) {
        let addresses = vec![ip(address)];
        let answer = Answer::Allocated { addresses, revision: revision(index), fresh };
        self.call(add(owner, "", ns), answer);
    }

    /// An ADD that is answered with a new address, and an interface that uses it.
    fn add_and_up(&mut self, owner: &Attachment, ns: u64, address: u8, index: u64) {
        self.add(owner, ns, address, index, true);
        self.up(owner, &[address]);
    }

    fn up(&mut self, owner: &Attachment, addresses: &[u8]) {
        let addresses = addresses.iter().copied().map(ip).collect();
        self.record(RunEvent::InterfaceUp { attachment: owner.clone(), addresses });
    }

    /// A container comes up with an address from whereabouts, as a launcher pod of `vm` if that is set.
    fn foreign_up(&mut self, name: &str, address: u8, vm: Option<&str>) {
        let (attachment, identity) = (container(name), vm.map(|vm| Identity::Vm(vm.into())));
        self.record(RunEvent::ForeignUp { attachment, address: ip(address), identity });
    }

    fn down(&mut self, owner: &Attachment) {
        self.record(RunEvent::InterfaceDown { attachment: owner.clone() });
    }

    /// A DEL that releases these addresses.
    fn del(&mut self, owner: &Attachment, ns: u64, released: &[u8], index: u64) {
        let addresses = released.iter().copied().map(ip).collect();
        self.call(del(owner, ns), Answer::Released { addresses, revision: revision(index) });
    }

    /// A listing of all allocations.
    fn list(&mut self, rows: &[(u8, &Attachment)], index: u64) {
        let answer = Answer::Listed { rows: rows_of(rows), revision: revision(index) };
        self.call(Action::List { node: None }, answer);
    }

    /// The state of the replica `q1`.
    fn replica_holds(&mut self, rows: &[(u8, &Attachment)], applied: u64, digest: u128) {
        let (replica, rows) = ("q1".to_owned(), rows_of(rows));
        self.record(RunEvent::ReplicaHolds(ReplicaState { replica, applied, digest, rows }));
    }

    fn leader_holds(&mut self, range: RangeService, is_recovering: bool) {
        self.record(RunEvent::LeaderHolds(LeaderState {
            applied: 2,
            version: quorate_state::VERSION,
            is_recovering,
            range,
        }));
    }

    fn settle(&mut self) {
        self.record(RunEvent::FaultsOver);
        self.record(RunEvent::Settled);
    }

    /// All findings, those of single events first.
    fn findings(&self) -> Vec<Finding> {
        let mut judge = Judge::default();
        let mut found: Vec<Finding> =
            self.events.iter().filter_map(|event| judge.observe(event)).collect();
        found.extend(judge.finish());
        found
    }

    #[track_caller]
    fn is_fine(&self) {
        assert_eq!(self.findings(), []);
    }

    /// Expects a finding of that guarantee whose message contains `message`.
    #[track_caller]
    fn breaks(&self, guarantee: &str, message: &str) {
        let found = self.findings();
        let there = found.iter().any(|f| f.guarantee == guarantee && f.message.contains(message));
        assert!(there, "no finding of {guarantee} with {message:?} in {found:#?}");
    }
}

fn ip(last: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 7, 0, last))
}

fn revision(index: u64) -> Revision {
    Revision { index, position: 0 }
}

fn container(name: &str) -> Attachment {
    Attachment {
        node: "n".to_owned(),
        network: "storage".to_owned(),
        container: name.to_owned(),
        ifname: "net1".to_owned(),
    }
}

fn stamp(ns: u64) -> Stamp {
    Stamp { epoch: 1, ns }
}

fn add(owner: &Attachment, uid: &str, ns: u64) -> Action {
    add_from(owner, uid, ns, &["pods"])
}

/// An ADD with one slot for each of these pools.
fn add_from(owner: &Attachment, uid: &str, ns: u64, pools: &[&str]) -> Action {
    let slots = pools.iter().map(|pool| vec![(*pool).to_owned()]).collect();
    let (attachment, pod_uid) = (owner.clone(), uid.to_owned());
    Action::Add {
        attachment,
        pod_uid,
        namespace: "shop".to_owned(),
        identity: None,
        live_migration: true,
        stamp: stamp(ns),
        slots,
    }
}

fn del(owner: &Attachment, ns: u64) -> Action {
    Action::Del { attachment: owner.clone(), stamp: stamp(ns), spooled: false }
}

fn abort(owner: &Attachment, ns: u64) -> Action {
    Action::Abort { attachment: owner.clone(), stamp: stamp(ns), spooled: true }
}

fn retire_node() -> Action {
    Action::RetireNode { node: "n".to_owned() }
}

fn rows_of(rows: &[(u8, &Attachment)]) -> Vec<(IpAddr, Attachment)> {
    rows.iter().map(|(address, owner)| (ip(*address), (*owner).clone())).collect()
}

fn allocated(addresses: &[u8], index: u64) -> Answer {
    let addresses = addresses.iter().copied().map(ip).collect();
    Answer::Allocated { addresses, revision: revision(index), fresh: true }
}

fn unknown() -> Answer {
    Answer::Unknown { why: "no answer in time".to_owned() }
}

#[test]
fn an_address_that_is_released_and_used_again_is_fine() {
    let (a, b) = (container("a"), container("b"));
    let mut run = ScriptedRun::new();
    run.add_and_up(&a, 5, 1, 3);
    run.list(&[(1, &a)], 3);
    run.add(&a, 6, 1, 4, false);
    run.down(&a);
    run.del(&a, 7, &[1], 5);
    run.add_and_up(&b, 8, 1, 6);
    run.replica_holds(&[(1, &b)], 6, 7);
    run.down(&b);
    run.del(&b, 9, &[1], 7);
    run.settle();
    run.record(RunEvent::Refilled { wanted: 50, given: 50 });
    run.replica_holds(&[], 7, 8);
    run.is_fine();
}

#[test]
fn the_same_run_has_the_same_findings_each_time() {
    let owners: Vec<Attachment> = (0..20).map(|n| container(&format!("c{n:02}"))).collect();
    let mut run = ScriptedRun::new();
    for (index, owner) in (3..).zip(&owners) {
        run.add(owner, 5, 1, index, true);
    }
    assert_eq!(run.findings(), run.findings());
    assert_eq!(run.findings().len(), 19);
}

#[test]
fn every_finding_has_a_promise_that_explains_it() {
    let others = ["cool-down", "one-sandbox", "liveness", "panicked"].map(str::to_owned);
    for guarantee in (1..=10).chain(12..=14).map(|n| format!("G{n}")).chain(others) {
        assert_ne!(super::promise(&guarantee), super::promise("?"), "{guarantee}");
    }
}
