//! What all tests share.

pub(crate) mod mounts;
pub(crate) mod node;
pub(crate) mod server;

pub(crate) use mounts::Mounts;
pub(crate) use node::{Node, Outcome, with_keys};
pub(crate) use server::{Call, Reply, Server};
