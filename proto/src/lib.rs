//! The wire and storage messages of Quorate, and nothing else.
//!
//! - [`v1`]: the public services: `Ipam` for nodes, `Admin` for operators.
//! - [`raft`]: the service between replicas.
//! - [`storage`]: data on a replica's disk.
//! - [`backup`]: the file format of backups.
//! - [`reason`]: the reason codes in `google.rpc.ErrorInfo`.
//! - [`limits`]: how large the fields of a request may be.
//! - [`space`]: names of address spaces that both ends must build alike.
//! - [`identity`]: the name under which a pod is known across restarts.

pub mod backup;
pub mod identity;
pub mod limits;
pub mod reason;
pub mod space;

/// Package `quorate.v1`.
#[allow(
    missing_docs,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::too_many_lines,
    unreachable_pub,
    unused_qualifications,
    reason = "generated"
)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/quorate.v1.rs"));
}

/// Package `quorate.raft.v1`.
#[allow(
    missing_docs,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::too_many_lines,
    unreachable_pub,
    unused_qualifications,
    reason = "generated"
)]
pub mod raft {
    /// Version 1.
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/quorate.raft.v1.rs"));
    }
}

/// Package `quorate.storage.v1`.
#[allow(
    missing_docs,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::too_many_lines,
    unreachable_pub,
    unused_qualifications,
    reason = "generated"
)]
pub mod storage {
    /// Version 1.
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/quorate.storage.v1.rs"));
    }
}

/// Descriptors of the public services, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Descriptors of all messages and services, including those between replicas.
pub const EVERY_DESCRIPTOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/every.bin"));
