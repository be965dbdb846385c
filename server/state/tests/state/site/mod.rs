//! A site with two plugins: pods and virtual machines get addresses of one range from Quorate or from
//! whereabouts, while agents watch, operators move the range, and the cluster loses its state.
//!
//! The site has the truth of which pods run with which addresses, and of which ones the guarantees
//! cover by now. It checks the invariants after every command.
//!
//! Reading order: here, [`steps`], [`pods`], [`agent`], [`operator`], [`recovery`], [`restart`].

mod agent;
mod operator;
mod pods;
mod recovery;
mod restart;
mod steps;

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use quorate_state::command::{Command, ReportedAddress, ReportedAttachment};
use quorate_state::types::{AttachmentKey, NodeKey, Pod, Revision, Stamp};
use quorate_state::{At, Done, Outcome, State, VERSION, WAIT_MS};

use operator::Stage;
use steps::Action;
pub(crate) use steps::{Step, days, days_of_guests};

use crate::recordings::OnTape as _;
use crate::scenario::state_of;

pub(crate) const SPACE: &str = "default";
const RANGE: IpNet = IpNet::new_assert(IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 0)), 28);
const NODES: u8 = 3;
const BOOT: &str = "boot";
const MACHINE: &str = "machine";

/// Names of the interesting cases that have happened.
pub(crate) type Reached = BTreeSet<&'static str>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plugin {
    Quorate,
    Whereabouts,
}

/// Why the cluster must know an address of whereabouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Known {
    Round,
    RoundAfterOldCopy,
    Recovery,
}

/// An interface of a running pod.
#[derive(Clone, Debug)]
pub(crate) struct Interface {
    pub(crate) attachment: AttachmentKey,
    pub(crate) pod: Pod,
    pub(crate) vm: Option<usize>,
    pub(crate) plugin: Plugin,
    pub(crate) address: IpAddr,
    pub(crate) known: Option<Known>,
    /// Its node has named it in the present recovery.
    is_reported: bool,
    /// A pod of Quorate or another machine has had its address too, and not only as spare.
    was_disputed: bool,
    ledger: Option<ReportedAttachment>,
    /// The guarded addresses of its virtual machine when Quorate gave it its own.
    inherited: BTreeSet<IpAddr>,
}

impl Interface {
    /// Whether the cluster has given its address, or must know it.
    pub(crate) fn is_recorded(&self) -> bool {
        self.plugin == Plugin::Quorate || self.known.is_some()
    }

    /// Whether both belong to one pod or one virtual machine.
    pub(crate) fn is_related(&self, other: &Interface) -> bool {
        self.pod == other.pod || self.vm.is_some() && self.vm == other.vm
    }
}

/// A virtual machine since its start.
#[derive(Debug, Default)]
pub(crate) struct Guest {
    /// The addresses that G14 covers.
    pub(crate) guarded: BTreeSet<IpAddr>,
    /// Those that only ledgers of pods from whereabouts have in a recovery. G14 covers them again after it.
    remembered: BTreeSet<IpAddr>,
    /// The addresses that it has only through gone launcher pods of a restored backup.
    earlier: BTreeSet<IpAddr>,
    /// Those of them that its running launcher pods had as spare after the last command.
    earlier_spare: BTreeSet<IpAddr>,
    /// The state was lost since it started.
    pub(crate) has_seen_loss: bool,
    /// An operator has released one of its pods, or an old copy has given addresses while it ran.
    is_exempt: bool,
}

/// The other allocator. It knows only its own records.
#[derive(Default)]
struct Whereabouts {
    records: BTreeSet<IpAddr>,
    excluded: BTreeSet<IpAddr>,
}

impl Whereabouts {
    fn add(&mut self) -> Option<IpAddr> {
        let is_free = |one: &IpAddr| !self.records.contains(one) && !self.excluded.contains(one);
        let lowest = RANGE.hosts().find(is_free)?;
        self.records.insert(lowest);
        Some(lowest)
    }
}

pub(crate) struct Site {
    pub(crate) state: State,
    pub(crate) running: Vec<Interface>,
    pub(crate) guests: [Guest; 2],
    /// The range has moved between the plugins only as the manual says, so G13 has no window.
    pub(crate) is_proper: bool,
    /// The interfaces that got an address from Quorate in the last step.
    pub(crate) added: Vec<Interface>,
    /// An ADD of the last step found no address.
    pub(crate) was_full: bool,
    /// An old copy of the state has given addresses, or the backup keeps one that was given. So G1 may not hold.
    pub(crate) may_have_given_twice: bool,
    pub(crate) reached: Reached,
    /// The nodes that have not compared their ledgers since the state went back to an old copy.
    unasked: BTreeSet<u8>,
    /// The ledger records of launcher pods from whereabouts that have ended.
    ended: Vec<ReportedAttachment>,
    whereabouts: Whereabouts,
    /// The plugin that the definitions name.
    plugin: Plugin,
    stage: Stage,
    backup: State,
    /// Counts stamps and containers.
    serial: u64,
    /// Cluster time that has passed since the last command.
    pause_ms: u64,
}

fn node(index: u8) -> NodeKey {
    NodeKey { cluster: "c".into(), name: format!("n{index}") }
}

fn reported(address: IpAddr) -> ReportedAddress {
    ReportedAddress { space: SPACE.into(), address: IpNet::new_assert(address, RANGE.prefix_len()) }
}

impl Site {
    /// Runs the steps, and calls `judge` after each one.
    pub(crate) fn run(steps: &[Step], judge: fn(&Site) -> Reached) -> Reached {
        let mut site = Site {
            state: state_of(VERSION),
            running: Vec::new(),
            guests: Default::default(),
            is_proper: false,
            added: Vec::new(),
            was_full: false,
            may_have_given_twice: false,
            reached: Reached::new(),
            unasked: BTreeSet::new(),
            ended: Vec::new(),
            whereabouts: Whereabouts::default(),
            plugin: Plugin::Whereabouts,
            stage: Stage::Idle,
            backup: State::new(),
            serial: 0,
            pause_ms: 0,
        };
        (0..NODES).for_each(|index| site.send_status(index, Revision::default()));
        site.back_up();
        for step in steps {
            // Agents come by every minute: an old copy does not stay unnoticed until fences expire.
            site.pause_ms = if site.is_old_copy() { 0 } else { step.pause_ms };
            if site.pause_ms >= WAIT_MS {
                // A recovery that takes longer than addresses wait.
                site.guests.iter_mut().for_each(|guest| guest.remembered.clear());
            }
            (site.added, site.was_full) = (Vec::new(), false);
            site.act(step.action);
            site.reached.extend(judge(&site));
        }
        site.reached
    }

    /// Panics unless random sequences reach all these cases. Otherwise a judge would prove nothing.
    pub(crate) fn assert_reaches(
        names: &[&str],
        days: impl Strategy<Value = Vec<Step>>,
        judge: fn(&Site) -> Reached,
    ) {
        let (mut runner, mut missing) = (TestRunner::deterministic(), names.to_vec());
        for _ in 0..400 {
            let steps = days.new_tree(&mut runner).expect("nothing is rejected").current();
            let reached = Site::run(&steps, judge);
            missing.retain(|name| !reached.contains(name));
            if missing.is_empty() {
                return;
            }
        }
        panic!("never reached: {missing:?}");
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Nothing => {}
            Action::Start(start) => self.start(start),
            Action::Migrate { target, has_rounds } => self.migrate(target, has_rounds),
            Action::Stop { pod, is_lost } => self.stop_one(pod, is_lost),
            Action::Round(index) => self.round(index),
            Action::Rounds => (0..NODES).for_each(|index| self.round(index)),
            Action::Reports => self.reports(),
            Action::Move(dice) => self.move_range(dice),
            Action::ChangeTypeOnly => self.change_type_only(),
            Action::Abandon => self.abandon(),
            Action::ReleaseAddress(owner) => self.release_address(owner),
            Action::Declare { cool_down_ms } => self.declare(cool_down_ms),
            Action::BackUp => self.back_up(),
            Action::Restore { has_backup } => self.restore(has_backup),
            Action::OldCopy => self.go_back_to_old_copy(),
        }
    }

    fn say(&mut self, command: &Command) -> Outcome {
        let revision = Revision { index: self.state.cluster().revision.index + 1, position: 0 };
        let clock = self.state.clock().plus_ms(std::mem::take(&mut self.pause_ms));
        let (outcome, _) =
            self.state.apply_on_tape(command, At { revision, clock, wall_ms: self.serial });
        assert_eq!(self.state.check_invariants(), Ok(()), "after {command:?}");
        self.drop_addresses_of_two_guests();
        self.forget_what_no_recovery_keeps();
        if outcome == Ok(Done::Recovered) {
            self.forget_earlier_without_whereabouts();
        }
        self.judge_earlier_starts();
        outcome
    }

    fn stamp(&mut self) -> Stamp {
        self.serial += 1;
        Stamp { epoch: 1, boot_ns: self.serial }
    }

    fn is_old_copy(&self) -> bool {
        !self.unasked.is_empty()
    }

    fn is_recovering(&self) -> bool {
        self.state.cluster().recovering.is_some()
    }

    /// Whether the cluster knows all that it has given.
    pub(crate) fn is_whole(&self) -> bool {
        !self.is_old_copy() && !self.is_recovering()
    }

    pub(crate) fn is_returned(&self) -> bool {
        self.state.handovers().any(|one| one.spec.returned)
    }

    /// All pools and handovers here have the whole range.
    fn is_served(&self) -> bool {
        let is_named = self.state.handovers().count() + self.state.pools(None, None).count() > 0;
        is_named && !self.is_returned()
    }
}
