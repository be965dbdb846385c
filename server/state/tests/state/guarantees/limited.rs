//! G16: a pool that is limited to nodes or namespaces gives no address to another, and no subnet
//! belongs to two nodes. That also holds after a restore, and after a recovery without a backup.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use proptest::prelude::*;
use quorate_state::command::{
    Allocate, Command, Declaration, NodeReport, PoolChoice, PoolSpec, Release, Slot,
};
use quorate_state::placement::{PerNode, Placement};
use quorate_state::record::Assigned;
use quorate_state::types::{AttachmentKey, NodeKey, PoolKey, Revision, Stamp};
use quorate_state::{At, Done, Outcome, Packed, State, VERSION};

use super::{CASES, Scene, allocations, has_same_interface, judge_each, record, watch};
use crate::properties::config;
use crate::recordings::OnTape as _;
use crate::scenario::state_of;
use crate::sequence::{Step, judged, names, placed};

fn specs(state: &State) -> impl Iterator<Item = &PoolSpec> {
    state.pools(None, None).map(|pool| &pool.spec)
}

fn subnets(state: &State) -> impl Iterator<Item = &PoolSpec> {
    specs(state).filter(|spec| state.parent_of(spec).is_some())
}

fn covers(spec: &PoolSpec, space: &str, address: IpAddr) -> bool {
    let is_end = [spec.cidr.network(), spec.cidr.broadcast()].contains(&address);
    spec.key.space == space
        && spec.cidr.contains(&address)
        && (!is_end || spec.whole_prefix || spec.placement.per_node.is_some())
        && spec.first.is_none_or(|first| first <= address)
        && spec.last.is_none_or(|last| address <= last)
        && !spec.exclude.iter().any(|net| net.contains(&address))
}

fn is_within(limits: &Placement, ask: &Allocate, state: &State) -> bool {
    let (node, namespace) = (&ask.attachment.node, &ask.pod.namespace);
    let anywhere = NodeKey { cluster: String::new(), ..node.clone() };
    let namespaces = [namespace.clone(), format!("{}/{namespace}", node.cluster)];
    let has = |(key, value)| state.labels(node).is_some_and(|own| own.get(key) == Some(value));
    (limits.nodes.is_empty() || limits.nodes.contains(node) || limits.nodes.contains(&anywhere))
        && (limits.namespaces.is_empty()
            || namespaces.iter().any(|it| limits.namespaces.contains(it)))
        && limits.namespace_selector.iter().all(|(key, values)| {
            let own = state.namespaces_after("").find(|(name, _)| **name == namespaces[1]);
            let own = own.and_then(|(_, labels)| labels.get(key));
            own.is_some_and(|it| it != "-" && (values.is_empty() || values.contains(it)))
        })
        && limits.node_labels.iter().all(has)
        && limits.node_selector.iter().all(|(key, values)| {
            state
                .labels(node)
                .and_then(|own| own.get(key))
                .is_some_and(|it| values.is_empty() || values.contains(it))
        })
}

fn judge_limits(scene: &Scene<'_>) {
    let (Command::Allocate(ask), Some((allocation, true))) = (scene.command, scene.allocated())
    else {
        return;
    };
    let earlier = allocations(scene.before).into_iter().find(|(_, it)| has_same_interface(ask, it));
    for given in allocation.own() {
        let (space, address) = (&given.pool.space, given.address.addr());
        if earlier.iter().any(|(_, sandbox)| sandbox.own().any(|held| held.is(space, address))) {
            continue;
        }
        let around = specs(scene.after).filter(|it| covers(it, space, address));
        for spec in around.filter(|it| scene.after.parent_of(it).is_none()) {
            assert!(is_within(&spec.placement, ask, scene.before), "{address} is of {spec:?}");
            if spec.placement.per_node.is_some() {
                let subnet = scene.after.subnet_over(space, address).expect("a parent gives none");
                assert_eq!(subnet.spec.placement.nodes, std::slice::from_ref(&ask.attachment.node));
            }
        }
    }
}

fn judge_subnets(scene: &Scene<'_>) {
    let (mut networks, mut owners) = (BTreeSet::new(), BTreeSet::new());
    for PoolSpec { key, cidr, placement, .. } in subnets(scene.after) {
        assert!(networks.insert((&key.space, &placement.group, cidr)), "{cidr} exists twice");
        for node in &placement.nodes {
            assert!(owners.insert((&key.space, &placement.group, node)), "{node} has two");
            for (owner, held) in allocations(scene.after) {
                let is_inside = held.own().any(|it| it.pool == *key && it.address.trunc() == *cidr);
                assert!(!is_inside || owner.node == *node, "{owner} is in the subnet of {node}");
            }
        }
    }
    let is_of_operator = matches!(
        scene.command,
        Command::UpdatePool { .. } | Command::DeletePool(_) | Command::RetireNode { .. }
    );
    for was in subnets(scene.before).filter(|it| !it.placement.nodes.is_empty() && !is_of_operator)
    {
        let is_idle = matches!(scene.command, Command::ReleaseSubnets(node) if was.placement.nodes.contains(node))
            && scene.before.pool(&was.key).is_some_and(|it| it.inline)
            && scene.before.counters(&was.key).is_some_and(|it| it.allocated == 0);
        assert_eq!(scene.after.pool(&was.key).map(|now| &now.spec), (!is_idle).then_some(was));
    }
}

fn say(state: &mut State, command: &Command) -> Outcome {
    let revision = Revision { index: state.cluster().revision.index + 1, position: 0 };
    let (outcome, _) = state.apply_on_tape(command, At { revision, ..At::default() });
    state.check_invariants().expect("the records are a valid state");
    outcome
}

/// When the operator applies the file with the parents, if there is no backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    BackupAfter(usize),
    FileBeforeReports,
    FileAfterReports,
}

/// The state after a recovery of `reality`; `None` if the operator's file is refused.
fn recovered(mut state: State, reality: &State, loss: Loss) -> Option<State> {
    let parents = specs(reality).filter(|spec| spec.placement.per_node.is_some());
    let pools = parents.map(|spec| spec.clone().into()).collect();
    let file = Command::Declare(Declaration { pools, ..Declaration::default() });
    state.start_recovery("restored", "restored");
    if loss == Loss::FileBeforeReports {
        say(&mut state, &file).ok()?;
    }
    let nodes = Vec::from_iter((0..3).map(names::node));
    for node in &nodes {
        let records = reality.allocations_of_node(node, None).map(|held| record(&held)).collect();
        let report =
            NodeReport { node: node.clone(), records, last: true, ..NodeReport::default() };
        say(&mut state, &Command::Report(report)).expect("no machine is named");
    }
    if loss == Loss::FileAfterReports {
        say(&mut state, &file).ok()?;
    }
    assert_eq!(say(&mut state, &Command::FinishRecovery { nodes }), Ok(Done::Recovered));
    Some(state)
}

/// Returns the subnets with pods that were compared, each with whether the backup had it for another node.
fn judge_recovery(steps: &[Step], loss: Loss) -> Vec<bool> {
    let (mut backup, mut count) = (state_of(VERSION), 0);
    let reality = watch(steps, |scene| {
        count += 1;
        if matches!(loss, Loss::BackupAfter(commands) if count <= commands) {
            backup = scene.after.clone();
        }
    });
    let Some(restored) = recovered(backup.clone(), &reality, loss) else { return Vec::new() };
    let mut compared = Vec::new();
    for subnet in subnets(&reality).filter(|it| !it.placement.nodes.is_empty()) {
        let (space, parent) =
            (&subnet.key.space, &reality.parent_of(subnet).expect("a subnet").spec);
        let is_alike = |held: &&Assigned| {
            held.pool.space == *space
                && held.address.prefix_len() == subnet.cidr.prefix_len()
                && parent.cidr.contains(&held.address)
        };
        // Who uses which network of this size, as far as the recovery has accepted it.
        let mut uses = BTreeSet::new();
        for (owner, held) in
            allocations(&restored).into_iter().filter(|(key, _)| reality.allocation(key).is_some())
        {
            uses.extend(
                held.own().filter(is_alike).map(|it| (owner.node.clone(), it.address.trunc())),
            );
        }
        let own = (subnet.placement.nodes[0].clone(), subnet.cidr);
        uses.retain(|(node, cidr)| *node == own.0 || *cidr == own.1);
        let owner_in = |state: &State| {
            state.subnet_over(space, subnet.cidr.addr()).map(|it| it.spec.placement.nodes.clone())
        };
        let may_run = |owner: &Packed| {
            let owner = owner.unpack();
            owner.is_foreign() || reality.allocation(&owner.attachment).is_some()
        };
        // Ranges and declared pools can leave more than one answer, or a pod at the place of the gateway.
        let is_plain = restored.pool(&parent.key).is_some_and(|it| it.spec == *parent)
            && reality.pool(&subnet.key).is_some_and(|it| it.inline)
            // What the parent has excluded since may be the network of any other pool.
            && !parent.exclude.iter().any(|net| net.contains(&subnet.cidr.addr()))
            && subnet.gateway.is_none_or(|it| !restored.owners_of(space, it).any(may_run))
            && specs(&backup).all(|it| it.cidr != subnet.cidr || backup.parent_of(it).is_some());
        if is_plain && uses == BTreeSet::from([own]) {
            assert_eq!(owner_in(&restored), owner_in(&reality), "the node of {}", subnet.cidr);
            compared.push(owner_in(&backup).is_some_and(|was| was != subnet.placement.nodes));
        }
    }
    compared
}

/// Gives a pod an address from the parent.
fn start_pod(state: &mut State, parent: &PoolKey, node: u8, container: u8) -> AttachmentKey {
    let attachment = names::Who { node, container, ifname: 0, network: 0 }.key();
    let choices = vec![PoolChoice::Named(parent.name.clone())];
    let ask = Allocate {
        attachment: attachment.clone(),
        stamp: Stamp { epoch: 1, boot_ns: 1 },
        space: parent.space.clone(),
        slots: vec![Slot { choices, ..Slot::default() }],
        ..Allocate::default()
    };
    say(state, &Command::Allocate(Box::new(ask))).expect("the subnet has room");
    attachment
}

/// The backup has `ended` pods of the first node in a subnet. That is then declared for `node`, with its gateway at
/// `offset`, and gets `running` pods. Random sequences hardly ever do all this.
fn judge_new_gateway(cidr: IpNet, ended: u8, node: u8, offset: u8, running: u8) {
    let key = |name: String| PoolKey { space: names::space(0), name };
    let (parent, subnet) = (key("rail".to_owned()), key(cidr.to_string()));
    let per_node = PerNode {
        prefix: cidr.prefix_len(),
        gateway_index: Some(1),
        exclude: Vec::new(),
        assign: true,
    };
    let placement = Placement { per_node: Some(per_node), ..Placement::default() };
    let wider = cidr.supernet().expect("it is small");
    let spec = PoolSpec { placement, cool_down_ms: 0, ..PoolSpec::of(parent.clone(), wider) };
    let mut reality = state_of(VERSION);
    say(&mut reality, &Command::CreatePool(spec)).expect("it is the first pool");
    let pods = Vec::from_iter((0..ended).map(|pod| start_pod(&mut reality, &parent, 0, pod)));
    let backup = reality.clone();

    let gateway = Some(names::address(cidr, offset));
    let nodes = vec![names::node(node)];
    let placement = Placement { group: parent.name.clone(), nodes, ..Placement::default() };
    let spec = PoolSpec { gateway, placement, ..PoolSpec::of(subnet.clone(), cidr) };
    let stamp = Stamp { epoch: 1, boot_ns: 2 };
    let end = |attachment| Command::Release(Release { attachment, stamp, ..Release::default() });
    for command in
        pods.into_iter().map(end).chain([Command::DeletePool(subnet), Command::CreatePool(spec)])
    {
        say(&mut reality, &command).expect("nothing stands in its way");
    }
    for pod in ended..ended + running {
        start_pod(&mut reality, &parent, node, pod);
    }

    let mut restored = recovered(backup, &reality, Loss::BackupAfter(0)).expect("it needs no file");
    let next = start_pod(&mut restored, &parent, node, ended + running);
    let next = restored.allocation(&next).expect("it has just begun");
    let given = Vec::from_iter(next.own().map(|it| (it.address.trunc(), it.gateway)));
    assert_eq!(given, [(cidr, gateway)]);
}

fn losses() -> impl Strategy<Value = Loss> {
    prop_oneof![
        3 => (5..40_usize).prop_map(Loss::BackupAfter),
        1 => Just(Loss::FileBeforeReports),
        1 => Just(Loss::FileAfterReports),
    ]
}

proptest! {
    #![proptest_config(config(3 * CASES))]

    #[test]
    fn g16_limited_a_pool_gives_no_address_beyond_its_limits(steps in placed(20..60_usize)) {
        judge_each(&steps, judge_limits)?;
    }

    #[test]
    fn g16_limited_no_subnet_belongs_to_two_nodes(steps in placed(20..60_usize)) {
        judge_each(&steps, judge_subnets)?;
    }

    #[test]
    fn g16_limited_a_subnet_with_pods_survives_a_loss(steps in placed(40..100_usize), loss in losses()) {
        judged(|| drop(judge_recovery(&steps, loss)))?;
    }

    #[test]
    fn g16_limited_a_subnet_keeps_a_gateway_that_is_newer_than_the_backup(
        cidr in prop_oneof![Just("10.0.0.0/28"), Just("fd00::/124")],
        (ended, running) in (1..6_u8, 1..6_u8),
        (node, offset) in (0..2_u8, 1..9_u8),
    ) {
        judged(|| judge_new_gateway(cidr.parse().expect("a constant"), ended, node, offset, running))?;
    }
}

/// Otherwise the property about losses would prove nothing.
#[test]
fn recoveries_reach_subnets_that_have_changed_their_node() {
    use proptest::strategy::ValueTree as _;
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let cases = (placed(40..100_usize), losses());
    let mut missing = vec!["moved", "FileBeforeReports", "FileAfterReports"];
    for _ in 0..3_000 {
        let (steps, loss) = cases.new_tree(&mut runner).expect("nothing is rejected").current();
        for has_moved in judge_recovery(&steps, loss) {
            missing.retain(|name| {
                *name != if has_moved { "moved".to_owned() } else { format!("{loss:?}") }
            });
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}
