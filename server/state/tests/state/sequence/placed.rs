//! Sequences with racks, tenants, changing labels and a subnet for each node.

use ipnet::IpNet;
use proptest::collection::{SizeRange, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use quorate_state::command::{Command, DeclaredPool, LabelChange, PoolSpec, ReservationSpec};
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
    /// A controller copies the labels of the pods' namespace.
    Namespace(Labels),
    /// Moves a stored pool to one of the networks, or back if it has moved.
    Move(usize, u8),
    /// A controller releases the subnets of a node.
    Release(u8),
    /// Reserves the addresses from one offset in the widest network to another.
    Reserve(u8, u8, Option<&'static str>),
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
            Placing::Namespace(labels) => {
                return Some(Command::SetNamespaces(vec![("c/ns".into(), labels)]));
            }
            Placing::Move(pool, to) => {
                return moved(state, pool, network(to));
            }
            Placing::Release(index) => {
                return Some(Command::ReleaseSubnets(node(index)));
            }
            Placing::Reserve(first, more, identity) => {
                let [first, last] = [first, first + more].map(|offset| address(network(4), offset));
                let (space, identity) = (SPACES[0].into(), identity.map(Into::into));
                return Some(Command::CreateReservation(ReservationSpec {
                    space,
                    first,
                    last,
                    identity,
                    note: String::new(),
                }));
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

fn moved(state: &State, pool: usize, cidr: IpNet) -> Option<Command> {
    let named = Vec::from_iter(state.pools_without_subnets(None, None).filter(|it| !it.inline));
    let old = &pick(&named, pool)?.spec;
    let remainder = named.iter().find(|it| {
        it.spec.key.space == old.key.space && it.spec.placement.former_name == old.key.name
    });
    let mut spec = match remainder {
        Some(earlier) => PoolSpec { key: old.key.clone(), disabled: false, ..earlier.spec.clone() },
        None => PoolSpec {
            cidr,
            gateway: None,
            first: None,
            last: None,
            exclude: Vec::new(),
            ..old.clone()
        },
    };
    spec.placement.former_name.clone_from(&old.placement.former_name);
    let pool = DeclaredPool { moved_from: Some(old.cidr), ..spec.into() };
    // A replica refuses a name that is another network.
    (old.key.name != old.cidr.to_string())
        .then_some(Command::UpdatePool { pool, if_revision: None })
}

/// Sequences of `length` steps with limits and subnets. All other actions occur too.
pub(crate) fn placed(length: impl Into<SizeRange>) -> impl Strategy<Value = Steps> {
    let define = || {
        prop_oneof![3 => rack().boxed(), 2 => parent().boxed(), 1 => parent_in_group().boxed()]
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
        3 => (any::<usize>(), prop_oneof![3 => 1..4_u8, 1 => 0..10_u8]).prop_map(|(pool, to)| Placing::Move(pool, to)),
        3 => (0..2_u8).prop_map(Placing::Release),
        3 => (0..24_u8, prop_oneof![3 => Just(0), 1 => 1..8_u8], option::of(Just("ns/web-0"))).prop_map(|(first, more, identity)| Placing::Reserve(first, more, identity)),
    ];
    let retire = (0..2_u8).prop_map(|node| Action::Retire { node, machine: None, lives: true });
    // Boxed, since builds without optimisation would overflow their stacks.
    let all = prop_oneof![
        30 => action().boxed(),
        22 => placing.prop_map(Action::Place).boxed(),
        20 => ask_by_name().prop_map(Action::Allocate).boxed(),
        3 => retire,
    ];
    (start, vec(steps_of(all), length)).prop_map(|(start, steps)| {
        let born = vec![at_once(Action::Upgrade { version: VERSION })];
        Steps([born, start, steps].concat())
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
                IpNet::new_assert(address(cidr, offset), cidr.max_prefix_len() - bits).trunc()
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

/// Two of them fit side by side.
fn parent_in_group() -> impl Strategy<Value = PoolSpec> {
    (0..2_u8, 30..32_u8, prop_oneof![3 => Just(Placement::default()), 1 => limits()]).prop_map(
        |(half, prefix, limits)| {
            let per_node =
                Some(PerNode { prefix, gateway_index: Some(1), exclude: Vec::new(), assign: true });
            PoolSpec {
                placement: Placement { group: GROUP.into(), per_node, ..limits },
                ..named(half.into(), half + 1)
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
    let values = btree_set((0..3_u8).prop_map(|it| it.to_string()), 0..3);
    let selector = option::weighted(
        0.25,
        (prop_oneof![Just("rack"), Just("zone")].prop_map(String::from), values),
    );
    let former_name =
        prop_oneof![24 => Just(""), 1 => Just(POOLS[0]), 1 => Just(POOLS[2]), 1 => Just(GROUP)];
    let selectors = (selector.clone(), selector);
    (group, nodes, labels(), selectors, namespaces, option::weighted(0.15, -1..2_i32), former_name)
        .prop_map(
            |(
                group,
                nodes,
                node_labels,
                (selector, of_namespace),
                namespaces,
                priority,
                former_name,
            )| {
                Placement {
                    group: group.into(),
                    nodes,
                    node_labels,
                    node_selector: selector.into_iter().collect(),
                    namespaces,
                    namespace_selector: of_namespace.into_iter().collect(),
                    per_node: None,
                    priority,
                    former_name: former_name.into(),
                }
            },
        )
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
    let change = (labels(), remove, 0..3_u8).prop_map(|(set, remove, how)| LabelChange {
        set,
        remove,
        replaces: how == 1,
        is_copy: how == 2,
    });
    let of_node = (0..2_u8, option::weighted(0.9, change))
        .prop_map(|(node, change)| Placing::Label(node, change));
    let of_namespace = (labels(), any::<bool>()).prop_map(|(labels, knows_all)| {
        let lacking = ["rack", "zone"].map(|key| (key.to_owned(), "-".to_owned()));
        Placing::Namespace(lacking.into_iter().filter(|_| knows_all).chain(labels).collect())
    });
    prop_oneof![2 => of_node, 1 => of_namespace]
}
