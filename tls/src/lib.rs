//! Certificates of Quorate, and mutual TLS.
//!
//! A certificate names its holder by one URI, such as `quorate://peer/quorate-1`,
//! `quorate://node/*` or `quorate://admin/alice`
//! (docs/develop/architecture.md#interfaces-and-security). Host names and addresses are not
//! checked, since a replica may come back with another one. Both sides of a connection need a
//! certificate, except for a node that connects to get its first one.
//!
//! In reading order:
//! - [`identity`]: roles and names.
//! - [`credential`]: what else a certificate says, and the names by which it is revoked.
//! - [`pem`]: certificate, key and CA as PEM texts or files.
//! - [`problem`]: why a certificate is refused.
//! - [`mod@error`]: why the files cannot be used.
//! - `material`: certificate, key and CA, parsed and checked against each other.
//! - `verify`: the rules for the other side's certificate.
//! - `reload`: files that are replaced while the process runs.
//! - [`client`], [`server`]: connections.
//! - `shown`: whether the certificate of an open connection still counts.
//! - [`handshake`]: errors of the handshake.
//! - [`moment`]: times in certificates.
//! - `loopback`: addresses that need no TLS.
//!
//! Deliberately absent: TLS 1.2, host names, session resumption (the certificate is checked for
//! every connection), revocation lists (replicas check each call against their state), and a
//! process-wide crypto provider.

pub mod client;
pub mod credential;
pub mod error;
pub mod handshake;
pub mod identity;
mod loopback;
mod material;
pub mod moment;
pub mod pem;
pub mod problem;
mod reload;
pub mod server;
mod shown;
mod verify;

pub use client::{Client, Expect};
pub use credential::{Credential, Enrolled, Fingerprint, Subject, SubjectError, UNCONFIRMED};
pub use error::Error;
pub use handshake::HandshakeError;
pub use identity::{Identity, IdentityError, Role};
pub use loopback::is_loopback;
pub use moment::Moment;
pub use pem::{Pem, Source};
pub use problem::Problem;
pub use server::{Accepted, Server};
pub use shown::Shown;
