//! The records of the state, which a checkpoint stores and loads.
//!
//! Records are immutable and shared: `apply` replaces a record and also returns the new one in its
//! [`Changes`](crate::Changes). It can be written to disk without a lock on the state.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_proto::mac::Mac;

use crate::model::command::{HandoverSpec, PoolSpec, ReportedAddress, ReservationSpec};
use crate::model::types::{
    AddressKey, AttachmentKey, ClusterTime, Dns, Kept, Netns, NodeKey, Pod, PoolKey, Revision,
    Route, Stamp,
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
    /// The [`Enrolment`](crate::model::access::Enrolment) of a node.
    Enrolment(NodeKey),
    /// A [`Revocation`](crate::model::access::Revocation), by its subject.
    Revocation(String),
    /// The [`Registration`](crate::model::access::Registration) of a Kubernetes cluster, by its name.
    Registration(String),
    /// The [`Labels`](crate::model::placement::Labels) of a node.
    /// They are not in its [`Node`] record, for which a recovery would wait.
    Labels(NodeKey),
    /// The last address of an interval of vacated addresses, by its first one.
    Vacated(AddressKey),
    /// A [`Pool`] as it was before it was deleted or got another network. The name in this key is its network and its name.
    FormerPool(PoolKey),
    /// Those labels of a node that a controller has copied. An operator has set the others.
    CopiedLabels(NodeKey),
    /// A StatefulSet or VirtualMachine that the controller has seen, as [`workload_of`](quorate_proto::identity::workload_of) names
    /// it. Its content is the revision at which it was recorded, or one of its pods last got addresses.
    Workload(String),
    /// The [`Labels`](crate::model::placement::Labels) of a `CLUSTER/NAMESPACE` that pools ask for. One that it lacks has the value
    /// [`LACKING`](quorate_proto::LACKING).
    Namespace(String),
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
    /// When a pool or handover was last added or widened during a recovery. A report that began
    /// earlier may lack foreign addresses in it.
    pub widened: Option<Revision>,
    /// When the last finished recovery began. An allocation that has not changed since may have
    /// ended in the time that the cluster has lost.
    pub last_loss: Option<Revision>,
    /// During a recovery: how old the state was when it began. `None` if it began in a replayed log.
    pub basis: Option<Arc<Basis>>,
    /// The recovery has been given up for newer data, from which another cluster is formed. This one decides nothing more.
    pub is_closed: bool,
    /// The agents have checked their containers for the pools of this revision.
    pub pools_checked: Option<Revision>,
    /// When the controller has last got a copy of the settings in this incarnation. Revision and clock rise on old volumes too, but
    /// this does not: the controller shows its last copy first.
    pub settings_kept: Option<Revision>,
}

/// How old the data of a recovering cluster is. Only data that is newer is loaded in its place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Basis {
    /// It has the settings of this point; `None` if it began without any.
    pub settings: Option<Point>,
    /// The same for allocations.
    pub addresses: Option<Point>,
    /// Wall clock of its settings backup, if it is from one: for people only.
    pub settings_wall_ms: u64,
}

/// A point in the history of a cluster that was not recovering.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Point {
    /// Its incarnation.
    pub incarnation: String,
    /// Its revision.
    pub revision: Revision,
    /// Its cluster time; 0 if that is unknown.
    pub clock: ClusterTime,
    /// A settings backup was made at this point.
    pub is_settings_backup: bool,
    /// Its [`Cluster::settings_kept`].
    pub settings_kept: Option<Revision>,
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
    /// Created by the cluster: for an inline range, or as a subnet that no operator has declared.
    pub inline: bool,
    /// Wall clock of the last change, in milliseconds since 1970; 0 if unknown.
    pub changed_wall_ms: u64,
    /// The operator who made that change; empty if unknown.
    pub changed_by: String,
    /// Wall clock at which an agent last found that another plugin had given one of its addresses
    /// outside a handover; 0 if none has since the last handover. For people only.
    pub foreign_wall_ms: u64,
    /// The parts of it that ADDs have asked for.
    pub ranges: Vec<AskedRange>,
    /// Where the search for a free address or subnet begins while a node is unreported. Each range in the pool has its own.
    pub upper_halves: Vec<IpAddr>,
    /// Set if a report has created it in place of a pool that the cluster lacks: the name of that pool, or empty if it is unknown.
    pub stands_for: Option<String>,
    /// Its group keeps the old order, because the raise of its data would have changed that.
    pub keeps_old_order: bool,
    /// The first ADD since it has had these addresses and ranges. Until then, another plugin may have assigned them. A parent
    /// has this for its subnets.
    pub first_add: Option<Revision>,
}

/// The addresses of a pool from which one network takes, by the bounds and exclusions in its
/// configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AskedRange {
    /// Name of the CNI network.
    pub network: String,
    /// First and last address of each part, in order.
    pub parts: Vec<(IpAddr, IpAddr)>,
}

impl Pool {
    /// A pool that is not stored yet.
    pub(crate) fn of(spec: PoolSpec) -> Pool {
        let (created, updated) = Default::default();
        Pool {
            stands_for: None,
            keeps_old_order: false,
            first_add: None,
            spec,
            created,
            updated,
            inline: false,
            changed_wall_ms: 0,
            changed_by: String::new(),
            foreign_wall_ms: 0,
            ranges: Vec::new(),
            upper_halves: Vec::new(),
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
    /// All addresses that it owns: one for each slot, and those that it keeps for a guest.
    pub addresses: Vec<Assigned>,
    /// Where they come from.
    pub origin: Origin,
    /// Its pod has a numbered name, and got an address back that waited for that name.
    pub has_returned: bool,
    /// It comes from a ledger record whose sandbox no runtime has listed as running. Its DEL may have come long ago.
    pub is_only_in_ledger: bool,
    /// An unreported node may have used the addresses when they were assigned. The pod may never have started, so they do not
    /// count as its own.
    pub is_in_doubt: bool,
}

impl Allocation {
    /// Whether another plugin gave the addresses.
    pub fn is_foreign(&self) -> bool {
        self.origin != Origin::Given
    }

    /// The addresses on its interface, one for each slot.
    pub fn own(&self) -> impl Iterator<Item = &Assigned> {
        self.addresses.iter().filter(|held| held.kept.is_none())
    }

    /// The addresses that it keeps for the guest of its virtual machine.
    pub fn kept(&self) -> impl Iterator<Item = &Assigned> {
        self.addresses.iter().filter(|held| held.kept.is_some())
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
    /// Routers that only the plugin's configuration names. No other pod may get their addresses.
    pub routers: Vec<IpAddr>,
    /// Resolver settings of the pool; none for an inline range.
    pub dns: Dns,
    /// Set if the address is not on the interface, but an earlier launcher pod had it.
    pub kept: Option<Kept>,
}

impl Assigned {
    /// Whether it is this address.
    pub fn is(&self, space: &str, address: IpAddr) -> bool {
        self.pool.space == space && self.address.addr() == address
    }
}

/// A fence refuses every ADD of its attachment whose stamp is not newer than `stamp`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    /// Highest stamp of the DELs and aborts of the attachment.
    pub stamp: Stamp,
    /// Highest stamp that ended the attachment. Lower than `stamp` if an abort only undid an ADD,
    /// and the attachment kept what it had before.
    pub ended: Stamp,
    /// That end was an operator's release, so the container may still run.
    pub is_forced: bool,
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
    /// The recovery needs another report of the node, because the last one was not complete.
    pub waits: bool,
    /// Set if the node has an agent: the revision up to which that has checked its containers for
    /// the handovers.
    pub checked: Option<Revision>,
    /// Set if the last report had foreign addresses: the revision at which it began.
    pub opened: Option<Revision>,
    /// When an operator last skipped the node's report. Its next complete report or its retirement clears this.
    pub skipped: Option<Revision>,
    /// A machine was retired, and has not reported since.
    pub awaits_retired: bool,
    /// When a machine was last retired, a boot was followed by another, or an operator released an address. A report that
    /// began earlier is out of date.
    pub reports_from: Option<Revision>,
    /// It had addresses that this state lacks, because that comes from a settings backup. Its next complete report or its
    /// retirement clears this.
    pub had_addresses: bool,
    /// It was skipped by force, so no address is in doubt because of it.
    pub is_risk_accepted: bool,
    /// When an operator last accepted a retired machine during a recovery. What other nodes remember cannot undo that.
    pub accepted: Option<Revision>,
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
    /// Who gets it back.
    pub waiter: Waiter,
    /// How much depends on it.
    pub rank: Rank,
    /// Something may still use it: a device has answered a probe, the pod's node was not the one to release it, or the pod
    /// had it only in doubt. It then cools down for as long as one that waits, and so is assigned last.
    pub may_be_used: bool,
}

/// Who gets a cooling address back, apart from the attachment that had it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiter {
    /// No pod does.
    Nobody,
    /// Another sandbox of the pod with this uid.
    Pod(String),
    /// Any pod of this identity, as `CLUSTER/NAMESPACE/NAME`.
    Identity(String),
}

impl Waiter {
    /// Reads the [stored](Waiter::stored) form.
    pub fn from_stored(text: &str) -> Waiter {
        match text {
            "" => Waiter::Nobody,
            _ if Waiter::reads_as_identity(text) => Waiter::Identity(text.to_owned()),
            _ => Waiter::Pod(text.to_owned()),
        }
    }

    /// The one text that disk, digest and index have for all kinds.
    pub fn stored(&self) -> &str {
        match self {
            Waiter::Nobody => "",
            Waiter::Pod(text) | Waiter::Identity(text) => text,
        }
    }

    /// Whether a stored text is an identity. Kubernetes makes no uids with slashes.
    pub(crate) fn reads_as_identity(text: &str) -> bool {
        text.matches('/').nth(1).is_some()
    }
}

/// How likely it is that a pod returns for a cooling address. A full pool gives away only those of the lowest rank. Below cluster
/// version 5, it goes on with the next rank.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// No pod is known to need it. It waits for no pod, or for a numbered name that has never returned, as that
    /// of a batch job. Or it was spare.
    #[default]
    Unproven = 0,
    /// It waits for a numbered name that has returned before.
    Returned = 1,
    /// It waits for a virtual machine or a configured identity.
    Named = 2,
    /// It waits for the pod of a [workload](Key::Workload), for as long as that exists.
    Workload = 3,
}

impl Rank {
    /// All ranks, the lowest first.
    pub const ALL: [Rank; 4] = [Rank::Unproven, Rank::Returned, Rank::Named, Rank::Workload];

    /// How long an address of this rank cools down, if others do so for that many milliseconds.
    pub(crate) fn lasts_ms(self, usual_ms: u64) -> u64 {
        if self == Rank::Workload && usual_ms > 0 { u64::MAX } else { usual_ms }
    }
}

/// A reservation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reservation {
    /// Its definition.
    pub spec: ReservationSpec,
    /// Revision that created it.
    pub revision: Revision,
    /// The unreported node for which a recovery has made it.
    pub kept_for: Option<NodeKey>,
    /// The device that uses its address, if a probe has made it.
    pub responder: Option<Responder>,
}

impl Reservation {
    /// One that an operator makes.
    pub(crate) fn of(spec: ReservationSpec, revision: Revision) -> Reservation {
        Reservation { spec, revision, kept_for: None, responder: None }
    }
}

/// A device that has answered a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Responder {
    /// Its MAC address.
    pub mac: Mac,
    /// The node that has probed.
    pub found_by: NodeKey,
    /// Wall clock at that time, in milliseconds since 1970: for people only.
    pub wall_ms: u64,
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

/// Whether an assigned address is the reported one.
pub(crate) fn is_same_address(held: &Assigned, reported: &ReportedAddress) -> bool {
    held.is(&reported.space, reported.address.addr())
}
