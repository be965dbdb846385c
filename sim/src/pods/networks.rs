//! The networks of pods, and their CNI configurations.

use quorate_proto::v1;
use serde_json::{Value, json};

use crate::cluster::racks::{GROUP, MEMBERS, OVER_RACKS};
use crate::event::Identity;
use crate::node::Node;
use crate::node::plugin::CniCall;
use crate::whereabouts;

/// A pod.
#[derive(Clone, Default)]
pub(super) struct Pod {
    /// What the plugin tells the cluster.
    pub names: v1::Pod,
    /// What the judge expects the cluster to make of that.
    pub identity: Option<Identity>,
    pub network: Network,
    /// In [`Network::Racks`]: the pool, group or range of each slot.
    pub slots: Vec<String>,
    /// Its interface has the other name.
    pub is_renamed: bool,
    /// It has [`Definition::Stray`](whereabouts::Definition::Stray).
    pub is_stray: bool,
}

/// A CNI network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Network {
    /// Its pods name the pools of the plan.
    #[default]
    Storage,
    /// Its pods name the range that whereabouts has at first.
    Blue,
    /// Its pods name another part of that range, and have always used Quorate.
    Green,
    /// Its pods name pools with limits.
    Racks,
    /// Its pods probe.
    Lan,
}

impl Pod {
    /// Its ADD.
    pub(super) fn call(&self, node: &Node) -> CniCall {
        let (plan, pools, is_bridged) =
            (node.cluster().plan(), self.pools(node), is_bridged(node, self));
        let mut ipam = match &pools[..] {
            _ if self.network == Network::Blue => blue_range(node),
            _ if self.network == Network::Green => {
                let only = whereabouts::NEIGHBOUR;
                json!({"range": whereabouts::CIDR, "range_start": only, "range_end": only})
            }
            [range] if range.contains('/') => json!({"range": range}),
            _ => json!({"pools": pools}),
        };
        ipam["type"] = json!("quorate");
        ipam["liveMigration"] = json!(!plan.no_live_migration);
        // In half of the runs, that network has the default, and probes only the addresses that are not vacated.
        if self.network != Network::Lan || plan.seed % 4 < 2 {
            ipam["probe"] = json!(self.network == Network::Lan);
        }
        if let Some(identity) = &self.names.identity {
            ipam["identity"] = json!(identity);
        }
        let config = json!({"type": "bridge", "isGateway": is_bridged, "ipam": ipam});
        CniCall {
            config,
            pod: self.names.clone(),
            identity: self.identity.clone(),
            pools,
            ..CniCall::default()
        }
    }

    /// The pools from which it asks for an address.
    fn pools(&self, node: &Node) -> Vec<String> {
        let of_plan = node.cluster().pools().iter().map(ToString::to_string);
        match self.network {
            Network::Storage if node.cluster().plan().disputes_claims() => {
                of_plan.take(1).collect()
            }
            Network::Storage => of_plan.collect(),
            Network::Blue | Network::Green => vec![whereabouts::CIDR.to_owned()],
            Network::Racks => self.slots.clone(),
            Network::Lan => vec![super::lan::RANGE.to_string()],
        }
    }
}

/// The range of whereabouts. It has the router in it.
pub(super) fn blue_range(node: &Node) -> Value {
    json!({
        "type": "whereabouts",
        "range": whereabouts::CIDR,
        "range_end": node.cluster().objects().addresses.last(),
        "routes": [{"dst": "192.0.2.0/24", "gw": whereabouts::ROUTER}],
    })
}

/// Whether a pod's bridge takes the first address of its network. The pools of the racks have no gateway.
pub(super) fn is_bridged(node: &Node, pod: &Pod) -> bool {
    let is_of_racks =
        |name: &str| name == GROUP || MEMBERS.contains(&name) || name == OVER_RACKS.to_string();
    node.cluster().plan().racks.is_some_and(|plan| plan.has_bridges)
        && matches!(&pod.slots[..], [only] if is_of_racks(only))
}
