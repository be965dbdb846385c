//! Completes the allocations that were imported from another IPAM plugin, and adds the containers
//! that the import has missed (`docs/develop/agent.md`).
//!
//! `cache` and `containers` collect what the node knows, `plan` compares it with the cluster, and
//! this file writes the result to the cluster and the ledger.

mod cache;
mod containers;
mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Instant;

use ipnet::IpNet;
use quorate_proto::v1;
use quorate_shim::attachment::{Attachment, Stamp};
use quorate_shim::ledger::{self, End, Record};
use quorate_shim::reclaim::cluster::Listed;
use quorate_shim::session::Session;

use self::cache::Cache;
use self::containers::Containers;
use self::plan::plan;
use super::rules::ThisNode;
use super::runtimes::Listing;
use super::{Error, Reconciler, cluster};

/// What a pass found out about imported addresses.
#[derive(Debug, Default)]
pub(super) struct Imports {
    /// Attachments whose addresses another sandbox of their pod may have.
    pub(super) kept: BTreeSet<Attachment>,
    /// See `AgentStatus.handovers_checked`.
    pub(super) checked: Option<v1::Revision>,
    /// Why some are not confirmed, and what to do.
    pub(super) problem: Option<String>,
}

/// An address with its prefix length, in its address space.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Address {
    cidr: IpNet,
    space: String,
}

impl Address {
    fn all_of(allocation: &v1::Allocation) -> Vec<Address> {
        let parse = |one: &v1::Address| {
            Some(Address { cidr: one.cidr.parse().ok()?, space: one.space.clone() })
        };
        allocation.addresses.iter().filter_map(parse).collect()
    }

    /// Ignores the space, which may come from a flat file that the agent does not see.
    fn is_same_ip(&self, other: &Address) -> bool {
        self.cidr.addr() == other.cidr.addr()
    }

    /// Whether the other one is in the same subnet.
    fn is_near(&self, other: &Address) -> bool {
        self.space == other.space && self.cidr.contains(&other.cidr.addr())
    }
}

fn attachment_of(allocation: &v1::Allocation) -> Attachment {
    allocation.attachment.clone().unwrap_or_default().into()
}

impl Reconciler {
    /// Confirms what the node knows better than `listed`, and updates that and `ledger`. `listing`
    /// must be newer than `listed`. A dry run has no `stamp`, and changes nothing.
    pub(super) async fn confirm_imports(
        &mut self,
        session: &mut Session,
        here: &ThisNode,
        stamp: Option<Stamp>,
        listing: Option<&Listing>,
        listed: &mut Listed,
        ledger: &mut Vec<Record>,
    ) -> Result<Imports, Error> {
        let Some(listing) = listing else { return Ok(Imports::default()) };
        let is_ours = |one: &v1::Allocation| one.origin() == v1::Origin::Unspecified;
        if listed.handovers.is_empty() && listed.allocations.iter().all(is_ours) {
            return Ok(Imports::default());
        }
        let cache = Cache::read(&self.settings.cache_dirs, &listing.ready().collect::<Vec<_>>());
        let mut problem = cache.problem.filter(|_| !listed.handovers.is_empty());
        let deadline = Instant::now() + session.left() / 4;
        let look = self.runtimes.check(listing, &BTreeMap::new(), deadline).await;
        let containers = Containers::look(listing, &look.checked, cache.results);
        let mut left = plan(here, &listed.allocations, &listed.handovers, &containers);
        let Some(stamp) = stamp else {
            return Ok(Imports { kept: left.kept, checked: None, problem });
        };
        if !left.confirmations.is_empty() {
            // A refusal must not stop the releases of this pass.
            if let Err(error) = cluster::confirm(session, &left.confirmations).await {
                problem = Some(error.to_string());
            }
            // ADDs that came after the listing are kept as young.
            listed.allocations = cluster::list(session, &here.node).await?.allocations;
        }
        match record(session, listed, &containers, ledger) {
            Ok(()) => forget_replaced(session, stamp, &left.confirmations, listed, ledger),
            Err(error) => {
                problem = Some(format!("cannot write the ledger: {error}. Check the node's disk"));
            }
        }
        if !left.confirmations.is_empty() {
            left = plan(here, &listed.allocations, &listed.handovers, &containers);
        }
        let unconfirmed = left.confirmations.into_iter().filter_map(|one| one.attachment);
        let unconfirmed: BTreeSet<String> = unconfirmed.flat_map(|one| one.addresses).collect();
        // For one pass this is normal: an import or a DEL came in between.
        if let Some(address) = unconfirmed.intersection(&self.unconfirmed).next() {
            problem.get_or_insert(format!(
                "the cluster has not recorded {address} yet. If this lasts, delete the pod that has it"
            ));
        }
        let is_done = unconfirmed.is_empty() && problem.is_none() && listed.is_complete;
        self.unconfirmed = unconfirmed;
        let checked = listed.header.revision.filter(|_| is_done);
        Ok(Imports { kept: left.kept, checked, problem })
    }
}

/// Writes the missing ledger records of confirmed allocations, so that a recovery knows them.
/// Containers that do not run get none: without a namespace, they would look alive in each report.
fn record(
    session: &Session,
    listed: &Listed,
    containers: &Containers,
    ledger: &[Record],
) -> io::Result<()> {
    let written: BTreeMap<_, _> = ledger.iter().map(|one| (&one.attachment, one)).collect();
    for allocation in &listed.allocations {
        let attachment = attachment_of(allocation);
        if allocation.origin() != v1::Origin::Confirmed
            || allocation.machine_id != session.node.machine_id
            || !containers.runs(&attachment.container_id)
        {
            continue;
        }
        let v1::Stamp { epoch, boot_ns } = allocation.latest.unwrap_or_default();
        let stamp = Stamp { epoch, boot_ns };
        let record = Record::of(allocation.clone(), stamp, listed.header.incarnation.clone());
        let is_current = |old: &&Record| {
            (&old.addresses, old.netns_inode) == (&record.addresses, record.netns_inode)
        };
        if !written.get(&attachment).is_some_and(is_current) {
            ledger::write(&session.dir, &record)?;
        }
    }
    Ok(())
}

/// Removes the records of attachments that now have another name. A report would take them for
/// duplicates.
fn forget_replaced(
    session: &Session,
    stamp: Stamp,
    sent: &[v1::Confirmation],
    listed: &Listed,
    ledger: &mut Vec<Record>,
) {
    let now: BTreeSet<Attachment> = listed.allocations.iter().map(attachment_of).collect();
    let replaced = sent.iter().flat_map(|one| &one.replaces).map(attachment_of);
    let replaced: BTreeSet<Attachment> = replaced.filter(|old| !now.contains(old)).collect();
    for Record { attachment, .. } in ledger.extract_if(.., |one| replaced.contains(&one.attachment))
    {
        let boot_id = &session.boot_id;
        session.forget(&End { attachment: &attachment, stamp, boot_id, released: &[] });
    }
}
