//! 5.3, G5: several running machines have the same node name, and an operator retires them in turn.
//! Whatever the order of their calls and spooled requests is, none of them is refused for good.
//! Within one boot, no ADD has an effect that is older than the end of its attachment.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::*;
use quorate_state::command::{Allocate, Command, InlineRange, PoolChoice, Release, Slot};
use quorate_state::types::{AttachmentKey, ClusterTime, NodeKey, Stamp};
use quorate_state::{At, Done, Outcome, Refusal, State};

use super::CASES;
use crate::model::{Expected, Model};
use crate::properties::config;
use crate::recordings::OnTape as _;
use crate::sequence::judged;

/// Number of boots with the same node name. Each has its own machine, epoch file and clock.
const BOOTS: usize = 3;

/// Time since each of them booted, in nanoseconds, when the sequence begins.
const UP_NS: [u64; BOOTS] = [500, 90_000, 10];

const FOLD_MS: u64 = 601_000;

#[derive(Clone, Copy, Debug)]
enum Action {
    /// An ADD that is repeated with the next epoch if the cluster requires it.
    Add(u8),
    Del(u8),
    /// An ADD that arrives later, or never.
    SendAdd(u8),
    /// A spooled request: a DEL, or the abort of the last ADD.
    SpoolDel(u8),
    SpoolAbort,
    /// Delivers one of the delayed requests, of any boot.
    Arrive(usize),
    LoseEpochFile,
    Retire {
        this_machine: bool,
    },
    Fold,
}

/// A boot, and its action.
type Step = (usize, Action);

fn step() -> impl Strategy<Value = Step> {
    let container = 0..3_u8;
    let action = prop_oneof![
        4 => container.clone().prop_map(Action::Add),
        3 => container.clone().prop_map(Action::Del),
        3 => container.clone().prop_map(Action::SendAdd),
        2 => container.prop_map(Action::SpoolDel),
        3 => Just(Action::SpoolAbort),
        6 => any::<usize>().prop_map(Action::Arrive),
        1 => Just(Action::LoseEpochFile),
        2 => any::<bool>().prop_map(|this_machine| Action::Retire { this_machine }),
        1 => Just(Action::Fold),
    ];
    (0..BOOTS, action)
}

struct Twins {
    state: State,
    model: Model,
    revision: u64,
    clock_ms: u64,
    epochs: [u64; BOOTS],
    waiting: Vec<(usize, Command)>,
    /// The highest stamp that ended each container, since the last seen boot was first seen.
    ends: BTreeMap<String, u64>,
    /// Containers that the last seen boot has called for.
    called: BTreeSet<String>,
}

fn node() -> NodeKey {
    NodeKey { cluster: "c".into(), name: "twin".into() }
}

fn boot_id(boot: usize) -> String {
    format!("boot{boot}")
}

fn add(boot: usize, container: &str, stamp: Stamp) -> Command {
    let range = InlineRange::of("10.0.0.0/24".parse().expect("a constant"));
    Command::Allocate(Box::new(Allocate {
        attachment: attachment(container),
        stamp,
        boot_id: boot_id(boot),
        machine_id: format!("m{boot}"),
        space: "default".into(),
        slots: vec![Slot { choices: vec![PoolChoice::Inline(range)], ..Slot::default() }],
        ..Allocate::default()
    }))
}

fn attachment(container: &str) -> AttachmentKey {
    let (container_id, ifname) = (container.to_owned(), "net1".into());
    AttachmentKey { node: node(), container_id, ifname, network: "net".into() }
}

fn end(boot: usize, container: &str, stamp: Stamp, spooled: bool) -> Release {
    let (attachment, boot_id) = (attachment(container), boot_id(boot));
    Release { attachment, stamp, spooled, boot_id, ..Release::default() }
}

impl Twins {
    fn new() -> Twins {
        let mut twins = Twins {
            state: State::new(),
            model: Model::default(),
            revision: 0,
            clock_ms: 0,
            epochs: [1; BOOTS],
            waiting: Vec::new(),
            ends: BTreeMap::new(),
            called: BTreeSet::new(),
        };
        drop(twins.carry_out(&Command::RaiseVersion(quorate_state::VERSION)));
        twins
    }

    fn now(&self, boot: usize) -> Stamp {
        Stamp { epoch: self.epochs[boot], boot_ns: UP_NS[boot] + self.revision }
    }

    fn at(&mut self) -> At {
        self.revision += 1;
        crate::at(self.revision, ClusterTime(self.clock_ms * 1_000_000))
    }

    /// Applies a command to the state and to the model, and checks it.
    fn carry_out(&mut self, command: &Command) -> Outcome {
        let at = self.at();
        let seen = self.seen();
        let expected = self.model.apply(command, at);
        let (outcome, _) = self.state.apply_on_tape(command, at);
        assert_eq!(Expected::from(&outcome), expected, "{command:?}");
        if self.seen() != seen {
            self.ends.clear();
            self.called.clear();
        }
        match (command, &outcome) {
            (Command::Allocate(ask), Ok(_)) => {
                let container = &ask.attachment.container_id;
                let end = self.ends.get(container);
                assert!(end.is_none_or(|ns| ask.stamp.boot_ns > *ns), "{command:?} after {end:?}");
                self.called.insert(container.clone());
            }
            (Command::Release(ask) | Command::Abort(ask), Ok(done)) => {
                let container = &ask.attachment.container_id;
                if ask.boot_id == self.seen() {
                    let newest = self.ends.entry(container.clone()).or_default();
                    *newest = ask.stamp.boot_ns.max(*newest);
                } else {
                    let nothing = *done == Done::Released(Vec::new());
                    assert!(nothing || !self.called.contains(container), "{command:?}: {done:?}");
                }
            }
            _ => {}
        }
        outcome
    }

    /// The last seen boot.
    fn seen(&self) -> String {
        self.state.node(&node()).map(|node| node.boot_id.clone()).unwrap_or_default()
    }

    /// Calls as a plugin does: after an error with the epoch, it repeats the call with the next one
    /// and the same time.
    fn call(&mut self, boot: usize, command: impl Fn(Stamp) -> Command) -> Outcome {
        let stamp = self.now(boot);
        match self.carry_out(&command(stamp)) {
            Err(Refusal::StaleEpoch { epoch }) => {
                self.epochs[boot] = epoch.max(self.epochs[boot]) + 1;
                self.carry_out(&command(Stamp { epoch: self.epochs[boot], ..stamp }))
            }
            outcome => outcome,
        }
    }

    fn say(&mut self, (boot, action): Step) {
        let name = |container: u8| format!("ctr{container}");
        match action {
            Action::Add(container) => {
                let name = name(container);
                drop(self.call(boot, |stamp| add(boot, &name, stamp)));
            }
            Action::Del(container) => {
                let name = name(container);
                let outcome =
                    self.call(boot, |stamp| Command::Release(end(boot, &name, stamp, false)));
                assert!(outcome.is_ok(), "{outcome:?}");
            }
            Action::SendAdd(container) => {
                let sent = add(boot, &name(container), self.now(boot));
                self.waiting.push((boot, sent));
            }
            Action::SpoolDel(container) => {
                let del = end(boot, &name(container), self.now(boot), true);
                self.waiting.push((boot, Command::Release(del)));
            }
            Action::SpoolAbort => {
                let sent = self.waiting.iter().rev().find_map(|(who, command)| match command {
                    Command::Allocate(ask) if *who == boot => Some(ask.clone()),
                    _ => None,
                });
                if let Some(sent) = sent {
                    let abort = end(boot, &sent.attachment.container_id, sent.stamp, true);
                    self.waiting.push((boot, Command::Abort(abort)));
                }
            }
            Action::Arrive(index) => {
                if let Some(index) = index.checked_rem(self.waiting.len()) {
                    let (_, command) = self.waiting.remove(index);
                    drop(self.carry_out(&command));
                }
            }
            Action::LoseEpochFile => self.epochs[boot] = 1,
            Action::Retire { this_machine } => {
                let machine_id = this_machine.then(|| format!("m{boot}"));
                drop(self.carry_out(&Command::RetireNode {
                    node: node(),
                    machine_id,
                    silent_at: None,
                }));
                self.accept_the_living();
            }
            Action::Fold => self.clock_ms += FOLD_MS,
        }
        // Other commands advance the clock too.
        self.revision += 1;
    }

    /// An operator accepts both machines.
    fn accept_the_living(&mut self) {
        let known = self.state.node(&node());
        for machine_id in known.map(|node| node.dead_machines.clone()).unwrap_or_default() {
            drop(self.carry_out(&Command::AcceptNode { node: node(), machine_id }));
        }
    }

    /// Each boot can get an address for a new container, now and after all fences are merged into
    /// the floor.
    fn none_is_shut_out(&mut self) {
        for (boot, later_ms) in (0..BOOTS).flat_map(|boot| [(boot, 0), (boot, FOLD_MS)]) {
            let mut state = self.state.clone();
            let at = At { clock: state.clock().plus_ms(later_ms), ..self.at() };
            let stamp = self.now(boot);
            let mut outcome = state.apply(&add(boot, "new", stamp), at).0;
            if let Err(Refusal::StaleEpoch { epoch }) = outcome {
                let epoch = epoch.max(stamp.epoch) + 1;
                outcome = state.apply(&add(boot, "new", Stamp { epoch, ..stamp }), at).0;
            }
            assert!(outcome.is_ok(), "boot{boot} is shut out: {outcome:?}");
        }
    }
}

proptest! {
    #![proptest_config(config(CASES))]

    #[test]
    fn g5_twins_none_is_shut_out_and_none_overtakes_its_ends(steps in vec(step(), 5..40_usize)) {
        judged(|| {
            let mut twins = Twins::new();
            for step in &steps {
                twins.say(*step);
                twins.none_is_shut_out();
            }
        })?;
    }
}
