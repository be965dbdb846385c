//! The steps that proptest draws.

use std::fmt;
use std::ops::Deref;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use quorate_state::{LOWEST_VERSION, VERSION};

use super::names::{CONTAINERS, Who};
use super::placed::{Placing, placed};

/// Time passes, then an action follows.
#[derive(Clone)]
pub(crate) struct Step {
    /// Milliseconds by which the leader's clock advances. Negative if a new leader's clock is
    /// behind.
    pub(crate) clock_ms: i64,
    pub(crate) action: Action,
}

impl fmt::Debug for Step {
    /// On one line, so that a failing sequence is easy to read.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms, {:?}", self.clock_ms, self.action)
    }
}

/// An action. Indices refer to earlier commands.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Nothing; every step shrinks to this.
    Nothing,
    Allocate(Ask),
    /// Repeats an earlier command unchanged.
    Again(usize),
    /// Repeats an earlier ADD with a new stamp.
    AgainNewer(usize),
    /// Repeats an earlier ADD for another container of the same pod interface.
    AgainElsewhere {
        earlier: usize,
        container: u8,
    },
    /// Repeats an earlier ADD for the pod of another container, as when a ResourceClaim passes on.
    AgainForPod {
        earlier: usize,
        container: u8,
        stamp: Moment,
    },
    Release {
        who: Who,
        stamp: Moment,
        spooled: bool,
    },
    /// The DEL of an earlier ADD, possibly with another network name.
    ReleaseOf {
        earlier: usize,
        stamp: Moment,
        network: Option<u8>,
    },
    /// The abort of an earlier ADD, or of one whose stamp differs by `off` nanoseconds.
    AbortOf {
        earlier: usize,
        off: i8,
    },
    /// The abort of the last ADD, after a device has answered for all its addresses.
    Answered {
        is_new: bool,
        /// How many addresses before and after each one the range has.
        bounds: Option<(u8, u8)>,
    },
    Collect {
        node: u8,
        stamp: Moment,
        machine: u8,
        picks: Vec<Pick>,
    },
    Retire {
        node: u8,
        machine: Option<u8>,
        /// The node is alive after all, and raises its epoch as the error requires.
        lives: bool,
    },
    /// A controller finds a workload, or has found it deleted so many log entries ago.
    Workload {
        is_vm: bool,
        deleted: Option<u64>,
    },
    /// An operator ends one of the waits.
    EndWait(usize),
    /// A controller releases the addresses of a node that the leader found silent so many log entries ago.
    SwitchedOff {
        node: u8,
        ago: u64,
    },
    /// A controller retires a node that the leader found silent so many log entries ago.
    Deleted {
        node: u8,
        machine: Option<u8>,
        ago: u64,
    },
    Accept {
        node: u8,
        machine: u8,
    },
    /// An operator releases the address of an earlier ADD.
    ReleaseAddress(usize),
    /// Disables a stored pool, or enables it again.
    Switch(usize),
    /// Gives a stored pool another network.
    Widen {
        pool: usize,
        network: u8,
    },
    CreatePool(Pool),
    Place(Placing),
    UpdatePool {
        pool: Pool,
        revision: RevisionPick,
    },
    DeletePool {
        space: u8,
        name: u8,
    },
    Reserve {
        space: u8,
        network: u8,
        first: u8,
        length: u8,
        identity: u8,
    },
    Unreserve(usize),
    Reboot {
        node: u8,
    },
    Birth {
        version: u32,
    },
    /// Raises the cluster's version.
    Upgrade {
        version: u32,
    },
}

/// How late a stamp is, in nanoseconds and in boots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) late_ns: u64,
    pub(crate) late_boots: u64,
}

/// The time of the step.
pub(crate) const NOW: Moment = Moment { late_ns: 0, late_boots: 0 };

/// An attachment to collect: its index among those of the node, and whether the revision is the
/// right one.
#[derive(Clone, Debug)]
pub(crate) struct Pick {
    pub(crate) index: usize,
    pub(crate) true_revision: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum RevisionPick {
    Any,
    True,
    Other,
}

#[derive(Clone, Debug)]
pub(crate) struct Ask {
    pub(crate) who: Who,
    pub(crate) stamp: Moment,
    pub(crate) space: u8,
    pub(crate) slots: Vec<Slot>,
    /// Networks and offsets of addresses.
    pub(crate) requested: Vec<(u8, u8)>,
    pub(crate) machine: u8,
    /// Network and offset of a router that only the configuration names.
    pub(crate) router: Option<(u8, u8)>,
}

/// A slot with its space and choices.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    pub(crate) space: Option<SlotSpace>,
    pub(crate) choices: Vec<Choice>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SlotSpace {
    Named(u8),
    /// The own space of its first range. `named` writes the default space by its name.
    Own {
        named: bool,
    },
}

#[derive(Clone, Debug)]
pub(crate) enum Choice {
    Named(u8),
    Inline { bounds: Bounds, lenient: bool },
}

/// Bounds as offsets into a network. They may be outside it, or of the other address family.
#[derive(Clone, Debug)]
pub(crate) struct Bounds {
    pub(crate) network: u8,
    pub(crate) first: Option<u8>,
    pub(crate) last: Option<u8>,
    /// Offset, and whether to exclude a /30 (/126) or only the address.
    pub(crate) exclude: Vec<(u8, bool)>,
    pub(crate) gateway: Option<u8>,
    pub(crate) whole_prefix: bool,
    pub(crate) other_family: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Pool {
    pub(crate) space: u8,
    pub(crate) name: u8,
    pub(crate) bounds: Bounds,
    pub(crate) allocate_gateway: bool,
    pub(crate) sequential: bool,
    pub(crate) cool_down_ms: u64,
    /// Networks and offsets of the routes' next hops.
    pub(crate) next_hops: Vec<(u8, u8)>,
    /// The gateway is fe80::1.
    pub(crate) link_local: bool,
}

/// The steps of a sequence.
#[derive(Clone)]
pub(crate) struct Steps(pub(super) Vec<Step>);

impl Deref for Steps {
    type Target = [Step];

    fn deref(&self) -> &[Step] {
        &self.0
    }
}

impl fmt::Debug for Steps {
    /// Leaves out steps that have shrunk to nothing.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let silent = |step: &&Step| matches!(step.action, Action::Nothing) && step.clock_ms == 0;
        f.debug_list().entries(self.0.iter().filter(|step| !silent(step))).finish()
    }
}

/// Sequences of `length` steps. They begin with a few pools, so that their names exist. They begin
/// with any version of the cluster, and some raise it. Every fourth one has limits and subnets.
pub(crate) fn sequences(
    length: impl Into<proptest::collection::SizeRange>,
) -> impl Strategy<Value = Steps> {
    let born = version().prop_map(|version| vec![at_once(Action::Upgrade { version })]);
    let start = vec(pool().prop_map(Action::CreatePool).prop_map(at_once), 0..4);
    let length = length.into();
    let plain = (born, start, vec(steps_of(action()), length.clone()))
        .prop_map(|(born, start, steps)| Steps([born, start, steps].concat()));
    prop_oneof![3 => plain.boxed(), 1 => placed(length).boxed()]
}

/// The same, in which a device answers after many ADDs.
pub(crate) fn probed(
    length: impl Into<proptest::collection::SizeRange>,
) -> impl Strategy<Value = Steps> {
    let answered = (prop::bool::weighted(0.8), option::of((0..3_u8, 0..3_u8)));
    let answered = option::weighted(
        0.4,
        answered.prop_map(|(is_new, bounds)| Action::Answered { is_new, bounds }),
    );
    (sequences(length), vec(answered, 64)).prop_map(|(Steps(steps), answers)| {
        let mut all = vec![at_once(Action::Upgrade { version: VERSION })];
        for (step, answered) in steps.into_iter().zip(answers.into_iter().cycle()) {
            all.push(step);
            all.extend(answered.map(at_once));
        }
        Steps(all)
    })
}

pub(super) fn tiny_choice(bounds: Bounds) -> Choice {
    Choice::Inline { bounds, lenient: false }
}

pub(super) fn at_once(action: Action) -> Step {
    Step { clock_ms: 0, action }
}

pub(super) fn steps_of(action: impl Strategy<Value = Action>) -> impl Strategy<Value = Step> {
    let clock_ms = prop_oneof![
        12 => Just(0_i64),
        6 => 1..3_000_i64,
        4 => prop_oneof![Just(4_999), Just(5_000), Just(5_001)],
        2 => prop_oneof![Just(29_999), Just(30_000), Just(31_000)],
        1 => prop_oneof![Just(599_999), Just(600_000), Just(700_000), Just(30 * 86_400_000)],
        1 => -40_000..0_i64,
    ];
    (clock_ms, action).prop_map(|(clock_ms, action)| Step { clock_ms, action })
}

pub(super) fn action() -> impl Strategy<Value = Action> {
    let pool_name = 0..13_u8;
    prop_oneof![
        1 => Just(Action::Nothing),
        30 => ask().prop_map(Action::Allocate),
        20 => ask_of_one_network().prop_map(Action::Allocate),
        10 => ask_of_one_vm().prop_map(Action::Allocate),
        5 => any::<usize>().prop_map(Action::Again),
        6 => any::<usize>().prop_map(Action::AgainNewer),
        8 => (any::<usize>(), 0..CONTAINERS)
            .prop_map(|(earlier, container)| Action::AgainElsewhere { earlier, container }),
        5 => (any::<usize>(), 0..CONTAINERS, moment()).prop_map(|(earlier, container, stamp)| {
            Action::AgainForPod { earlier, container, stamp }
        }),
        3 => (who(), moment(), prop::bool::weighted(0.3))
            .prop_map(|(who, stamp, spooled)| Action::Release { who, stamp, spooled }),
        18 => (any::<usize>(), moment(), option::weighted(0.2, 0..2_u8))
            .prop_map(|(earlier, stamp, network)| Action::ReleaseOf { earlier, stamp, network }),
        6 => (any::<usize>(), prop_oneof![4 => Just(0_i8), 1 => -1..2_i8])
            .prop_map(|(earlier, off)| Action::AbortOf { earlier, off }),
        4 => (0..2_u8, moment(), 0..4_u8, vec(pick(), 0..4))
            .prop_map(|(node, stamp, machine, picks)| Action::Collect { node, stamp, machine, picks }),
        1 => (0..3_u8, option::weighted(0.3, 0..4_u8), prop::bool::weighted(0.75))
            .prop_map(|(node, machine, lives)| Action::Retire { node, machine, lives }),
        1 => (0..3_u8, option::weighted(0.3, 0..4_u8), 0..12_u64)
            .prop_map(|(node, machine, ago)| Action::Deleted { node, machine, ago }),
        3 => (any::<bool>(), option::weighted(0.3, 0..12_u64))
            .prop_map(|(is_vm, deleted)| Action::Workload { is_vm, deleted }),
        1 => any::<usize>().prop_map(Action::EndWait),
        1 => (0..3_u8, 0..12_u64).prop_map(|(node, ago)| Action::SwitchedOff { node, ago }),
        1 => (0..3_u8, 0..3_u8).prop_map(|(node, machine)| Action::Accept { node, machine }),
        2 => any::<usize>().prop_map(Action::ReleaseAddress),
        2 => any::<usize>().prop_map(Action::Switch),
        3 => (any::<usize>(), 0..10_u8).prop_map(|(pool, network)| Action::Widen { pool, network }),
        4 => pool().prop_map(Action::CreatePool),
        4 => (pool(), prop_oneof![
                3 => Just(RevisionPick::Any),
                2 => Just(RevisionPick::True),
                1 => Just(RevisionPick::Other),
            ])
            .prop_map(|(pool, revision)| Action::UpdatePool { pool, revision }),
        2 => (0..2_u8, pool_name).prop_map(|(space, name)| Action::DeletePool { space, name }),
        4 => (space(), 0..10_u8, 0..16_u8, 0..4_u8, 0..5_u8).prop_map(
            |(space, network, first, length, identity)| Action::Reserve {
                space, network, first, length, identity,
            }
        ),
        2 => any::<usize>().prop_map(Action::Unreserve),
        1 => (0..2_u8).prop_map(|node| Action::Reboot { node }),
        1 => version().prop_map(|version| Action::Birth { version }),
        1 => version().prop_map(|version| Action::Upgrade { version }),
    ]
}

fn version() -> impl Strategy<Value = u32> {
    LOWEST_VERSION..=VERSION
}

fn who() -> impl Strategy<Value = Who> {
    (0..2_u8, 0..CONTAINERS, 0..2_u8, prop_oneof![3 => Just(0_u8), 1 => Just(1)])
        .prop_map(|(node, container, ifname, network)| Who { node, container, ifname, network })
}

fn space() -> impl Strategy<Value = u8> {
    prop_oneof![4 => Just(0_u8), 1 => Just(1)]
}

fn moment() -> impl Strategy<Value = Moment> {
    let late_ns = prop_oneof![6 => Just(0_u64), 1 => 1..60_u64];
    let late_boots = prop_oneof![20 => Just(0_u64), 1 => 1..3_u64];
    (late_ns, late_boots).prop_map(|(late_ns, late_boots)| Moment { late_ns, late_boots })
}

fn pick() -> impl Strategy<Value = Pick> {
    (any::<usize>(), prop::bool::weighted(0.8))
        .prop_map(|(index, true_revision)| Pick { index, true_revision })
}

fn ask() -> impl Strategy<Value = Ask> {
    let place = || {
        prop_oneof![
            1 => (0..2_u8).prop_map(SlotSpace::Named),
            1 => prop::bool::weighted(0.2).prop_map(|named| SlotSpace::Own { named }),
        ]
    };
    let slot = |choices| {
        (option::weighted(0.4, place()), vec(choice(), choices))
            .prop_map(|(space, choices)| Slot { space, choices })
    };
    let slots = prop_oneof![
        50 => vec(slot(1..3), 1),
        20 => vec(slot(1..3), 2..4),
        // The server refuses these before they reach the state, but they must do no harm.
        1 => vec(slot(0..2), 0..2),
    ];
    let requested = prop_oneof![
        6 => Just(Vec::new()),
        2 => vec((0..10_u8, 0..16_u8), 1..3),
    ];
    let router = option::weighted(0.2, (0..10_u8, 0..4_u8));
    (who(), moment(), space(), slots, requested, 0..4_u8, router).prop_map(
        |(who, stamp, space, slots, requested, machine, router)| Ask {
            who,
            stamp,
            space,
            slots,
            requested,
            machine,
            router,
        },
    )
}

/// Pods with the same configuration, so that they meet the addresses of their identity.
pub(super) fn ask_of_one_network() -> impl Strategy<Value = Ask> {
    let container = prop_oneof![0..CONTAINERS, 6..10_u8];
    (0..2_u8, container, tiny(), 0..4_u8).prop_map(|(node, container, bounds, machine)| Ask {
        who: Who { node, container, ifname: 0, network: 0 },
        stamp: NOW,
        space: 0,
        slots: vec![Slot {
            space: None,
            choices: vec![tiny_choice(Bounds { network: 3, ..bounds })],
        }],
        requested: Vec::new(),
        machine,
        router: None,
    })
}

/// Launcher pods of one virtual machine, with any names of network and interface.
pub(super) fn ask_of_one_vm() -> impl Strategy<Value = Ask> {
    let container = prop_oneof![6..9_u8, 13..15_u8];
    (ask_of_one_network(), who(), container, 2..4_u8).prop_map(|(ask, who, container, machine)| {
        let slots = vec![Slot { space: None, choices: vec![tiny_choice(whole(3))] }];
        Ask { who: Who { container, ..who }, slots, machine, ..ask }
    })
}

fn choice() -> impl Strategy<Value = Choice> {
    prop_oneof![
        2 => (0..13_u8).prop_map(Choice::Named),
        3 => (bounds(), prop::bool::weighted(0.4))
            .prop_map(|(bounds, lenient)| Choice::Inline { bounds, lenient }),
        3 => tiny().prop_map(tiny_choice),
    ]
}

/// A small network of one to four addresses, which is soon full.
pub(super) fn tiny() -> impl Strategy<Value = Bounds> {
    prop_oneof![Just(5_u8), Just(6), Just(9), Just(3)].prop_map(whole)
}

pub(super) fn whole(network: u8) -> Bounds {
    Bounds {
        network,
        first: None,
        last: None,
        exclude: Vec::new(),
        gateway: None,
        whole_prefix: true,
        other_family: false,
    }
}

fn bounds() -> impl Strategy<Value = Bounds> {
    (
        0..10_u8,
        option::weighted(0.2, 0..17_u8),
        option::weighted(0.2, 0..17_u8),
        vec((0..16_u8, any::<bool>()), 0..3),
        option::weighted(0.2, 0..17_u8),
        prop::bool::weighted(0.4),
        prop::bool::weighted(0.01),
    )
        .prop_map(|(network, first, last, exclude, gateway, whole_prefix, other_family)| {
            Bounds { network, first, last, exclude, gateway, whole_prefix, other_family }
        })
}

fn pool() -> impl Strategy<Value = Pool> {
    let cool_down_ms = prop_oneof![Just(0_u64), Just(5_000), Just(30_000), Just(60_000)];
    let gateway_free = prop::bool::weighted(0.3);
    // Often a low address, since those are assigned first.
    let gateway = option::weighted(0.3, 1..4_u8);
    let bounds = (bounds(), gateway)
        .prop_map(|(bounds, gateway)| Bounds { gateway: bounds.gateway.or(gateway), ..bounds });
    let next_hops = prop_oneof![2 => Just(Vec::new()), 1 => vec((0..10_u8, 0..16_u8), 1..3)];
    let flags = (gateway_free, any::<bool>(), prop::bool::weighted(0.05));
    (space(), 0..13_u8, bounds, flags, cool_down_ms, next_hops).prop_map(
        |(space, name, bounds, flags, cool_down_ms, next_hops)| {
            let (allocate_gateway, sequential, link_local) = flags;
            Pool {
                space,
                name,
                bounds,
                allocate_gateway,
                sequential,
                cool_down_ms,
                next_hops,
                link_local,
            }
        },
    )
}
