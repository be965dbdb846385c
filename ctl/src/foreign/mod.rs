//! Reads the records of other IPAM plugins. Nothing here needs a Quorate cluster.
//!
//! - `inventory`: what Kubernetes knows of whereabouts: each `definition`, `pool` and `pod`.
//! - `naming`: finds pools that have another `network_name` than their definition shows.
//! - `objects`: parses what `kubectl` prints, which `stream` decodes piece by piece; `lenient` skips what other kinds have.
//! - `offsets`: finds the addresses of entries in very large pools.
//! - [`hostlocal`]: the files of host-local on one node; [`cache`]: the CNI results beside them.

pub(crate) mod cache;
mod definition;
pub(crate) mod hostlocal;
mod inventory;
mod kubectl;
mod lenient;
mod naming;
mod objects;
mod offsets;
mod pod;
mod pool;
mod range;
mod stream;

pub(crate) use definition::Definition;
pub(crate) use inventory::{Inventory, Kind};
pub(crate) use kubectl::{Kubectl, quote};
pub(crate) use naming::OtherPool;
pub(crate) use objects::Meta;
pub(crate) use pod::{Interface, Phase, Pod, Workload};
pub(crate) use pool::{Entry, IpPool, IpReservation, pool_name, reservation_name};
pub(crate) use range::{ADDED_KEY, DefinedRange};
