//! Pods of a network that probes. Other devices have every second address.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::Ipv4Net;
use quorate_proto::mac::Mac;
use quorate_proto::v1;

use super::kubelet;
use super::networks::{Network, Pod};
use crate::cluster::Cluster;
use crate::event::{Identity, Pool, RunEvent};
use crate::node::Node;
use crate::runtime::world::{chance, pause};

/// The range of the network.
pub(super) const RANGE: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 23, 0, 0), 24);
/// Sandboxes that are tried for one pod.
const TRIES: usize = 6;
/// Percentage of pods that run until the end of the load.
const STAYS: u32 = 5;
/// Percentage of pods whose addresses wait for their name.
const NAMED: u32 = 30;

pub(crate) const KEPT_BACK: &str = "probe: an address is reserved";
pub(crate) const BEYOND_LIMIT: &str = "probe: an address answers, and is not reserved";
pub(crate) const ABORT_FAILED: &str = "probe: the abort after an answer fails";
pub(crate) const KEPT_BACK_AFTER_LOSS: &str = "probe: an address is reserved after a loss of data";
/// What a campaign must have seen of probes.
pub(crate) const STEPS: [&str; 4] = [KEPT_BACK, BEYOND_LIMIT, ABORT_FAILED, KEPT_BACK_AFTER_LOSS];

/// In half of the runs, one router answers for all of these addresses.
pub(super) fn plug_in_devices(cluster: &Cluster) {
    let addresses = RANGE.hosts().map(IpAddr::V4).collect();
    // A restored state may lack the pool, and its cool-down with it.
    cluster.record(RunEvent::RangeDefined(Pool {
        name: RANGE.to_string(),
        addresses,
        cool_down_ms: 0,
    }));
    for address in RANGE.hosts().step_by(2) {
        let number = if cluster.plan().seed.is_multiple_of(2) { address.octets()[3] } else { 0 };
        cluster.devices().insert(address.into(), Mac([2, 0, 0, 0, 0, number]));
        cluster.record(RunEvent::PodUses {
            pod: format!("the device at {address}"),
            address: Some(address.to_string()),
        });
    }
}

/// Runs pods in one place of a node, one after the other, until the node winds down.
pub(super) async fn run(node: Node) {
    while !node.is_winding_down() {
        pod(&node).await;
        pause(1, 200).await;
    }
}

async fn pod(node: &Node) {
    let unique = format!("lan-{}-x{}", node.name(), node.new_container());
    let identity = chance(NAMED).then(|| format!("lan-{}-0", node.name()));
    let name = identity.clone().unwrap_or_else(|| unique.clone());
    let names = v1::Pod {
        namespace: "shop".to_owned(),
        uid: format!("uid-{unique}"),
        name,
        identity: None,
    };
    let pod = Pod {
        names,
        identity: identity.map(Identity::Service),
        network: Network::Lan,
        ..Pod::default()
    };
    for _ in 0..TRIES {
        if let Some(attachment) = kubelet::try_sandbox(node, &pod).await {
            let record = node
                .files()
                .record(&attachment)
                .filter(|_| !node.has_skipped_probe(&attachment.container));
            let used: Option<IpAddr> = node
                .files()
                .record(&attachment)
                .and_then(|it| it.addresses.first()?.address().parse().ok());
            node.cluster().probing_pods().extend(used);
            // The judge of the other networks compares pods with each other, so one moment is enough.
            for address in
                [record.and_then(|it| Some(it.addresses.first()?.address().to_owned())), None]
            {
                node.record(RunEvent::PodUses { pod: pod.names.name.clone(), address });
            }
            kubelet::live(node, chance(STAYS)).await;
            node.cluster().probing_pods().retain(|it| Some(*it) != used);
            return kubelet::tear_down(node, &attachment).await;
        }
        pause(10, 40).await;
    }
}
