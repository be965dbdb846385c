//! Releases the addresses of containers that no longer exist, because their DEL was lost or never
//! sent (`docs/develop/agent.md`).
//!
//! In reading order:
//! - [`rules`]: decides what may be released, as a function over data that the plugin's GC uses
//!   too; [`guard`]: limits how much is released at once.
//! - [`visibility`]: which network namespaces this process can see; [`sandbox`]: reads a
//!   namespace's path from the runtime's answer.
//! - [`runtimes`], `pods`, `listings`, [`cluster`], [`records`], [`decisions`]: collect the data;
//!   [`earlier_names`]: also for names that the node had before.
//! - `imports`: finds the containers of addresses that another plugin gave, and notices their DELs.
//! - `whole_ledger`: writes the records that a report would lack.
//! - [`Reconciler`]: runs a pass; `release`: carries out its decisions; [`outcome`]: its result; `findings`: the part of it for the leader.
//!
//! Age alone never releases an address, and neither does missing information.

pub mod cluster;
pub mod decisions;
pub mod earlier_names;
pub(crate) mod findings;
pub mod guard;
mod imports;
mod listings;
pub mod outcome;
mod pods;
mod release;
pub mod runtimes;
pub mod sandbox;
pub mod visibility;
mod whole_ledger;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorate_client::CallError;
use quorate_proto::{resource_claim, v1};
use quorate_shim::attachment::Attachment;
use quorate_shim::clock::Instant;
use quorate_shim::kernel::{self, NetnsLocation, NetnsState};
use quorate_shim::ledger::Record;
use quorate_shim::machine::epoch;
use quorate_shim::reclaim::cluster::Listed;
use quorate_shim::session::{EpochPolicy, Session, StampedError};
use quorate_shim::spool;

pub use self::imports::Deletions;
pub use self::outcome::{Line, Outcome};
pub use self::pods::PodRequests;
pub use self::runtimes::Sockets;
pub use self::visibility::Visibility;
pub use quorate_shim::reclaim::{self as rules, Keep, Release, Verdict, records};

use self::decisions::Decision;
use self::guard::Guard;
use self::imports::Watched;
use self::listings::Answers;
use self::rules::{Candidate, Evidence, Pods, ThisNode};
use self::runtimes::{Listing, Running, Runtimes};
use self::visibility::{Observations, VisibilityError};
use self::whole_ledger::is_prepared_claim;

/// Where container runtimes and Multus cache the results of ADDs.
pub const CACHE_DIRS: [&str; 2] = ["/var/lib/cni/results", "/var/lib/cni/multus/results"];

/// Settings of a reconciliation pass.
#[derive(Clone, Debug)]
pub struct PassSettings {
    /// Sockets of the container runtimes.
    pub sockets: Sockets,
    /// Socket of the kubelet's pod-resources API.
    pub kubelet: PathBuf,
    /// Younger attachments are kept. The default is longer than any start of a pod sandbox: CRI-O gives an ADD five
    /// minutes and kubelet gives the whole start four, and each may need one more to clean up.
    pub min_age: Duration,
    /// Time between the two listings of a pass. Longer than a runtime needs to list a new sandbox, or to load its
    /// sandboxes after a restart.
    pub apart: Duration,
    /// How long more than half of a node's attachments must look gone before they are released at once.
    pub agree: Duration,
    /// See [`CACHE_DIRS`].
    pub cache_dirs: Vec<PathBuf>,
}

/// Why a pass failed. A runtime that does not answer is not an error: the pass then only releases
/// attachments from earlier boots.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node's epoch cannot be read or raised.
    #[error(transparent)]
    Epoch(#[from] epoch::Error),
    /// A call to the cluster failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The ledger cannot be read.
    #[error("cannot read the ledger: {0}")]
    Ledger(#[source] io::Error),
}

impl From<StampedError> for Error {
    fn from(error: StampedError) -> Error {
        match error {
            StampedError::Epoch(error) => Error::Epoch(error),
            StampedError::Call(error) => Error::Call(error),
        }
    }
}

/// Position of a change in the cluster's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision(pub u64, pub u32);

impl From<Option<v1::Revision>> for Revision {
    fn from(revision: Option<v1::Revision>) -> Revision {
        let revision = revision.unwrap_or_default();
        Revision(revision.index, revision.position)
    }
}

/// Runs reconciliation passes. Keep one for the whole process, since it remembers what earlier
/// passes saw.
#[derive(Debug)]
pub struct Reconciler {
    settings: PassSettings,
    runtimes: Runtimes,
    observations: Observations,
    guard: Guard,
    /// Containers that an operator has confirmed to be gone.
    attested: BTreeSet<String>,
    /// Imported addresses that the last pass could not confirm.
    unconfirmed: BTreeSet<String>,
    watched: Watched,
    requests: PodRequests,
    /// Warnings of the last pass, which are not logged again.
    logged: BTreeSet<String>,
    /// The cluster's last list for this node.
    listed: Listed,
    /// The sandboxes that ran before the last report.
    pub(crate) running: Running,
    /// Whether the ledger had one of them, or a claim of this boot; `None` without a listing.
    pub(crate) has_running_pods: Option<bool>,
    /// The last records that the cluster has agreed with, and its fingerprint then.
    pub(crate) agreed: Option<(Vec<v1::Claim>, Vec<u8>)>,
}

impl Reconciler {
    /// A reconciler that has not contacted anything yet.
    pub fn new(settings: PassSettings) -> Reconciler {
        let runtimes = Runtimes::new(settings.sockets.clone());
        Reconciler {
            settings,
            runtimes,
            observations: Observations::default(),
            guard: Guard::default(),
            attested: BTreeSet::new(),
            unconfirmed: BTreeSet::new(),
            watched: Watched::default(),
            requests: PodRequests::default(),
            logged: BTreeSet::new(),
            listed: Listed::default(),
            running: Running::default(),
            has_running_pods: None,
            agreed: None,
        }
    }

    /// Notes that an operator has confirmed these containers to be gone. This decides cases where
    /// the agent is unsure. A container that the runtime lists, or whose namespace exists, is kept
    /// anyway.
    pub fn attest(&mut self, gone: impl IntoIterator<Item = String>) {
        self.attested.extend(gone);
    }

    /// What releases the imported addresses of these passes when their DELs happen.
    pub fn deletions(&self) -> Deletions {
        Deletions::new(self.watched.clone(), self.settings.sockets.clone())
    }

    /// Where the provider for DRANET notes its requests for these passes.
    pub fn requests(&self) -> PodRequests {
        self.requests.clone()
    }

    /// Only tells the cluster who has addresses from another plugin, as each pass does. The outcome
    /// has no attachments. The session must be new.
    ///
    /// # Errors
    /// As [`Reconciler::pass`].
    pub async fn watch(&mut self, session: &mut Session) -> Result<Outcome, Error> {
        let stamp = session.stamp(EpochPolicy::Required)?;
        let mut ledger = records::read(&session.dir).map_err(Error::Ledger)?.records;
        let here = ThisNode::of(session, Vec::new());
        let mut listed = cluster::list_again(session, &here.node, &mut self.listed).await?;
        let listing = self.runtimes.list().await;
        // A node without a container runtime can never tell more.
        let has_no_runtime = matches!(listing, Ok(None));
        let listing = listing.ok().flatten();
        let running = listing.as_ref().map(Listing::running).unwrap_or_default();
        let runs = |record: &Record| running.has(record, &session.boot_id);
        whole_ledger::restore_lost(
            session,
            &Vec::from_iter(&listed.allocations),
            &mut ledger,
            runs,
        );
        let imports = self
            .confirm_imports(
                session,
                &here,
                Some(stamp),
                listing.as_ref(),
                &mut listed,
                &mut ledger,
            )
            .await?;
        Ok(Outcome {
            import_problem: imports.problem,
            handovers_checked: imports.checked,
            has_all_foreign: imports.is_done || has_no_runtime,
            ..Outcome::default()
        })
    }

    /// Runs a pass over everything that the cluster and the ledger hold for the session's node. The
    /// session must be new, since its stamp is used for the pass. A dry run releases nothing and
    /// writes nothing on the node.
    ///
    /// # Errors
    /// If the cluster does not answer or the ledger cannot be read. A pass can always be repeated.
    pub async fn pass(&mut self, session: &mut Session, dry_run: bool) -> Result<Outcome, Error> {
        let outcome = self.run_pass(session, dry_run).await;
        if outcome.is_err() {
            // Without an observation in this pass, the time of the guard starts again.
            self.guard = Guard::default();
        }
        outcome
    }

    async fn run_pass(&mut self, session: &mut Session, dry_run: bool) -> Result<Outcome, Error> {
        // Taken before the first listing, so that later ADDs have newer stamps and are not
        // affected. A dry run takes none, since that may write an epoch file.
        let stamp = if dry_run { None } else { Some(session.stamp(EpochPolicy::Required)?) };
        if !dry_run {
            session.dir.sweep();
            session.dir.sweep_links();
        }
        // Read before the cluster's list: a record is written after its allocation is committed. So
        // if the list lacks a record, its allocation is gone, not still to come.
        let mut ledger = records::read(&session.dir).map_err(Error::Ledger)?;
        let here = ThisNode::of(session, earlier_names::before(&session.node, &ledger.records));
        let spooled = spool::pending(&session.dir).ok();
        let mut listed = cluster::list_again(session, &here.node, &mut self.listed).await?;
        let mut earlier = earlier_names::list(session, &here).await;
        let all: Vec<_> = listed.allocations.iter().chain(&earlier.allocations).collect();
        let answers = self.list(&all, &ledger.records).await;
        let listing = answers.listing.as_ref();
        if !dry_run {
            let running = listing.map(Listing::running).unwrap_or_default();
            whole_ledger::restore_lost(session, &all, &mut ledger.records, |record| {
                running.has(record, &here.boot_id)
                    || spooled
                        .as_ref()
                        .is_some_and(|all| is_prepared_claim(record, all, here.now_ns))
            });
        }
        let imports = self
            .confirm_imports(session, &here, stamp, listing, &mut listed, &mut ledger.records)
            .await?;
        let listed_ns = kernel::boot_ns();
        listed.allocations.append(&mut earlier.allocations);
        let added = rules::claims::added(&here.boot_id, &ledger.records);
        let mut found = decisions::of_allocations(&here, listed.allocations);
        let mut records = decisions::of_records(&here, &ledger.records, &found);
        // If the cluster refused to list a name, its records are all that is known of these
        // attachments: keep them.
        records.retain(|one| !earlier.is_unlisted(&one.candidate.attachment));
        if listed.is_recovering {
            keep_for_recovery(&mut records, &ledger.records);
        }
        let recorded = Recorded::of(found.iter().chain(&records), &here);
        let visibility = self
            .check_visibility(answers.listing.as_ref(), &recorded, here.now_ns, session.left())
            .await;
        let ready = answers.listing.iter().flat_map(Listing::ready).map(str::to_owned).collect();
        let evidence = Evidence {
            ready,
            min_age_ns: nanoseconds(self.settings.min_age),
            listings: answers.listings,
            ledger: ledger.records.iter().map(Candidate::of_record).collect(),
            allocations: found.iter().map(|one| one.candidate.clone()).collect(),
            listed_ns,
            here,
            visibility,
            pods: Pods { listings: answers.pods, added, requested: self.requests.all() },
        };
        self.judge(&mut found, &mut records, &evidence, &imports.kept);
        let mut outcome =
            self.begin_outcome(&evidence, answers.listing.as_ref(), answers.problem, dry_run);
        outcome.damaged_records = ledger.damaged.into_iter().map(|(name, _why)| name).collect();
        if let Some(stamp) = stamp {
            release::forget_in_advance(session, &found, &ledger.records);
            release::in_cluster(session, &evidence, &mut found, &mut earlier).await?;
            release::forget(session, &found, &mut records, &ledger.records, stamp);
        }
        outcome.import_problem = imports.problem;
        outcome.kubelet_problem = answers.kubelet_problem;
        outcome.handovers_checked = imports.checked;
        outcome.earlier_problem = earlier.problem();
        outcome.finish(&evidence.here, &found, &records, &ledger.records);
        outcome.findings.stopped =
            listing.map(|all| findings::stopped(&found, all)).unwrap_or_default();
        outcome.log(&mut self.logged);
        Ok(outcome)
    }

    /// Before a report: determines which sandboxes run, and which network namespaces this process can see.
    ///
    /// # Errors
    /// If the ledger cannot be read.
    pub async fn visibility(&mut self, session: &mut Session) -> Result<Visibility, Error> {
        let ledger = records::read(&session.dir).map_err(Error::Ledger)?;
        let here = ThisNode::of(session, earlier_names::before(&session.node, &ledger.records));
        let records = decisions::of_records(&here, &ledger.records, &[]);
        let recorded = Recorded::of(&records, &here);
        let listing = self.find_running().await;
        // No listing shows that a claim is unused: its pod may be unknown, or about to start.
        let may_run = |record: &Record| {
            self.running.has(record, &session.boot_id)
                || record.boot_id == session.boot_id
                    && resource_claim::name(&record.network_namespace()).is_some()
        };
        self.has_running_pods = listing.as_ref().map(|_| ledger.records.iter().any(may_run));
        Ok(self.check_visibility(listing.as_ref(), &recorded, here.now_ns, session.left()).await)
    }

    /// Notes which sandboxes run now. Without an answer of the runtime, none is known to run.
    pub(crate) async fn find_running(&mut self) -> Option<Listing> {
        let listing = self.runtimes.list().await.unwrap_or_else(|error| {
            tracing::error!(%error, "cannot list the pod sandboxes of the container runtime");
            None
        });
        self.running = listing.as_ref().map(Listing::running).unwrap_or_default();
        listing
    }

    /// The listings of a pass. The kubelet is asked only if a claim needs its answer.
    async fn list(&mut self, allocations: &[&v1::Allocation], ledger: &[Record]) -> Answers {
        let of_cluster =
            allocations.iter().map(|one| (one.netns.clone().unwrap_or_default(), one.pod.clone()));
        let of_ledger = ledger.iter().map(|one| (one.network_namespace(), Some(one.pod())));
        let has_claims = of_cluster
            .chain(of_ledger)
            .any(|(netns, pod)| rules::pod_of_claim(&netns, pod.as_ref()).is_some());
        let kubelet = has_claims.then_some(self.settings.kubelet.as_path());
        Answers::collect(&mut self.runtimes, kubelet, self.settings.apart).await
    }

    async fn check_visibility(
        &mut self,
        listing: Option<&Listing>,
        recorded: &Recorded,
        now_ns: u64,
        left: Duration,
    ) -> Visibility {
        let Some(listing) = listing else { return self.observations.without_listing() };
        // Leave time to release attachments from earlier boots, even if the runtime hangs.
        let deadline = Instant::now() + left / 2;
        let look = self.runtimes.check(listing, &recorded.all, deadline).await;
        let set_up_ns = nanoseconds(self.settings.min_age);
        let mut visibility =
            self.observations.record(&look.checked, &recorded.alive, now_ns, set_up_ns);
        if let Some(sandbox) = look.unasked {
            visibility.error.get_or_insert(VisibilityError::TimedOut { sandbox });
        }
        visibility
    }

    /// `kept` are imported attachments whose pod has another sandbox.
    fn judge(
        &mut self,
        found: &mut [Decision],
        records: &mut [Decision],
        evidence: &Evidence,
        kept: &BTreeSet<Attachment>,
    ) {
        for one in found.iter_mut() {
            one.verdict = match kept.contains(&one.candidate.attachment) {
                true => Verdict::Keep(Keep::Known),
                false => rules::judge(&one.candidate, evidence),
            };
        }
        for one in records.iter_mut() {
            one.verdict = rules::judge_record(&one.candidate, evidence);
        }
        let held =
            found.iter().filter(|one| rules::is_of_this_boot(&one.candidate, &evidence.here));
        let held = held.count();
        let is_gone = |one: &&Decision| one.verdict.depends_on_listings();
        let gone: Vec<(&Attachment, Revision)> = found
            .iter()
            .filter(is_gone)
            .map(|one| (&one.candidate.attachment, one.revision))
            .collect();
        let agree_ns = nanoseconds(self.settings.agree);
        let mut admitted =
            self.guard.admit(&gone, held, evidence.here.now_ns, agree_ns).into_iter();
        for one in found.iter_mut() {
            if one.verdict.depends_on_listings() && !admitted.next().unwrap_or(false) {
                one.verdict = Verdict::Keep(Keep::Guarded);
            }
        }
        let is_attested = |one: &Decision| {
            matches!(one.verdict, Verdict::Keep(keep) if keep.is_uncertain())
                && self.attested.contains(&one.candidate.attachment.container_id)
        };
        for one in found.iter_mut().filter(|one| is_attested(one)) {
            // The operator spoke for this container only. Another one may use the same address.
            one.verdict = if rules::is_in_use(&one.candidate, evidence) {
                Verdict::Keep(Keep::InUse)
            } else {
                let later = rules::reason_to_keep_later_add(&one.candidate, evidence);
                later
                    .filter(|keep| !keep.is_uncertain())
                    .map_or(Verdict::Release(Release::Operator), Verdict::Keep)
            };
        }
        for one in records.iter_mut().filter(|one| is_attested(one)) {
            one.verdict = Verdict::Release(Release::Operator);
        }
    }

    fn begin_outcome(
        &self,
        evidence: &Evidence,
        listing: Option<&Listing>,
        runtime_problem: Option<String>,
        dry_run: bool,
    ) -> Outcome {
        let visibility = &evidence.visibility;
        Outcome {
            dry_run,
            runtimes: self.runtimes.answered().map(|path| path.display().to_string()).collect(),
            sandboxes: listing.map_or(0, |listing| listing.all.len()),
            running: visibility.running,
            seen: visibility.seen,
            runtime_problem,
            blind: visibility.error.as_ref().map(ToString::to_string),
            unseen: visibility.isolated.as_ref().map(ToString::to_string),
            ..Outcome::default()
        }
    }
}

/// Network namespaces of this boot, as the plugin recorded them.
#[derive(Debug, Default)]
struct Recorded {
    /// Places where at least one of them is alive.
    alive: BTreeSet<NetnsLocation>,
    /// All of them, by container id.
    all: BTreeMap<String, v1::Netns>,
}

impl Recorded {
    fn of<'a>(found: impl IntoIterator<Item = &'a Decision>, here: &ThisNode) -> Recorded {
        let mut recorded = Recorded::default();
        for one in found {
            let candidate = &one.candidate;
            if !rules::is_of_this_boot(candidate, here) {
                continue;
            }
            if candidate.netns.state == NetnsState::Alive {
                recorded.alive.extend(candidate.netns.location);
            }
            if one.recorded.inode != 0 {
                let container = candidate.attachment.container_id.clone();
                recorded.all.insert(container, one.recorded.clone());
            }
        }
        recorded
    }
}

/// Makes no decision about the records of imported launcher pods: they may have a guest's address.
fn keep_for_recovery(records: &mut Vec<Decision>, ledger: &[Record]) {
    let is_needed = |one: &&Record| one.imported && imports::may_have_migrated(&one.pod_name);
    let needed: BTreeSet<_> = ledger.iter().filter(is_needed).map(|one| &one.attachment).collect();
    records.retain(|one| !needed.contains(&one.candidate.attachment));
}

fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
