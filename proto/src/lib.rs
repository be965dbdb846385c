//! The wire and storage messages of Quorate, and nothing else.
//!
//! - [`v1`]: the public services: `Ipam` for nodes, `Admin` for operators.
//! - [`raft`]: the service between replicas.
//! - [`storage`]: data on a replica's disk.
//! - [`backup`]: the file format of backups; [`sources`]: which of several is the newest.
//! - [`reason`]: the reason codes in `google.rpc.ErrorInfo`.
//! - [`limits`]: how large the fields of a request may be.
//! - [`space`]: names of address spaces that both ends must build alike.
//! - [`identity`]: the name under which a pod is known across restarts.
//! - [`mac`]: the MAC address of a device that has answered a probe.
//! - [`resource_claim`]: the mark of an attachment that belongs to a ResourceClaim.

pub mod backup;
#[cfg(feature = "grpc")]
mod codec;
mod event;
pub mod identity;
pub mod limits;
pub mod mac;
mod pool;
pub mod reason;
pub mod resource_claim;
pub mod sources;
pub mod space;

/// The module of a package of the `.proto` files.
macro_rules! package {
    ($module:ident = $package:literal) => {
        #[doc = concat!("Package `", $package, "`.")]
        #[allow(
            missing_docs,
            clippy::all,
            clippy::allow_attributes_without_reason,
            clippy::too_many_lines,
            unreachable_pub,
            unused_qualifications,
            reason = "generated"
        )]
        pub mod $module {
            include!(concat!(env!("OUT_DIR"), "/", $package, ".rs"));
        }
    };
}

package!(v1 = "quorate.v1");

/// The service between replicas.
pub mod raft {
    package!(v1 = "quorate.raft.v1");
}

/// Data on a replica's disk.
pub mod storage {
    package!(v1 = "quorate.storage.v1");
}

// The RPCs, for the other crates of this workspace. Their form may change with any release.
//
// `RAFT_RPCS` has the names of those between replicas. `public_rpcs!(callback)` calls a macro with
// all services of `quorate.v1` but `Streams`, each in this form:
//
//     Ipam(IpamClient::new, ipam_server::Ipam) {
//         Ping "quorate.v1.Ipam/Ping" ping(PingRequest) -> PingResponse { Read, "doc", caller }
//     } streams {
//         Tail "quorate.v1.Ipam/Tail" tail(TailRequest) -> Line as TailStream { Read, "doc" }
//     }
//
// `Read` comes from the comment `// repeat: read`. `caller` is there if the request has that field.
include!(concat!(env!("OUT_DIR"), "/rpcs.rs"));

/// Part of the note of a reservation that a recovery has made, before the containers that use an
/// address of another one. It is stored in the replicated state and must never change.
pub const CONFLICT_NOTE: &str = "used without owning it, end that and then delete this:";

/// The lowest cluster version at which this build decides new commands. Data of an earlier version is replayed, and then
/// raised to this one.
pub const LOWEST_VERSION: u32 = 4;

impl v1::PoolSpec {
    /// The labels that it asks of a namespace.
    pub fn namespace_labels(&self) -> &[v1::LabelValues] {
        let selector = self.selection.as_ref().and_then(|it| it.namespace_selector.as_ref());
        selector.map_or(&[], |it| &it.labels)
    }
}

/// The value of a label that a namespace is known to lack. Kubernetes does not allow it as a value.
pub const LACKING: &str = "-";

/// Whether a reservation with this note keeps back an address that a container uses without owning it.
pub fn is_conflict_note(note: &str) -> bool {
    note.contains(CONFLICT_NOTE)
}

/// Descriptors of the public services, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Descriptors of all messages and services, including those between replicas.
pub const EVERY_DESCRIPTOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/every.bin"));
