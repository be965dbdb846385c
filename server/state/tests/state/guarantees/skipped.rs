//! G1, G3 and G12 in and after a recovery that skips nodes. These have started no pod since the backup, as the operator
//! confirms. But their pods may have ended, and other pods may have those addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use quorate_state::command::{
    Allocate, Command, InlineRange, NodeReport, PoolChoice, Release, Slot,
};
use quorate_state::record::Allocation;
use quorate_state::types::{AttachmentKey, NodeKey, Pod, Revision, Stamp};
use quorate_state::{At, Done, Outcome, Refusal, ReportStatus, State, VERSION};

use super::{CASES, record};
use crate::properties::config;
use crate::recordings::OnTape as _;
use crate::scenario::state_of;
use crate::sequence::judged;
use crate::site::{Reached, SPACE};

const NODES: u8 = 4;
/// The nodes from this one on are skipped.
const SILENT: u8 = 2;

/// Who counts as one user of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum User {
    /// Its launcher pods can be on any node.
    Vm(u8),
    /// A pod of this node, with a new sandbox for each start.
    Pod(u8),
    /// A claim of this node, which is the same attachment for each of its pods.
    Claim(u8),
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Start(User, u8),
    /// Ends the user's oldest attachment, or all of them.
    Stop(User, bool),
    /// A node reports, or is skipped.
    Settle(u8),
    /// A node reports, even if it is one of the silent ones.
    Report(u8),
    /// Raises the cluster version, if the cluster recovers.
    Upgrade,
    /// A node gets another machine.
    Accept(u8),
    /// Another leader has loaded the state from its records.
    Reload,
}

/// The actions before a backup, before its restore, in the recovery and after it.
type Disaster = [Vec<Action>; 4];

fn disasters() -> impl Strategy<Value = Vec<Disaster>> {
    let user = || {
        let (pod, claim) = ((0..NODES).prop_map(User::Pod), (0..NODES).prop_map(User::Claim));
        prop_oneof![(0..2_u8).prop_map(User::Vm), pod, claim]
    };
    let start = |(user, any)| match user {
        User::Vm(_) => Action::Start(user, any),
        User::Pod(own) | User::Claim(own) => Action::Start(user, own),
    };
    let action = prop_oneof![
        10 => (user(), 0..NODES).prop_map(start),
        6 => (user(), any::<bool>()).prop_map(|(user, all)| Action::Stop(user, all)),
        3 => (0..NODES).prop_map(Action::Settle),
        1 => (0..NODES).prop_map(Action::Accept),
        2 => (0..NODES).prop_map(Action::Report),
        1 => Just(Action::Upgrade),
        1 => Just(Action::Reload),
    ];
    vec(prop::array::uniform4(vec(action, 0..30)), 1..4)
}

fn node(index: u8) -> NodeKey {
    NodeKey { cluster: "c".into(), name: format!("n{index}") }
}

fn address(of: &Allocation) -> IpAddr {
    of.own().next().expect("one slot").address.addr()
}

struct World {
    state: State,
    /// The truth: the answers that are in use.
    running: Vec<(User, Arc<Allocation>)>,
    serial: u64,
    reached: Reached,
}

impl World {
    fn run(version: u32, disasters: &[Disaster]) -> Reached {
        let (running, reached) = Default::default();
        let mut world = World { state: state_of(version), running, serial: 100, reached };
        for [before, lost, during, after] in disasters {
            world.act(before);
            let backup = world.state.clone();
            world.act(lost.iter().filter(|it| !matches!(it, Action::Start(_, SILENT..))));
            world.state = backup;
            world.state.start_recovery("restored", &world.serial.to_string());
            world.act(during);
            world.act(&[Action::Upgrade]);
            for index in (0..NODES).chain(0..NODES) {
                if world.state.report_status(&node(index)) != Some(ReportStatus::Done) {
                    world.act(&[Action::Settle(index)]);
                }
            }
            let nodes = (0..NODES).map(node).collect();
            assert_eq!(world.say(&Command::FinishRecovery { nodes }), Ok(Done::Recovered));
            world.act(after);
        }
        world.reached
    }

    fn act<'a>(&mut self, actions: impl IntoIterator<Item = &'a Action>) {
        for action in actions {
            let is_due = self.is_recovering() && self.state.cluster().version < VERSION;
            match *action {
                // The manual has the upgrade first.
                Action::Start(..) if is_due => {}
                Action::Upgrade if is_due => drop(self.say(&Command::RaiseVersion(VERSION))),
                Action::Upgrade => {}
                Action::Start(user, index) => self.start(user, index),
                Action::Stop(user, all) => while self.stop(user) && all {},
                Action::Settle(index @ SILENT..) => drop(self.say(&Command::SkipNode(node(index)))),
                Action::Settle(index) | Action::Report(index) => self.report(index),
                Action::Accept(index) => {
                    let machine_id = self.serial.to_string();
                    drop(self.say(&Command::AcceptNode { node: node(index), machine_id }));
                }
                Action::Reload => {
                    self.state = State::from_records(self.state.records()).expect("its own records")
                }
            }
        }
    }

    /// Each command comes after all cool-downs, so that a full pool gives a released address at once.
    fn say(&mut self, command: &Command) -> Outcome {
        self.serial += 1;
        let revision = Revision { index: self.serial, position: 0 };
        let clock = self.state.clock().plus_ms(60_000);
        let (outcome, _) = self.state.apply_on_tape(command, At { revision, clock, wall_ms: 0 });
        assert_eq!(self.state.check_invariants(), Ok(()), "after {command:?}");
        outcome
    }

    fn is_recovering(&self) -> bool {
        self.state.cluster().recovering.is_some()
    }

    fn stamp(&self) -> Stamp {
        Stamp { epoch: 1, boot_ns: self.serial }
    }

    fn request(&self, user: User, index: u8) -> Allocate {
        let new = format!("{:05}", self.serial);
        let (name, uid, container_id) = match user {
            User::Vm(vm) => (format!("virt-launcher-vm{vm}-{new}"), new.clone(), new),
            User::Pod(_) => ("web".into(), format!("web{index}"), new),
            User::Claim(_) => ("job".into(), new, "claim".into()),
        };
        let choices =
            vec![PoolChoice::Inline(InlineRange::of("10.0.0.0/29".parse().expect("a constant")))];
        Allocate {
            attachment: AttachmentKey { node: node(index), container_id, ..Default::default() },
            pod: Pod { namespace: "ns".into(), name, uid, identity: None },
            stamp: self.stamp(),
            space: SPACE.into(),
            slots: vec![Slot { space: None, choices }],
            live_migration: true,
            ..Allocate::default()
        }
    }

    fn start(&mut self, user: User, index: u8) {
        let own = self.running.iter().filter(|(one, _)| *one == user);
        let had = BTreeSet::from_iter(own.map(|(_, answer)| address(answer)));
        // Such a pod has lost its address to a skipped node, and the operator has to restart it.
        if had.iter().any(|had| self.state.reservation_of(SPACE, *had).is_some()) {
            return;
        }
        self.note_danger(user);
        let answer = match self.say(&Command::Allocate(Box::new(self.request(user, index)))) {
            Ok(Done::Allocated { allocation, .. }) => allocation,
            Err(Refusal::Recovering) if self.is_recovering() => return,
            Err(Refusal::PoolExhausted { .. } | Refusal::AddressDisputed(_)) if had.is_empty() => {
                return;
            }
            other => panic!("{user:?} has {had:?}: {other:?}"),
        };
        let got = address(&answer);
        assert_eq!(self.other_user(user, got), None, "G1: {user:?} got {got}");
        assert!(had.iter().all(|had| *had == got), "G3, G12: {user:?} has {had:?}, and got {got}");
        self.running.retain(|(one, _)| *one != user || matches!(user, User::Vm(_)));
        self.running.push((user, answer));
    }

    fn other_user(&self, user: User, of: IpAddr) -> Option<User> {
        let users = self.running.iter().filter(|(_, answer)| address(answer) == of);
        users.map(|(one, _)| *one).find(|one| *one != user)
    }

    /// Notes an ADD of a user whose stored address on a skipped node is that of another one.
    fn note_danger(&mut self, user: User) {
        let is_own = |stored: &Allocation| match user {
            User::Vm(vm) => stored.pod.name.contains(&format!("-vm{vm}-")),
            User::Pod(own) => stored.attachment.node == node(own) && stored.pod.name == "web",
            User::Claim(own) => stored.attachment.node == node(own) && stored.pod.name == "job",
        };
        let is_skipped = |key: &NodeKey| {
            self.state
                .node(key)
                .is_some_and(|it| Some(it.reported) > self.state.cluster().recovering)
        };
        let is_taken = |key: NodeKey| {
            let mut stored = self.state.allocations_of_node(&key, None);
            stored.any(|it| is_own(&it) && self.other_user(user, address(&it)).is_some())
        };
        if (SILENT..NODES).map(node).filter(is_skipped).any(is_taken) {
            let [in_recovery, afterwards] = match user {
                User::Vm(_) => ["launcher pod in a recovery", "launcher pod after it"],
                User::Pod(_) => ["sandbox in a recovery", "sandbox after it"],
                User::Claim(_) => ["claim in a recovery", "claim after it"],
            };
            self.reached
                .insert(self.state.cluster().recovering.map_or(afterwards, |_| in_recovery));
        }
    }

    /// False if nothing of the user runs.
    fn stop(&mut self, user: User) -> bool {
        let Some(at) = self.running.iter().position(|(one, _)| *one == user) else { return false };
        let attachment = self.running.remove(at).1.attachment.clone();
        let release = Release { attachment, stamp: self.stamp(), ..Release::default() };
        self.say(&Command::Release(release)).expect("a DEL succeeds");
        true
    }

    fn report(&mut self, index: u8) {
        let node = node(index);
        let own = self.running.iter().filter(|(_, answer)| answer.attachment.node == node);
        let records = own.map(|(_, answer)| record(answer)).collect();
        let report = NodeReport { node, records, last: true, ..NodeReport::default() };
        self.say(&Command::Report(report)).expect("a report is accepted");
    }
}

proptest! {
    #![proptest_config(config(CASES * 2))]

    #[test]
    fn g1_skipped_nodes_keep_their_addresses_and_pass_none_of_another_pod(
        version in 2..=VERSION,
        all in disasters(),
    ) {
        judged(|| drop(World::run(version, &all)))?;
    }
}

#[test]
fn each_kind_of_add_meets_a_reused_address_in_a_recovery_and_after_it() {
    let (mut runner, mut reached) = (TestRunner::deterministic(), Reached::new());
    for _ in 0..400 {
        reached.extend(World::run(VERSION, &disasters().new_tree(&mut runner).unwrap().current()));
        if reached.len() == 6 {
            return;
        }
    }
    panic!("reached only {reached:?}");
}
