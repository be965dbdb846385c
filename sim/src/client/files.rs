//! The files of plugin and agent on a node. They outlive processes and boots, and can be lost.

use std::collections::BTreeMap;

use quorate_proto::v1;

use super::watch::CachedResult;
use crate::event::{Attachment, Moment, Stamp};

/// The files of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeFiles {
    /// Id of the machine that wrote these files. It differs from the current one if the disk was copied.
    pub machine_id: Option<String>,
    /// The node's epoch, and the boot id that it belongs to.
    pub epoch: Option<(u64, String)>,
    /// Releases and aborts that wait for delivery, the oldest first.
    pub spool: Vec<SpoolEntry>,
    /// Attachments with addresses that the plugin printed, until their DEL.
    pub ledger: BTreeMap<Attachment, LedgerRecord>,
    /// Results of whereabouts that libcni has cached, until their DEL.
    pub results: BTreeMap<Attachment, CachedResult>,
    /// Confirmed allocations whose cached result the agent has seen.
    pub watched: BTreeMap<Attachment, v1::Allocation>,
    /// No majority answered: calls have short budgets until this time.
    pub breaker: Option<Moment>,
    /// Address of the last known leader.
    pub hint: Option<String>,
}

/// The addresses that the plugin printed for an attachment, or that the agent has confirmed for it.
#[derive(Clone, Debug)]
pub(super) struct LedgerRecord {
    /// Addresses with the prefix lengths of their networks.
    pub cidrs: Vec<String>,
    pub gateways: Vec<String>,
    pub stamp: Stamp,
    pub boot_id: String,
    pub pod: v1::Pod,
    /// Incarnation of the cluster that allocated them.
    pub incarnation: String,
    /// whereabouts gave them.
    pub imported: bool,
    /// For those: the version of the cluster that has recorded them.
    pub cluster_version: u32,
    /// What a launcher pod keeps for its guest.
    pub kept: Vec<v1::KeptAddress>,
    pub routers: Vec<String>,
    /// The ADD of `stamp` has assigned them.
    pub is_fresh: bool,
}

impl LedgerRecord {
    pub(super) fn of(
        allocation: &v1::Allocation,
        stamp: Stamp,
        boot_id: String,
        incarnation: String,
        routers: Vec<String>,
    ) -> LedgerRecord {
        LedgerRecord {
            cidrs: allocation.addresses.iter().map(|held| held.cidr.clone()).collect(),
            gateways: allocation.addresses.iter().map(|held| held.gateway.clone()).collect(),
            stamp,
            boot_id,
            pod: allocation.pod.clone().unwrap_or_default(),
            incarnation,
            imported: allocation.origin() != v1::Origin::Unspecified,
            cluster_version: 0,
            kept: allocation.kept.clone(),
            routers,
            is_fresh: allocation.made.is_some_and(|made| made.boot_ns == stamp.ns),
        }
    }
}

/// A call that waits for delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SpoolEntry {
    pub call: SpooledCall,
    pub attachment: Attachment,
    pub stamp: Stamp,
    pub boot_id: String,
}

/// Kind of a spooled call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpooledCall {
    Release,
    Abort,
}

impl NodeFiles {
    /// Were these files copied from another machine? The plugin then neither requests nor releases addresses until
    /// the agent has written a node file for this one.
    pub(super) fn is_copied_to(&mut self, machine_id: &str) -> bool {
        self.machine_id.get_or_insert_with(|| machine_id.to_owned()) != machine_id
    }

    /// The epoch of this boot. Starts a new one if the last epoch belongs to another boot.
    pub(super) fn current(&mut self, boot_id: &str) -> u64 {
        match &self.epoch {
            Some((epoch, of)) if of == boot_id => *epoch,
            _ => self.raise(boot_id, 0),
        }
    }

    /// Returns an epoch higher than `beyond`, and stores it.
    pub(super) fn raise(&mut self, boot_id: &str, beyond: u64) -> u64 {
        let found = match &self.epoch {
            Some((epoch, of)) if of == boot_id && *epoch > beyond => return *epoch,
            Some((epoch, _)) => *epoch,
            None => 0,
        };
        let epoch = found.max(beyond) + 1;
        self.epoch = Some((epoch, boot_id.to_owned()));
        epoch
    }
}
