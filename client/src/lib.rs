//! The client of a Quorate cluster, for the plugin, the agent and `quoratectl`. It has the only
//! retry policy: a caller makes one call with one time budget, and gets a response or a
//! [`CallError`].
//!
//! In reading order:
//! - [`endpoint`]: the address of a replica.
//! - [`options`]: settings of a client.
//! - [`client`]: [`Client`], with one method for each RPC.
//! - `rpc`: properties of each RPC, such as whether it can be repeated.
//! - `call`: the retry policy.
//! - `route`: the order in which replicas are called.
//! - [`classify`]: whether a failed attempt may have had an effect.
//! - [`mod@error`]: the error of a failed call.
//! - `hint`: the last known leader; `home`: the replica with which a long-lived client stays.
//! - `transport`: a pool of connections; `connect` opens them, `stream` is one with or without TLS,
//!   and `protocol` finds out which protocol a port uses.
//!
//! Deliberately absent: background threads, name-based load balancing, and a second retry around a
//! call.

mod call;
pub mod classify;
pub mod client;
mod connect;
pub mod endpoint;
pub mod error;
mod hint;
mod home;
pub mod options;
mod protocol;
mod route;
mod rpc;
mod transport;

pub use client::{Client, OneReplica};
pub use endpoint::{Endpoint, ParseError};
pub use error::CallError;
pub use options::{Options, OptionsError};
pub use quorate_proto::reason::{Effect, Reason};
