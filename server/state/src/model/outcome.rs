//! What `apply` returns: an outcome for the caller, and events for the log of changes.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use quorate_proto::limits::MAX_SLOTS;

use crate::model::access::AccessRefusal;
use crate::model::placement::{Labels, Misfit};
use crate::model::plan::Plan;
use crate::model::record::{Allocation, Handover, Pool, Reservation};
use crate::model::types::{AttachmentKey, NodeKey, Pod, PoolKey, Revision, Stamp};

/// An address with this many owners gets no further one from an import.
pub(crate) const MAX_OWNERS: usize = 64;

/// Most nodes that an error names.
const NAMED: usize = 5;

/// The answer to a command.
pub type Outcome = Result<Done, Refusal>;

/// What was done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// The attachment has these addresses.
    Allocated {
        /// The allocation as it is now.
        allocation: Arc<Allocation>,
        /// False if the attachment had these addresses already.
        fresh: bool,
        /// One for each address of its interface.
        sources: Vec<AddressSource>,
        /// What the state knows about other users of them.
        vacancy: Vacancy,
    },
    /// The release is committed. The attachment no longer has these addresses.
    Released(Vec<IpAddr>),
    /// These attachments were released.
    Collected(Vec<AttachmentKey>),
    /// These attachments of a dead node were released.
    Retired(Vec<AttachmentKey>),
    /// Number of allocations that were made by another machine and now belong to the node's present
    /// one.
    Accepted(u64),
    /// The pool as it is now.
    Pool(Arc<Pool>),
    /// The pool was deleted.
    PoolDeleted,
    /// These subnets were deleted.
    SubnetsReleased(Vec<PoolKey>),
    /// The labels of the node as they are now; `None` if they are unknown.
    Labelled(Option<Arc<Labels>>),
    /// The reservation as it is now.
    Reservation(Arc<Reservation>),
    /// The reservation was deleted.
    ReservationDeleted,
    /// This plan was carried out.
    Declared(Arc<Plan>),
    /// The handover as it is now; `None` if it has ended.
    Handover(Option<Arc<Handover>>),
    /// What an import did with each address.
    Imported(Vec<ImportResult>),
    /// The allocations that a node has completed.
    Confirmed(Vec<Allocation>),
    /// The node may have a certificate for its key.
    Enrolled {
        /// The serial to put into it.
        serial: u64,
    },
    /// An invitation, a revocation or a registration was written or deleted.
    AccessChanged,
    /// Nothing was to be done.
    Noted,
    /// The cluster is recovering: it assigns no new address until every node has reported those it
    /// holds.
    Recovering,
    /// The node's report was recorded.
    Reported {
        /// The node has to report again.
        waits: bool,
    },
    /// The recovery no longer waits for the node.
    Skipped,
    /// The recovery has ended: new addresses are assigned again.
    Recovered,
    /// The cluster's version after the command.
    Version(u32),
    /// The cluster is initialized.
    Initialized,
}

/// What the state knows about other users of the addresses that an ADD gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vacancy {
    /// Nothing else uses them, so the pod needs no probe.
    Vacated,
    /// No pod uses them, but another device may.
    Unknown,
    /// A pod of an unreported node may use one of them.
    InDoubt,
}

/// How a pod came by an address. It decides whether the plugin probes and announces the address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressSource {
    /// Any pod could have got it.
    New,
    /// The pod or its identity had it before, the pod asked for it, or it is reserved for the pod.
    Own,
    /// The pod's virtual machine has another launcher pod.
    Migration,
}

/// Why nothing was done. Operators and pod events show these texts: what happened, why, and what to
/// do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// No pool of a slot has a free address. [`State::shortage`](crate::State::shortage) finds out
    /// what to do.
    #[error(
        "no free address in {pools}: {allocated} of {capacity} in use, {cooling} cooling down after release"
    )]
    PoolExhausted {
        /// Position of the slot in the request, from 0.
        slot: usize,
        /// The pools of the slot, separated by commas.
        pools: String,
        /// Addresses in use, over these pools.
        allocated: u64,
        /// Addresses that these pools may hand out.
        capacity: u64,
        /// Released addresses that are still cooling down.
        cooling: u64,
    },
    /// No pool of a slot is for this node and namespace.
    #[error("{0}")]
    NoPoolFits(Box<Unfit>),
    /// The pool does not exist.
    #[error(
        "pool {0} does not exist: correct the name, or create it with `quoratectl pool create`"
    )]
    PoolNotFound(PoolKey),
    /// Another pool has this name.
    #[error("pool {pool} already exists with {}", difference(.there, .asked))]
    PoolExists {
        /// The pool.
        pool: PoolKey,
        /// Its network.
        there: IpNet,
        /// The network that was requested.
        asked: IpNet,
    },
    /// Addresses that the pool gave are still in use.
    #[error(
        "pool {pool} cannot be deleted while it has {} in use: delete the pods first; `quoratectl address list --pool {}` \
         shows who has them",
        counted(.allocated, "address", "addresses"), .pool.name
    )]
    PoolInUse {
        /// The pool.
        pool: PoolKey,
        /// Number of its addresses in use.
        allocated: u64,
    },
    /// Addresses of the range are in use under the other setting of `enable_overlapping_ranges`.
    #[error(
        "range {cidr} has {} in use in pool {pool}, which other networks use with a different \
         enable_overlapping_ranges: set it to the same value in all networks with this range, or delete the pods \
         that have those addresses",
        counted(.allocated, "address", "addresses")
    )]
    RangeInUse {
        /// The range.
        cidr: IpNet,
        /// The pool that the range has under the other setting.
        pool: PoolKey,
        /// Number of that pool's addresses in use.
        allocated: u64,
    },
    /// The network of a pool cannot be changed in this way.
    #[error("pool {pool} cannot get network {asked}: {problem}")]
    PoolImmutable {
        /// The pool.
        pool: PoolKey,
        /// The network that was requested.
        asked: IpNet,
        /// Why not, and what to do.
        problem: String,
    },
    /// A part of a declaration was refused.
    #[error("{object}: {why}")]
    Declared {
        /// That part.
        object: String,
        /// Its refusal.
        why: Box<Refusal>,
    },
    /// A declaration would make other changes than the caller has seen.
    #[error(
        "a pool, a reservation or the file has changed since the diff: look at the new one with `quoratectl apply \
         --dry-run`"
    )]
    DiffChanged,
    /// The allocation is not the one that the operator has seen.
    #[error(
        "address {0} was released or assigned again meanwhile: look at it with `quoratectl address show {0}`"
    )]
    OwnerChanged(IpAddr),
    /// The handover is not the one that the caller has seen.
    #[error(
        "the handover of {0} was begun, changed or ended meanwhile: check that no other `quoratectl` works on it, \
         then run the command again"
    )]
    HandoverChanged(IpNet),
    /// A range or one of its bounds is invalid.
    #[error("{field} {value}: {problem}")]
    BadRange {
        /// Name of the field.
        field: &'static str,
        /// Its value.
        value: String,
        /// What is wrong, and what to use instead.
        problem: String,
    },
    /// The pool was changed after the caller had read it.
    #[error(
        "pool {pool} was changed meanwhile (revision {actual}, expected {expected}): read it again and repeat the \
         change"
    )]
    RevisionMismatch {
        /// The pool.
        pool: PoolKey,
        /// The revision that the caller expected.
        expected: Revision,
        /// The pool's revision.
        actual: Revision,
    },
    /// A requested address is in use, or reserved for another pod.
    #[error("requested address {address} is held by {holder}: request another one")]
    AddressTaken {
        /// The address.
        address: IpAddr,
        /// Its owner, or the reservation.
        holder: String,
    },
    /// The addresses that are reserved for the pod have other owners, or its predecessor has the one that it has chosen.
    #[error("{address} is meant for this pod, but is held by {holder}: the pod waits for it")]
    ReservedInUse {
        /// One of the addresses.
        address: IpAddr,
        /// Its owner.
        holder: String,
    },
    /// A repeated ADD would get an address that an unrelated pod has too.
    #[error(
        "another pod has {0} too: delete this pod, so that it gets a new address. `quoratectl address show {0}` names both"
    )]
    AddressDisputed(IpAddr),
    /// A requested address is a gateway, or the next hop of a route.
    #[error(
        "requested address {0} is a gateway or the next hop of a route, which pods do not get: request another one. If \
         the pod is the router, allow it with `quoratectl pool update --allocate-gateway`, or remove the gateway from \
         the network's configuration"
    )]
    AddressIsGateway(IpAddr),
    /// No pool of the request has the requested address.
    #[error("requested address {address} cannot be assigned: {}", offer(.ranges))]
    AddressOutsidePools {
        /// The address.
        address: IpAddr,
        /// The ranges that the request's pools hand out, separated by commas.
        ranges: String,
    },
    /// The attachment was ended by a DEL or abort that is at least as new as this ADD.
    #[error(
        "this ADD is older than the DEL at {fence} that ended the attachment: retry with a new ADD"
    )]
    Fenced {
        /// The fence, or the node's floor.
        fence: Stamp,
    },
    /// A newer sandbox of the same pod interface has the addresses.
    #[error(
        "a newer sandbox of this pod ({container_id}) has the addresses of this interface: nothing to do"
    )]
    Superseded {
        /// Id of the newer container.
        container_id: String,
    },
    /// An older sandbox has the addresses, and the ADD did not name it in `replaces`.
    #[error(
        "an older sandbox of this pod ({container_id}) has the addresses of this interface: repeat the ADD with its \
         id in `replaces`"
    )]
    ReplacementUnnamed {
        /// Id of the older container.
        container_id: String,
    },
    /// The node's epoch is too low: its epoch file was lost, or the node was retired.
    #[error(
        "the node's epoch is out of date: the cluster has seen {epoch}; the plugin retries with a higher one"
    )]
    StaleEpoch {
        /// The highest epoch seen.
        epoch: u64,
    },
    /// The machine was retired.
    #[error(
        "machine {machine_id} of node {node} was retired, and gets no new address. If no other machine has taken \
         its name, run `quoratectl node accept {node} --machine-id {machine_id}`"
    )]
    Retired {
        /// The node.
        node: NodeKey,
        /// Id of the machine.
        machine_id: String,
    },
    /// The cluster may have lost allocations that its nodes know of.
    #[error(
        "the cluster is recovering: it assigns no new addresses until every node has reported those it holds; see \
         `quoratectl recover`"
    )]
    Recovering,
    /// Only addresses are left that an unreported node probably uses.
    #[error(
        "the free addresses are kept back, because a node that a recovery has skipped probably uses them"
    )]
    KeptForUnreported,
    /// The cluster was closed, and another one is about to take its place.
    #[error(
        "the cluster is being replaced by one with newer data, which takes a few seconds. If that has stopped, run \
         `quoratectl recover`"
    )]
    Closed,
    /// The recovery that a command names has ended, is another one by now, or does not know how old its data is.
    #[error(
        "the cluster is not in that recovery, or cannot load other data in it: run `quoratectl recover` again"
    )]
    NotInThatRecovery,
    /// Some nodes have not reported.
    #[error(
        "{} not finished reporting ({names}): wait for their agents. For a node that cannot report, run `quoratectl \
         recovery skip-node`, or `quoratectl node retire` if you know that it is dead. A retired node that is in use again \
         needs `quoratectl node accept`. If you have listed a node that no longer exists, leave it out of --nodes",
        counted(.count, "node has", "nodes have")
    )]
    NodesSilent {
        /// Number of these nodes.
        count: usize,
        /// The first of them, separated by commas.
        names: String,
    },
    /// Agents have not checked their containers for a handover.
    #[error(
        "{} not checked for addresses of the other plugin ({names}): wait for their agents. Skip a node only if it \
         runs no pod of the network",
        counted(.count, "node has", "nodes have")
    )]
    NodesUnchecked {
        /// Number of these nodes.
        count: usize,
        /// The first of them, separated by commas.
        names: String,
    },
    /// The list of all nodes is incomplete.
    #[error(
        "the --nodes list is missing {} ({names}): list every node of every cluster; addresses used on an unlisted \
         node could be assigned twice",
        counted(.count, "node that has addresses", "nodes that have addresses")
    )]
    NodesUnlisted {
        /// Number of the missing nodes.
        count: usize,
        /// The first of them, separated by commas.
        names: String,
    },
    /// The node has never called and holds no addresses.
    #[error(
        "node {0} is unknown: it never called and has no addresses; `quoratectl node list` shows the known ones"
    )]
    UnknownNode(NodeKey),
    /// The node has got an address after the leader had found it silent.
    #[error("node {0} has just got an address, so it keeps its addresses")]
    NodeInUse(NodeKey),
    /// The address of a gateway or next hop is in use.
    #[error(
        "gateway {address} is in use by {holder}: check the gateway and the routes, or declare the subnet with its \
         real gateway. If the address is right, the pod that `quoratectl address show {address}` names must end first. Set \
         allocateGateway (--allocate-gateway) only if pods may get the gateway's address"
    )]
    GatewayInUse {
        /// The gateway, or the next hop of a route.
        address: IpAddr,
        /// Its owner.
        holder: String,
    },
    /// The range overlaps a reservation. Deleting that one may be unsafe: a recovery may have made it.
    #[error(
        "the range overlaps reservation {first}-{last}: leave those addresses out, or see in \
         `quoratectl reservation list` why they are reserved"
    )]
    ReservationExists {
        /// First address of that reservation.
        first: IpAddr,
        /// Last address of that reservation.
        last: IpAddr,
    },
    /// The reservation does not exist.
    #[error(
        "reservation {first}-{last} does not exist: `quoratectl reservation list` shows those that do"
    )]
    ReservationNotFound {
        /// First address.
        first: IpAddr,
        /// Last address.
        last: IpAddr,
    },
    /// It is about a certificate or a Kubernetes cluster.
    #[error(transparent)]
    Access(#[from] AccessRefusal),
    /// The cluster was initialized before.
    #[error("the cluster is already initialized: nothing was changed")]
    AlreadyInitialized,
}

/// A request that no pool of a slot fits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfit {
    /// Position of the slot in the request, from 0.
    pub slot: usize,
    /// One of its pools or groups.
    pub pool: PoolKey,
    /// The node of the request.
    pub node: NodeKey,
    /// Its labels, if they are known.
    pub labels: Option<Arc<Labels>>,
    /// The namespace of the pod; empty if there is none.
    pub namespace: String,
    /// Why that pool does not fit.
    pub why: Misfit,
}

impl Display for Unfit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // All labels of a node can be too long for the status of a call.
        const LABEL_CHARS: usize = 512;
        let Unfit { pool, node, labels, namespace, why, .. } = self;
        write!(f, "pool {pool} does not fit node {node}")?;
        if let Some(labels) = labels {
            let all: Vec<_> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
            let all = if all.is_empty() { "no labels".to_owned() } else { all.join(", ") };
            write!(f, " ({all:.LABEL_CHARS$})")?;
        }
        if !namespace.is_empty() {
            write!(f, " and namespace {namespace}")?;
        }
        write!(f, ": {why}")
    }
}

fn counted(count: &(impl Display + PartialEq + From<u8>), one: &str, many: &str) -> String {
    format!("{count} {}", if *count == 1.into() { one } else { many })
}

/// Where a requested address could come from.
fn offer(ranges: &str) -> String {
    if ranges.is_empty() {
        return "the request has more addresses than ranges to take them from".to_owned();
    }
    format!("request one from {ranges}")
}

/// How an existing pool differs from the requested one, and what can be done.
fn difference(there: &IpNet, asked: &IpNet) -> String {
    if there == asked {
        return "other settings: change them with `quoratectl pool update`".to_owned();
    }
    format!(
        "network {there}: create {asked} under another name, or widen the pool with `quoratectl pool update --cidr`"
    )
}

/// A line in the history of an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Position in the log.
    pub revision: Revision,
    /// What happened.
    pub kind: EventKind,
    /// Address space.
    pub space: String,
    /// Name of the pool that gave the address.
    pub pool: String,
    /// The address.
    pub address: IpAddr,
    /// The attachment that got or lost the address.
    pub attachment: AttachmentKey,
    /// Its pod.
    pub pod: Pod,
    /// Wall clock of the leader, in milliseconds since 1970: for people only.
    pub wall_ms: u64,
}

/// Kinds of [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// Assigned to the attachment.
    Allocated,
    /// Released by its DEL, or by an operator.
    Released,
    /// Released by the abort of its ADD.
    Aborted,
    /// Replaced by a newer sandbox of the same pod interface.
    Replaced,
    /// Released because the container no longer existed on its node.
    Collected,
    /// Released because an operator retired the node.
    Retired,
    /// It waited for an identity, and stopped early: another pod got it, too many addresses were
    /// cooling, or no pool lets it cool down any longer. The event's pod has the name of that identity.
    Lost,
}

/// What an import does with one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportResult {
    /// The attachment becomes an owner of the address.
    pub is_added: bool,
    /// What an operator should know.
    pub conflict: Option<ImportConflict>,
}

/// Why an attachment is not the only owner of its address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportConflict {
    /// Both own it.
    #[error("another container has it too; it stays allocated until both are gone")]
    Shared(Arc<Allocation>),
    /// The other plugin's record is out of date.
    #[error("not imported: this interface has other addresses from Quorate")]
    Replaced(Arc<Allocation>),
    /// A gateway cannot have an owner.
    #[error("not imported: it is the gateway of a pool, which no new pod gets")]
    Gateway,
    /// A limit is reached.
    #[error(
        "not imported: the interface has {MAX_SLOTS} addresses, or the address has {MAX_OWNERS} owners"
    )]
    TooMany,
}

/// Names of the first nodes.
pub(crate) fn names(nodes: &[&NodeKey]) -> String {
    let mut names: Vec<String> = nodes.iter().take(NAMED).map(ToString::to_string).collect();
    if nodes.len() > NAMED {
        names.push("...".to_owned());
    }
    names.join(", ")
}
