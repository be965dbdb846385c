//! Converts between protobuf messages and internal types.
//!
//! Requests are parsed here once, and the rest of the program relies on the result. Log entries go through the same
//! functions when they are read back, so a command that was accepted can always be applied.
//!
//! - [`parse`]: strings and addresses, with their limits.
//! - [`command`]: requests to commands of the state machine; `waits`: those about waiting addresses.
//! - [`identity`]: pod names in reservations.
//! - [`batch`]: the payload of log entries.
//! - [`declare`]: declared pools and their diff.
//! - [`handover`]: handovers, imports and their confirmations.
//! - `access`: enrolments, revocations and registrations.
//! - [`change`]: commands and their outcomes to events; `describe`: the arguments of a call, for its event.
//! - `addresses`: searches for addresses; `pages`: long lists and their tokens; `refusal`: reason codes.
//! - [`view`], [`usage`]: objects of the state to messages.
//! - [`record`]: records of the state database.
//! - [`raft`]: openraft's types.
//! - [`peer`]: requests and responses between replicas.

pub(crate) mod access;
pub(crate) mod addresses;
pub mod batch;
pub mod change;
pub mod command;
pub mod declare;
pub(crate) mod describe;
pub mod handover;
pub mod identity;
pub(crate) mod pages;
pub mod parse;
pub mod peer;
pub mod placement;
pub mod raft;
pub mod record;
pub mod refusal;
pub mod usage;
pub mod view;
mod waits;

pub use parse::Malformed;
