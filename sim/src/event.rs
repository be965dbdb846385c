//! The events of a run, from which the judge decides whether it was correct.
//!
//! Nodes, operators, replicas and faults record what they do; the judge sees nothing else. These types are
//! independent of `server/state`, so that a mistake there cannot hide itself here.

mod calls;

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;

pub use calls::{Action, Answer, HandoverStep, Limit, LimitedPool, Pool, Revision, Stamp};

/// Nanoseconds since the run began, by the simulation's own clock, which no fault changes.
pub type Moment = u64;

/// Number of a call, from its beginning to its end.
pub type CallId = u64;

/// An event and its time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Event {
    /// When it happened.
    pub at: Moment,
    /// What happened.
    pub kind: RunEvent,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RunEvent {
    /// The plugin, an agent or an operator begins a call.
    CallBegan {
        /// Number of the call.
        call: CallId,
        /// Node of the caller, or `operator`.
        by: String,
        /// What the caller asks for.
        action: Action,
        /// Its deadline in nanoseconds, by the simulation's clock (G10).
        within: Moment,
    },
    /// A call ends.
    CallEnded {
        /// Number of the call.
        call: CallId,
        /// What the caller learns.
        answer: Answer,
    },
    /// The interface that has just been set up is on a bridge, which has the first address of its network.
    PodOnBridge {
        /// The interface.
        attachment: Attachment,
        /// Its address, with the prefix length.
        address: IpNet,
        /// When the pod's first ADD began. A later sandbox may inherit the address that this ADD got.
        began: Moment,
    },
    /// The cluster has assigned this address to a pod on such a bridge. The plugin may still refuse it.
    AssignedOnBridge(IpNet),
    /// A container's interface is set up. It uses these addresses until `InterfaceDown`.
    InterfaceUp {
        /// Owner of the addresses.
        attachment: Attachment,
        /// Addresses in use.
        addresses: BTreeSet<IpAddr>,
    },
    /// A container's interface is removed, and no longer uses its addresses.
    InterfaceDown {
        /// Owner of the addresses.
        attachment: Attachment,
    },
    /// A running pod has repeated its ADD after its node was renamed. The calls do not show that: they have two attachments.
    RepeatedAfterRename {
        /// Its interface, under the node's earlier name.
        attachment: Attachment,
        /// What the plugin has printed.
        addresses: BTreeSet<IpAddr>,
    },
    /// Such an ADD has failed with `NODE_RENAMED` again, although it has waited for a report, as the error advises.
    RefusedAfterReport {
        /// The interface, under the node's earlier name.
        attachment: Attachment,
        /// When it was first refused.
        since: Moment,
    },
    /// The answer to the ADD of a launcher pod names addresses that it keeps for its guest.
    LauncherKeeps {
        /// Its interface.
        attachment: Attachment,
        /// The addresses, which are on no interface of this pod.
        addresses: BTreeSet<IpAddr>,
    },
    /// A container's interface is set up with an address from whereabouts. It uses that until `InterfaceDown`.
    ForeignUp {
        /// The interface.
        attachment: Attachment,
        /// Its address.
        address: IpAddr,
        /// The lasting name of its pod.
        identity: Option<Identity>,
    },
    /// ADDs can name these addresses without a `CreatePool`: the range of whereabouts, or a pool or range with racks.
    RangeDefined(Pool),
    /// Somebody else than `quoratectl` changes which plugin gives the addresses of that range.
    DefinitionChanged,
    /// An agent ends a round in which it looked for addresses from whereabouts, and every call was answered.
    RoundEnded {
        /// Its node.
        node: String,
        /// When the round began.
        began: Moment,
    },
    /// A node has reported an imported address of a running container. The incarnation that had confirmed it answers
    /// that the address has no owner, and begins no recovery.
    ImportIgnored {
        /// The container's interface.
        attachment: Attachment,
        /// When the report began.
        began: Moment,
    },
    /// A linearizable listing ends. It shows every address with an owner, also imported and kept ones.
    AddressesListed {
        /// When it began.
        began: Moment,
        /// The addresses.
        addresses: BTreeSet<IpAddr>,
        /// Those of them that a launcher pod owns.
        of_guests: BTreeSet<IpAddr>,
        /// Those that Quorate has given to another kind of pod.
        of_others: BTreeSet<IpAddr>,
    },
    /// A node has asked to renew its certificate, and has an answer.
    RenewalAnswered {
        /// Its name.
        node: String,
        /// It got a new one.
        is_granted: bool,
    },
    /// The cluster has revoked or retired a node, or has renewed its certificate for a copy of its disk.
    CertificateEnded {
        /// The node's name.
        node: String,
        /// When that was first asked for.
        began: Moment,
    },
    /// A recovery has ended, although its list of nodes lacked a registered Kubernetes cluster.
    ClusterOmitted,
    /// The operator has finished the recovery after the loss of all disks.
    RecoveryFinished,
    /// A machine that was retired has got its first answer to a report since then.
    RetirementHeard,
    /// The machine that has taken its name begins a report.
    SuccessorReports,
    /// A node that Kubernetes has deleted has got an answer that needed a majority.
    DeletedNodeHeard {
        /// Its name.
        node: String,
        /// When its call began.
        began: Moment,
    },
    /// A controller has retired such a node.
    DeletedNodeRetired {
        /// Its name.
        node: String,
        /// When the controller's call began.
        began: Moment,
    },
    /// A node boots, with a new boot id.
    NodeBooted {
        /// Its name.
        node: String,
    },
    /// A node loses its power, with everything that runs on it.
    NodeDied {
        /// Its name.
        node: String,
        /// It never comes back, and an operator retires it.
        for_good: bool,
    },
    /// The process of a replica starts or ends.
    Replica {
        /// Its name.
        name: String,
        /// What happened to it.
        change: ReplicaChange,
    },
    /// A fault begins, takes effect, or ends.
    Fault {
        /// Name of its [`crate::faults::FaultKind`].
        kind: &'static str,
        /// What happened to the fault.
        stage: FaultStage,
        /// For people: what it affects.
        detail: String,
    },
    /// Something happens that no judge needs to know, but that a campaign or a saved plan must reach.
    Step {
        /// Who does it, or the lasting name of the pod that it affects.
        name: String,
        /// What happens, for people and for coverage.
        step: &'static str,
    },
    /// The operator has the backup, or the copies of all volumes, from which the next cluster will start.
    StateSaved {
        /// When the operator began to make them.
        began: Moment,
    },
    /// All replicas have ended, and the next cluster will begin with a recovery.
    OutageBegan {
        /// The addresses that its backup has for other pods than launcher pods.
        of_others: BTreeSet<IpAddr>,
    },
    /// A pod starts, repeats its ADD or ends, in the address space of the node that runs on while it is skipped, or in the
    /// network that probes. A device there counts as a pod.
    PodUses {
        /// Its name, or that of its virtual machine.
        pod: String,
        /// Its address from now on.
        address: Option<String>,
    },
    /// A node or a workload has lost an address that it should have kept.
    LostAddress(LostAddress),
    /// In that address space, the plugin has refused an address because another pod of its node uses it.
    AssignedInUse {
        /// The pod to which the cluster has assigned it.
        pod: String,
    },
    /// Something follows from a probe.
    Probed(Probed),
    /// Something happens on the machines of the careless operator.
    Careless(Careless),
    /// A node has got an answer with an earlier revision than one that its call had named.
    AnsweredFromThePast {
        /// Its name.
        node: String,
    },
    /// All disks are lost or go back to old copies, and the cluster's data with them. Another cluster follows.
    AllDisksLost,
    /// What was seen after a loss of disks.
    AfterLoss(AfterLoss),
    /// Faults have ended. From here on, everything must recover.
    FaultsOver,
    /// Replicas and nodes have finished their work.
    Settled,
    /// When no container had an address, as many containers as there are addresses asked for one at the same time.
    Refilled {
        /// Number of containers.
        wanted: u64,
        /// Number of containers that got an address.
        given: u64,
    },
    /// The state of a replica, read from its memory.
    ReplicaHolds(ReplicaState),
    /// What the state of the leader says about the cluster, read from its memory.
    LeaderHolds(LeaderState),
}

/// What follows from a probe.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Probed {
    /// An abort has ended an allocation, because a device has answered for its address.
    Aborted {
        /// The address.
        address: IpAddr,
        /// The cluster has reserved it.
        is_kept_back: bool,
        /// When the abort began.
        began: Moment,
    },
    /// The address is still reserved, although the pod that has answered for it is reported.
    StillReserved(String),
}

/// What was seen after a loss of disks.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AfterLoss {
    /// In a run of losses, the cluster is whole again after one.
    Whole {
        /// A majority of the disks had stayed.
        had_majority: bool,
        /// It has another id now.
        is_replaced: bool,
        /// The pools that it lacks, although a disk or a backup had them.
        lost_pools: Vec<String>,
    },
    /// Two clusters have a leader with a majority at the same time.
    TwoClusters,
    /// The controller has got settings from disks that lack its last copy.
    OldSettingsKept,
    /// A node has pinned an earlier incarnation than it had before.
    PinnedOlderCluster {
        /// Its name.
        node: String,
    },
}

/// Who has lost an address that it should have kept.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LostAddress {
    /// This node has lost its addresses, although its agent was calling all the time.
    HeardNodeReleased(String),
    /// This pod has another address than its predecessor.
    OtherAddress(String),
    /// Another pod has got the address that waited for this one, although its workload exists.
    Taken(String),
}

/// What happens to the process of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReplicaChange {
    /// It serves.
    Started,
    /// A fault killed it, or cut its power.
    Killed,
    /// It stopped by itself, for this reason.
    Stopped(String),
    /// It refused to start, for this reason.
    RefusedToStart(String),
}

impl ReplicaChange {
    /// Does its reason advise the operator to wipe the disk?
    pub fn asks_to_wipe(&self) -> bool {
        match self {
            ReplicaChange::Started | ReplicaChange::Killed => false,
            ReplicaChange::Stopped(why) | ReplicaChange::RefusedToStart(why) => {
                why.to_lowercase().contains("wipe")
            }
        }
    }
}

impl fmt::Display for ReplicaChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplicaChange::Started => f.write_str("serves"),
            ReplicaChange::Killed => f.write_str("is killed"),
            ReplicaChange::Stopped(why) => write!(f, "stops: {why}"),
            ReplicaChange::RefusedToStart(why) => write!(f, "refuses to start: {why}"),
        }
    }
}

/// The stages of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FaultStage {
    /// It began.
    Began,
    /// It affected something. Only this counts for coverage.
    TookEffect,
    /// It ended.
    Ended,
}

/// The owner of addresses: one interface of one container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Attachment {
    /// Node name.
    pub node: String,
    /// CNI network.
    pub network: String,
    /// Container id.
    pub container: String,
    /// Interface name.
    pub ifname: String,
}

impl Attachment {
    /// How the uids of claims begin.
    pub const CLAIM: &str = "claim-";

    /// Whether the attachment belongs to a ResourceClaim.
    pub fn is_claim(&self) -> bool {
        self.container.starts_with(Attachment::CLAIM)
    }
}

/// A name that outlives pods.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Identity {
    /// A pod of a StatefulSet, or a service whose configuration names it.
    Service(String),
    /// A virtual machine, whose launcher pods share addresses.
    Vm(String),
}

/// The state of a replica at some log index.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReplicaState {
    /// Name of the replica.
    pub replica: String,
    /// Last log index that it applied.
    pub applied: u64,
    /// Digest of its whole state.
    pub digest: u128,
    /// Addresses that Quorate has given to interfaces, and their owners.
    pub rows: Vec<(IpAddr, Attachment)>,
}

/// What the state of the leader says about the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LeaderState {
    /// Last log index that it applied.
    pub applied: u64,
    /// The cluster's version.
    pub version: u32,
    /// The cluster waits for the reports of its nodes.
    pub is_recovering: bool,
    /// What it has for the range of whereabouts.
    pub range: RangeService,
}

/// Whether Quorate serves a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RangeService {
    /// It has neither a pool nor a handover for it.
    Unserved,
    /// It has one of them.
    Served,
    /// Its handover is marked as returned.
    Returned,
}

/// What the careless operator and the pods on its machines do. A machine is known by its number.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Careless {
    /// A pod has got its address.
    Starts {
        /// Its name.
        pod: String,
        /// Its machine.
        machine: usize,
        /// The address.
        address: IpAddr,
        /// When its ADD began.
        began: Moment,
    },
    /// The pod of this name ends.
    Ends(String),
    /// The operator sends a request that may free addresses of a machine.
    Frees(usize),
    /// That request can take effect no more.
    HasFreed(usize),
    /// A machine has reported.
    Reported {
        /// Its pods that ran before.
        pods: Vec<String>,
        /// When its agent started.
        began: Moment,
    },
    /// This command was accepted, and should have been refused.
    FreedUnderPods(&'static str),
}
