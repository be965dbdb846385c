//! The Quorate replica. Its modules, in reading order:
//!
//! - [`program`]: the binary; [`settings`]: its flags and variables.
//! - [`serve`]: starts and stops a replica with its sockets.
//! - [`mod@tls`], [`accept`] and `connection`: certificates and TLS connections. `handshake_limits`, `admission` and `log_limit` protect
//!   them from unauthenticated callers, and `handshake_turns` from too many at once.
//! - [`api`]: the gRPC services; [`streams`]: many of their calls in one stream; [`codec`]: converts between protobuf and internal types.
//! - [`enrolment`]: tokens, and the authority for nodes.
//! - [`nodes`]: what a replica remembers about its callers; `incarnation`: how it sees that they know a later time.
//! - [`raft`]: how a request becomes a committed log entry.
//! - [`storage`]: log, state and checkpoints on the disk.
//! - [`types`] and [`runtime`]: what all of these share.
//! - [`health`], [`http`] and [`metrics`]: monitoring.
//! - `subcommands`: [`mod@restore`], [`mod@recover`] and [`mod@stop`].

pub mod accept;
mod admission;
pub mod api;
pub mod codec;
mod connection;
pub mod enrolment;
mod handshake_limits;
mod handshake_turns;
pub mod health;
pub mod http;
mod incarnation;
mod log_limit;
pub mod metrics;
pub mod nodes;
pub mod program;
pub mod raft;
pub mod recover;
pub mod restore;
pub mod runtime;
pub mod serve;
pub mod settings;
pub mod stop;
pub mod storage;
pub mod streams;
mod subcommands;
pub mod tls;
pub mod types;
