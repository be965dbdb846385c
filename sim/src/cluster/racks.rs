//! The operator of a run with racks: declares limited pools and a subnet for each node, moves nodes between racks, and
//! deletes subnets, so that they go to other nodes. Some it declares, with a gateway of their own. In some runs it also moves
//! pools to other networks.

use futures::future::join_all;
use ipnet::{IpAdd, Ipv4Net};
use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::controller_client::ControllerClient;
use quorate_proto::v1::labels_client::LabelsClient;
use quorate_proto::{LACKING, v1};
use rand::RngExt;
use rand::seq::SliceRandom;
use tonic::{Code, Status};

use super::Cluster;
use super::operator::{NAME, PATIENCE, revision, timed};
use crate::event::{Action, Answer, Limit, LimitedPool, Pool, RunEvent};
use crate::plan::Racks;
use crate::runtime::world::{self, chance, pause};
use crate::wire::{CLUSTER, node_to_wire};

/// The group of all limited pools but the parent.
pub(crate) const GROUP: &str = "racks";
/// The parent.
pub(crate) const RAIL: &str = "rail";
/// The namespace with a pool of its own.
pub(crate) const TENANT: &str = "bank";
/// The names of the pools in the group.
pub(crate) const MEMBERS: [&str; 4] = ["rack-a", "rack-b", "first-node", "tenant"];
/// An inline range over the pools of both racks, which has some addresses beside them.
pub(crate) const OVER_RACKS: Ipv4Net = network(20, 0, 27);
/// An inline range over the first subnets.
pub(crate) const OVER_RAIL: Ipv4Net = network(21, 0, 28);
/// What the parent excludes from its first subnet, if that is a /29.
const EXCLUDED: Ipv4Net = network(21, 4, 31);
/// An inline range of these addresses, in a wider network. All nodes can use it.
pub(crate) const WIDER_THAN_SUBNET: &str = "10.21.0.4-10.21.0.5/28";
/// The same in the network of the subnet. Only its node can use it.
pub(crate) const LIKE_SUBNET: &str = "10.21.0.4-10.21.0.5/29";
/// The network of the parent.
const PARENT: Ipv4Net = network(21, 0, 26);
/// Which address of a subnet the parent makes its gateway.
const GATEWAY_INDEX: u32 = 1;
/// A second parent, in the runs whose pools move.
pub(crate) const LANE: &str = "lane";
/// The two networks of each pool that moves. No range is over them, since a loss can leave one of the two without its limit.
const MOVING: [(&str, [Ipv4Net; 2]); 2] = [
    ("tenant", [network(20, 40, 29), network(20, 48, 29)]),
    (LANE, [network(22, 0, 26), network(22, 64, 26)]),
];

const MOVED: &str = "racks: pools move";
const MOVED_IN_RECOVERY: &str = "racks: pools move during a recovery";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 2] = [MOVED, MOVED_IN_RECOVERY];

/// The keys of the labels of nodes and of namespaces.
const RACK: &str = "example.com/rack";
const TEAM: &str = "example.com/team";

/// Once in a run, all pods of the network end, so that subnets can be deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Drain {
    #[default]
    Ahead,
    Running,
    Over,
}

const fn network(second: u8, last: u8, prefix: u8) -> Ipv4Net {
    Ipv4Net::new_assert(std::net::Ipv4Addr::new(10, second, 0, last), prefix)
}

/// A smaller subnet has no address to spare.
pub(crate) fn excluded(plan: Racks) -> Option<Ipv4Net> {
    (plan.prefix == 29).then_some(EXCLUDED)
}

/// A pool that moves is there with each of its networks.
fn pools(plan: Racks) -> Vec<LimitedPool> {
    let limits = [
        (network(20, 0, 29), Limit::Rack("a")),
        (network(20, 8, 29), Limit::Rack("b")),
        (network(20, 32, 30), Limit::Node("node-0")),
        (network(20, 40, 29), Limit::Namespace(TENANT)),
    ];
    let members = MEMBERS.into_iter().zip(limits);
    let subnets = Limit::Subnets { prefix: plan.prefix };
    let [(tenant, [_, second]), (lane, lanes)] = MOVING;
    let moved = [(tenant, (second, Limit::Namespace(TENANT)))]
        .into_iter()
        .chain(lanes.map(|it| (lane, (it, subnets))));
    let all = members.chain([(RAIL, (PARENT, subnets))]).chain(moved.filter(|_| plan.changes));
    let pool = |(name, (cidr, limit)): (_, (Ipv4Net, _))| {
        let exclude = excluded(plan).filter(|net| cidr.contains(net)).map(Into::into);
        LimitedPool { name, cidr: cidr.into(), exclude, limit }
    };
    all.map(pool).collect()
}

fn to_wire(pool: &LimitedPool, cool_down_ms: u64) -> v1::PoolSpec {
    let mut placement = v1::Placement { group: GROUP.to_owned(), ..v1::Placement::default() };
    match pool.limit {
        Limit::Rack(rack) => placement.node_labels.push(label(rack)),
        Limit::Node(name) => placement.nodes.push(node_to_wire(name)),
        Limit::Namespace(name) => placement.namespaces.push(name.to_owned()),
        Limit::Subnets { prefix } => {
            placement.group.clear();
            let (prefix, gateway_index) = (prefix.into(), Some(GATEWAY_INDEX));
            placement.per_node = Some(v1::PerNode { prefix, gateway_index, ..Default::default() });
        }
    }
    v1::PoolSpec {
        name: pool.name.to_owned(),
        cidr: pool.cidr.to_string(),
        exclude: pool.exclude.iter().map(ToString::to_string).collect(),
        cool_down_ms: Some(cool_down_ms),
        placement: Some(placement),
        ..v1::PoolSpec::default()
    }
}

/// The same for a run whose pools move; `None` for the network that a pool leaves. `side` is that of the others.
fn to_wire_with_changes(
    pool: &LimitedPool,
    cool_down_ms: u64,
    side: usize,
) -> Option<v1::PoolSpec> {
    let mut spec = to_wire(pool, cool_down_ms);
    if let Some((_, networks)) = MOVING.iter().find(|(name, _)| *name == pool.name) {
        spec.moved_from = Some(networks[1 - side].to_string()).filter(|left| *left != spec.cidr)?;
    }
    let labels = std::mem::take(&mut spec.placement.get_or_insert_default().node_labels);
    let one_of_two = |v1::Label { key, value }| v1::LabelValues {
        key,
        values: vec![value, "unused".to_owned()],
    };
    let priority = matches!(pool.limit, Limit::Namespace(_)).then_some(1);
    let namespaces = std::mem::take(&mut spec.placement.get_or_insert_default().namespaces);
    let of_tenant = namespaces
        .into_iter()
        .map(|name| v1::LabelValues { key: TEAM.to_owned(), values: vec![name] });
    spec.selection = Some(v1::Selection {
        namespace_selector: Some(v1::NamespaceSelector { labels: of_tenant.collect() }),
        node_selector: labels.into_iter().map(one_of_two).collect(),
        priority,
        ..Default::default()
    });
    Some(spec)
}

/// The list must not be empty.
fn any_of<T: Clone>(all: &[T]) -> T {
    all[world::rng(|rng| rng.random_range(0..all.len()))].clone()
}

fn label(rack: &str) -> v1::Label {
    v1::Label { key: RACK.to_owned(), value: rack.to_owned() }
}

impl Cluster {
    /// Starts the operator, if the plan has racks.
    pub fn start_racks(&self) {
        let Some(plan) = self.plan().racks else { return };
        let named = pools(plan).into_iter().flat_map(|pool| {
            let group = MEMBERS.contains(&pool.name).then(|| (GROUP.to_owned(), pool.cidr));
            group.into_iter().chain([(pool.name.to_owned(), pool.cidr)])
        });
        let ranges = [OVER_RACKS, OVER_RAIL].map(|range| (range.to_string(), range.into()));
        let parts = [WIDER_THAN_SUBNET, LIKE_SUBNET].map(|name| (name.to_owned(), EXCLUDED.into()));
        for (name, cidr) in named.chain(ranges).chain(parts) {
            let addresses = cidr.subnets(32).into_iter().flatten().map(|one| one.addr()).collect();
            // A restored state may lack the pool, and its cool-down with it.
            self.record(RunEvent::RangeDefined(Pool { name, addresses, cool_down_ms: 0 }));
        }
        let cluster = self.clone();
        world::spawn(0, async move { Box::pin(cluster.tend_racks(plan)).await });
    }

    /// The pools are declared again and again, as by GitOps. That fails until the cluster is upgraded.
    async fn tend_racks(&self, plan: Racks) {
        let drain_at = world::now() + plan.drain_ms * 1_000_000;
        self.declare(plan).await;
        if plan.changes {
            self.copy_namespaces().await;
        }
        while !self.is_winding_down() {
            if self.drain() == Drain::Ahead && world::now() >= drain_at {
                *self.0.drain.lock() = Drain::Running;
                pause(100, 400).await;
                join_all(self.used_subnets(plan).into_iter().map(|it| self.delete_subnet(it)))
                    .await;
                let mut nodes =
                    if self.declare(plan).await { self.node_names() } else { Vec::new() };
                world::rng(|rng| nodes.shuffle(rng));
                let cabled = self.used_subnets(plan).into_iter().zip(nodes);
                let cabled = cabled.filter(|_| plan.swaps_gateways || chance(50));
                join_all(cabled.map(|(subnet, node)| self.declare_subnet(subnet, node))).await;
                *self.0.drain.lock() = Drain::Over;
                continue;
            }
            let subnet = any_of(&self.used_subnets(plan));
            match world::rng(|rng| rng.random_range(0..11)) {
                0..3 => {
                    if self.declare(plan).await && chance(35) {
                        self.declare_subnet(subnet, any_of(&self.node_names())).await;
                    }
                }
                // A deletion with an unknown outcome would excuse a second subnet.
                3..6 if !plan.swaps_gateways => self.delete_subnet(subnet).await,
                6..8 if plan.changes => self.copy_namespaces().await,
                _ => self.relabel().await,
            }
            pause(20, 250).await;
        }
    }

    /// Returns whether that has succeeded.
    async fn declare(&self, plan: Racks) -> bool {
        let declared = pools(plan);
        let cool_down_ms = self.plan().cool_down_ms;
        let pools = if plan.changes {
            let side = usize::from(chance(50));
            declared
                .iter()
                .filter_map(|pool| to_wire_with_changes(pool, cool_down_ms, side))
                .collect()
        } else {
            declared.iter().map(|pool| to_wire(pool, cool_down_ms)).collect()
        };
        let call = self.begin(Action::Declare(declared));
        let request = v1::ApplyPoolsRequest { pools, ..Default::default() };
        let answer = self.ask(request, AdminClient::apply_pools).await;
        let has_moved = |it: &v1::PoolChange| {
            it.before.as_ref().zip(it.after.as_ref()).is_some_and(|(old, new)| old.cidr != new.cidr)
        };
        if answer.as_ref().is_ok_and(|done| done.pools.iter().any(has_moved)) {
            self.record_step(if self.is_recovering() { MOVED_IN_RECOVERY } else { MOVED });
        }
        let is_done = answer.is_ok();
        self.end_change(call, answer.map(|done| done.header));
        is_done
    }

    pub(crate) fn drain(&self) -> Drain {
        *self.0.drain.lock()
    }

    /// A node mostly gets one of the lowest subnets.
    fn used_subnets(&self, plan: Racks) -> Vec<Ipv4Net> {
        PARENT.subnets(plan.prefix).into_iter().flatten().take(self.plan().nodes).collect()
    }

    async fn delete_subnet(&self, subnet: Ipv4Net) {
        let call = self.begin(Action::DeleteSubnet(subnet.into()));
        let request = v1::DeletePoolRequest { name: subnet.to_string(), ..Default::default() };
        let answer = self.ask(request, AdminClient::delete_pool).await;
        self.end_change(call, answer.map(|done| done.header));
    }

    /// Its gateway and its first pod swap the addresses that the parent would give them. This is refused if the
    /// subnet exists, or the node has another one. The parent must exist, or it would become a plain pool.
    async fn declare_subnet(&self, subnet: Ipv4Net, node: String) {
        let inherited = subnet.network().saturating_add(GATEWAY_INDEX);
        let Some(gateway) = subnet.hosts().find(|host| *host != inherited) else { return };
        let placement = v1::Placement {
            group: RAIL.to_owned(),
            nodes: vec![node_to_wire(&node)],
            ..v1::Placement::default()
        };
        let spec = v1::PoolSpec {
            name: subnet.to_string(),
            cidr: subnet.to_string(),
            gateway: gateway.to_string(),
            placement: Some(placement),
            ..v1::PoolSpec::default()
        };
        let (subnet, gateway, inherited) = (subnet.into(), gateway.into(), inherited.into());
        let call = self.begin(Action::DeclareSubnet { subnet, node, gateway, inherited });
        let request = v1::CreatePoolRequest { spec: Some(spec) };
        let answer = self.ask(request, AdminClient::create_pool).await;
        self.end_change(call, answer.map(|done| done.header));
    }

    async fn relabel(&self) {
        let node = any_of(&self.node_names());
        let rack = chance(80).then(|| if chance(50) { "a" } else { "b" });
        let request = v1::LabelNodeRequest {
            node: Some(node_to_wire(&node)),
            set: rack.map(label).into_iter().collect(),
            forget: rack.is_none(),
            ..Default::default()
        };
        let call = self.begin(Action::Label { node, rack });
        let seat = world::rng(|rng| rng.random_range(0..self.size()));
        let mut labels = LabelsClient::new(self.net().channel(0, NAME, &self.address(seat)));
        let answer = labels.label_node(timed(request, PATIENCE)).await;
        self.end_change(call, answer.map(|done| done.into_inner().header));
    }

    /// Sometimes it forgets a namespace, whose pods must then wait.
    async fn copy_namespaces(&self) {
        let namespaces = [(TENANT, TENANT), ("shop", LACKING)].map(|(name, team)| {
            let label = v1::Label { key: TEAM.to_owned(), value: team.to_owned() };
            v1::Namespace {
                name: name.to_owned(),
                labels: Vec::from_iter(chance(85).then_some(label)),
            }
        });
        let request =
            v1::SetNamespacesRequest { cluster: CLUSTER.to_owned(), namespaces: namespaces.into() };
        let wire = self.net().channel(0, NAME, &self.address(self.any_seat()));
        // Whether this takes effect does not change which pods may get the tenant's addresses.
        drop(ControllerClient::new(wire).set_namespaces(timed(request, PATIENCE)).await);
    }

    pub(super) fn end_change(&self, call: u64, answer: Result<Option<v1::Header>, Status>) {
        let answer = match answer {
            Ok(header) => Answer::Done { revision: revision(header) },
            Err(status) if [Code::NotFound, Code::FailedPrecondition].contains(&status.code()) => {
                Answer::NotDone { why: status.message().to_owned() }
            }
            Err(status) => Answer::Unknown { why: status.message().to_owned() },
        };
        self.record(RunEvent::CallEnded { call, answer });
    }
}
