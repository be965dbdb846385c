//! The CNI IPAM plugin of Quorate. A container runtime starts it for each interface, and it runs for a few
//! milliseconds.
//!
//! The contract with the runtime and the network configuration are in `quorate_netconf`. In reading order:
//! - [`verbs`]: ADD, DEL, CHECK, GC, STATUS, VERSION, one file each.
//! - [`session`]: the connection to the cluster; [`failure`]: turns its errors into CNI errors.
//! - [`relay`]: sends a call through the agent, which has a connection already.
//! - [`node`]: the node file; [`machine`]: which machine the node is, also after a reboot, a rename, a copy or a snapshot.
//! - [`statedir`]: the plugin's state folder. In it are [`ledger`], [`spool`] (delivered by [`deliver`]) and
//!   [`breaker`]. `users` finds the record of an address, and [`clusters`] the folders for
//!   other clusters. [`durable`] and [`lock`] read, write and lock the files; [`attachment`] has types
//!   that they share; `sweep` removes half-written ones.
//! - [`kernel`]: boot id, boot time, network namespaces; [`reclaim`]: decides which containers are gone, for GC and
//!   for the node's agent.
//! - [`probe`]: asks the wire whether another device has an address, and announces it.
//! - [`host`]: how the simulation takes the place of the kernel, the [`clock`] and the [`client`].
//! - [`notice`]: the outcome of a call, for the agent.
//! - [`program`]: the binary; [`stdin`], [`output`], [`log`], [`about`]: its input, result, log and help text.
//!
//! Deliberately absent: daemons, the Kubernetes API, and any decision about which address to assign, which is the
//! cluster's alone.

pub mod about;
pub mod attachment;
pub mod breaker;
pub mod client;
pub mod clock;
pub mod clusters;
pub mod deliver;
pub mod durable;
pub mod failure;
pub mod host;
pub mod imported;
pub mod kernel;
pub mod ledger;
pub mod lock;
pub mod log;
pub mod machine;
pub mod node;
pub mod node_copy;
pub mod notice;
pub mod output;
#[cfg(feature = "planted-bugs")]
mod planted;
pub mod probe;
pub mod program;
pub mod reclaim;
pub mod relay;
pub mod session;
pub mod spool;
pub mod statedir;
pub mod stdin;
mod sweep;
mod users;
pub mod verbs;
