//! Sequences with racks, tenants, changing labels and a subnet for each node.

use proptest::collection::{SizeRange, vec};
use proptest::option;
use proptest::prelude::*;
use quorate_state::command::{Command, DeclaredPool, LabelChange, PoolSpec};
use quorate_state::placement::{Labels, PerNode, Placement};
use quorate_state::types::{NodeKey, Order, PoolKey, Route};
use quorate_state::{State, VERSION};

use super::names::{GROUP, POOLS, SPACES, address, network, node};
use super::steps::{
    Action, Ask, Choice, Slot, Steps, action, ask_of_one_network, ask_of_one_vm, at_once, steps_of,
    tiny_choice, whole,
};
use super::world::pick;

/// What an operator does about limits and subnets.
#[derive(Clone, Debug)]
pub(crate) enum Placing {
    /// Creates a pool, or updates the one of that name.
    Define(Box<PoolSpec>),
    /// Gives a stored pool other limits.
    Limit(usize, Placement),
    /// Declares a subnet of a stored parent.
    Subnet {
        parent: usize,
        position: usize,
        node: NodeKey,
        has_name: bool,
    },
    /// Deletes a stored pool.
    Delete(usize),
    Label(u8, Option<LabelChange>),
}

impl Placing {
    /// `None` if nothing is stored that it could be about.
    pub(super) fn command(&self, state: &State) -> Option<Command> {
        let all: Vec<_> = state.pools(None, None).map(|pool| &pool.spec).collect();
        let spec = match self.clone() {
            Placing::Define(spec) => *spec,
            Placing::Limit(pool, placement) => {
                PoolSpec { placement, ..(*pick(&all, pool)?).clone() }
            }
            Placing::Subnet { parent, position, node, has_name } => {
                let parents =
                    all.iter().filter_map(|it| Some((it, it.placement.per_node.as_ref()?)));
                let (parent, per_node) = *pick(&Vec::from_iter(parents), parent)?;
                let cidr =
                    *pick(&Vec::from_iter(parent.cidr.subnets(per_node.prefix).ok()?), position)?;
                let name = if has_name { format!("subnet-{position}") } else { cidr.to_string() };
                let group = parent.key.name.clone();
                let placement = Placement { group, nodes: vec![node], ..Placement::default() };
                PoolSpec { placement, ..PoolSpec::of(PoolKey { name, ..parent.key.clone() }, cidr) }
            }
            Placing::Delete(pool) => {
                return Some(Command::DeletePool(pick(&all, pool)?.key.clone()));
            }
            Placing::Label(index, change) => {
                return Some(Command::LabelNode { node: node(index), change });
            }
        };
        Some(match state.pool(&spec.key).filter(|old| old.spec.cidr == spec.cidr && !old.inline) {
            Some(_) => Command::UpdatePool { pool: DeclaredPool::from(spec), if_revision: None },
            None if matches!(self, Placing::Limit(..)) => {
                Command::UpdatePool { pool: DeclaredPool::from(spec), if_revision: None }
            }
            None => Command::CreatePool(spec),
        })
    }
}

/// Sequences of `length` steps in a cluster of the newest version. All other actions occur too.
pub(crate) fn placed(length: impl Into<SizeRange>) -> impl Strategy<Value = Steps> {
    let define = || {
        prop_oneof![3 => rack().boxed(), 2 => parent().boxed()]
            .prop_map(|it| Placing::Define(it.into()))
            .boxed()
    };
    let start = vec(
        prop_oneof![2 => define(), 1 => label()].prop_map(Action::Place).prop_map(at_once),
        2..7,
    );
    let subnet = (any::<usize>(), 0..3_usize, one_node(), prop::bool::weighted(0.05));
    let placing = prop_oneof![
        4 => define(),
        2 => (any::<usize>(), limits()).prop_map(|(pool, limits)| Placing::Limit(pool, limits)),
        3 => subnet.prop_map(|(parent, position, node, has_name)| Placing::Subnet { parent, position, node, has_name }),
        2 => any::<usize>().prop_map(Placing::Delete),
        5 => label(),
    ];
    let retire = (0..2_u8).prop_map(|node| Action::Retire { node, machine: None, lives: true });
    // Boxed, since builds without optimisation would overflow their stacks.
    let all = prop_oneof![
        30 => action().boxed(),
        16 => placing.prop_map(Action::Place).boxed(),
        20 => ask_by_name().prop_map(Action::Allocate).boxed(),
        3 => retire,
    ];
    (start, vec(steps_of(all), length)).prop_map(|(start, steps)| {
        Steps([vec![at_once(Action::Upgrade { version: VERSION })], start, steps].concat())
    })
}

/// Pods and virtual machines that name the group, a pool, or a range around them.
fn ask_by_name() -> impl Strategy<Value = Ask> {
    let choice = prop_oneof![
        4 => Just(Choice::Named(13)),
        4 => Just(Choice::Named(2)),
        1 => (0..2_u8).prop_map(Choice::Named),
        2 => (0..5_u8).prop_map(|network| tiny_choice(whole(network))),
    ];
    let slot = vec(choice, 1..=2).prop_map(|choices| Slot { space: None, choices });
    let slots = prop_oneof![6 => vec(slot.clone(), 1), 1 => vec(slot, 2)];
    let requested = prop_oneof![8 => Just(Vec::new()), 1 => vec((Just(4_u8), 0..16_u8), 1)];
    // Without a machine id, no retirement bars the node's later ADDs.
    let ask = prop_oneof![2 => ask_of_one_network().prop_map(|it| Ask { machine: 3, ..it }), 1 => ask_of_one_vm()];
    (ask, slots, requested).prop_map(|(ask, slots, requested)| Ask { slots, requested, ..ask })
}

fn named(name: usize, net: u8) -> PoolSpec {
    PoolSpec::of(PoolKey { space: SPACES[0].into(), name: POOLS[name].into() }, network(net))
}

fn rack() -> impl Strategy<Value = PoolSpec> {
    let net = prop_oneof![4 => 1..3_u8, 2 => Just(8), 1 => 0..5_u8];
    (0..2_usize, net, limits(), option::weighted(0.2, 3..6_u8)).prop_map(
        |(name, net, placement, last)| {
            let at = |offset| address(network(net), offset);
            PoolSpec { gateway: Some(at(1)), last: last.map(at), placement, ..named(name, net) }
        },
    )
}

fn parent() -> impl Strategy<Value = PoolSpec> {
    let size = prop_oneof![
        Just((4_u8, 29_u8)),
        Just((0, 30)),
        Just((2, 31)),
        Just((3, 31)),
        Just((7, 127)),
        Just((8, 127)),
        Just((2, 29))
    ];
    let gateway_index = option::weighted(0.7, prop_oneof![6 => Just(1_u32), 1 => 0..4_u32]);
    let by_index = prop_oneof![4 => Just(Vec::new()), 1 => vec((0..3_u32, 1..4_u32), 1)];
    let by_address = vec((0..12_u8, 0..4_u8), 0..2);
    let limits = prop_oneof![3 => Just(Placement::default()), 1 => limits()];
    let flags = (prop::bool::weighted(0.8), any::<bool>(), any::<bool>());
    (size, gateway_index, by_index, by_address, limits, flags).prop_map(
        |(
            (net, prefix),
            gateway_index,
            exclude,
            by_address,
            limits,
            (assign, rests, is_sequential),
        )| {
            let per_node = Some(PerNode { prefix, gateway_index, exclude, assign });
            let part = |(offset, bits): (u8, u8)| {
                let cidr = network(net);
                ipnet::IpNet::new_assert(address(cidr, offset), cidr.max_prefix_len() - bits)
                    .trunc()
            };
            PoolSpec {
                exclude: by_address.into_iter().map(part).collect(),
                routes: vec![Route { dst: "::/0".into(), ..Route::default() }],
                cool_down_ms: if rests { 30_000 } else { 0 },
                order: if is_sequential { Order::Sequential } else { Order::Lowest },
                placement: Placement { per_node, ..limits },
                ..named(2, net)
            }
        },
    )
}

/// One of the nodes, mostly with its cluster.
fn one_node() -> impl Strategy<Value = NodeKey> {
    let cluster = prop_oneof![8 => Just("c"), 1 => Just(""), 1 => Just("west")];
    (0..2_u8, cluster)
        .prop_map(|(index, cluster)| NodeKey { cluster: cluster.into(), ..node(index) })
}

fn limits() -> BoxedStrategy<Placement> {
    let group =
        prop_oneof![12 => Just(GROUP), 3 => Just(""), 1 => Just(POOLS[1]), 1 => Just(POOLS[2])];
    let nodes = prop_oneof![3 => Just(Vec::new()), 1 => vec(one_node(), 1..3)];
    let namespace = prop_oneof![Just("ns"), Just("c/ns"), Just("west/ns"), Just("other")];
    let namespaces =
        prop_oneof![3 => Just(Vec::new()), 1 => vec(namespace.prop_map(String::from), 1..3)];
    (group, nodes, labels(), namespaces)
        .prop_map(|(group, nodes, node_labels, namespaces)| Placement {
            group: group.into(),
            nodes,
            node_labels,
            namespaces,
            per_node: None,
        })
        .boxed()
}

fn labels() -> impl Strategy<Value = Labels> {
    (option::weighted(0.7, 0..2_u8), option::weighted(0.15, 0..2_u8)).prop_map(|(rack, zone)| {
        let all = [("rack", rack), ("zone", zone)].into_iter();
        all.filter_map(|(key, value)| Some((key.to_owned(), value?.to_string()))).collect()
    })
}

fn label() -> impl Strategy<Value = Placing> {
    let remove = option::weighted(0.2, Just("rack".to_owned())).prop_map(Vec::from_iter);
    let change = (labels(), remove, any::<bool>())
        .prop_map(|(set, remove, replaces)| LabelChange { set, remove, replaces });
    (0..2_u8, option::weighted(0.9, change)).prop_map(|(node, change)| Placing::Label(node, change))
}
