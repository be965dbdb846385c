//! The CNI IPAM plugin of Quorate. A container runtime starts it for each interface, and it runs for a few
//! milliseconds.
//!
//! The contract with the runtime and the network configuration are in `quorate_netconf`. In reading order:
//! - [`verbs`]: ADD, DEL, CHECK, GC, STATUS, VERSION, one file each.
//! - [`session`]: the connection to the cluster; [`failure`]: turns its errors into CNI errors; [`rewind`]: handles a
//!   virtual machine that was restored from a snapshot with memory.
//! - [`relay`]: sends a call through the agent, which has a connection already.
//! - [`node`]: the node file; [`machine`]: detects by its [`machine_id`] a clone that still has the original's node file,
//!   and [`hardware`] one that has its machine id too.
//! - [`statedir`]: the plugin's state folder. In it are [`epoch`], [`ledger`], [`spool`] (delivered by [`deliver`]),
//!   [`seen`] and [`breaker`]. `users` finds the record of an address, [`owner`]
//!   the node name that an attachment belongs to, and [`clusters`] the folders for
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
pub mod epoch;
pub mod failure;
pub mod hardware;
pub mod host;
pub mod imported;
pub mod kernel;
pub mod ledger;
pub mod lock;
pub mod log;
pub mod machine;
pub mod machine_id;
pub mod node;
pub mod notice;
pub mod output;
pub mod owner;
#[cfg(feature = "planted-bugs")]
mod planted;
pub mod probe;
pub mod program;
pub mod reclaim;
pub mod relay;
pub mod rewind;
pub mod seen;
pub mod session;
pub mod spool;
pub mod statedir;
pub mod stdin;
mod sweep;
mod users;
pub mod verbs;
