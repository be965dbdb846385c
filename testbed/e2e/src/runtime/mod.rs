//! Real container runtimes on machines that are made of namespaces: containerd with runc, and podman, with the stock
//! CNI plugins.
//!
//! In reading order:
//! - [`machine`]: a machine, with a disk, boots and power cuts.
//! - [`containerd`], [`pod`]: containerd, and pods that its CRI service creates.
//! - [`podman`]: podman and its pods.
//! - [`agent`], [`daemonset`]: the node's agent, as a process and in the pod of its manifest.
//! - [`network`]: CNI networks.
//! - [`interfaces`]: the addresses that containers really have.
//! - [`calls`]: the calls of the plugin that run.
//! - [`inside`], [`images`], [`cgroups`]: what these are made of; connections to the replicas are in
//!   `forward`.

pub(crate) mod agent;
pub(crate) mod calls;
pub(crate) mod cgroups;
pub(crate) mod containerd;
pub(crate) mod daemonset;
pub(crate) mod forward;
pub(crate) mod images;
pub(crate) mod inside;
pub(crate) mod interfaces;
pub(crate) mod machine;
pub(crate) mod network;
pub(crate) mod pod;
pub(crate) mod podman;
