//! The gRPC services. Handlers translate between messages and the replica, and nothing else.
//!
//! A module imports only those that come after it here:
//!
//! - `admin`: the services for people and tools.
//! - `history`: their calls that read the log of changes.
//! - `enrolment`: the calls by which nodes get their certificates.
//! - `ipam`: the service for nodes; `switched_off`: the addresses of one that is off, and the ADDs that wait for them.
//! - `doubt`: what answers to nodes say about pods that the cluster may not know.
//! - `privacy`: what they leave out; `loss`: sees from the calls of nodes that data is lost.
//! - [`peer`]: the service for other replicas.
//! - `streamed`: calls that come in a stream.
//! - `route`: brings each call to its handler, on this replica or on the leader.
//! - `edge`: the reads and writes that handlers make.
//! - `audit`: records the calls of operators.
//! - [`access`]: which role may call what.
//! - [`mod@status`][]: errors as gRPC statuses.

pub mod access;
mod admin;
mod audit;
mod doubt;
mod edge;
mod enrolment;
mod history;
mod ipam;
mod loss;
pub mod peer;
mod privacy;
mod route;
pub mod status;
mod streamed;
mod switched_off;

pub use admin::shared_certificate::end_shared_certificate;
pub use audit::record_denials;
pub use edge::{Call, Edge};
