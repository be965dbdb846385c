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

pub(crate) use authority::{Authority, Issued};
pub(crate) use error::Error;
pub(crate) use files::Folder;
pub(crate) use info::{CertificateInfo, read};
pub(crate) use names::{AUTHORITY, SECRETS, certificate_file, key_file, replica, replicas, stem};
pub(crate) use secrets::{
    ADMIN_SECRET, BACKUP_SECRET, ExistingSecrets, NODE_SECRET, existing, manifests,
};
#[cfg(feature = "kubernetes")]
pub(crate) use {info::parse, secrets::SERVER_SECRET};
