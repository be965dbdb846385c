//! Errors of creating and reading certificates.

use std::io;
use std::path::PathBuf;

use quorate_tls::{Identity, IdentityError};

use crate::error::PartError;

/// Why certificates could not be created or shown.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A name that a certificate cannot have.
    #[error(transparent)]
    Name(#[from] IdentityError),
    /// The files of a replica would have the names of others.
    #[error(
        "a replica cannot be named {0}: files of that name have another meaning here. Choose another name"
    )]
    ReservedName(String),
    /// One name for two replicas.
    #[error("replica {0} is named twice: give each name once")]
    DuplicateName(String),
    /// Not a host name.
    #[error("--dns {0:?} is not a host name: give one such as quorate-0.quorate.svc")]
    Dns(String),
    /// `--dns` for a certificate that is not a replica's.
    #[error("--dns is only for certificates of replicas, and this one is for {0}: leave --dns out")]
    DnsOfOther(Identity),
    /// A file would be overwritten.
    #[error(
        "{} exists: choose another --dir, or replace the file with --force",
        .0.display()
    )]
    Exists(PathBuf),
    /// An authority would be overwritten, and its certificates would become worthless.
    #[error(
        "{} exists, so this folder has an authority already. Use `quoratectl certs issue` for more certificates of it, \
         or another --dir for another cluster. --force replaces the authority, and every certificate of the old one \
         must then be replaced as well",
        .0.display()
    )]
    HasAuthority(PathBuf),
    /// The system reports an error.
    #[error("cannot {what} {}: {source}", .path.display())]
    Io {
        /// What was tried, as a verb.
        what: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The folder has no authority.
    #[error("there is no authority in {}: give its folder as --dir, or create one with `quoratectl certs init`", .0.display())]
    NoAuthority(PathBuf),
    /// The key of the authority is kept elsewhere, as it should be.
    #[error("{} is missing: put the key back for this command, then remove it again", .0.display())]
    NoAuthorityKey(PathBuf),
    /// No namespace is given, and no existing file has one.
    #[error(
        "--namespace is missing, and there is no {} to take it from",
        .0.display()
    )]
    NoNamespace(PathBuf),
    /// The files of the authority are damaged.
    #[error("the authority in {} cannot be used: {source}. Restore ca.crt and ca.key from a copy", .path.display())]
    BadAuthority {
        /// The folder.
        path: PathBuf,
        /// The cause.
        source: rcgen::Error,
    },
    /// `ca.key` belongs to another authority.
    #[error("ca.key and ca.crt in {} do not belong together: restore the two that were created together", .0.display())]
    OtherKey(PathBuf),
    /// The authority has expired.
    #[error("the authority in {} expired at {since}: create a new one with `quoratectl certs init --force`", .path.display())]
    AuthorityExpired {
        /// The folder.
        path: PathBuf,
        /// When it expired.
        since: quorate_tls::Moment,
    },
    /// The certificate cannot be signed.
    #[error("cannot create a certificate: {0}")]
    Make(#[from] rcgen::Error),
    /// The file has no certificate.
    #[error("{} has no certificate in PEM: give files that end with .crt", .0.display())]
    NoCertificate(PathBuf),
    /// A certificate that cannot be read.
    #[error("a certificate in {} is damaged: {source}", .path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: x509_parser::error::X509Error,
    },
    /// The file is not complete PEM.
    #[error("{} is not valid PEM: {source}", .path.display())]
    NotPem {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: x509_parser::error::PEMError,
    },
    /// Kubernetes does not allow the name of a replica or namespace.
    #[error("Kubernetes does not allow the name {0:?}: use lower-case letters, digits and - only")]
    SecretName(String),
    /// The manifests cannot be written.
    #[error("cannot write the Secrets as YAML: {0}")]
    Yaml(#[from] quorate_text::yaml::WriteError),
}

impl PartError for Error {
    fn exit_code(&self) -> u8 {
        match self {
            Error::Name(_)
            | Error::ReservedName(_)
            | Error::DuplicateName(_)
            | Error::Dns(_)
            | Error::DnsOfOther(_)
            | Error::NoNamespace(_)
            | Error::SecretName(_) => 2,
            Error::Exists(_)
            | Error::HasAuthority(_)
            | Error::NoAuthorityKey(_)
            | Error::Io { .. }
            | Error::NoAuthority(_)
            | Error::BadAuthority { .. }
            | Error::OtherKey(_)
            | Error::AuthorityExpired { .. }
            | Error::Make(_)
            | Error::NoCertificate(_)
            | Error::Damaged { .. }
            | Error::NotPem { .. }
            | Error::Yaml(_) => 1,
        }
    }
}
