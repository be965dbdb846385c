//! Tells the cluster who has addresses from another IPAM plugin: completes the allocations that were
//! imported, and adds the containers that it does not know (`docs/develop/agent.md`).
//!
//! `cache` and `containers` collect what the node knows, `served` what the cluster wants to know,
//! `plan` compares the two, and this file writes the result to the cluster and the ledger.
//! `deletions` notices the DELs of these containers, and `own` reads the same cache for a lost ledger.

mod cache;
mod containers;
mod deletions;
mod own;
mod plan;
mod served;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use ipnet::IpNet;
use quorate_proto::identity::LAUNCHER_PREFIX;
use quorate_proto::limits::MAX_KEPT;
use quorate_proto::v1;
use quorate_shim::attachment::{Attachment, Stamp};
use quorate_shim::clock::Instant;
use quorate_shim::ledger::{self, End, Record};
use quorate_shim::reclaim::cluster::Listed;
use quorate_shim::session::{EpochPolicy, Session};

use self::cache::{Cache, CachedResult, Plugins};
use self::containers::Containers;
pub use self::deletions::Deletions;
pub(super) use self::deletions::Watched;
use self::plan::plan;
use self::served::Served;
use super::rules::ThisNode;
use super::runtimes::Listing;
use super::{Error, Reconciler, cluster};

/// What a pass found out about imported addresses.
#[derive(Debug, Default)]
pub(super) struct Imports {
    /// Attachments whose addresses another sandbox of their pod may have.
    pub(super) kept: BTreeSet<Attachment>,
    /// The cluster has every address that another plugin has given here.
    pub(super) is_done: bool,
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

fn is_foreign(allocation: &v1::Allocation) -> bool {
    allocation.origin() != v1::Origin::Unspecified
}

fn attachment_of(allocation: &v1::Allocation) -> Attachment {
    allocation.attachment.clone().unwrap_or_default().into()
}

/// Whether a recovery needs the record of an imported pod even if that is gone. The target of a
/// migration under whereabouts knows nothing of the guest's address.
pub(super) fn may_have_migrated(pod_name: &str) -> bool {
    pod_name.starts_with(LAUNCHER_PREFIX)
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
        let Some(listing) = listing else {
            let cache =
                Cache::read(&self.settings.cache_dirs, &Listing::default(), Plugins::Others);
            return Ok(Imports { is_done: cache.is_empty(), ..Imports::default() });
        };
        let has_handovers = !listed.handovers.is_empty();
        let has_imports = has_handovers || listed.allocations.iter().any(is_foreign);
        let mut cache = Cache::read(&self.settings.cache_dirs, listing, Plugins::Others);
        let mut problem = cache.problem.take();
        if has_handovers && !cache.exists && listing.ready().next().is_some() {
            problem = Some(format!(
                "there is no folder of cached CNI results at {:?}. Mount it, or set --cni-cache-dir",
                self.settings.cache_dirs
            ));
        }
        let mut served = Served::of(listed);
        // A failure of these calls must not stop the releases of this pass.
        if let Err(error) = served.ask(session, listed, &cache.results).await {
            problem = Some(error.to_string());
        }
        // Most nodes have only results of their default network, for which the runtime need not be asked.
        let is_served = |result: &CachedResult| result.addresses.iter().any(|it| served.has(it));
        let containers = match has_imports || cache.results.iter().any(is_served) {
            true => self.containers(listing, cache, session).await,
            false => Containers::default(),
        };
        let mut left = plan(here, &listed.allocations, &served, &containers);
        let Some(stamp) = stamp else {
            let problem = problem.or_else(|| self.uncached(listed, &containers));
            return Ok(Imports { kept: left.kept, problem, ..Imports::default() });
        };
        // The runtime's listing is newer than this revision only.
        let compared = listed.header.revision.filter(|_| has_handovers && listed.is_complete);
        if !left.confirmations.is_empty() {
            if let Err(error) = cluster::confirm(session, &left.confirmations).await {
                problem = Some(error.to_string());
            }
            // ADDs that came after the listing are kept as young. An upgrade or a recovery may have
            // come too, and the ledger must name the cluster that has confirmed.
            let was_recovering = listed.is_recovering;
            *listed = cluster::list(session, &here.node).await?;
            listed.is_recovering |= was_recovering;
        }
        match record(session, listed, &containers, ledger) {
            Ok(()) => forget_replaced(session, stamp, &left.confirmations, listed, ledger),
            Err(error) => {
                problem = Some(format!("cannot write the ledger: {error}. Check the node's disk"));
            }
        }
        if !left.confirmations.is_empty() {
            left = plan(here, &listed.allocations, &served, &containers);
        }
        self.watched.set(&session.dir, confirmed_here(session, listed), &containers);
        let unconfirmed = left.confirmations.into_iter().filter_map(|one| one.attachment);
        let unconfirmed: BTreeSet<String> = unconfirmed.flat_map(|one| one.addresses).collect();
        // For one pass this is normal: an import or a DEL came in between.
        if let Some(address) = unconfirmed.intersection(&self.unconfirmed).next() {
            problem.get_or_insert(format!(
                "the cluster has not recorded {address} yet. If this lasts, delete the pod that has it"
            ));
        }
        // Single files get lost. But if there is none at all, these are the wrong folders.
        let uncached = self.uncached(listed, &containers);
        let is_blind = uncached.is_some() && containers.results().next().is_none();
        let is_done =
            unconfirmed.is_empty() && problem.is_none() && !is_blind && listed.is_complete;
        self.unconfirmed = unconfirmed;
        let checked = compared.filter(|_| is_done);
        Ok(Imports { kept: left.kept, is_done, checked, problem: problem.or(uncached) })
    }

    async fn containers(
        &mut self,
        listing: &Listing,
        cache: Cache,
        session: &Session,
    ) -> Containers {
        let deadline = Instant::now() + session.left() / 4;
        let look = self.runtimes.check(listing, &BTreeMap::new(), deadline).await;
        Containers::look(listing, &look.checked, cache.results)
    }

    /// The complaint if a running container has imported addresses and no cached result. Then the
    /// agent may look into the wrong folders, and miss other containers too.
    fn uncached(&self, listed: &Listed, containers: &Containers) -> Option<String> {
        let has_none = containers.results().next().is_none();
        let lacks = |one: &&v1::Allocation| {
            let attachment = attachment_of(one);
            let container = containers.by_id.get(&attachment.container_id);
            // If its result was there before, its DEL has probably come since the listing.
            container.is_some_and(|container| container.runs && container.results.is_empty())
                && (has_none || !self.watched.has(&attachment))
        };
        let pod = listed
            .allocations
            .iter()
            .filter(|one| is_foreign(one))
            .find(lacks)?
            .pod
            .clone()
            .unwrap_or_default();
        Some(format!(
            "pod {}/{} runs with an imported address, but has no cached CNI result in {:?}. If Multus has another \
             cniDir, set the chart's nodes.multusCniDir, or --cni-cache-dir to its folder `results`. If the file was \
             removed, delete the pod",
            pod.namespace, pod.name, self.settings.cache_dirs
        ))
    }

    /// The running containers that have addresses from whereabouts, for the report of a recovery.
    /// The flag is false if some may be missing.
    pub(crate) async fn foreign_records(
        &mut self,
        session: &mut Session,
    ) -> (Vec<v1::Claim>, bool) {
        let listing = self.runtimes.list().await.ok().flatten();
        let is_listed = listing.is_some();
        let listing = listing.unwrap_or_default();
        let cache = Cache::read(&self.settings.cache_dirs, &listing, Plugins::Whereabouts);
        // Without a listing, nothing proves that a cached result is that of a dead container.
        let is_complete = cache.problem.is_none() && (is_listed || cache.is_empty());
        if cache.results.is_empty() {
            return (Vec::new(), is_complete);
        }
        let Ok(stamp) = session.stamp(EpochPolicy::Required) else { return (Vec::new(), false) };
        let containers = self.containers(&listing, cache, session).await;
        let running = containers.by_id.values().filter(|container| container.runs);
        let records = running.flat_map(|container| {
            container.results.iter().map(|result| v1::Claim {
                attachment: Some(v1::Attachment {
                    node: Some(session.node.identity()),
                    ..result.attachment.clone()
                }),
                addresses: result.addresses.iter().map(|one| one.cidr.to_string()).collect(),
                spaces: result.addresses.iter().map(|one| one.space.clone()).collect(),
                stamp: Some(stamp.to_wire()),
                netns: container.netns.clone(),
                boot_id: session.boot_id.clone(),
                pod: Some(v1::Pod {
                    identity: result.pod.identity.clone(),
                    ..container.pod.clone()
                }),
                imported: true,
                routers: result.routers.clone(),
                ..v1::Claim::default()
            })
        });
        (records.collect(), is_complete)
    }
}

/// The allocations that this machine has confirmed.
fn confirmed_here<'a>(
    session: &'a Session,
    listed: &'a Listed,
) -> impl Iterator<Item = &'a v1::Allocation> {
    let all = listed.allocations.iter();
    all.filter(|one| {
        one.origin() == v1::Origin::Confirmed && one.machine_id == session.node.machine_id
    })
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
    for allocation in confirmed_here(session, listed) {
        let attachment = attachment_of(allocation);
        if !containers.runs(&attachment.container_id) {
            continue;
        }
        let v1::Stamp { epoch, boot_ns } = allocation.latest.unwrap_or_default();
        let stamp = Stamp { epoch, boot_ns };
        let record = Record::of(allocation.clone(), stamp, listed.header.incarnation.clone());
        let mut record = record
            .with_routers(containers.result_of(&attachment).map_or(&[], |result| &result.routers));
        let old = written.get(&attachment).copied();
        if let Some(old) = old {
            add_earlier_kept(&mut record, old, listed.is_recovering);
        }
        if old != Some(&record) {
            ledger::write(&session.dir, &record)?;
        }
    }
    Ok(())
}

/// Adds the kept addresses that only the old record has: a pass can see a launcher pod before a
/// recovery has given them back to it. A cluster that has lost nothing takes only spare ones away.
fn add_earlier_kept(new: &mut Record, old: &Record, is_recovering: bool) {
    let is_whole = !is_recovering && (&new.incarnation, new.stamp) == (&old.incarnation, old.stamp);
    for one in old.kept.iter().filter(|one| !(one.spare && is_whole)) {
        let kept = new.kept.iter().map(|it| (&it.space, &it.cidr));
        let mut listed = kept.chain(new.addresses.iter().map(|it| (&it.space, &it.cidr)));
        if !listed.any(|it| it == (&one.space, &one.cidr)) {
            new.kept.push(one.clone());
        }
    }
    new.kept.sort_by_key(|one| one.spare);
    new.kept.truncate(MAX_KEPT);
}

/// Removes the records of attachments that now have another name, or whose range was given back. A
/// report would take them for duplicates.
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
