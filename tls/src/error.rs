//! Errors of certificate, key and CA files. Each one names the file, what is wrong, and what to do.

use std::io;

use rustls::pki_types::pem;

use crate::identity::{Identity, Role};
use crate::problem::Problem;

/// Why certificate, key or CA could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read.
    #[error("cannot read {file}: {source}; it must be a PEM file that this process may read")]
    Read {
        /// Path of the file.
        file: String,
        /// The cause.
        source: io::Error,
    },
    /// A text is not PEM.
    #[error("{file} is not valid PEM ({source}): it may be incomplete, or in DER format")]
    NotPem {
        /// File with the text.
        file: String,
        /// The cause.
        source: pem::Error,
    },
    /// There is no certificate in the text.
    #[error("{file} has no certificate: it must contain -----BEGIN CERTIFICATE-----")]
    NoCertificate {
        /// File with the text.
        file: String,
    },
    /// There is no private key in the text.
    #[error(
        "{file} has no private key: it must contain -----BEGIN PRIVATE KEY-----, not encrypted"
    )]
    NoKey {
        /// File with the text.
        file: String,
    },
    /// The private key is damaged, or of an unsupported kind.
    #[error("the private key in {file} cannot be used ({source}): ECDSA P-256 is recommended")]
    BadKey {
        /// File with the key.
        file: String,
        /// The cause.
        source: rustls::Error,
    },
    /// Key and certificate do not belong together.
    #[error(
        "the private key in {key} does not match the certificate in {certificate}: use the two \
         that were issued together"
    )]
    KeyDoesNotFit {
        /// File with the key.
        key: String,
        /// File with the certificate.
        certificate: String,
    },
    /// Other replicas would refuse the certificate.
    #[error("the certificate in {file} {problem}")]
    Certificate {
        /// File with the certificate.
        file: String,
        /// What is wrong.
        problem: Problem,
    },
    /// The certificate is not signed by a trusted CA.
    #[error(
        "the certificate in {file} is not signed by a CA in {ca}: add the CA that issued it, or \
         issue a new certificate"
    )]
    OtherCa {
        /// File with the certificate.
        file: String,
        /// File with the trusted CAs.
        ca: String,
    },
    /// A certificate in the CA file is not that of a CA.
    #[error("a certificate in {file} is not a CA certificate ({source:?}): use the file ca.crt")]
    BadCa {
        /// The CA file.
        file: String,
        /// The cause.
        source: webpki::Error,
    },
    /// The authority for nodes is trusted for all roles.
    #[error(
        "the authority for nodes in {file} is also in {ca}, so its key could sign admins: make a \
         separate one with `quoratectl certs node-authority`"
    )]
    NotOnlyForNodes {
        /// File with the authority for nodes.
        file: String,
        /// File with the trusted CAs.
        ca: String,
    },
    /// The certificate has another role than this process needs.
    #[error(
        "the certificate in {file} is {found}, but this process needs one with the role {needed}"
    )]
    WrongRole {
        /// File with the certificate.
        file: String,
        /// Identity in the certificate.
        found: Identity,
        /// The role that is needed.
        needed: Role,
    },
    /// The new certificate has another identity than the one in use.
    #[error(
        "the new certificate in {file} is {found}, but this process runs as {was}: restart it to \
         change its identity"
    )]
    Changed {
        /// File with the certificate.
        file: String,
        /// Identity in the new certificate.
        found: Identity,
        /// Identity in the certificate that is in use.
        was: Identity,
    },
    /// The cryptography library does not support TLS 1.3.
    #[error("this build does not support TLS 1.3: {0}")]
    Provider(#[source] rustls::Error),
}
