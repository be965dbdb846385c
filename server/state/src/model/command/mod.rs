//! Commands: the entries of the log that change the state.
//!
//! The server has validated a command before it proposes it: strings are within their limits, CIDRs
//! have no host bits. Whether the command fits the current state is decided by `apply`.
//!
//! The larger arguments are in `attachment` (ADD, DEL and collection), `report`, `handover` and `declaration`.

mod attachment;
mod declaration;
mod handover;
mod report;

use std::collections::BTreeMap;
use std::net::IpAddr;

pub use self::attachment::{
    Allocate, Collect, InlineRange, PoolChoice, ProbeAnswer, Release, Slot,
};
pub use self::declaration::{
    Declaration, DeclaredPool, INLINE_COOL_DOWN_MS, PoolSpec, ReservationSpec,
};
pub use self::handover::{CheckedBy, Confirm, Confirmation, Foreign, HandoverSpec};
pub use self::report::{NodeReport, ReportedAddress, ReportedAttachment, Retirements};
use crate::model::access::AccessCommand;
use crate::model::placement::Labels;
use crate::model::types::{
    AddressKey, AttachmentKey, ClusterTime, NodeKey, Pod, PoolKey, Revision,
};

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
    /// An operator ends the wait of a released address, so that other pods can get it.
    EndWait {
        /// The address.
        place: AddressKey,
        /// Refuse the command unless it waits for this `CLUSTER/NAMESPACE/NAME`.
        identity: String,
    },
    /// A controller says which [workloads](crate::record::Key::Workload) exist.
    SetWorkloads {
        /// The addresses of their pods wait without an end.
        existing: Vec<String>,
        /// No address waits for these any longer.
        deleted: Vec<String>,
        /// One of those stays if its pod has got an address after this revision.
        deleted_at: Revision,
    },
    /// A controller replaces the [labels of namespaces](crate::record::Key::Namespace). Those without labels are forgotten.
    SetNamespaces(Vec<(String, Labels)>),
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
    /// The controller has got a copy of the settings.
    SettingsKept,
    /// Record addresses that another plugin has given.
    Import(Vec<Foreign>),
    /// A node completes its imported allocations.
    ConfirmImports(Confirm),
    /// Change who may call.
    Access(Box<AccessCommand>),
    /// Change nothing. Gives a revision to an entry of the log of changes.
    Note,
    /// Reserve a range for one pod, or keep it from all pods.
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
    /// A controller says that a node is switched off, so that its pods have ended. It may return.
    ReleaseNode {
        /// The node.
        node: NodeKey,
        /// The revision at which the leader found the node silent. The command is refused if it would end a newer allocation.
        silent_at: Revision,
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
        /// The pod and the name of its interface, for the addresses whose pods are expected to return.
        owners: BTreeMap<IpAddr, (Pod, String)>,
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
    /// `set` is what a controller has found in Kubernetes. The labels that it has copied earlier are removed, and those of an
    /// operator stay.
    pub is_copy: bool,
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
