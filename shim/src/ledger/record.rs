//! What the ledger says about one attachment.

use std::collections::BTreeSet;

use quorate_bugs::planted;
use quorate_proto::v1;
use serde::{Deserialize, Serialize};

use super::End;
use crate::attachment::{Attachment, Stamp};
use crate::kernel::{self, NetnsState};
use crate::machine::Machine;

/// The ledger record of one attachment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The attachment that has the addresses.
    pub attachment: Attachment,
    /// Its addresses, in the order of the request.
    pub addresses: Vec<Held>,
    /// Stamp of the latest ADD that printed them.
    pub stamp: Stamp,
    /// Path of the network namespace.
    pub netns: String,
    /// `st_dev` of the network namespace; 0 if it could not be read.
    pub netns_device: u64,
    /// `st_ino` of the network namespace; 0 if it could not be read.
    pub netns_inode: u64,
    /// Kernel boot id.
    pub boot_id: String,
    /// Machine id.
    pub machine_id: String,
    /// Kubernetes namespace of the pod.
    pub pod_namespace: String,
    /// Name of the pod.
    pub pod_name: String,
    /// UID of the pod.
    pub pod_uid: String,
    /// The key `identity` of its configuration, if that was set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// Incarnation of the cluster that assigned the addresses; empty if unknown.
    #[serde(default)]
    pub incarnation: String,
    /// Whether the addresses belong to the cluster of this state folder. Missing in records of 0.1.0, which kept
    /// those of all clusters in one ledger.
    #[serde(default)]
    pub is_of_ledger: bool,
    /// Whether another plugin gave the addresses. The agent writes these records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub imported: bool,
    /// The addresses that a launcher pod keeps for its guest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<Kept>,
    /// The gateways and next hops of the container.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub routers: BTreeSet<String>,
    /// What the plugin has printed, if a repeated ADD needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<serde_json::Value>,
    /// Only for a claim: whether the ADD of `stamp` has assigned the addresses, and has found no earlier record.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_first: bool,
    /// Whether the agent has given it the new name of its node since the last ADD. The cluster may not have it there yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_renamed: bool,
    /// Whether the ADD knew that no other device had the addresses: its probe had no answer, or they were vacated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_alone: bool,
    /// Whether the agent has written it from the cluster's list. Its ADD may then never have printed the addresses: it can
    /// run, or have failed, in a sandbox that is ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
}

impl Record {
    /// The record of an allocation.
    pub fn of(allocation: v1::Allocation, stamp: Stamp, incarnation: String) -> Record {
        let imported = allocation.origin() != v1::Origin::Unspecified;
        let pod = allocation.pod.unwrap_or_default();
        let netns = allocation.netns.unwrap_or_default();
        let routers = allocation
            .addresses
            .iter()
            .flat_map(|held| held.routes.iter().map(|route| &route.gw).chain([&held.gateway]));
        let kept =
            |v1::KeptAddress { cidr, space, spare, unowned }| Kept { cidr, space, spare, unowned };
        Record {
            routers: routers.filter(|router| !router.is_empty()).cloned().collect(),
            result: None,
            is_first: false,
            is_renamed: false,
            was_alone: false,
            is_restored: false,
            kept: allocation.kept.into_iter().map(kept).collect(),
            attachment: allocation.attachment.unwrap_or_default().into(),
            addresses: allocation.addresses.iter().map(Into::into).collect(),
            stamp,
            netns: netns.path,
            netns_device: netns.device,
            netns_inode: netns.inode,
            boot_id: allocation.boot_id,
            machine_id: allocation.machine_id,
            pod_namespace: pod.namespace,
            pod_name: pod.name,
            pod_uid: pod.uid,
            identity: pod.identity,
            incarnation,
            is_of_ledger: true,
            imported,
        }
    }

    /// Adds routers that the cluster's answer does not show.
    pub fn with_routers(mut self, routers: &[String]) -> Record {
        self.routers.extend(routers.iter().cloned());
        self
    }

    /// The pod.
    pub fn pod(&self) -> v1::Pod {
        v1::Pod {
            namespace: self.pod_namespace.clone(),
            name: self.pod_name.clone(),
            uid: self.pod_uid.clone(),
            identity: self.identity.clone(),
        }
    }

    /// The network namespace as the plugin saw it.
    pub fn network_namespace(&self) -> v1::Netns {
        v1::Netns { path: self.netns.clone(), device: self.netns_device, inode: self.netns_inode }
    }

    /// Whether it has no network namespace whose end could be seen, as with a ResourceClaim. A recovery then takes the
    /// addresses for used as long as the record exists, so it must go before the cluster can give them to another owner.
    pub fn must_go_before_release(&self) -> bool {
        kernel::netns_state(&self.network_namespace()) == NetnsState::Placeholder
    }

    /// Whether it is of this boot, and the cluster's allocation for its attachment is older and has other addresses. The
    /// cluster runs on old volumes then.
    pub fn supersedes(&self, allocation: &v1::Allocation, boot_id: &str) -> bool {
        planted!(PrintsOutdatedAddress => return false);
        let is_older =
            |made: v1::Stamp| (made.epoch, made.boot_ns) < (self.stamp.epoch, self.stamp.boot_ns);
        self.boot_id == boot_id
            && allocation.made.is_some_and(is_older)
            && !self.has_all(allocation)
    }

    /// Whether the plugin has printed the allocation's addresses in this boot. No other pod can have them then.
    pub fn vouches_for(&self, allocation: &v1::Allocation, boot_id: &str) -> bool {
        !self.is_restored && self.boot_id == boot_id && self.has_all(allocation)
    }

    fn has_all(&self, allocation: &v1::Allocation) -> bool {
        let is_recorded =
            |given: Held| self.addresses.iter().any(|it| it.address() == given.address());
        allocation.addresses.iter().map(Held::from).all(is_recorded)
    }

    /// Whether the allocation has only some of its addresses, as after a conflict in the recovery of an early release.
    /// The number of the request's `slots` alone proves nothing: the configuration may have gained one.
    pub fn has_more_than(&self, allocation: &v1::Allocation, slots: usize) -> bool {
        (1..slots.min(self.addresses.len())).contains(&allocation.addresses.len())
    }

    /// The machine that has made it.
    pub fn maker(&self) -> Machine<'_> {
        Machine { id: &self.machine_id, boot_id: &self.boot_id }
    }

    /// The end that removes this record, but not that of a later ADD.
    pub fn end(&self) -> End<'_> {
        End {
            attachment: &self.attachment,
            stamp: self.stamp,
            boot_id: &self.boot_id,
            released: &[],
        }
    }
}

/// An address that an earlier launcher pod of a virtual machine had. See `quorate.v1.KeptAddress`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The address with the prefix length of its pool.
    pub cidr: String,
    /// Address space.
    pub space: String,
    /// Whether it was given for a migration.
    pub spare: bool,
    /// Whether it may be that of another virtual machine with the same cut name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unowned: bool,
}

/// One address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// The address with the prefix length of its pool.
    pub cidr: String,
    /// Address space.
    pub space: String,
    /// The pool that it comes from.
    pub pool: String,
    /// Its gateway; empty if it has none, and in records before 0.3.0.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub gateway: String,
}

impl Held {
    /// The address without prefix length.
    pub fn address(&self) -> &str {
        self.cidr.split_once('/').map_or(self.cidr.as_str(), |(address, _)| address)
    }
}

impl From<&v1::Address> for Held {
    fn from(address: &v1::Address) -> Held {
        Held {
            cidr: address.cidr.clone(),
            space: address.space.clone(),
            pool: address.pool.clone(),
            gateway: address.gateway.clone(),
        }
    }
}
