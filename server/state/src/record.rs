//! The records of the state, which a checkpoint stores and loads.
//!
//! Records are immutable and shared: `apply` replaces a record and also returns the new one in its
//! [`Changes`](crate::Changes). It can be written to disk without a lock on the state.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;

use crate::command::{HandoverSpec, PoolSpec, ReservationSpec};
use crate::packed::Packed;
use crate::types::{
    AddressKey, AttachmentKey, ClusterTime, Dns, Netns, NodeKey, Pod, PoolKey, Revision, Route,
    Stamp,
};

/// The key of a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// The one [`Cluster`] record.
    Cluster,
    /// A [`Pool`].
    Pool(PoolKey),
    /// The last address that a sequential pool has handed out.
    Cursor(PoolKey),
    /// An [`Allocation`].
    Allocation(AttachmentKey),
    /// A [`Fence`].
    Fence(AttachmentKey),
    /// A [`Node`].
    Node(NodeKey),
    /// A [`Cooling`] address.
    Cooling(AddressKey),
    /// A [`Reservation`], by its first address.
    Reservation(AddressKey),
    /// A [`Handover`], by its first address.
    Handover(AddressKey),
}

/// The content of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Content of [`Key::Cluster`].
    Cluster(Cluster),
    /// Content of [`Key::Pool`].
    Pool(Arc<Pool>),
    /// Content of [`Key::Cursor`].
    Cursor(IpAddr),
    /// Content of [`Key::Allocation`]: an [`Allocation`].
    Allocation(Packed),
    /// Content of [`Key::Fence`].
    Fence(Fence),
    /// Content of [`Key::Node`].
    Node(Node),
    /// Content of [`Key::Cooling`].
    Cooling(Arc<Cooling>),
    /// Content of [`Key::Reservation`].
    Reservation(Arc<Reservation>),
    /// Content of [`Key::Handover`].
    Handover(Arc<Handover>),
}

/// Facts about the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// Id of the cluster; empty until it is initialized.
    pub cluster_id: String,
    /// Id of the last initialization or restore; empty until the cluster is initialized.
    pub incarnation: String,
    /// The cluster clock.
    pub clock: ClusterTime,
    /// Revision of the last command that was applied.
    pub revision: Revision,
    /// The cluster's version, which all members support (docs/develop/replication.md#versions); 0
    /// until the cluster is initialized.
    pub version: u32,
    /// When the recovery began, if the cluster is recovering (docs/develop/semantics.md#recovery).
    /// Nodes may have addresses that it does not know, so it assigns no new ones.
    pub recovering: Option<Revision>,
}

/// A pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pool {
    /// Its definition.
    pub spec: PoolSpec,
    /// Revision that created the pool.
    pub created: Revision,
    /// Revision of the last change.
    pub updated: Revision,
    /// Created by the first use of an inline range.
    pub inline: bool,
    /// Wall clock of the last change, in milliseconds since 1970; 0 below cluster version 2.
    pub changed_wall_ms: u64,
    /// The operator who made that change; empty if unknown.
    pub changed_by: String,
}

impl Pool {
    /// A pool that is not stored yet.
    pub(crate) fn of(spec: PoolSpec) -> Pool {
        let (created, updated) = Default::default();
        Pool {
            spec,
            created,
            updated,
            inline: false,
            changed_wall_ms: 0,
            changed_by: String::new(),
        }
    }
}

/// The addresses of an attachment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allocation {
    /// The owner.
    pub attachment: AttachmentKey,
    /// Its pod.
    pub pod: Pod,
    /// Its network namespace.
    pub netns: Netns,
    /// Kernel boot id of the node at the time of the ADD.
    pub boot_id: String,
    /// Machine id of the node.
    pub machine_id: String,
    /// Stamp of the ADD that created the allocation.
    pub made: Stamp,
    /// Largest stamp of the ADDs that created or repeated it.
    pub latest: Stamp,
    /// Revision of the last change.
    pub revision: Revision,
    /// Wall clock at the time of creation, in milliseconds since 1970: for people only.
    pub made_wall_ms: u64,
    /// One address for each slot.
    pub addresses: Vec<Assigned>,
    /// Where they come from.
    pub origin: Origin,
}

impl Allocation {
    /// Whether another plugin gave the addresses.
    pub fn is_foreign(&self) -> bool {
        self.origin != Origin::Given
    }
}

/// Where the addresses of an allocation come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// This cluster gave them.
    #[default]
    Given,
    /// Another plugin gave them. Machine, boot, network namespace and stamps are empty.
    Imported,
    /// Another plugin gave them, and the node has completed the allocation.
    Confirmed,
}

/// One address of an allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assigned {
    /// The address, with the prefix length of its pool.
    pub address: IpNet,
    /// The gateway of the pool or inline range, if it has one.
    pub gateway: Option<IpAddr>,
    /// The pool that gave the address.
    pub pool: PoolKey,
    /// Routes of the pool; none for an inline range.
    pub routes: Vec<Route>,
    /// Resolver settings of the pool; none for an inline range.
    pub dns: Dns,
}

/// A fence refuses every ADD of its attachment whose stamp is not newer than `stamp`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    /// Highest stamp of the DELs and aborts of the attachment.
    pub stamp: Stamp,
    /// Highest stamp that ended the attachment. Lower than `stamp` if an abort only undid an ADD,
    /// and the attachment kept what it had before.
    pub ended: Stamp,
    /// When the fence is merged into the node's floor.
    pub until: ClusterTime,
}

impl Fence {
    /// Whether the attachment has ended. False if an abort only undid an ADD.
    pub(crate) fn is_end(&self) -> bool {
        self.ended != Stamp::default()
    }
}

/// The record of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// The highest epoch seen.
    pub epoch: u64,
    /// Kernel boot id of the last seen boot; empty if the node never sent one.
    pub boot_id: String,
    /// The first epoch of that boot. All stamps of the boot count under it, so that they are
    /// compared by boot time alone.
    pub boot_epoch: u64,
    /// Every ADD of the node with this stamp or a lower one is refused. Replaces expired fences.
    pub floor: Stamp,
    /// The highest epoch that ended when an operator retired the node; 0 if it never was retired.
    /// Stamps of these epochs are out of date, even if they are of the last seen boot.
    pub retired: u64,
    /// Retired machines of the node, the latest last. They get no addresses until an operator
    /// accepts them.
    pub dead_machines: Vec<String>,
    /// Revision of the node's last complete report, or of an operator's decision that replaced it.
    /// It counts only in the recovery in which it was made.
    pub reported: Revision,
    /// The node reported an address that may belong to another node, which has not reported yet.
    pub waits: bool,
}

/// A released address that is cooling down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cooling {
    /// When it was released.
    pub released: ClusterTime,
    /// When it is free again. Recomputed if a pool that contains the address changes.
    pub until: ClusterTime,
    /// The attachment that had it.
    pub attachment: AttachmentKey,
    /// Uid of the attachment's pod, which may be empty; or the identity for which the address
    /// [waits](crate::State::waits_for).
    pub pod_uid: String,
}

/// A reservation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reservation {
    /// Its definition.
    pub spec: ReservationSpec,
    /// Revision that created it.
    pub revision: Revision,
}

/// A handover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    /// Its definition.
    pub spec: HandoverSpec,
    /// Revision of the last change.
    pub revision: Revision,
    /// Time of the last change.
    pub changed: ClusterTime,
}
