//! A fake cluster, and a node that uses it and the fake runtime of the testbed.

mod cluster;
mod node;

pub(crate) use cluster::Cluster;
pub(crate) use node::{Node, reasons};
pub(crate) use quorate_testbed::cri::{Runtime, Sandbox, ready, stopped};
