//! Finds another replica by its host name, also while DNS fails.
//!
//! The DNS of a Kubernetes cluster needs the Kubernetes API to start, and replicas must not (G11). So a replica remembers
//! on its disk where each peer last answered, and tries that address if DNS does not lead to the peer. The address may
//! belong to another machine by now. That is safe, because a connection counts only after the peer has proved its name.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::lookup::{Lookup, Lookups};
use crate::storage::peer_file::{LastAnswer, PeerFile};

/// How long a lookup may take if the peer has answered before.
const SHORT_PATIENCE: Duration = Duration::from_millis(100);
/// How long it may take otherwise. Less than the time for a connection, so that the error can name the lookup.
const LONG_PATIENCE: Duration = Duration::from_millis(400);
/// How long the most likely IP address is tried alone.
const HEAD_START: Duration = Duration::from_millis(100);
/// How long a failed lookup is reported. Replicas that are still needed are tried more often than this.
const REPORT_FOR: Duration = Duration::from_secs(15);
/// Most replicas that are remembered. The one whose address is oldest is dropped first.
const MAX_REMEMBERED: usize = 64;

pub(super) type BoxError = Box<dyn Error + Send + Sync>;

/// A lookup failed, and no address that was known before led to the peer.
#[derive(Debug, thiserror::Error)]
#[error("{failure}{}", if source.is_some() { ", and so did its last known IP address" } else { "" })]
struct NotFound {
    failure: String,
    source: Option<BoxError>,
}

/// The IP addresses of the other replicas.
#[derive(Default)]
pub(super) struct AddressBook {
    lookups: Lookups,
    remembered: Mutex<Remembered>,
    /// Locked during a write, so that an older content never replaces a newer one.
    file: Mutex<Option<PeerFile>>,
    /// By name of the replica, until a lookup succeeds.
    failures: Mutex<BTreeMap<String, FailedLookup>>,
}

#[derive(Default)]
struct Remembered {
    answers: Vec<LastAnswer>,
    /// The last write failed, so the next connection tries again.
    is_unsaved: bool,
}

struct FailedLookup {
    text: String,
    /// When the last connection was attempted; `None` if it succeeded all the same.
    blocks_since: Option<Instant>,
}

impl fmt::Debug for AddressBook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AddressBook").finish_non_exhaustive()
    }
}

impl AddressBook {
    /// Reads the remembered addresses from that file, and keeps new ones there.
    pub(super) fn keep_in(&self, file: PeerFile) {
        match file.read() {
            Ok(answers) => self.remembered.lock().answers = answers,
            Err(error) => tracing::warn!(
                file = %file.path().display(),
                %error,
                "ignoring the remembered addresses of the other replicas: DNS is needed until each has answered again"
            ),
        }
        *self.file.lock() = Some(file);
    }

    /// The replicas that cannot be reached and whose lookup failed, by name, with a sentence about each.
    pub(super) fn failed_lookups(&self) -> BTreeMap<String, String> {
        let failures = self.failures.lock();
        let blocking = failures.iter().filter(|(_, failure)| {
            failure.blocks_since.is_some_and(|since| since.elapsed() < REPORT_FOR)
        });
        blocking.map(|(name, failure)| (name.clone(), failure.text.clone())).collect()
    }

    /// Connects to the replica of that name at `HOST:PORT`. `attempt` must succeed only if that replica is at the IP
    /// address. The caller sets a timeout.
    pub(super) async fn connect<T, F: Future<Output = Result<T, BoxError>>>(
        self: &Arc<Self>,
        name: &str,
        address: &str,
        attempt: impl Fn(SocketAddr) -> F,
    ) -> Result<T, BoxError> {
        if let Ok(at) = address.parse() {
            return attempt(at).await;
        }
        let last = self.last_answer(name, address);
        let patience = if last.is_some() { SHORT_PATIENCE } else { LONG_PATIENCE };
        let Lookup { found, failure } = self.lookups.get(address, patience).await;
        let failure = failure.map(|why| format!("the DNS lookup of {address} failed ({why})"));
        self.note_lookup(name, failure.as_deref(), last);
        match (first_to_answer(candidates(found, last), attempt).await, failure) {
            (Ok((at, connection)), _) => {
                if let Some(failure) = self.failures.lock().get_mut(name) {
                    failure.blocks_since = None;
                }
                self.remember(LastAnswer {
                    name: name.to_owned(),
                    address: address.to_owned(),
                    at,
                });
                Ok(connection)
            }
            (Err(source), Some(failure)) => Err(NotFound { failure, source }.into()),
            (Err(Some(error)), None) => Err(error),
            (Err(None), None) => Err(format!("DNS has no IP address for {address}").into()),
        }
    }

    fn last_answer(&self, name: &str, address: &str) -> Option<SocketAddr> {
        let remembered = self.remembered.lock();
        let mut answers = remembered.answers.iter();
        answers.find(|last| last.name == name && last.address == address).map(|last| last.at)
    }

    /// Records the result of a lookup, and logs when lookups begin to fail and when they work again.
    fn note_lookup(&self, name: &str, failure: Option<&str>, last: Option<SocketAddr>) {
        let mut failures = self.failures.lock();
        let Some(text) = failure else {
            if failures.remove(name).is_some() {
                tracing::info!(name, "the DNS lookup of another replica works again");
            }
            return;
        };
        let failure = FailedLookup { text: text.to_owned(), blocks_since: Some(Instant::now()) };
        match (failures.insert(name.to_owned(), failure), last) {
            (Some(_logged), _) => {}
            (None, Some(at)) => {
                tracing::warn!(name, "{text}: trying {at}, where that replica last answered");
            }
            (None, None) => tracing::warn!(
                name,
                "{text}, and no IP address of that replica is remembered. Check DNS, or give its IP address with --peer"
            ),
        }
    }

    fn remember(self: &Arc<Self>, answer: LastAnswer) {
        let mut remembered = self.remembered.lock();
        let Remembered { answers, is_unsaved } = &mut *remembered;
        if answers.contains(&answer) && !*is_unsaved {
            return;
        }
        answers.retain(|old| old.name != answer.name || old.address != answer.address);
        answers.insert(0, answer);
        answers.truncate(MAX_REMEMBERED);
        let book = self.clone();
        // The connection does not wait for the disk.
        drop(tokio::task::spawn_blocking(move || book.save()));
    }

    fn save(&self) {
        let file = self.file.lock();
        let Some(file) = &*file else { return };
        let answers = self.remembered.lock().answers.clone();
        let written = file.write(&answers);
        let failed_before =
            std::mem::replace(&mut self.remembered.lock().is_unsaved, written.is_err());
        if let (Err(error), false) = (written, failed_before) {
            tracing::warn!(
                file = %file.path().display(),
                %error,
                "cannot store the addresses of the other replicas, so the next start may need DNS. Check the volume"
            );
        }
    }
}

/// The IP addresses to try, the most likely one first. DNS goes before memory: a replica that was moved may still run at
/// its old address.
fn candidates(mut found: Vec<SocketAddr>, last: Option<SocketAddr>) -> Vec<SocketAddr> {
    match found.iter().position(|at| Some(*at) == last) {
        Some(position) => found.swap(0, position),
        None => found.extend(last),
    }
    found
}

/// Tries the first address, and all others as soon as it fails or is slow. The error is that of the attempt that failed
/// first; `None` if there is no address.
async fn first_to_answer<T, F: Future<Output = Result<T, BoxError>>>(
    candidates: Vec<SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<(SocketAddr, T), Option<BoxError>> {
    let mut waiting = candidates.into_iter().map(|at| {
        let connection = attempt(at);
        async move { connection.await.map(|connection| (at, connection)) }
    });
    let mut running: FuturesUnordered<_> = waiting.next().into_iter().collect();
    let mut first_error = match timeout(HEAD_START, running.next()).await {
        Ok(Some(Ok(connected))) => return Ok(connected),
        Ok(Some(Err(error))) => Some(error),
        Ok(None) | Err(_) => None,
    };
    running.extend(waiting);
    while let Some(result) = running.next().await {
        match result {
            Ok(connected) => return Ok(connected),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error)
}

#[cfg(test)]
#[path = "address_book_tests.rs"]
mod tests;
