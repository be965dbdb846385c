//! A fake runtime, a fake cluster, and a node that uses both.

mod cluster;
mod node;
mod runtime;

pub(crate) use cluster::Cluster;
pub(crate) use node::{Node, reasons};
pub(crate) use runtime::{Runtime, Sandbox, ready, stopped};
