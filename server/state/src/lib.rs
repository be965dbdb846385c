//! The pure state machine of Quorate. It alone decides who gets an address.
//!
//! [`State::apply`] takes a [`Command`] with its position and time in the log ([`At`]), and returns
//! an [`Outcome`] and the [`Changes`]. There is deliberately no I/O, clock, randomness or async
//! here: the same commands produce the same state on every replica. Replicas compare their states
//! by [`State::digest`].
//!
//! Reading order:
//! - [`types`], [`command`], [`outcome`], [`record`], [`state`]: the data.
//! - `apply`, with `apply/allocate` first, and [`range`]: the decisions.
//! - [`plan`]: what declared pools and reservations would change.
//! - [`version`]: decisions that depend on the cluster's version.
//! - [`placement`], `subnets`, `layout`: pools for some nodes or namespaces only.
//! - `identity`: addresses that wait for a name, or that the pods of a virtual machine share.
//! - `network_ends`: broadcast addresses that a wider pool keeps back.
//! - `handover`: ranges that are shared with another plugin for a while.
//! - [`access`]: the certificates of nodes, and revocations.
//! - `recovery`: a cluster that has lost allocations which its nodes still know.
//! - `write`, with the indexes that it maintains: `pools`, `space`, `cidrs`, `groups`, `closed`,
//!   `intervals`, `owners`, `allocations`, `fences`, `hashed`.
//! - `read`, `usage`, `duplicates`, `load`, `digest`, `fingerprint`, [`invariants`].

pub mod access;
mod allocations;
mod apply;
mod cidrs;
mod closed;
pub mod command;
mod digest;
mod duplicates;
mod fences;
mod fingerprint;
mod groups;
mod handover;
mod hashed;
mod identity;
mod intervals;
pub mod invariants;
mod layout;
mod load;
mod network_ends;
mod number;
pub mod outcome;
mod owners;
mod packed;
pub mod placement;
pub mod plan;
mod pools;
pub mod range;
mod read;
pub mod record;
mod recovery;
pub mod search;
mod space;
pub mod state;
mod subnets;
pub mod types;
pub mod usage;
pub mod version;
mod write;

pub use apply::{
    FENCE_LIFE_MS, FORCED_REUSE_AFTER_MS, Full, ImportConflict, ImportResult, MAX_FENCES_OF_NODE,
    MAX_RESTING, Shortage, WAIT_MS, explain,
};
pub use command::{Command, INLINE_COOL_DOWN_MS};
pub use duplicates::AddressUser;
pub use handover::Service;
pub use invariants::Broken;
pub use load::Loading;
pub use outcome::{Changes, Done, Outcome, Refusal};
pub use packed::Packed;
pub use read::{Difference, NodeSummary};
pub use record::{Key, Record};
pub use recovery::ReportStatus;
pub use state::{AddressStatus, At, Corrupt, PoolCounters, State};
pub use subnets::SubnetCounts;
pub use usage::{PoolUsage, RangeUsage};
pub use version::{Rule, VERSION};
