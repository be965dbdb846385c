//! G17: once the cluster has recorded a running pod's address, no unrelated pod newly gets it.
//!
//! A careless operator skips, retires, accepts, releases and restores at random. That ends the protection of some pods, and
//! their node's next report must bring it back. When all nodes have had a round, nothing is left to clean up.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use quorate_state::command::{
    Allocate, Collect, Command, InlineRange, NodeReport, PoolChoice, Release, ReportedAttachment,
    Slot,
};
use quorate_state::outcome::{AddressSource, Vacancy};
use quorate_state::record::Allocation;
use quorate_state::types::{AddressKey, AttachmentKey, NodeKey, Pod, Revision, Stamp};
use quorate_state::{At, Done, Outcome, Refusal, State, VERSION};

use super::{CASES, record};
use crate::properties::config;
use crate::recordings::OnTape as _;
use crate::scenario::state_of;
use crate::sequence::judged;
use crate::site::{Reached, SPACE};

const NODES: u8 = 3;
const BOOT: &str = "boot";
const MACHINE: &str = "machine";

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
    /// A start whose first ADD is killed before the pod uses the address. Its DEL may come before the next ADD.
    Kill {
        user: User,
        index: u8,
        has_del: bool,
    },
    /// Ends the user's oldest container. Its ledger record may stay.
    Stop {
        user: User,
        leaves_record: bool,
    },
    Report(u8),
    /// The agent is old or blind, so it does not say what runs, and reports the records that were left too.
    BlindReport(u8),
    /// The agent releases what is gone.
    Collect(u8),
    ForceRelease(User),
    Retire(u8),
    /// The controller takes the node for switched off, although its pods run.
    Release(u8),
    Accept(u8),
    Skip(u8),
    SkipByForce(u8),
    /// The controller skips the node with the addresses of its pods, and with the forged one that ends in this number.
    SkipSilent(u8, u8),
    /// Skips the nodes that have not reported, and ends the recovery.
    Finish,
    BackUp,
    Restore,
    /// Another leader has loaded the state from its records.
    Reload,
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let user = || {
        let (pod, claim) = ((0..NODES).prop_map(User::Pod), (0..NODES).prop_map(User::Claim));
        prop_oneof![(0..2_u8).prop_map(User::Vm), pod, claim]
    };
    let placed = || {
        (user(), 0..NODES).prop_map(|(user, any)| match user {
            User::Vm(_) => (user, any),
            User::Pod(own) | User::Claim(own) => (user, own),
        })
    };
    let kill = |((user, index), has_del)| Action::Kill { user, index, has_del };
    let stop = |(user, leaves_record)| Action::Stop { user, leaves_record };
    let action = prop_oneof![
        20 => placed().prop_map(|(user, index)| Action::Start(user, index)),
        6 => (placed(), any::<bool>()).prop_map(kill),
        10 => (user(), any::<bool>()).prop_map(stop),
        6 => (0..NODES).prop_map(Action::Report),
        2 => (0..NODES).prop_map(Action::BlindReport),
        2 => (0..NODES).prop_map(Action::Collect),
        2 => user().prop_map(Action::ForceRelease),
        1 => (0..NODES).prop_map(Action::Retire),
        1 => (0..NODES).prop_map(Action::Release),
        3 => (0..NODES).prop_map(Action::Accept),
        1 => (0..NODES).prop_map(Action::Skip),
        2 => (0..NODES).prop_map(Action::SkipByForce),
        4 => (0..NODES, 0..8_u8).prop_map(|(index, forged)| Action::SkipSilent(index, forged)),
        4 => Just(Action::Finish),
        2 => Just(Action::BackUp),
        2 => Just(Action::Restore),
        1 => Just(Action::Reload),
    ];
    vec(action, 20..200)
}

fn node(index: u8) -> NodeKey {
    NodeKey { cluster: "c".into(), name: format!("n{index}") }
}

fn address(of: &Allocation) -> IpAddr {
    of.own().next().expect("one slot").address.addr()
}

struct Container {
    user: User,
    /// What the cluster had answered to its ADD.
    answer: Arc<Allocation>,
    /// G17 covers it.
    is_protected: bool,
}

struct World {
    state: State,
    backup: State,
    running: Vec<Container>,
    /// The ledger records that DELs have left.
    left: Vec<ReportedAttachment>,
    /// The addresses that no pod had when a skipped node showed them, each with that node.
    shown: Vec<(IpAddr, NodeKey)>,
    /// The address that the last ADD has got in doubt, if that ADD was killed.
    killed_in_doubt: Option<IpAddr>,
    /// It rises when a retirement has ended the last one.
    epoch: u64,
    serial: u64,
    reached: Reached,
}

impl World {
    fn run(actions: &[Action]) -> Reached {
        let (state, backup) = (state_of(VERSION), state_of(VERSION));
        let (running, left, shown, killed_in_doubt, reached) = Default::default();
        let mut world = World {
            state,
            backup,
            running,
            left,
            shown,
            killed_in_doubt,
            epoch: 1,
            serial: 100,
            reached,
        };
        actions.iter().for_each(|action| world.act(*action));
        for action in [Action::Accept, Action::Report, Action::Collect] {
            (0..NODES).for_each(|index| world.act(action(index)));
        }
        world.assert_is_settled();
        world.reached
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Start(user, index) => self.start(user, index),
            Action::Kill { user, index, has_del } => self.kill(user, index, has_del),
            Action::Stop { user, leaves_record } => self.stop(user, leaves_record),
            Action::Report(index) => self.report(index),
            Action::BlindReport(index) => self.send_report(index, false),
            Action::Collect(index) => self.collect(index),
            Action::ForceRelease(user) => self.force_release(user),
            Action::Retire(index) => {
                drop(self.say(&Command::RetireNode {
                    node: node(index),
                    machine_id: None,
                    silent_at: None,
                }));
                self.end_protection(|it| it.answer.attachment.node == node(index));
            }
            Action::Release(index) => self.release_node(index),
            Action::Accept(index) => drop(
                self.say(&Command::AcceptNode { node: node(index), machine_id: MACHINE.into() }),
            ),
            Action::Skip(index) => drop(self.say(&Command::SkipNode(node(index)))),
            Action::SkipByForce(index) => drop(self.say(&Command::SkipNodeByForce(node(index)))),
            Action::SkipSilent(index, forged) => self.skip_silent(index, forged),
            Action::Finish => {
                (0..NODES).for_each(|index| self.act(Action::Skip(index)));
                let nodes = (0..NODES).map(node).collect();
                assert_eq!(self.say(&Command::FinishRecovery { nodes }), Ok(Done::Recovered));
            }
            Action::BackUp => self.backup = self.state.clone(),
            Action::Restore => {
                self.state = self.backup.clone();
                self.state.start_recovery("restored", &self.serial.to_string());
                self.end_protection(|_| true);
                self.shown.clear();
            }
            Action::Reload => {
                self.state = State::from_records(self.state.records()).expect("its own records")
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
        // Once an address has an owner, that one's next sandbox may get it.
        self.shown.retain(|(address, node)| {
            self.state.is_unreported(node) && self.state.owners_of(SPACE, *address).next().is_none()
        });
        for node in self.state.reservations(None).filter_map(|it| it.kept_for.as_ref()) {
            assert!(self.state.is_unreported(node), "an address is still kept back for {node}");
        }
        outcome
    }

    /// Makes a call as the plugin does, which raises an epoch that is out of date.
    fn stamped(&mut self, command: impl Fn(Stamp) -> Command) -> Outcome {
        match self.say(&command(Stamp { epoch: self.epoch, boot_ns: self.serial })) {
            Err(Refusal::StaleEpoch { epoch }) => {
                self.epoch = epoch + 1;
                self.stamped(command)
            }
            outcome => outcome,
        }
    }

    fn end_protection(&mut self, is_affected: impl Fn(&Container) -> bool) {
        self.running.iter_mut().for_each(|it| it.is_protected &= !is_affected(it));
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
            space: SPACE.into(),
            slots: vec![Slot { space: None, choices }],
            live_migration: true,
            boot_id: BOOT.into(),
            machine_id: MACHINE.into(),
            ..Allocate::default()
        }
    }

    /// Makes an ADD, and checks its doubt. `None` if it is refused.
    fn add(&mut self, user: User, index: u8) -> Option<(Arc<Allocation>, Vacancy)> {
        let request = self.request(user, index);
        let add = |stamp| Command::Allocate(Box::new(Allocate { stamp, ..request.clone() }));
        let (answer, sources, vacancy) = match self.stamped(add) {
            Ok(Done::Allocated { allocation, sources, vacancy, .. }) => {
                (allocation, sources, vacancy)
            }
            Err(
                Refusal::Recovering
                | Refusal::KeptForUnreported
                | Refusal::PoolExhausted { .. }
                | Refusal::AddressDisputed(_)
                | Refusal::Retired { .. },
            ) => return None,
            other => panic!("{user:?}: {other:?}"),
        };
        let is_doubted = |it: &Container| {
            let node = self.state.node(&it.answer.attachment.node);
            address(&it.answer) == address(&answer)
                && node.is_some_and(|node| node.skipped.is_some() && !node.is_risk_accepted)
        };
        let is_unused = self.killed_in_doubt == Some(address(&answer));
        if (sources == [AddressSource::New] || is_unused) && self.running.iter().any(is_doubted) {
            assert_eq!(vacancy, Vacancy::InDoubt, "{user:?} got an unreported pod's address");
            self.reached.insert(if is_unused {
                "an ADD for the doubted address of a killed one"
            } else {
                "an ADD for the address of an unreported pod"
            });
        }
        Some((answer, vacancy))
    }

    fn kill(&mut self, user: User, index: u8, has_del: bool) {
        if self.running.iter().any(|it| it.user == user) {
            return;
        }
        let Some((killed, vacancy)) = self.add(user, index) else { return };
        if has_del {
            self.release(&killed);
        }
        self.killed_in_doubt = (vacancy == Vacancy::InDoubt).then(|| address(&killed));
        self.start(user, index);
        self.killed_in_doubt = None;
    }

    fn start(&mut self, user: User, index: u8) {
        self.note_danger(user);
        let shown = self.shown.clone();
        let Some((answer, _)) = self.add(user, index) else { return };
        let got = address(&answer);
        assert!(
            shown.iter().all(|(it, _)| *it != got),
            "{user:?} got {got}, which is in {shown:?}"
        );
        if !shown.is_empty() {
            self.reached.insert("an ADD while addresses are kept back");
        }
        assert_eq!(self.protected_rival(user, got), None, "G17: {user:?} got {got}");
        self.running.retain(|it| it.user != user || matches!(user, User::Vm(_)));
        self.running.push(Container { user, answer, is_protected: true });
    }

    fn protected_rival(&self, user: User, of: IpAddr) -> Option<User> {
        let mut protected =
            self.running.iter().filter(|it| it.is_protected && address(&it.answer) == of);
        protected.find(|it| it.user != user).map(|it| it.user)
    }

    /// Notes an ADD of a user whose stored address is that of a protected rival.
    fn note_danger(&mut self, user: User) {
        let is_own = |stored: &Allocation| match user {
            User::Vm(vm) => stored.pod.name.contains(&format!("-vm{vm}-")),
            User::Pod(own) => stored.attachment.node == node(own) && stored.pod.name == "web",
            User::Claim(own) => stored.attachment.node == node(own) && stored.pod.name == "job",
        };
        if self
            .stored()
            .iter()
            .any(|it| is_own(it) && self.protected_rival(user, address(it)).is_some())
        {
            let [in_recovery, afterwards] = match user {
                User::Vm(_) => ["launcher pod in a recovery", "launcher pod after it"],
                User::Pod(_) => ["sandbox in a recovery", "sandbox after it"],
                User::Claim(_) => ["claim in a recovery", "claim after it"],
            };
            self.reached
                .insert(self.state.cluster().recovering.map_or(afterwards, |_| in_recovery));
        }
    }

    /// The allocations that have an address on their interface.
    fn stored(&self) -> Vec<Arc<Allocation>> {
        let of = |key: NodeKey| Vec::from_iter(self.state.allocations_of_node(&key, None));
        (0..NODES).map(node).flat_map(of).filter(|it| it.own().next().is_some()).collect()
    }

    fn stop(&mut self, user: User, leaves_record: bool) {
        let Some(at) = self.running.iter().position(|it| it.user == user) else { return };
        let answer = self.running.remove(at).answer;
        // The record of a claim goes before its release.
        if leaves_record && !matches!(user, User::Claim(_)) {
            self.left.push(record(&answer));
        }
        self.release(&answer);
    }

    fn release(&mut self, answer: &Allocation) {
        let release = Release {
            attachment: answer.attachment.clone(),
            boot_id: BOOT.into(),
            ..Release::default()
        };
        self.stamped(|stamp| Command::Release(Release { stamp, ..release.clone() }))
            .expect("a DEL succeeds");
    }

    fn skip_silent(&mut self, index: u8, forged: u8) {
        let own = self.running.iter().filter(|it| it.answer.attachment.node == node(index));
        let addresses = Vec::from_iter(
            own.map(|it| address(&it.answer)).chain([IpAddr::from([10, 0, 0, forged])]),
        );
        let free = addresses.iter().filter(|it| self.state.holds(SPACE, **it).next().is_none());
        let free = Vec::from_iter(free.map(|it| (*it, node(index))));
        let (incarnation, owners) = (self.state.cluster().incarnation.clone(), self.stored());
        let shown = self.running.iter().filter(|it| it.answer.attachment.node == node(index));
        let shown = shown.map(|Container { answer, .. }| {
            (address(answer), (answer.pod.clone(), answer.attachment.ifname.clone()))
        });
        let skip = Command::SkipSilentNode {
            incarnation,
            node: node(index),
            addresses,
            owners: shown.collect(),
        };
        if self.say(&skip).is_ok() && self.state.is_unreported(&node(index)) {
            self.shown.extend(free);
        }
        assert_eq!(self.stored(), owners, "a shown address has changed an owner");
    }

    fn release_node(&mut self, index: u8) {
        let silent_at = self.state.cluster().revision;
        let shown =
            Vec::from_iter(self.shown.iter().filter(|it| it.1 == node(index)).map(|it| it.0));
        if self.state.has_version_5()
            && self.say(&Command::ReleaseNode { node: node(index), silent_at }).is_ok()
        {
            for address in shown {
                assert!(self.state.hold(SPACE, address).is_some(), "{address} is free at once");
            }
            self.end_protection(|it| it.answer.attachment.node == node(index));
        }
    }

    fn force_release(&mut self, user: User) {
        let own = self.running.iter().find(|it| it.user == user);
        let Some(stored) = own.and_then(|it| self.state.allocation(&it.answer.attachment)) else {
            return;
        };
        let Some(held) = stored.addresses.first() else { return };
        let place = AddressKey { space: SPACE.into(), address: held.address.addr() };
        let (attachment, if_revision) = (stored.attachment.clone(), stored.revision);
        self.say(&Command::ReleaseAddress { place, attachment, if_revision })
            .expect("it is unchanged");
        self.end_protection(|it| it.answer.attachment == stored.attachment);
    }

    fn send_report(&mut self, index: u8, running: bool) {
        let node = node(index);
        let living =
            self.running.iter().map(|it| ReportedAttachment { running, ..record(&it.answer) });
        let left = self.left.iter().filter(|_| !running).cloned();
        let records = living.chain(left).filter(|it| it.attachment.node == node).collect();
        let report = NodeReport {
            node,
            machine_id: MACHINE.into(),
            records,
            last: true,
            ..NodeReport::default()
        };
        if self.state.needs(&report) {
            let outcome = self.say(&Command::Report(report));
            assert!(outcome.is_ok(), "{outcome:?}");
        }
    }

    fn report(&mut self, index: u8) {
        self.send_report(index, true);
        for one in self.running.iter_mut().filter(|it| it.answer.attachment.node == node(index)) {
            let stored = self.state.allocation(&one.answer.attachment);
            assert_eq!(
                stored.as_deref().map(address),
                Some(address(&one.answer)),
                "{:?} is not recorded",
                one.user
            );
            if !std::mem::replace(&mut one.is_protected, true)
                && self.state.cluster().recovering.is_none()
            {
                self.reached.insert("recorded outside a recovery");
            }
        }
    }

    fn collect(&mut self, index: u8) {
        let node = node(index);
        let is_gone = |it: &Arc<Allocation>| {
            self.running.iter().all(|one| one.answer.attachment != it.attachment)
        };
        let gone = self.state.allocations_of_node(&node, None).filter(is_gone);
        let victims = gone.map(|it| (it.attachment.clone(), it.revision)).collect();
        let collect = Collect {
            node: node.clone(),
            boot_id: BOOT.into(),
            machine_id: MACHINE.into(),
            victims,
            ..Collect::default()
        };
        self.stamped(|stamp| Command::Collect(Collect { stamp, ..collect.clone() }))
            .expect("a collection is accepted");
    }

    fn assert_is_settled(&mut self) {
        let nodes = (0..NODES).map(node).collect();
        assert_eq!(self.say(&Command::FinishRecovery { nodes }), Ok(Done::Recovered));
        let stored = BTreeSet::from_iter(self.stored().iter().map(|it| it.attachment.clone()));
        assert_eq!(stored, self.running.iter().map(|it| it.answer.attachment.clone()).collect());
        assert!((0..NODES).all(|index| !self.state.is_unreported(&node(index))));
    }
}

proptest! {
    #![proptest_config(config(CASES * 2))]

    #[test]
    fn g17_no_unrelated_pod_gets_a_recorded_address_whatever_the_operator_does(all in actions()) {
        judged(|| drop(World::run(&all)))?;
    }
}

#[test]
fn each_kind_of_add_meets_a_recorded_rival_in_a_recovery_and_after_it() {
    let (mut runner, mut reached) = (TestRunner::deterministic(), Reached::new());
    for _ in 0..1_000 {
        reached.extend(World::run(&actions().new_tree(&mut runner).unwrap().current()));
        if reached.len() == 10 {
            return;
        }
    }
    panic!("reached only {reached:?}");
}
