//! What makes lookups fast. Only `write` changes a state's records, and it updates every index.

pub(crate) mod allocations;
pub(crate) mod cidrs;
pub(crate) mod closed;
pub(crate) mod counts;
pub(crate) mod digest;
pub(crate) mod division;
pub(crate) mod fences;
pub(crate) mod groups;
pub(crate) mod handovers;
pub(crate) mod hashed;
pub(crate) mod hold;
pub(crate) mod intervals;
pub(crate) mod load;
pub(crate) mod lookup;
pub(crate) mod network_ends;
pub(crate) mod owners;
pub(crate) mod packed;
pub(crate) mod pools;
pub(crate) mod space;
pub(crate) mod state;
pub(crate) mod stored;
pub(crate) mod subnets;
pub(crate) mod vm;
pub(crate) mod write;
