//! The results of commands. Their serde form is the JSON and YAML output, which scripts use: keys are added, never renamed
//! or removed, whatever happens to the messages of the service.

mod accepted;
mod address;
mod address_list;
mod backup;
mod certs;
mod cluster;
mod init;
mod member;
mod node;
mod parts;
mod pool;
mod recovery;
mod reservation;
mod version;

use serde::Serialize;

use crate::output::{Style, View};
use crate::text::escape;

pub(crate) use accepted::{KnownMachine, NodeAccepted};
pub(crate) use address::AddressDetail;
pub(crate) use address_list::{AddressList, RestingList};
pub(crate) use backup::Backup;
pub(crate) use certs::{Certificate, CertificateList};
pub(crate) use cluster::ClusterStatus;
pub(crate) use init::InitializedCluster;
pub(crate) use member::{LeaderTransferred, Member, MemberList};
pub(crate) use node::{Node, NodeDetail, NodeList, NodeRetired};
pub(crate) use parts::Revision;
pub(crate) use pool::{Pool, PoolList};
pub(crate) use recovery::Recovery;
pub(crate) use reservation::{Reservation, ReservationList};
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
