//! The pools, addresses and pods that operators and tenants use.

/// Number of networks with one pool at a time.
pub(super) const NETWORKS: u32 = 3;

/// Last address of a pool of maximum size.
pub(super) const MAX_HOST: u32 = 40;

/// Name of the pool that spans all networks.
pub(super) const SPANNING: &str = "all";

/// Name of a pool. `generation` counts the pools of a network from 0.
pub(super) fn name(network: u32, generation: u32) -> String {
    format!("network-{network}-{generation}")
}

pub(super) fn address(network: u32, n: u32) -> String {
    format!("10.61.{network}.{n}")
}

/// Pod of a node for which the operator may reserve addresses in a network.
pub(super) fn pod(tenant: u64, network: u32) -> String {
    format!("pod-{tenant}-{network}")
}
