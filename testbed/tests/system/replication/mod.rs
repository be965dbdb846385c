//! Replicas that stop, restart, change their version, and lose their disks or their peers.

mod damaged_disks;
mod dns;
mod full_disks;
mod members;
mod mistakes;
mod old_disks;
pub(crate) mod recover;
mod recover_sources;
pub(crate) mod recovery;
mod restart;
mod stopping;
mod upgrade;
