//! Pods of the network with racks. They ask for every pool in every way, also for those that are not theirs.

use std::pin::pin;
use std::time::Duration;

use futures::future::{join, select};
use quorate_proto::v1;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::kubelet;
use super::networks::{Network, Pod, is_bridged};
use crate::cluster::racks::{
    Drain, GROUP, LANE, LIKE_SUBNET, MEMBERS, OVER_RACKS, OVER_RAIL, RAIL, TENANT,
    WIDER_THAN_SUBNET, excluded,
};
use crate::event::{Attachment, RunEvent};
use crate::node::Node;
use crate::runtime::world::{self, chance, pause};

/// Sandboxes that are tried for one pod. Its labels or its namespace may never fit.
const TRIES: usize = 3;
/// Percentage of pods that run until the drain, or until the end of the load.
const STAYS: u32 = 30;
/// How often a pod looks whether the drain has begun.
const POLL: Duration = Duration::from_millis(20);

/// A campaign must have seen this.
pub(crate) const BRIDGED: &str = "racks: a pod on a bridge starts although a pool is missing";

/// Runs pods in one place of a node, one after the other, until the node winds down.
pub(super) async fn run(node: Node) {
    // Some nodes get their subnet only after the backup.
    pause(0, if chance(50) { 100 } else { node.cluster().plan().load_ms / 2 }).await;
    while !node.is_winding_down() {
        if node.cluster().drain() != Drain::Running {
            pod(&node, slots(&node), chance(STAYS)).await;
        }
        pause(1, 400).await;
    }
}

/// Runs a pod in the subnet that the node gets after the drain, and another one after the recovery. Chance alone would seldom
/// show whether a node has got its subnet back.
pub(super) async fn outlast_disaster(node: Node) {
    let cluster = node.cluster();
    let before = async {
        let swaps_gateways = cluster.plan().swaps_gateways();
        while swaps_gateways && cluster.drain() == Drain::Ahead && !node.is_winding_down() {
            pod(&node, vec![RAIL.to_owned()], true).await;
        }
        world::until(POLL, || cluster.drain() == Drain::Over || node.is_winding_down()).await;
        if !node.is_winding_down() {
            pod(&node, vec![RAIL.to_owned()], true).await;
        }
    };
    let after = async {
        for wanted in [true, false] {
            world::until(POLL, || cluster.is_recovering() == wanted || node.is_winding_down())
                .await;
        }
        if !node.is_winding_down() {
            pod(&node, vec![RAIL.to_owned()], false).await;
        }
    };
    Box::pin(join(before, after)).await;
}

/// Runs a pod whose range has the network of the first subnet. Only the node of that subnet may get an address.
pub(super) async fn ask_like_subnet(node: Node) {
    kubelet::wait_until(&node, || node.cluster().drain() == Drain::Over).await;
    while !node.is_winding_down() {
        pod(&node, vec![LIKE_SUBNET.to_owned()], false).await;
        pause(200, 600).await;
    }
}

async fn pod(node: &Node, slots: Vec<String>, stays: bool) {
    let name = format!("job-{}-x{}", node.name(), node.new_container());
    let namespace = if chance(30) { TENANT } else { "shop" }.to_owned();
    let names = v1::Pod { namespace, uid: format!("uid-{name}"), name, identity: None };
    let pod = Pod { names, network: Network::Racks, slots, ..Pod::default() };
    let began = world::now();
    for _ in 0..TRIES {
        if let Some(attachment) = kubelet::try_sandbox(node, &pod).await {
            let address = node
                .files()
                .record(&attachment)
                .and_then(|it| it.addresses.first()?.cidr.parse().ok());
            if let Some(address) = address.filter(|_| is_bridged(node, &pod)) {
                node.record(RunEvent::PodOnBridge {
                    attachment: attachment.clone(),
                    address,
                    began,
                });
                node.record(RunEvent::Step { name: node.name(), step: BRIDGED });
            }
            let drained = world::until(POLL, || node.cluster().drain() == Drain::Running);
            select(pin!(kubelet::live(node, stays)), pin!(drained)).await;
            return end(node, attachment).await;
        }
        pause(10, 80).await;
    }
}

/// See [`Racks::swaps_gateways`](crate::plan::Racks::swaps_gateways).
async fn end(node: &Node, attachment: Attachment) {
    if !node.cluster().plan().swaps_gateways() || node.cluster().drain() != Drain::Running {
        return kubelet::tear_down(node, &attachment).await;
    }
    kubelet::stop(node, &attachment).await;
    let own = node.clone();
    node.add_place(async move {
        kubelet::live(&own, true).await;
        own.unlist(&attachment.container);
    });
}

fn slots(node: &Node) -> Vec<String> {
    // A cluster that has lost the parent lets a range take the gateways of its subnets.
    let keeps_parent = node.cluster().plan().disaster.is_none();
    // Only after the drain: until the parent exists, the pool of such a range would keep it from being declared.
    let has_excluded = node.cluster().drain() == Drain::Over
        && node.cluster().plan().racks.and_then(excluded).is_some();
    world::rng(|rng| match rng.random_range(0..14) {
        0..3 => vec![GROUP.to_owned()],
        3 | 4 => MEMBERS.choose(rng).map(|name| (*name).to_owned()).into_iter().collect(),
        5 => vec![OVER_RACKS.to_string()],
        6 if keeps_parent => vec![OVER_RAIL.to_string()],
        7 => vec![GROUP.to_owned(), RAIL.to_owned()],
        8 if has_excluded => vec![WIDER_THAN_SUBNET.to_owned()],
        9..12 if node.cluster().plan().changes_racks() => vec![LANE.to_owned()],
        _ => vec![RAIL.to_owned()],
    })
}
