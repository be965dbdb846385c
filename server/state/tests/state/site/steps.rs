//! The steps that proptest draws for a site.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::NODES;

/// Time passes, then an action follows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(super) pause_ms: u64,
    pub(super) action: Action,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    /// Nothing; every step shrinks to this.
    Nothing,
    Start(Start),
    /// A launcher pod starts, and the earlier ones end. Agents may have a round in between.
    Migrate {
        target: Start,
        has_rounds: bool,
    },
    /// A pod ends. Its DEL may not reach Quorate.
    Stop {
        pod: usize,
        is_lost: bool,
    },
    /// A whole round of one node's agent.
    Round(u8),
    Rounds,
    /// All nodes report, and the recovery ends before their agents release anything.
    Reports,
    /// The next step of a takeover, or of the way back.
    Move(u8),
    /// A person or a tool names the other plugin in the definitions.
    ChangeTypeOnly,
    /// Ends the handover without waiting for anything.
    Abandon,
    ReleaseAddress(usize),
    /// Declares a pool with this cool-down, or none, and prunes the others.
    Declare {
        cool_down_ms: Option<u64>,
    },
    BackUp,
    Restore {
        has_backup: bool,
    },
    /// The state goes back to the backup, and nothing tells the cluster.
    OldCopy,
}

/// A new pod.
#[derive(Clone, Copy, Debug)]
pub(super) struct Start {
    pub(super) node: u8,
    /// It is a launcher pod of this virtual machine. The second one has two interfaces.
    pub(super) vm: Option<usize>,
    /// Chooses the names of interfaces, network and pod.
    pub(super) names: u8,
    pub(super) live_migration: bool,
    /// Its definition names Quorate, whatever the others do.
    pub(super) is_stray: bool,
    /// The host part of an address that it asks Quorate for.
    pub(super) requested: Option<u8>,
}

/// Sequences of steps.
pub(crate) fn days() -> impl Strategy<Value = Vec<Step>> {
    let pause_ms =
        prop_oneof![10 => Just(0), 8 => Just(6_000), 3 => Just(31_000), 1 => Just(31 * 86_400_000)];
    vec((pause_ms, action()).prop_map(|(pause_ms, action)| Step { pause_ms, action }), 1..160)
}

/// Sequences in which virtual machines migrate all the time, and the plugin and the state often change under them. Most
/// begin with steps that chance would rarely take in this order.
pub(crate) fn days_of_guests() -> impl Strategy<Value = Vec<Step>> {
    let just = |action| Just(action).boxed();
    let either = |one, other| prop_oneof![Just(one), Just(other)].boxed();
    let pod = || start().prop_map(|it| Action::Start(Start { vm: None, ..plain(it) })).boxed();
    let restore = || any::<bool>().prop_map(|has_backup| Action::Restore { has_backup }).boxed();
    let (switch, stop) = (Action::ChangeTypeOnly, |pod| Action::Stop { pod, is_lost: false });
    // whereabouts gives the spare address of the first machine to the second one.
    let lost_spare = || {
        let under_quorate = [just(switch), migrate(0), migrate(0), migrate(0), just(switch)];
        [&under_quorate[..], &[pod(), migrate(1), just(Action::Rounds)]].concat()
    };
    let given_again = [just(stop(2)), just(Action::Rounds), just(switch), pod(), restore()];
    // The first machine restarts after a backup, and whereabouts gives its address to another pod.
    let restarted = {
        let before = [migrate(0), just(Action::Rounds), just(Action::BackUp), just(stop(0))];
        let after = [pod(), just(Action::Rounds), either(switch, Action::Nothing), migrate(0)];
        [&before[..], &after, &[just(Action::Restore { has_backup: true })]].concat()
    };
    let opening = prop_oneof![
        [&restarted[..], &[either(Action::Reports, Action::Rounds), migrate(0)]].concat(),
        Just(Vec::new()),
        [&lost_spare()[..], &[migrate(1), just(Action::Rounds), restore()]].concat(),
        [&lost_spare()[..], &given_again].concat(),
    ];
    let action = prop_oneof![
        10 => action(),
        6 => migrate(0),
        6 => migrate(1),
        3 => (0..64_usize).prop_map(stop),
        6 => Just(Action::Rounds),
        3 => Just(Action::Reports),
        4 => Just(switch),
        2 => Just(Action::BackUp),
        3 => restore(),
    ];
    (opening, vec(action, 1..80)).prop_map(|(opening, rest)| {
        let all = [vec![Action::Declare { cool_down_ms: Some(0) }], opening, rest].concat();
        all.into_iter().map(|action| Step { pause_ms: 0, action }).collect()
    })
}

fn migrate(vm: usize) -> BoxedStrategy<Action> {
    let action = move |(start, has_rounds)| Action::Migrate {
        target: Start { vm: Some(vm), ..plain(start) },
        has_rounds,
    };
    (start(), prop::bool::weighted(0.6)).prop_map(action).boxed()
}

/// A pod that follows the definitions, and takes any address.
fn plain(start: Start) -> Start {
    Start { is_stray: false, requested: None, ..start }
}

fn action() -> impl Strategy<Value = Action> {
    let cool_down_ms = option::weighted(0.7, prop_oneof![Just(0), Just(30_000)]);
    prop_oneof![
        1 => Just(Action::Nothing),
        40 => start().prop_map(Action::Start),
        22 => (0..64_usize, prop::bool::weighted(0.15))
            .prop_map(|(pod, is_lost)| Action::Stop { pod, is_lost }),
        12 => (0..NODES).prop_map(Action::Round),
        8 => Just(Action::Rounds),
        12 => any::<u8>().prop_map(Action::Move),
        2 => Just(Action::ChangeTypeOnly),
        1 => Just(Action::Abandon),
        2 => (0..64_usize).prop_map(Action::ReleaseAddress),
        3 => cool_down_ms.prop_map(|cool_down_ms| Action::Declare { cool_down_ms }),
        3 => Just(Action::BackUp),
        2 => prop::bool::weighted(0.8).prop_map(|has_backup| Action::Restore { has_backup }),
        1 => Just(Action::OldCopy),
    ]
}

fn start() -> impl Strategy<Value = Start> {
    let vm = option::weighted(0.4, 0..2_usize);
    let requested = option::weighted(0.1, 1..15_u8);
    (0..NODES, vm, 0..12_u8, any::<bool>(), prop::bool::weighted(0.2), requested).prop_map(
        |(node, vm, names, live_migration, is_stray, requested)| Start {
            node,
            vm,
            names,
            live_migration,
            is_stray,
            requested,
        },
    )
}
