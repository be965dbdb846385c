//! What callers ask the cluster for, and what they learn.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;

use super::{Attachment, Identity};

/// When an invocation of the plugin began, by its node's clock. It decides which of two calls is newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp {
    /// Epoch of the node.
    pub epoch: u64,
    /// Boot-time clock of the node, in nanoseconds.
    pub ns: u64,
}

/// What a caller asks for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// ADD: one address for each slot.
    Add {
        /// Future owner.
        attachment: Attachment,
        /// Uid of its pod; empty if the runtime gives none.
        pod_uid: String,
        /// Namespace of its pod.
        namespace: String,
        /// The lasting name of its pod, if it has one.
        identity: Option<Identity>,
        /// Its network lets launcher pods share addresses.
        live_migration: bool,
        /// Stamp of the invocation.
        stamp: Stamp,
        /// The pools of each slot, in order of preference.
        slots: Vec<Vec<String>>,
    },
    /// DEL: releases all addresses of an attachment.
    Del {
        /// Their owner.
        attachment: Attachment,
        /// Stamp of the invocation.
        stamp: Stamp,
        /// Delivered later, from the spool.
        spooled: bool,
    },
    /// Abort of an ADD whose outcome is unknown.
    Abort {
        /// Owner in that ADD.
        attachment: Attachment,
        /// Stamp of that ADD.
        stamp: Stamp,
        /// Delivered later, from the spool.
        spooled: bool,
    },
    /// Release of attachments that the agent or an operator found to be gone.
    Collect {
        /// Their node.
        node: String,
        /// Attachments, with the revision at which the caller saw them.
        victims: Vec<(Attachment, Revision)>,
    },
    /// Linearizable listing of all allocations, or of those of one node.
    List {
        /// Only allocations of this node.
        node: Option<String>,
    },
    /// Creation of a pool.
    CreatePool(Pool),
    /// Declaration of the pools with limits, which may exist already.
    Declare(Vec<LimitedPool>),
    /// Change of a node's labels.
    Label {
        /// Its name.
        node: String,
        /// Its rack. `None` makes its labels unknown.
        rack: Option<&'static str>,
    },
    /// Creation of a subnet with a gateway of its own.
    DeclareSubnet {
        /// Its network.
        subnet: IpNet,
        /// The name of its node.
        node: String,
        /// Its gateway.
        gateway: IpAddr,
        /// The gateway that its parent would give it.
        inherited: IpAddr,
    },
    /// Deletion of a subnet, whichever node has it.
    DeleteSubnet(IpNet),
    /// A controller releases the empty subnets of a node.
    ReleaseSubnets {
        /// Its name.
        node: String,
    },
    /// Change of the handover of the range that whereabouts has.
    SetHandover(HandoverStep),
    /// Retirement of a dead node, which releases its addresses.
    RetireNode {
        /// Its name.
        node: String,
    },
    /// `recovery skip-node`: the node keeps what the backup has for it.
    SkipNode {
        /// Its name.
        node: String,
    },
}

/// What an operator does with a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HandoverStep {
    /// Begins or changes it.
    Divide,
    /// Ends it, which gives the whole range to Quorate.
    End,
    /// Marks it as returned, which gives the whole range to whereabouts.
    Return,
}

/// A pool, as an operator asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pool {
    /// Its name.
    pub name: String,
    /// Its addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// Cool-down, in milliseconds.
    pub cool_down_ms: u64,
}

/// A pool that is not for all pods.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LimitedPool {
    /// Its name.
    pub name: &'static str,
    /// Its network.
    pub cidr: IpNet,
    /// The addresses that it leaves to other pools.
    pub exclude: Option<IpNet>,
    /// Who may have its addresses.
    pub limit: Limit,
}

/// Who may have the addresses of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Limit {
    /// The nodes that are labelled with this rack.
    Rack(&'static str),
    /// One node.
    Node(&'static str),
    /// The pods of one namespace.
    Namespace(&'static str),
    /// Each node has a subnet.
    Subnets {
        /// Prefix length of a subnet.
        prefix: u8,
    },
}

/// Position of a change in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision {
    /// Log index.
    pub index: u64,
    /// Position within the log entry.
    pub position: u32,
}

/// What a caller learns at the end of its call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// ADD: the attachment has these addresses.
    Allocated {
        /// One for each slot, in their order.
        addresses: Vec<IpAddr>,
        /// Revision of the allocation's last change.
        revision: Revision,
        /// False if it had them before.
        fresh: bool,
    },
    /// DEL, abort or collection: done.
    Released {
        /// Addresses that it released.
        addresses: Vec<IpAddr>,
        /// Revision of the change.
        revision: Revision,
    },
    /// A listing. The judge checks that no address is in it twice.
    Listed {
        /// Addresses that Quorate has given to interfaces, and their owners.
        rows: Vec<(IpAddr, Attachment)>,
        /// Revision of the state that was read.
        revision: Revision,
    },
    /// Any other change: done.
    Done {
        /// Revision of the change.
        revision: Revision,
    },
    /// The state machine refused it: it did not happen, and will not.
    Refused {
        /// Reason code of the wire.
        reason: String,
    },
    /// It did not happen: it was never proposed.
    NotDone {
        /// Why, for people.
        why: String,
    },
    /// It may have happened, or may still happen.
    Unknown {
        /// Why, for people.
        why: String,
    },
    /// The plugin's DEL succeeded without the cluster: the release is in the spool.
    Spooled,
    /// The caller died before it learnt the outcome.
    CallerDied,
}
