//! Hosts on this machine, each with its own address, disk and clock, which can all fail.
//!
//! - [`enter`]: the namespaces of a run, in which all of this exists.
//! - [`host`]: a host; `network`: the bridge between all hosts.
//! - [`disk`]: the disk of a host, which can be full, lose power or be damaged.
//! - [`link`]: one direction between two hosts; [`rules`]: dropping and duplicating its packets; [`queue`] and
//!   [`held`]: delaying and reordering them.
//! - [`world`]: the hosts and the cluster on them, for faults and workloads.
//! - [`check`]: checks that all of this works on this machine.
//! - [`tool`]: running programs of the system.
//!
//! A program has to call [`enter::enter`] before it starts a runtime, and continues only if it returns `None`.

pub mod check;
pub mod disk;
pub mod enter;
pub mod held;
pub mod host;
pub mod link;
mod network;
pub mod queue;
pub mod rules;
pub mod tool;
pub mod world;
