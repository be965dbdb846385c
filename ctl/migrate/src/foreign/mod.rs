//! Reads the records of other IPAM plugins. Nothing here needs a Quorate cluster.
//!
//! - `inventory`: what Kubernetes knows of whereabouts: each `definition`, `pool` and `pod`.
//! - `objects`: parses what `kubectl` prints, which `stream` decodes piece by piece; `lenient` skips what other kinds have.
//! - `hostlocal`: the files of host-local on one node; `cache`: the CNI results beside them.

pub(crate) mod cache;
mod definition;
pub(crate) mod hostlocal;
mod inventory;
mod kubectl;
mod lenient;
mod meta;
mod object_limit;
mod objects;
mod pod;
mod pool;
mod range;

pub(crate) use definition::{Definition, OtherPool};
pub(crate) use inventory::Inventory;
pub use inventory::Kind;
pub use kubectl::Kubectl;
pub(crate) use meta::Meta;
pub use pod::Pod;
pub(crate) use pod::{Interface, Phase, Workload};
pub(crate) use pool::{Entry, IpPool, IpReservation, pool_name, reservation_name};
pub(crate) use range::{ADDED_KEY, DefinedRange};
