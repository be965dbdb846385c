//! The services of `quorate.v1` for people and tools, with one module for each kind of object.

mod addresses;
mod backups;
mod certificates;
mod cluster;
mod deleted_nodes;
mod explain;
mod handovers;
mod healing;
mod labels;
mod members;
mod namespaces;
mod nodes;
mod pools;
mod recovery;
mod reservations;
mod running_pods;
pub(super) mod shared_certificate;
mod workloads;
