//! Releases an imported address as soon as its DEL has gone to the other plugin, so that the next
//! pod of its name gets it back.
//!
//! libcni removes a cached result after the DEL of its interface. People remove such files too, so
//! the network namespace must also be gone, and the runtime must not list the sandbox as running.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_proto::v1;
use quorate_shim::attachment::Attachment;
use quorate_shim::clock::{Instant, sleep};
use quorate_shim::imported;
use quorate_shim::kernel::{self, NetnsState};
use quorate_shim::ledger::End;
use quorate_shim::session::{EpochPolicy, Session};
use quorate_shim::statedir::StateDir;
use tokio::sync::Notify;

use super::containers::Containers;
use super::{attachment_of, may_have_migrated};
use crate::reconcile::runtimes::{Runtimes, Sockets};
use crate::reconcile::{Error, cluster};

/// How often the files are looked at. Kubernetes needs longer to make a pod again.
const POLL: Duration = Duration::from_millis(200);
/// First and longest pause before an attachment is tried again.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(60));

/// A confirmed allocation whose cached result was seen.
#[derive(Clone, Debug)]
struct Entry {
    allocation: v1::Allocation,
    result: PathBuf,
    /// After a try that did not release it: when it is due again, and the pause after that.
    retry: Option<(Instant, Duration)>,
}

impl Entry {
    fn looks_deleted(&self) -> bool {
        let is_alive =
            |netns: &v1::Netns| netns.inode != 0 && kernel::netns_state(netns) == NetnsState::Alive;
        self.retry.is_none_or(|(due, _)| due <= Instant::now())
            && self.result.try_exists().is_ok_and(|exists| !exists)
            && !self.allocation.netns.as_ref().is_some_and(is_alive)
    }
}

/// The allocations to watch. Passes find them, and [`Deletions`] releases them in between.
#[derive(Clone, Debug, Default)]
pub(in crate::reconcile) struct Watched {
    entries: Arc<Mutex<BTreeMap<Attachment, Entry>>>,
    /// A pass has found some.
    filled: Arc<Notify>,
}

impl Watched {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Attachment, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the cached result of an attachment was seen.
    pub(super) fn has(&self, attachment: &Attachment) -> bool {
        self.lock().contains_key(attachment)
    }

    /// Watches these allocations from now on, if their results are cached or were before.
    pub(super) fn set<'a>(
        &self,
        dir: &StateDir,
        allocations: impl Iterator<Item = &'a v1::Allocation>,
        containers: &Containers,
    ) {
        let mut all = self.lock();
        let mut before = std::mem::take(&mut *all);
        for allocation in allocations {
            let attachment = attachment_of(allocation);
            let seen = before
                .remove(&attachment)
                .filter(|old| old.allocation.revision == allocation.revision);
            let result = containers.result_of(&attachment).map(|result| result.path.clone());
            let entry =
                result.map(|result| Entry { allocation: allocation.clone(), result, retry: None });
            all.extend(entry.or(seen).map(|entry| (attachment, entry)));
        }
        mark(dir, &all);
        if !all.is_empty() {
            self.filled.notify_one();
        }
    }
}

/// Without the marks, a pod that is made again at once may get another address.
fn mark(dir: &StateDir, all: &BTreeMap<Attachment, Entry>) {
    if let Err(error) =
        imported::mark(dir, all.values().filter_map(|entry| entry.allocation.pod.as_ref()))
    {
        tracing::warn!(%error, "cannot note the imported pods in the state folder");
    }
}

/// Notices the DELs of imported attachments between the passes of a [`Reconciler`](crate::reconcile::Reconciler).
#[derive(Debug)]
pub struct Deletions {
    watched: Watched,
    runtimes: Runtimes,
}

impl Deletions {
    pub(in crate::reconcile) fn new(watched: Watched, sockets: Sockets) -> Deletions {
        Deletions { watched, runtimes: Runtimes::new(sockets) }
    }

    /// Waits until [`Deletions::release`] has something to do. Looks only at files, and rests while
    /// there are none to watch.
    pub async fn due(&self) {
        loop {
            if self.watched.lock().is_empty() {
                self.watched.filled.notified().await;
            }
            sleep(POLL).await;
            if self.watched.lock().values().any(Entry::looks_deleted) {
                return;
            }
        }
    }

    /// Releases the attachments whose DEL has happened, and returns their number. The session must
    /// be new.
    ///
    /// # Errors
    /// If the cluster refuses or does not answer. They are due again after a pause.
    pub async fn release(&mut self, session: &mut Session) -> Result<usize, Error> {
        let mut due = self.take_due();
        let stamp = session.stamp(EpochPolicy::Required)?;
        // Passes report a runtime that does not answer.
        let Ok(Some(listing)) = self.runtimes.list().await else { return Ok(0) };
        due.retain(|one| !listing.is_ready(&attachment_of(one).container_id));
        let is_needed =
            |one: &v1::Allocation| one.pod.as_ref().is_some_and(|pod| may_have_migrated(&pod.name));
        let node = session.node.identity();
        if due.iter().any(is_needed) && cluster::list(session, &node).await?.is_recovering {
            due.retain(|one| !is_needed(one));
        }
        let ended = |one: &v1::Allocation| v1::Confirmation {
            attachment: Some(v1::ForeignAttachment {
                attachment: one.attachment.clone(),
                ..Default::default()
            }),
            replaces: vec![one.clone()],
        };
        cluster::confirm(session, &Vec::from_iter(due.iter().map(ended))).await?;
        let mut all = self.watched.lock();
        for attachment in due.iter().map(attachment_of) {
            tracing::info!(?attachment, "released imported addresses after their DEL");
            session.forget(&End {
                attachment: &attachment,
                stamp,
                boot_id: &session.boot_id,
                released: &[],
            });
            all.remove(&attachment);
        }
        mark(&session.dir, &all);
        Ok(due.len())
    }

    /// The allocations that look deleted. Each is due again after a longer pause.
    fn take_due(&self) -> Vec<v1::Allocation> {
        let mut all = self.watched.lock();
        let due = all.values_mut().filter(|entry| entry.looks_deleted()).map(|entry| {
            let pause = entry.retry.map_or(PAUSES.0, |(_, pause)| pause);
            entry.retry = Some((Instant::now() + pause, (pause * 2).min(PAUSES.1)));
            entry.allocation.clone()
        });
        due.collect()
    }
}
