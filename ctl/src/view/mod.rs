//! The results of commands. Their serde form is the JSON and YAML output, which scripts use: keys are added, never renamed
//! or removed, whatever happens to the messages of the service.

mod accepted;
pub(crate) mod address;
pub(crate) mod address_list;
pub(crate) mod apply;
pub(crate) mod backup;
pub(crate) mod bundle;
mod certs;
mod cluster;
pub(crate) mod doctor;
pub(crate) mod duplicate;
pub(crate) mod event;
pub(crate) mod explain;
mod init;
pub(crate) mod inspect;
pub(crate) mod leaks;
pub(crate) mod map;
mod member;
mod node;
pub(crate) mod opinion;
pub(crate) mod parts;
pub(crate) mod pool;
mod recovery;
pub(crate) mod release;
mod reservation;
pub(crate) mod takeover;
mod version;

use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

pub(crate) use accepted::{KnownMachine, NodeAccepted};
pub(crate) use backup::Backup;
pub(crate) use certs::{Certificate, CertificateList};
pub(crate) use cluster::ClusterStatus;
pub(crate) use init::InitializedCluster;
pub(crate) use member::{LeaderTransferred, Member, MemberList};
pub(crate) use node::{Node, NodeDetail, NodeRetired};
pub(crate) use parts::Revision;
pub(crate) use recovery::Recovery;
pub(crate) use reservation::Reservation;
pub(crate) use version::ClusterVersions;

/// A pool or reservation that was deleted.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Deleted {
    /// Its kind and name, for people.
    pub(crate) deleted: String,
    pub(crate) revision: Option<Revision>,
}

impl View for Deleted {
    fn table(&self, _style: Style) -> String {
        format!("{} deleted", escape(&self.deleted))
    }
}

/// A sentence that says what was done.
#[derive(Debug, Serialize)]
pub(crate) struct Message(pub(crate) String);

impl View for Message {
    fn table(&self, _style: Style) -> String {
        escape(&self.0)
    }
}

/// The version of quoratectl.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Version {
    pub(crate) version: &'static str,
}

impl View for Version {
    fn table(&self, _style: Style) -> String {
        format!("quoratectl {}", self.version)
    }
}
