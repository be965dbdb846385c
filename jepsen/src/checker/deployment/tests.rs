//! Small histories, each with one fault.

use super::{LATE, Outcome, POOL, Verdict, check};
use crate::checker::Subject;
use crate::history::call::{Answer, Call, Pool, Read, Revision, Unknown};
use crate::history::event::{Event, Process, What};
use crate::history::operation::pair;
use crate::history::owner::Owner;
use crate::plan::Plan;

/// Builds a history with one event per nanosecond.
#[derive(Default)]
struct Builder(Vec<Event>);

fn owner(pod: &str) -> Owner {
    Owner::new("node-0", POOL, &format!("{pod}-s0"), "net1")
}

impl Builder {
    fn event(mut self, process: u32, what: What) -> Builder {
        let index = self.0.len() as u64;
        self.0.push(Event { index, time: index, process: Process::Client(process), what });
        self
    }

    fn plugin(self, process: u32, verb: &str, pod: &str) -> Builder {
        let call = Call::Plugin { verb: verb.into(), owner: owner(pod), pod: pod.into() };
        self.event(process, What::Invoke(call))
    }

    fn printed(self, process: u32, addresses: &[&str]) -> Builder {
        let addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
        self.event(process, What::Ok(Answer::Plugin { addresses }))
    }

    fn failed(self, process: u32, message: &str) -> Builder {
        self.event(process, What::Info(Unknown { f: "plugin".into(), message: message.into() }))
    }

    fn add(self, pod: &str, address: &str) -> Builder {
        self.plugin(1, "ADD", pod).printed(1, &[address])
    }

    fn del(self, pod: &str) -> Builder {
        self.plugin(1, "DEL", pod).printed(1, &[])
    }

    fn listing(self, owners: &[(&str, &str)]) -> Builder {
        let owners =
            owners.iter().map(|(address, pod)| ((*address).to_owned(), owner(pod))).collect();
        let revision = Revision { index: 1, position: 0 };
        self.event(0, What::Invoke(Call::List { pool: POOL.into(), read: Read::default() }))
            .event(0, What::Ok(Answer::List { revision, owners }))
    }

    fn verdict(self) -> Verdict {
        let plan = Plan { nemesis: vec!["kill-leader".into()], ..Plan::default() };
        let (operations, windows) = pair(&self.0).unwrap();
        check(Subject { plan: &plan, operations: &operations, windows: &windows })
    }

    /// The guarantees that are broken.
    fn broken(self) -> Vec<String> {
        let verdict = self.verdict();
        assert_eq!(verdict.outcome == Outcome::Invalid, !verdict.findings.is_empty());
        verdict.findings.into_iter().map(|finding| finding.guarantee).collect()
    }
}

#[test]
fn pods_that_come_and_go_are_valid() {
    let history = Builder::default()
        .add("a", "10.0.0.1")
        .add("b", "10.0.0.2")
        .listing(&[("10.0.0.1", "a"), ("10.0.0.2", "b")])
        .del("a")
        .add("c", "10.0.0.1")
        .listing(&[("10.0.0.1", "c"), ("10.0.0.2", "b")])
        .del("b")
        .del("c")
        .listing(&[]);
    let verdict = history.verdict();
    assert_eq!(verdict.outcome, Outcome::Valid, "{verdict:?}");
    assert_eq!(verdict.counts["pods in listings"], 4);
}

#[test]
fn an_address_of_two_pods_at_the_same_time_breaks_g1() {
    let history = Builder::default().add("a", "10.0.0.1").add("b", "10.0.0.1");
    assert_eq!(history.del("a").del("b").broken(), ["G1"]);
    let after = Builder::default().add("a", "10.0.0.1").del("a").add("b", "10.0.0.1").del("b");
    assert!(after.broken().is_empty());
    // While a DEL is running, another pod may get the address.
    let concurrent = Builder::default().add("a", "10.0.0.1").plugin(2, "DEL", "a");
    let concurrent = concurrent.add("b", "10.0.0.1").printed(2, &[]).del("b");
    assert!(concurrent.broken().is_empty());
}

#[test]
fn an_address_missing_in_a_listing_breaks_g2() {
    for owners in [&[][..], &[("10.0.0.1", "b")]] {
        let history = Builder::default().plugin(3, "ADD", "b").add("a", "10.0.0.1").listing(owners);
        let history = history.printed(3, &["10.0.0.2"]).del("a").del("b").listing(&[]);
        assert_eq!(history.broken(), ["G2"]);
    }
}

#[test]
fn an_address_missing_in_a_later_listing_breaks_g7() {
    let history = Builder::default().add("a", "10.0.0.1").listing(&[("10.0.0.1", "a")]);
    assert_eq!(history.listing(&[]).del("a").listing(&[]).broken(), ["G7"]);
}

#[test]
fn a_listing_during_an_add_or_del_proves_nothing() {
    let history = Builder::default().plugin(1, "ADD", "a").listing(&[]).printed(1, &["10.0.0.1"]);
    let history = history.plugin(1, "DEL", "a").listing(&[]).printed(1, &[]).listing(&[]);
    let verdict = history.verdict();
    assert_eq!(verdict.outcome, Outcome::Unknown, "{verdict:?}");
}

#[test]
fn an_add_that_ends_after_its_del_started_assigns_nothing() {
    let history = Builder::default().plugin(1, "ADD", "a").plugin(2, "DEL", "a").printed(2, &[]);
    let history = history.printed(1, &["10.0.0.1"]).add("b", "10.0.0.1");
    assert!(history.listing(&[("10.0.0.1", "b")]).del("b").listing(&[]).broken().is_empty());
}

#[test]
fn an_address_left_at_the_end_breaks_g6() {
    let history = || Builder::default().add("a", "10.0.0.1").listing(&[("10.0.0.1", "a")]).del("a");
    assert_eq!(history().listing(&[("10.0.0.1", "a")]).broken(), ["G6"]);
    assert!(history().listing(&[("10.0.0.1", "a")]).listing(&[]).broken().is_empty());
    assert_eq!(history().verdict().outcome, Outcome::Unknown, "there is no final listing");
}

#[test]
fn a_call_that_does_not_end_in_time_breaks_g10() {
    let history = |why: &str| Builder::default().plugin(1, "ADD", "a").failed(1, why).del("a");
    assert_eq!(history(&format!("{LATE}: after an hour")).broken(), ["G10"]);
    assert!(history("no majority").broken().is_empty());
}

#[test]
fn a_del_that_fails_breaks_g3() {
    let history = || Builder::default().add("a", "10.0.0.1").plugin(1, "DEL", "a");
    assert_eq!(history().failed(1, "no majority").broken(), ["G3"]);
    assert!(history().broken().is_empty(), "it never ended");
}

#[test]
fn an_add_that_prints_no_address_breaks_g4() {
    let history = Builder::default().plugin(1, "ADD", "a").printed(1, &[]).del("a");
    assert_eq!(history.broken(), ["G4"]);
}

/// Starts with the creation of a pool of 10.0.0.1 to 10.0.0.6.
fn with_pool() -> Builder {
    let (name, cidr) = (POOL.to_owned(), "10.0.0.0/29".to_owned());
    let pool = Pool { name, cidr, ..Pool::default() };
    let revision = Revision { index: 1, position: 0 };
    Builder::default()
        .event(0, What::Invoke(Call::CreatePool { pool }))
        .event(0, What::Ok(Answer::CreatePool { revision }))
}

#[test]
fn an_address_outside_the_pool_is_reported() {
    let inside = with_pool().add("a", "10.0.0.1").listing(&[("10.0.0.1", "a")]);
    assert!(inside.del("a").listing(&[]).broken().is_empty());
    let printed = with_pool().add("a", "10.0.0.9").del("a").listing(&[]);
    assert_eq!(printed.broken(), ["pool"]);
    let listed = with_pool().plugin(1, "ADD", "a").listing(&[("10.0.0.7", "a")]);
    assert_eq!(listed.printed(1, &["10.0.0.1"]).del("a").listing(&[]).broken(), ["pool"]);
}

#[test]
fn a_listed_owner_without_an_add_breaks_g2() {
    let history = Builder::default().listing(&[("10.0.0.1", "z"), ("10.0.0.2", "z")]);
    assert_eq!(history.add("a", "10.0.0.1").del("a").listing(&[]).broken(), ["G2"]);
    let early = Builder::default().listing(&[("10.0.0.1", "a")]).add("a", "10.0.0.1").del("a");
    assert_eq!(early.listing(&[]).broken(), ["G2"]);
}

#[test]
fn an_add_that_succeeds_a_minute_late_breaks_g10() {
    let mut history = Builder::default().add("a", "10.0.0.1").del("a").listing(&[]);
    for event in history.0.iter_mut().skip(1) {
        event.time += 60_000_000_000;
    }
    assert_eq!(history.broken(), ["G10"]);
}
