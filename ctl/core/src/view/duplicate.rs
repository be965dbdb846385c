//! Addresses that several running pods have.

use std::collections::HashSet;
use std::net::IpAddr;

use quorate_proto::v1;
use serde::Serialize;

use super::findings::holder_name;
use super::parts::{Attachment, Pod};

/// The duplicates that the leader has found.
#[derive(Debug)]
pub struct Duplicates {
    /// The first ones by address.
    pub listed: Vec<v1::Duplicate>,
    /// The number of all.
    pub count: u64,
}

impl Duplicates {
    /// The number of those that are not listed.
    pub fn omitted(&self) -> u64 {
        self.count.saturating_sub(self.listed.len() as u64)
    }

    /// The running pods that have an address; none unless it is listed.
    pub fn users_of(&self, space: &str, address: &str) -> Vec<&v1::AddressUser> {
        let address = address.parse::<IpAddr>().ok();
        let users = self.listed.iter().flat_map(|one| &one.users);
        users.filter(|user| user.space == space && user.address.parse().ok() == address).collect()
    }

    /// One item for each listed address and pod.
    pub fn users(&self) -> Vec<AddressUser> {
        self.listed.iter().flat_map(|one| &one.users).map(AddressUser::from).collect()
    }
}

/// Of the users of one address, the one to delete. `None` if only one is known to run.
pub fn to_delete<'a>(
    users: impl IntoIterator<Item = &'a v1::AddressUser>,
) -> Option<&'a v1::AddressUser> {
    users.into_iter().filter(|user| !user.only_in_backup).skip(1).last()
}

/// Why a pod may have ended, given the nodes whose agents report. The leader counts an owner as running until its agent
/// reports that it has stopped.
pub fn doubt_about(user: &v1::AddressUser, reporting: &HashSet<&v1::Node>) -> Option<&'static str> {
    let node = user.attachment.as_ref().and_then(|attachment| attachment.node.as_ref());
    if user.only_in_backup {
        Some("only in the backup")
    } else if node.is_some_and(|node| reporting.contains(node)) {
        None
    } else {
        Some("no report of its agent")
    }
}

/// A running container, and an address that it has.
#[derive(Debug, Serialize)]
pub struct AddressUser {
    address: String,
    space: String,
    #[serde(flatten)]
    attachment: Attachment,
    pod: Pod,
    /// Another plugin gave it the address.
    imported: bool,
    /// Its node has not named it since the cluster lost data, so it may have ended.
    #[serde(rename = "onlyInBackup")]
    only_in_backup: bool,
}

impl From<&v1::AddressUser> for AddressUser {
    fn from(user: &v1::AddressUser) -> AddressUser {
        let v1::AddressUser { space, address, attachment, pod, imported, only_in_backup } =
            user.clone();
        let (attachment, pod) = (attachment.unwrap_or_default(), pod.unwrap_or_default());
        AddressUser {
            address,
            space,
            attachment: attachment.into(),
            pod: pod.into(),
            imported,
            only_in_backup,
        }
    }
}

impl AddressUser {
    /// `NAMESPACE/POD on CLUSTER/NODE`, not escaped.
    pub(crate) fn summary(&self) -> String {
        let node = &self.attachment.node;
        format!("{} on {}/{}", holder_name(&self.pod, &self.attachment), node.cluster, node.name)
    }
}
