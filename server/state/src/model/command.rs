//! Commands: the entries of the log that change the state.
//!
//! The server has validated a command before it proposes it: strings are within their limits, CIDRs
//! have no host bits. Whether the command fits the current state is decided by `apply`.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::mac::Mac;

use crate::model::access::AccessCommand;
use crate::model::placement::{Labels, Placement};
use crate::model::types::{
    AddressKey, AttachmentKey, ClusterTime, Dns, Kept, Netns, NodeKey, Order, Pod, PoolKey,
    Revision, Route, Stamp,
};

/// Cool-down of a pool that was created by an inline range, in milliseconds of cluster time.
pub const INLINE_COOL_DOWN_MS: u64 = 30_000;

/// One request in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Assign addresses to an attachment.
    Allocate(Box<Allocate>),
    /// End an attachment.
    Release(Release),
    /// Undo an ADD whose outcome the caller does not know.
    Abort(Release),
    /// Release attachments of a node whose containers no longer exist.
    Collect(Collect),
    /// Create a pool. Succeeds if an equal one exists.
    CreatePool(PoolSpec),
    /// Change the settings of a pool.
    UpdatePool {
        /// The new definition.
        pool: DeclaredPool,
        /// If given, refuse the command unless the pool is still at this revision.
        if_revision: Option<Revision>,
    },
    /// Delete a pool, with its subnets if it is a parent. Refused while its addresses are in use.
    DeletePool(PoolKey),
    /// Create, change and delete pools and reservations: all of them or none.
    Declare(Declaration),
    /// An operator confirms that an attachment no longer uses its addresses.
    ReleaseAddress {
        /// One of the addresses.
        place: AddressKey,
        /// The attachment.
        attachment: AttachmentKey,
        /// Refuse the command unless the allocation is still at this revision.
        if_revision: Revision,
    },
    /// Begin, change or end a handover.
    SetHandover {
        /// Its complete definition.
        spec: HandoverSpec,
        /// Revision of the stored handover; `None` if there must be none.
        if_revision: Option<Revision>,
        /// Delete it, which opens its whole range.
        end: bool,
        /// If given, refuse the command until these nodes have checked their containers.
        checked_by: Option<CheckedBy>,
    },
    /// A node has an agent, which has checked its containers for the handovers up to a revision.
    AgentChecked {
        /// The node.
        node: NodeKey,
        /// The revision; the lowest one if it has checked none.
        revision: Revision,
    },
    /// The agents have checked their containers for the pools of this revision.
    PoolsChecked(Revision),
    /// Record addresses that another plugin has given.
    Import(Vec<Foreign>),
    /// A node completes its imported allocations.
    ConfirmImports(Confirm),
    /// Change who may call.
    Access(Box<AccessCommand>),
    /// Change nothing. Gives a revision to an entry of the log of changes.
    Note,
    /// Reserve a range for one pod, or for nobody.
    CreateReservation(ReservationSpec),
    /// An operator or a controller says that a node, or one machine of that name, is dead.
    RetireNode {
        /// The node.
        node: NodeKey,
        /// Release only the allocations of this machine; `None` releases all of the node's.
        machine_id: Option<String>,
        /// Set if no operator has asked for it: the revision at which the leader found the node
        /// silent. The command is then refused in a recovery, and if it would end a newer allocation.
        silent_at: Option<Revision>,
    },
    /// A controller says that Kubernetes no longer has a node, so that its empty subnets come back. Frees no address.
    ReleaseSubnets(NodeKey),
    /// An operator confirms that this machine is now the node, and that the containers of its other
    /// machines no longer exist.
    AcceptNode {
        /// The node.
        node: NodeKey,
        /// Id of the node's present machine.
        machine_id: String,
    },
    /// Change the labels of a node.
    LabelNode {
        /// The node. It need not have called.
        node: NodeKey,
        /// `None` forgets them: they are then unknown, as those of a new node.
        change: Option<LabelChange>,
    },
    /// Delete a reservation.
    DeleteReservation {
        /// Address space.
        space: String,
        /// First address.
        first: IpAddr,
        /// Last address.
        last: IpAddr,
    },
    /// The addresses in a node's ledger.
    Report(NodeReport),
    /// Start a recovery under a new incarnation: a node has an allocation that the cluster has
    /// lost.
    BeginRecovery {
        /// The incarnation that lost it. If the cluster has another one by now, the command does
        /// nothing.
        of: String,
        /// The new incarnation.
        incarnation: String,
    },
    /// Give up the recovery of this incarnation, so that a cluster with newer data can take its place.
    CloseRecovery(String),
    /// An operator lets the recovery go on without a node's report.
    SkipNode(NodeKey),
    /// The same, also after the recovery, and the operator accepts that pods get addresses which the node may use.
    SkipNodeByForce(NodeKey),
    /// The controller does the same, and keeps back the addresses that the node's pods show in Kubernetes.
    SkipSilentNode {
        /// The incarnation that recovers.
        incarnation: String,
        /// The node.
        node: NodeKey,
        /// The addresses. Pods do not show their address space.
        addresses: Vec<IpAddr>,
    },
    /// An operator confirms that the list of nodes is complete. If all of them have reported, the
    /// recovery ends and new addresses are assigned again.
    FinishRecovery {
        /// All nodes.
        nodes: Vec<NodeKey>,
    },
    /// Raise the cluster's version: all members support it, and its features may be used
    /// (docs/develop/replication.md#versions).
    RaiseVersion(u32),
    /// Initialize the cluster. The first command of every cluster.
    Initialize {
        /// Id of the cluster.
        cluster_id: String,
        /// Id of this initialization. A restore draws a new one.
        incarnation: String,
        /// The version that all members support.
        version: u32,
        /// Nodes may already have addresses and must report them first.
        recovering: bool,
    },
}

impl From<AccessCommand> for Command {
    fn from(command: AccessCommand) -> Command {
        Command::Access(Box::new(command))
    }
}

/// A change of a node's labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelChange {
    /// Labels to add, or to give another value.
    pub set: Labels,
    /// Keys of labels to remove.
    pub remove: Vec<String>,
    /// Remove all labels that are not in `set`.
    pub replaces: bool,
}

/// A request for one address from each slot. It gets all of them or none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allocate {
    /// The new owner.
    pub attachment: AttachmentKey,
    /// When the plugin was invoked.
    pub stamp: Stamp,
    /// Address space of the slots that have none of their own.
    pub space: String,
    /// The slots.
    pub slots: Vec<Slot>,
    /// Requested addresses. Each one is assigned to the first slot whose pools contain it.
    pub requested: Vec<IpAddr>,
    /// Its pod.
    pub pod: Pod,
    /// Its network namespace.
    pub netns: Netns,
    /// Kernel boot id of the node.
    pub boot_id: String,
    /// Machine id of the node.
    pub machine_id: String,
    /// Container id of the only sandbox that this ADD may replace; `None` for any older one.
    pub replaces: Option<String>,
    /// A launcher pod gets the addresses of another launcher pod of its virtual machine.
    pub live_migration: bool,
    /// Routers that the plugin's configuration names outside its ranges.
    pub routers: Vec<IpAddr>,
    /// The first address of a network without a gateway is a router too: the node's bridge has it.
    pub bridge_is_gateway: bool,
}

impl Allocate {
    /// The address space of a slot.
    pub fn space_of<'a>(&'a self, slot: &'a Slot) -> &'a str {
        slot.space.as_deref().unwrap_or(&self.space)
    }
}

/// A list of pools. The first one with a free address is used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    /// Address space of the pools, if it differs from that of the request.
    pub space: Option<String>,
    /// The pools, in order of preference.
    pub choices: Vec<PoolChoice>,
}

/// A pool that an address may come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolChoice {
    /// Name of an existing pool or group in the slot's space.
    Named(String),
    /// A range in the plugin's configuration. It uses the stored pool with the same network, which
    /// is created on first use. The range's bounds, exclusions and gateway apply to this request
    /// only.
    Inline(InlineRange),
}

/// A range written into a plugin's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlineRange {
    /// The network.
    pub cidr: IpNet,
    /// First address, if not the first usable one.
    pub first: Option<IpAddr>,
    /// Last address, if not the last usable one.
    pub last: Option<IpAddr>,
    /// Addresses that this request does not get.
    pub exclude: Vec<IpNet>,
    /// Gateway of the container. This request does not get it.
    pub gateway: Option<IpAddr>,
    /// Use the all-zeros and all-ones addresses too.
    pub whole_prefix: bool,
    /// Ignore bounds that are outside the usable range or in the wrong order, as whereabouts does.
    pub lenient: bool,
}

impl InlineRange {
    /// All usable addresses of a network.
    pub fn of(cidr: IpNet) -> InlineRange {
        InlineRange {
            cidr,
            first: None,
            last: None,
            exclude: Vec::new(),
            gateway: None,
            whole_prefix: false,
            lenient: false,
        }
    }
}

/// A DEL or an abort.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Release {
    /// The attachment that ends.
    pub attachment: AttachmentKey,
    /// When the plugin was invoked. An abort has the stamp of its ADD.
    pub stamp: Stamp,
    /// Delivered from the spool: the stamp may be of an earlier boot.
    pub spooled: bool,
    /// Kernel boot id of the node when the stamp was taken; empty if unknown.
    pub boot_id: String,
    /// Addresses that the runtime has for the attachment (DEL only). If the attachment is unknown,
    /// they identify the network under which its interface is stored.
    pub previous: Vec<IpAddr>,
    /// The addresses of the ADD that another device uses (abort only).
    pub answers: Vec<ProbeAnswer>,
    /// The node knew that no other device had the addresses when the pod got them (DEL only).
    pub was_alone: bool,
}

/// A device has answered the plugin's probe for an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeAnswer {
    /// Address space.
    pub space: String,
    /// The address.
    pub address: IpAddr,
    /// The device.
    pub mac: Mac,
    /// The address was [new](crate::outcome::AddressSource::New) to the pod.
    pub is_new: bool,
    /// The first address of the range that the ADD has asked for, if that has one.
    pub first: Option<IpAddr>,
    /// Its last address, likewise.
    pub last: Option<IpAddr>,
}

/// A node releases attachments whose containers no longer exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Collect {
    /// The node.
    pub node: NodeKey,
    /// Taken before the node first listed its containers.
    pub stamp: Stamp,
    /// Kernel boot id of the node; empty if unknown.
    pub boot_id: String,
    /// Machine id of the caller. Allocations of other machines are not released.
    pub machine_id: String,
    /// The attachments. Each is released only if it is still at the given revision.
    pub victims: Vec<(AttachmentKey, Revision)>,
}

/// The addresses in a node's ledger, or a part of them: a large ledger is sent in several parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The node.
    pub node: NodeKey,
    /// Machine id of the node.
    pub machine_id: String,
    /// The ledger records in this part.
    pub records: Vec<ReportedAttachment>,
    /// This is the last part.
    pub last: bool,
    /// A record in an earlier part could not be decided before another node has reported.
    pub waits: bool,
    /// The report may lack running pods, for example because a ledger record is damaged.
    pub unclear: bool,
    /// The incarnation that received the first part; empty in the first part.
    pub begun: String,
    /// Running containers with addresses of another plugin that the ledger lacks.
    pub foreign: Vec<ReportedAttachment>,
    /// The revision at which the report began, if the agent says so.
    pub began: Option<Revision>,
    /// If any part has `foreign`: the revision at which the report began.
    pub opened: Option<Revision>,
    /// What the node knows about other machines.
    pub retirements: Retirements,
}

/// The machines that were retired last in a Kubernetes cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retirements {
    /// They were retired at this revision.
    pub revision: Revision,
    /// The name of each one's node, and its id.
    pub machines: Vec<(String, String)>,
}

/// An attachment that a node reports, with its addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportedAttachment {
    /// The attachment.
    pub attachment: AttachmentKey,
    /// Stamp of the ADD that got its addresses.
    pub stamp: Stamp,
    /// Kernel boot id of the node at that time.
    pub boot_id: String,
    /// Its pod.
    pub pod: Pod,
    /// Its network namespace.
    pub netns: Netns,
    /// The container is known to be gone.
    pub gone: bool,
    /// The container runtime lists its sandbox as running.
    pub running: bool,
    /// Another plugin gave the addresses.
    pub imported: bool,
    /// Its addresses.
    pub addresses: Vec<ReportedAddress>,
    /// The addresses that it keeps for a guest.
    pub kept: Vec<(ReportedAddress, Kept)>,
    /// Its gateways and next hops.
    pub routers: Vec<IpAddr>,
    /// The gateway of each address, as far as it is known.
    pub gateways: Vec<Option<IpAddr>>,
    /// The name of the pool of each address, as far as it is known.
    pub pools: Vec<String>,
}

/// An address that a node reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedAddress {
    /// Address space.
    pub space: String,
    /// The address, with the prefix length of its network.
    pub address: IpNet,
}

/// The definition of a handover: a range from which another plugin may still give addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandoverSpec {
    /// Address space.
    pub space: String,
    /// The range.
    pub cidr: IpNet,
    /// The networks inside it from which this cluster may give addresses.
    pub part: Vec<IpNet>,
    /// An import is incomplete, so `part` gives nothing either.
    pub importing: bool,
    /// Notes of the tool that leads the handover.
    pub progress: String,
    /// The range was given back to the other plugin, and is no longer served.
    pub returned: bool,
}

/// The nodes of a Kubernetes cluster, which must have checked their containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckedBy {
    /// Name of the Kubernetes cluster.
    pub cluster: String,
    /// The lowest revision of a check that counts.
    pub since: Revision,
    /// Names of nodes that need not have checked.
    pub skipped: BTreeSet<String>,
}

impl HandoverSpec {
    /// The key of its record.
    pub(crate) fn key(&self) -> AddressKey {
        AddressKey { space: self.space.clone(), address: self.cidr.network() }
    }
}

/// An interface that has addresses from another plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Foreign {
    /// The attachment. In an import, all but its node may be guessed.
    pub attachment: AttachmentKey,
    /// Its pod.
    pub pod: Pod,
    /// Its network namespace. An import ignores it.
    pub netns: Netns,
    /// Its addresses.
    pub addresses: Vec<ReportedAddress>,
    /// Its gateways and next hops.
    pub routers: Vec<IpAddr>,
}

/// What a node knows about its containers that have addresses from another plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Confirm {
    /// The node of all attachments.
    pub node: NodeKey,
    /// When the node looked at its containers.
    pub stamp: Stamp,
    /// Kernel boot id of the node.
    pub boot_id: String,
    /// Machine id of the node.
    pub machine_id: String,
    /// One for each interface.
    pub confirmations: Vec<Confirmation>,
}

/// One interface in a [`Confirm`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Confirmation {
    /// The allocations that stood for it. Nothing happens unless all are at these revisions.
    pub replaces: Vec<(AttachmentKey, Revision)>,
    /// The interface as it really is.
    pub foreign: Foreign,
}

/// The definition of a pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolSpec {
    /// Space and name.
    pub key: PoolKey,
    /// The network. It can be widened, or [moved](DeclaredPool::moved_from).
    pub cidr: IpNet,
    /// First address, if not the first usable one.
    pub first: Option<IpAddr>,
    /// Last address, if not the last usable one.
    pub last: Option<IpAddr>,
    /// Addresses that this pool does not hand out.
    pub exclude: Vec<IpNet>,
    /// Gateway of the containers. Neither the gateway nor the next hops of `routes` are handed out,
    /// by any pool of the space, unless `allocate_gateway` is set.
    pub gateway: Option<IpAddr>,
    /// Pods may get the gateway and the next hops.
    pub allocate_gateway: bool,
    /// Use the all-zeros and all-ones addresses too.
    pub whole_prefix: bool,
    /// Routes of the containers.
    pub routes: Vec<Route>,
    /// Resolver settings of the containers.
    pub dns: Dns,
    /// Which free address is taken first.
    pub order: Order,
    /// Cool-down of a released address, in milliseconds of cluster time.
    pub cool_down_ms: u64,
    /// The pool gives no new addresses.
    pub disabled: bool,
    /// Which pods it is for.
    pub placement: Placement,
}

impl PoolSpec {
    /// A pool of all usable addresses of a network, with the settings of an inline range.
    pub fn of(key: PoolKey, cidr: IpNet) -> PoolSpec {
        PoolSpec {
            key,
            cidr,
            first: None,
            last: None,
            exclude: Vec::new(),
            gateway: None,
            allocate_gateway: false,
            whole_prefix: false,
            routes: Vec::new(),
            dns: Dns::default(),
            order: Order::Lowest,
            cool_down_ms: INLINE_COOL_DOWN_MS,
            disabled: false,
            placement: Placement::default(),
        }
    }
}

/// The definition of a reservation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservationSpec {
    /// Address space.
    pub space: String,
    /// First address.
    pub first: IpAddr,
    /// Last address.
    pub last: IpAddr,
    /// `[CLUSTER/]NAMESPACE/NAME` of the pod that may get the addresses; `None` if no pod may.
    pub identity: Option<String>,
    /// For people.
    pub note: String,
}

impl fmt::Display for ReservationSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reservation {}:{}", self.space, self.first)?;
        if self.first == self.last { Ok(()) } else { write!(f, "-{}", self.last) }
    }
}

/// Pools and reservations as they should be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    /// The pools.
    pub pools: Vec<DeclaredPool>,
    /// The reservations.
    pub reservations: Vec<ReservationSpec>,
    /// Delete all others, unless they have addresses.
    pub prune: bool,
    /// If given, refuse the command unless its plan has this [id](crate::model::plan::Plan::id).
    pub if_diff: Option<u64>,
}

/// A pool in an update or a [`Declaration`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclaredPool {
    /// Its complete definition.
    pub spec: PoolSpec,
    /// Ignore `spec.disabled`: the request did not set it.
    pub keeps_disabled: bool,
    /// Ignore `spec.placement`: the request did not set it.
    pub keeps_placement: bool,
    /// The same for the selector, the priority and the former name in `spec.placement`, which a request sets apart.
    pub keeps_selection: bool,
    /// If the stored pool has this network, it moves to that of `spec`.
    pub moved_from: Option<IpNet>,
}

impl From<PoolSpec> for DeclaredPool {
    /// A definition that sets everything.
    fn from(spec: PoolSpec) -> DeclaredPool {
        DeclaredPool {
            spec,
            keeps_disabled: false,
            keeps_placement: false,
            keeps_selection: false,
            moved_from: None,
        }
    }
}

/// Position and time of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct At {
    /// Position in the log.
    pub revision: Revision,
    /// Cluster time by the leader's clock. The state's clock never goes back: it takes the larger
    /// of this and its own.
    pub clock: ClusterTime,
    /// Wall clock of the leader, in milliseconds since 1970: for people only.
    pub wall_ms: u64,
}
