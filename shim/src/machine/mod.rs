//! Which machine a node is, and which attachments that machine has made.
//!
//! A node's name does not say it: a node can be renamed, and its disk or its memory can be copied or put back. The files here
//! notice each case, so that no copy releases the addresses of pods that run on the original.
//!
//! | what has happened | how it shows | where |
//! | --- | --- | --- |
//! | the machine has booted | the kernel's boot id | [`epoch`] |
//! | it was restored from a snapshot with memory | a stamp of this boot lies in the future | [`rewind`] |
//! | the node has another name | the name in a ledger record | [`name`] |
//! | its disk was copied, and the copy has a new machine [`id`] | the file `machine` | [`check`] |
//! | the copy has kept that id | the firmware's id | [`hardware`] |
//! | its cluster has gone back in time | the newest answer that it has had | [`seen`] |
//!
//! [`Machine::origin_of`] says by the machine id and the boot id where an attachment was made.

mod cloned;
pub mod epoch;
pub mod hardware;
pub mod id;
pub mod name;
mod origin;
pub mod rewind;
pub mod seen;

pub use cloned::{Changed, check, check_without_node_file};
pub use origin::{Machine, MadeIn};
