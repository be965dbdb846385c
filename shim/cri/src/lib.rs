//! A client for the part of the Container Runtime Interface (CRI) that Quorate uses. The agent
//! lists pod sandboxes; the end-to-end tests create pods.
//!
//! - [`v1`]: messages, clients and servers, generated from a `.proto` file with only the parts that
//!   we need.
//! - [`pod_resources`]: the same for the kubelet's list of pods.
//! - [`connect()`], [`runtime`], [`images`] and [`kubelet`]: connect to them over a socket.
//!
//! The interface also has untyped fields that differ between runtimes. Code that reads them parses
//! them itself.

mod connect;

pub use connect::{ConnectError, MAX_MESSAGE_BYTES, connect, images, kubelet, runtime};

/// The protobuf package `runtime.v1`.
#[allow(
    missing_docs,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::too_many_lines,
    unreachable_pub,
    unused_qualifications,
    reason = "generated"
)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/runtime.v1.rs"));
}

/// The kubelet's pod-resources API.
#[allow(
    missing_docs,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::too_many_lines,
    unreachable_pub,
    unused_qualifications,
    reason = "generated"
)]
pub mod pod_resources {
    include!(concat!(env!("OUT_DIR"), "/v1.rs"));
}
