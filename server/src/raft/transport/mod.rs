//! The wire between replicas, from the sender's side. The receiving side is [`crate::api::peer`].
//!
//! - [`peers`]: connections to the other replicas; `address_book`, `lookup`: their IP addresses, with and without DNS.
//! - [`network`]: openraft's calls over them; [`snapshot`]: how a snapshot is cut into messages.
//! - `commit_delay`: halves the messages of a write; `heartbeats`: one stream for all of them.
//! - [`peer_progress`]: how far each replica's log is known to be durable.

mod address_book;
mod commit_delay;
mod heartbeats;
mod lookup;
pub mod network;
pub mod peer_progress;
pub mod peers;
pub mod snapshot;
