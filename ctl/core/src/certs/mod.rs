//! A certificate authority in a folder.
//!
//! In reading order: `authority` signs certificates, `names` names their files, `files` writes them so that no other
//! user can read the keys, `info` reads certificates, `secrets` writes them for Kubernetes, `error` has the error
//! messages.

mod authority;
mod error;
mod files;
mod info;
mod names;
mod secrets;

pub use authority::{Authority, Issued};
pub use error::Error;
pub use files::Folder;
pub use info::{CertificateInfo, parse, read};
pub use names::{
    AUTHORITY, NODE_AUTHORITY, SECRETS, certificate_file, key_file, replica, replicas, stem,
};
pub use secrets::{
    ADMIN_SECRET, AUTHORITY_SECRET, BACKUP_SECRET, CONTROLLER_SECRET, ExistingSecrets,
    NODE_AUTHORITY_SECRET, NODE_SECRET, SERVER_SECRET, existing, manifests,
};

/// A result of this module.
pub type Result<T> = std::result::Result<T, Error>;
