//! Decides which attachments belong to containers that are gone, so that their addresses may be released. The
//! plugin's GC and the node's agent use the same rules; they differ only in how much they know ([`Evidence`]).
//!
//! In reading order: [`judge`]: the rules, a function over data alone; [`visibility`]: which network namespaces a
//! process can see; [`claims`]: the rules for ResourceClaims; [`records`] and [`cluster`]: read the ledger and the cluster's list; [`reasons`]: why an
//! attachment is released or kept.
//!
//! **Invariant:** an attachment is released only if its container is certainly gone.
//! - From this boot: it is old enough, missing in two listings of the runtime, and its network namespace is gone from
//!   a folder where this process sees others.
//! - From an earlier boot of this machine: its namespace does not exist, and the node already had its present name.
//! - From another machine or other hardware, or from an earlier boot without a machine id: never.
//! - Imported from another plugin: the same, once the agent has confirmed it. If its namespace was never seen, the
//!   listings decide.
//! - Of a ResourceClaim: its pod takes the place of sandbox and network namespace.
//!
//! An address is kept in any case while another container of this node may use it.

pub mod claims;
pub mod cluster;
pub mod reasons;
pub mod records;
pub mod visibility;

use std::collections::BTreeSet;

use quorate_proto::{resource_claim, v1};

use crate::attachment::Attachment;
use crate::kernel::NetnsState;
use crate::ledger::{Held, Record};
use crate::machine::{Machine, MadeIn, hardware};
use crate::session::Session;

pub use self::claims::Pods;
pub use self::reasons::{Keep, Release, Verdict};
pub use self::visibility::{Netns, Visibility, VisibilityError};

/// Fewer attachments than this may always be released at once.
const GUARD_FROM: usize = 10;

/// The node and its boot, as they were when the listing began.
#[derive(Clone, Debug)]
pub struct ThisNode {
    /// Cluster and node name, from the node file.
    pub node: v1::Node,
    /// Earlier names of this machine. Addresses under these names belong to it too.
    pub earlier: Vec<v1::Node>,
    /// Machine id; empty if there is none. Then only the boot id shows what this machine has created.
    pub machine_id: String,
    /// Kernel boot id.
    pub boot_id: String,
    /// See [`hardware::has_changed`].
    pub has_other_hardware: bool,
    /// CLOCK_BOOTTIME, read before the first listing.
    pub now_ns: u64,
}

impl ThisNode {
    /// The node of a session that was opened just now.
    pub fn of(session: &Session, earlier: Vec<v1::Node>) -> ThisNode {
        ThisNode {
            node: session.node.identity(),
            earlier,
            machine_id: session.node.machine_id.clone(),
            boot_id: session.boot_id.clone(),
            has_other_hardware: hardware::has_changed(&session.dir),
            now_ns: session.boot_ns(),
        }
    }
}

/// An allocation of the cluster or a ledger record, which may be released.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The attachment that has the addresses.
    pub attachment: Attachment,
    /// Its addresses.
    pub addresses: Vec<Held>,
    /// Machine id at its ADD.
    pub machine_id: String,
    /// Kernel boot id at its ADD.
    pub boot_id: String,
    /// CLOCK_BOOTTIME at its latest ADD, in nanoseconds.
    pub latest_ns: u64,
    /// What this process sees of its network namespace.
    pub netns: Netns,
    /// Who gave its addresses.
    pub source: Source,
    /// Its pod, if it belongs to a ResourceClaim whose driver has named one.
    pub pod_of_claim: Option<v1::Pod>,
}

/// Who gave the addresses of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Quorate.
    Quorate,
    /// Another plugin. The agent has not looked for the container yet.
    Imported,
    /// Another plugin. The agent has looked for the container.
    Confirmed {
        /// Whether it found a network namespace.
        with_netns: bool,
    },
}

impl Candidate {
    /// From an allocation of the cluster. Looks for its namespace.
    pub fn of(allocation: &v1::Allocation) -> Candidate {
        let netns = allocation.netns.clone().unwrap_or_default();
        Candidate {
            attachment: allocation.attachment.clone().unwrap_or_default().into(),
            addresses: allocation.addresses.iter().map(Into::into).collect(),
            machine_id: allocation.machine_id.clone(),
            boot_id: allocation.boot_id.clone(),
            latest_ns: allocation.latest.unwrap_or_default().boot_ns,
            netns: Netns::look(&netns),
            pod_of_claim: pod_of_claim(&netns, allocation.pod.as_ref()),
            source: match allocation.origin() {
                v1::Origin::Unspecified => Source::Quorate,
                v1::Origin::Imported => Source::Imported,
                v1::Origin::Confirmed => Source::Confirmed { with_netns: netns.inode != 0 },
            },
        }
    }

    /// From a ledger record. Looks for its namespace.
    pub fn of_record(record: &Record) -> Candidate {
        Candidate {
            attachment: record.attachment.clone(),
            addresses: record.addresses.clone(),
            machine_id: record.machine_id.clone(),
            boot_id: record.boot_id.clone(),
            latest_ns: record.stamp.boot_ns,
            netns: Netns::look(&record.network_namespace()),
            pod_of_claim: pod_of_claim(&record.network_namespace(), Some(&record.pod())),
            source: match record.imported {
                true => Source::Confirmed { with_netns: record.netns_inode != 0 },
                false => Source::Quorate,
            },
        }
    }

    fn has(&self, wanted: &Held) -> bool {
        self.addresses
            .iter()
            .any(|held| held.space == wanted.space && held.address() == wanted.address())
    }
}

/// The pod of an attachment, if that belongs to a ResourceClaim whose driver has named one.
pub fn pod_of_claim(netns: &v1::Netns, pod: Option<&v1::Pod>) -> Option<v1::Pod> {
    resource_claim::name(netns)?;
    pod.filter(|pod| !pod.uid.is_empty() && !pod.name.is_empty()).cloned()
}

/// The answers of the node's container runtimes.
#[derive(Clone, Debug)]
pub enum Listings {
    /// There is no runtime on this node.
    None,
    /// At least one runtime did not answer.
    Incomplete,
    /// Ids of all sandboxes in any state, listed twice.
    Two(BTreeSet<String>, BTreeSet<String>),
}

/// Everything that the rules take into account.
#[derive(Clone, Debug)]
pub struct Evidence {
    /// This node.
    pub here: ThisNode,
    /// CLOCK_BOOTTIME after the cluster listed its allocations, in nanoseconds. If an ADD of this boot has a later
    /// stamp, the machine was restored from a snapshot with memory since (see [`crate::machine::rewind`]).
    pub listed_ns: u64,
    /// All records of the node's ledger.
    pub ledger: Vec<Candidate>,
    /// The allocations that the cluster listed.
    pub allocations: Vec<Candidate>,
    /// Younger attachments are kept: their sandbox may still be starting, and missing in the runtime's list.
    pub min_age_ns: u64,
    /// Sandboxes that the runtimes listed.
    pub listings: Listings,
    /// Ids of running sandboxes in the second listing.
    pub ready: BTreeSet<String>,
    /// Which network namespaces this process can see.
    pub visibility: Visibility,
    /// The pods of the node, for claims.
    pub pods: Pods,
}

fn origin_of(candidate: &Candidate, here: &ThisNode) -> MadeIn {
    let maker = Machine { id: &candidate.machine_id, boot_id: &candidate.boot_id };
    Machine { id: &here.machine_id, boot_id: &here.boot_id }.origin_of(maker)
}

/// Whether it was created on this machine since its last boot.
pub fn is_of_this_boot(candidate: &Candidate, here: &ThisNode) -> bool {
    origin_of(candidate, here) == MadeIn::ThisBoot
}

/// Whether it was created after the snapshot from which this machine was restored since.
pub fn has_future_stamp(candidate: &Candidate, evidence: &Evidence) -> bool {
    is_of_this_boot(candidate, &evidence.here) && candidate.latest_ns > evidence.listed_ns
}

/// Whether the container of a ledger record may still exist. If the record is of another boot, its namespace must be
/// visible; if it is of this boot, the namespace must not be certainly gone.
pub fn may_be_alive(record: &Candidate, boot_id: &str, visibility: &Visibility) -> bool {
    let of_another_boot = !record.boot_id.is_empty() && record.boot_id != boot_id;
    if of_another_boot {
        record.netns.state == NetnsState::Alive
    } else {
        visibility.reason_to_keep(record.netns).is_some()
    }
}

/// Whether the ledger shows another container of this node that may be using one of the candidate's addresses.
///
/// Example: sandbox S2 inherits the address of S1. Then the machine is restored from a snapshot in which S1 runs.
/// For the cluster the address belongs to S2, which no longer exists, but S1 uses it.
///
/// A launcher pod that shares the address does not count: its own allocation keeps the address.
pub fn is_in_use(candidate: &Candidate, evidence: &Evidence) -> bool {
    let depends_on_it = |record: &Candidate| {
        let mut common = record.addresses.iter().filter(|address| candidate.has(address));
        common.any(|address| {
            let shares = |own: &Candidate| own.attachment == record.attachment && own.has(address);
            record.attachment == candidate.attachment || !evidence.allocations.iter().any(shares)
        })
    };
    let may_use = |record: &Candidate| {
        // Uncertainty about the candidate itself was considered before. But its container may live in another
        // namespace.
        let is_own = record.attachment == candidate.attachment;
        record.netns.state == NetnsState::Alive
            || !is_own && may_be_alive(record, &evidence.here.boot_id, &evidence.visibility)
    };
    evidence.ledger.iter().any(|record| depends_on_it(record) && may_use(record))
}

/// Why an ADD for the same attachment is kept, if the ledger has one that the cluster does not know.
///
/// Old volumes can have a claim with an earlier pod, boot or address. Its release would fence the later ADD and remove
/// its record, so no recovery would learn of it. And after a return to a snapshot, the stored pod may be of undone time.
pub fn reason_to_keep_later_add(stored: &Candidate, evidence: &Evidence) -> Option<Keep> {
    let uid = |one: &Candidate| one.pod_of_claim.as_ref().map(|pod| pod.uid.clone());
    // The record may have moved to a new name of the node, while the cluster still has the earlier name too.
    let record = evidence.ledger.iter().find(|record| {
        record.attachment.same_interface(&stored.attachment)
            && record.attachment.network == stored.attachment.network
    })?;
    let is_later = is_of_this_boot(record, &evidence.here)
        && (record.boot_id != stored.boot_id || record.latest_ns > stored.latest_ns);
    let is_unknown = record.source == Source::Quorate && (is_later || uid(record) != uid(stored));
    match is_unknown.then(|| on_this_machine(record, evidence))? {
        Verdict::Keep(keep) => Some(keep),
        Verdict::Release(_) => None,
    }
}

/// Whether more than half of this boot's attachments would be released at once. Then it is more likely that the
/// listing is wrong.
pub fn is_too_much_at_once(gone: usize, held: usize) -> bool {
    gone >= GUARD_FROM && gone * 2 > held
}

/// Whether an allocation of the cluster may be released.
pub fn judge(candidate: &Candidate, evidence: &Evidence) -> Verdict {
    let here = &evidence.here;
    let is_ours = |node: &v1::Node| candidate.attachment.is_of(node);
    let is_own = is_ours(&here.node);
    if !is_own && !here.earlier.iter().any(is_ours) {
        return Verdict::Keep(Keep::OtherNode);
    }
    if candidate.source == Source::Imported {
        return Verdict::Keep(Keep::Imported);
    }
    match on_this_machine(candidate, evidence) {
        Verdict::Release(Release::EarlierBoot) if here.has_other_hardware => {
            Verdict::Keep(Keep::OtherHardware)
        }
        Verdict::Release(Release::EarlierBoot) if !is_own => Verdict::Keep(Keep::OtherName),
        Verdict::Release(_) if is_in_use(candidate, evidence) => Verdict::Keep(Keep::InUse),
        release @ Verdict::Release(_) => {
            reason_to_keep_later_add(candidate, evidence).map_or(release, Verdict::Keep)
        }
        keep @ Verdict::Keep(_) => keep,
    }
}

fn on_this_machine(candidate: &Candidate, evidence: &Evidence) -> Verdict {
    match origin_of(candidate, &evidence.here) {
        MadeIn::OtherMachine | MadeIn::TwinMachine => Verdict::Keep(Keep::OtherMachine),
        MadeIn::UnknownBoot => Verdict::Keep(Keep::BootUnknown),
        MadeIn::EarlierBoot => of_an_earlier_boot(candidate, evidence),
        MadeIn::ThisBoot => of_this_boot(candidate, evidence),
    }
}

/// Whether a ledger record may be removed for which the cluster has no allocation.
///
/// The rules are those of [`judge`], with one difference: records of another machine or of an earlier node name are
/// removed too once their container cannot exist here. The cluster holds no addresses for them, so there is nothing
/// left for an operator to decide.
pub fn judge_record(candidate: &Candidate, evidence: &Evidence) -> Verdict {
    match origin_of(candidate, &evidence.here) {
        MadeIn::OtherMachine => of_an_earlier_boot(candidate, evidence),
        _ => on_this_machine(candidate, evidence),
    }
}

/// A container that still exists is from this boot, whatever its recorded boot id says: LXC and systemd-nspawn show
/// different boot ids inside and outside of their containers.
fn of_an_earlier_boot(candidate: &Candidate, evidence: &Evidence) -> Verdict {
    if candidate.netns.state == NetnsState::Alive {
        return Verdict::Keep(Keep::NetnsAlive);
    }
    if evidence.ready.contains(&candidate.attachment.container_id) {
        return Verdict::Keep(Keep::Known);
    }
    let pod = candidate.pod_of_claim.as_ref();
    if let Some(keep) = pod.and_then(|pod| evidence.pods.reason_to_keep_after_reboot(pod)) {
        return Verdict::Keep(keep);
    }
    // The other plugin may have given the address to the pod's next sandbox.
    match (candidate.source, &evidence.listings) {
        (Source::Quorate, _) | (_, Listings::Two(..)) => Verdict::Release(Release::EarlierBoot),
        (_, Listings::None) => Verdict::Keep(Keep::NoRuntime),
        (_, Listings::Incomplete) => Verdict::Keep(Keep::ListingFailed),
    }
}

fn of_this_boot(candidate: &Candidate, evidence: &Evidence) -> Verdict {
    let age_ns = evidence.here.now_ns.saturating_sub(candidate.latest_ns);
    // A later pod can repeat the ADD of a claim. That leaves a future stamp as it is, and the ledger may not show it yet.
    let may_be_repeated = candidate.pod_of_claim.is_some()
        && evidence
            .pods
            .has_request_since(evidence.here.now_ns.saturating_sub(evidence.min_age_ns));
    let is_of_undone_time = has_future_stamp(candidate, evidence) && !may_be_repeated;
    if age_ns < evidence.min_age_ns && !is_of_undone_time {
        return Verdict::Keep(Keep::Young);
    }
    let (first, second) = match &evidence.listings {
        Listings::None => return Verdict::Keep(Keep::NoRuntime),
        Listings::Incomplete => return Verdict::Keep(Keep::ListingFailed),
        Listings::Two(first, second) => (first, second),
    };
    if let Some(pod) = &candidate.pod_of_claim {
        return evidence.pods.judge(pod, candidate.latest_ns, evidence.min_age_ns);
    }
    let container = &candidate.attachment.container_id;
    if first.contains(container) || second.contains(container) {
        return Verdict::Keep(Keep::Known);
    }
    if candidate.source == (Source::Confirmed { with_netns: false }) {
        // A runtime without any sandbox may not be the one that runs the pods.
        return match (evidence.visibility.proves_nothing(), second.is_empty()) {
            (true, _) => Verdict::Keep(Keep::Blind),
            (false, true) => Verdict::Keep(Keep::NetnsUnknown),
            (false, false) => Verdict::Release(Release::Gone),
        };
    }
    match evidence.visibility.reason_to_keep(candidate.netns) {
        Some(keep) => Verdict::Keep(keep),
        None if !could_be_listed(container, first.iter().chain(second)) => {
            Verdict::Keep(Keep::NoSandbox)
        }
        None => Verdict::Release(Release::Gone),
    }
}

/// Whether a container id can appear in the runtime's list at all. Software that requests addresses without a sandbox
/// invents an id, such as `cilium-ingress-worker-7` or the UID of a resource claim. It is never listed, which proves
/// nothing.
fn could_be_listed<'a>(container: &str, mut listed: impl Iterator<Item = &'a String>) -> bool {
    is_runtimes_id(container) || !listed.any(|id| is_runtimes_id(id))
}

/// Whether it has the form of ids of containerd, CRI-O, Docker and podman: 64 hexadecimal digits.
fn is_runtimes_id(id: &str) -> bool {
    id.len() == 64 && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}
