//! Network configurations and results of CNI, for the plugin, the agent and `quoratectl`.
//!
//! In reading order:
//! - [`cni`]: the contract with the runtime: environment, versions, results, errors.
//! - [`config`]: a network configuration, parsed into types.
//! - [`validate`]: `quorate validate`, which explains a configuration without a cluster.
//! - [`addresses`]: sets of addresses.
//!
//! Deliberately absent: calls to the cluster, and the files of a node.

pub mod addresses;
pub mod cni;
pub mod config;
#[cfg(test)]
mod mutations;
pub mod routes;
pub mod validate;
