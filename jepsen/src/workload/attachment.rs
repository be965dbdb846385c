//! An attachment as its node knows it: what it asked for, the answers, and what is uncertain.

use crate::history::call::{Answer, Call, Stamp};
use crate::history::operation::Outcome;
use crate::history::owner::Owner;

/// Source of a node's stamps.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    at: u64,
}

impl Clock {
    /// Returns a stamp that is newer than all before.
    pub fn now(&mut self) -> Stamp {
        self.at += 1;
        Stamp { epoch: 1, at: self.at }
    }
}

/// State of an attachment, as far as its node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// It has no addresses.
    Free,
    /// It has the addresses that its last ADD returned.
    Held,
    /// The outcome of its last ADD is unknown. It may still take effect.
    Adding {
        /// Whether it had addresses before that ADD.
        held: bool,
    },
    /// The outcome of a DEL or abort is unknown. It may still take effect.
    Ending {
        /// The DEL or abort.
        call: Call,
        /// Whether it keeps its addresses if an abort does not release any.
        held: bool,
    },
}

/// An attachment.
#[derive(Clone, Debug)]
pub struct Attachment {
    owner: Owner,
    slots: Vec<Vec<String>>,
    pod: String,
    state: State,
    /// The ADD with the latest stamp among those that succeeded or may have.
    last_add: Option<Call>,
    /// The latest stamp of a successful DEL or abort.
    ended: Option<Stamp>,
}

impl Attachment {
    /// An attachment without any calls yet.
    pub fn new(owner: Owner, slots: Vec<Vec<String>>, pod: String) -> Attachment {
        Attachment { owner, slots, pod, state: State::Free, last_add: None, ended: None }
    }

    /// Its owner key.
    pub fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Its state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Whether the node does not know what addresses it has.
    pub fn is_uncertain(&self) -> bool {
        matches!(self.state, State::Adding { .. } | State::Ending { .. })
    }

    /// Whether any DEL or abort succeeded.
    pub fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// The latest stamp of an ADD that succeeded or may have.
    pub fn latest(&self) -> Option<Stamp> {
        self.last_add.as_ref().and_then(Call::stamp)
    }

    /// An ADD with this stamp. Asks for specific addresses if `requested` is not empty.
    pub fn add(&self, stamp: Stamp, requested: Vec<String>) -> Call {
        Call::Allocate {
            owner: self.owner.clone(),
            slots: self.slots.clone(),
            requested,
            stamp,
            pod: self.pod.clone(),
        }
    }

    /// Repeats the last ADD with the same stamp.
    pub fn repeat_add(&self) -> Option<Call> {
        self.last_add.clone()
    }

    /// Repeats the last ADD with a new stamp.
    pub fn repeat_add_at(&self, stamp: Stamp) -> Call {
        match &self.last_add {
            Some(Call::Allocate { requested, .. }) => self.add(stamp, requested.clone()),
            _ => self.add(stamp, Vec::new()),
        }
    }

    /// The last ADD, as if the network had delivered it only after the attachment ended. `None` unless it has ended.
    pub fn late_add(&self) -> Option<Call> {
        let (latest, ended) = (self.latest()?, self.ended?);
        if latest <= ended { self.last_add.clone() } else { None }
    }

    /// A DEL with this stamp.
    pub fn release(&self, stamp: Stamp) -> Call {
        Call::Release { owner: self.owner.clone(), stamp }
    }

    /// The abort of its last ADD.
    pub fn abort(&self) -> Option<Call> {
        Some(Call::Abort { owner: self.owner.clone(), stamp: self.latest()? })
    }

    /// Updates the state with the outcome of a call. Ignores calls for other attachments.
    pub fn learn(&mut self, call: &Call, outcome: &Outcome) {
        if call.owner() != Some(&self.owner) {
            return;
        }
        match call {
            Call::Allocate { stamp, .. } => self.learn_add(call, *stamp, outcome),
            Call::Release { stamp, .. } => self.learn_release(call, *stamp, outcome),
            Call::Abort { stamp, .. } => self.learn_abort(call, *stamp, outcome),
            _ => {}
        }
    }

    fn learn_add(&mut self, call: &Call, stamp: Stamp, outcome: &Outcome) {
        let is_latest = self.latest().is_none_or(|latest| latest <= stamp);
        match outcome {
            Outcome::Ok(_) => self.state = State::Held,
            // An earlier request of the same ADD may still be on its way and succeed, unless the refusal says that the
            // ADD is fenced.
            Outcome::Fail(refused) => {
                let fenced = refused.decided && refused.reason == "FENCED";
                if fenced && self.state == (State::Adding { held: false }) && is_latest {
                    self.state = State::Free;
                }
                return;
            }
            Outcome::Unknown(_) if self.ended.is_some_and(|ended| stamp <= ended) => return,
            Outcome::Unknown(_) => {
                let held = match self.state {
                    State::Held | State::Adding { held: true } => true,
                    State::Free | State::Adding { held: false } | State::Ending { .. } => false,
                };
                self.state = State::Adding { held };
            }
        }
        if is_latest {
            self.last_add = Some(call.clone());
        }
    }

    fn learn_release(&mut self, call: &Call, stamp: Stamp, outcome: &Outcome) {
        let covers_all = self.latest().is_none_or(|latest| latest <= stamp);
        match outcome {
            Outcome::Ok(answer) => {
                self.ended = self.ended.max(Some(stamp));
                if covers_all || has_freed(answer) {
                    self.state = State::Free;
                }
            }
            Outcome::Fail(_) => {}
            Outcome::Unknown(_) if self.state == State::Free => {}
            Outcome::Unknown(_) => {
                if covers_all {
                    self.state = State::Ending { call: call.clone(), held: false };
                }
            }
        }
    }

    fn learn_abort(&mut self, call: &Call, stamp: Stamp, outcome: &Outcome) {
        let held = match self.state {
            State::Held => true,
            State::Free => false,
            State::Adding { held } | State::Ending { held, .. } => held,
        };
        match outcome {
            Outcome::Ok(answer) => {
                self.ended = self.ended.max(Some(stamp));
                self.state = if held && !has_freed(answer) { State::Held } else { State::Free };
            }
            Outcome::Fail(_) => {}
            Outcome::Unknown(_) => {
                if self.is_uncertain() {
                    self.state = State::Ending { call: call.clone(), held };
                }
            }
        }
    }
}

fn has_freed(answer: &Answer) -> bool {
    match answer {
        Answer::Release { addresses, .. } | Answer::Abort { addresses, .. } => {
            !addresses.is_empty()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::test_answers::{allocated, freed, refused, unknown};

    fn attachment() -> Attachment {
        Attachment::new(
            Owner::new("n", "p", "c", "eth0"),
            vec![vec!["p".to_owned()]],
            String::new(),
        )
    }

    #[test]
    fn an_unknown_add_stays_uncertain_until_an_abort_succeeds() {
        let (mut a, mut clock) = (attachment(), Clock::default());
        let add = a.add(clock.now(), Vec::new());
        a.learn(&add, &unknown());
        assert_eq!(a.repeat_add(), Some(add.clone()));
        // Refused, but the first request may still arrive.
        a.learn(&add, &refused(&add, "POOL_EXHAUSTED"));
        assert_eq!(*a.state(), State::Adding { held: false });
        let abort = a.abort().unwrap();
        a.learn(&abort, &unknown());
        assert_eq!(*a.state(), State::Ending { call: abort.clone(), held: false });
        a.learn(&abort, &freed(&abort, &[]));
        assert_eq!(*a.state(), State::Free);
        assert_eq!(a.late_add(), Some(add));
    }

    #[test]
    fn an_abort_of_a_repeated_add_keeps_the_addresses() {
        let (mut a, mut clock) = (attachment(), Clock::default());
        let add = a.add(clock.now(), Vec::new());
        a.learn(&add, &allocated("10.0.0.1"));
        let repeated = a.repeat_add_at(clock.now());
        a.learn(&repeated, &unknown());
        let abort = a.abort().unwrap();
        a.learn(&abort, &freed(&abort, &[]));
        assert_eq!(*a.state(), State::Held);
    }

    #[test]
    fn only_a_del_with_a_newer_stamp_ends_an_attachment() {
        let (mut a, mut clock) = (attachment(), Clock::default());
        let before = clock.now();
        let add = a.add(clock.now(), Vec::new());
        a.learn(&add, &allocated("10.0.0.1"));
        let older = a.release(before);
        a.learn(&older, &freed(&older, &[]));
        assert_eq!(*a.state(), State::Held);
        assert_eq!(a.late_add(), None);
        let newer = a.release(clock.now());
        a.learn(&newer, &unknown());
        assert!(a.is_uncertain());
        a.learn(&newer, &freed(&newer, &["10.0.0.1"]));
        assert_eq!(*a.state(), State::Free);
        assert_eq!(a.late_add(), Some(add.clone()));
        // A late ADD is always refused, so its outcome cannot make the state uncertain.
        a.learn(&add, &unknown());
        assert_eq!(*a.state(), State::Free);
    }
}
