//! DNS lookups that never hold up a connection for long.
//!
//! The system's resolver blocks for many seconds if a DNS server is silent, and cannot be cancelled. So each name has at
//! most one lookup at a time, on a thread of its own. A result that comes late serves the next connection.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// Least time between two lookups of a name. Connections are retried far more often.
const REPEAT_AFTER: Duration = Duration::from_millis(200);
/// Most IP addresses of one name that are used.
const MAX_FOUND: usize = 8;

/// Turns `HOST:PORT` into IP addresses. Blocks.
pub(super) type Resolve = Arc<dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync>;

/// What is known about a name.
#[derive(Clone, Debug, Default)]
pub(super) struct Lookup {
    /// The result of the last lookup that succeeded.
    pub found: Vec<SocketAddr>,
    /// Why the latest lookup has no result.
    pub failure: Option<String>,
}

#[derive(Debug, Default)]
struct Progress {
    lookup: Lookup,
    /// When the latest lookup began.
    began: Option<Instant>,
    is_running: bool,
}

/// The lookups of this replica, by `HOST:PORT`.
pub(super) struct Lookups {
    resolve: Resolve,
    names: Mutex<BTreeMap<String, watch::Sender<Progress>>>,
}

impl Default for Lookups {
    fn default() -> Lookups {
        Lookups::with(Arc::new(|address| Ok(address.to_socket_addrs()?.collect())))
    }
}

impl Lookups {
    pub(super) fn with(resolve: Resolve) -> Lookups {
        Lookups { resolve, names: Mutex::default() }
    }

    /// Looks a name up, and waits until that lookup has ended or is older than `patience`.
    pub(super) async fn get(&self, address: &str, patience: Duration) -> Lookup {
        let progress = self.names.lock().entry(address.to_owned()).or_default().clone();
        let is_due = progress.send_if_modified(|progress| {
            let is_recent = progress.began.is_some_and(|began| began.elapsed() < REPEAT_AFTER);
            let is_due = !progress.is_running && !is_recent;
            if is_due {
                (progress.began, progress.is_running) = (Some(Instant::now()), true);
            }
            is_due
        });
        if is_due {
            self.start(address, &progress);
        }
        let mut progress = progress.subscribe();
        let deadline = progress.borrow().began.unwrap_or_else(Instant::now) + patience;
        let is_late = timeout_at(deadline, progress.wait_for(|now| !now.is_running)).await.is_err();
        let mut lookup = progress.borrow().lookup.clone();
        if is_late {
            lookup.failure.get_or_insert_with(|| "no answer in time".to_owned());
        }
        lookup
    }

    fn start(&self, address: &str, progress: &watch::Sender<Progress>) {
        let (resolve, address, shared) =
            (self.resolve.clone(), address.to_owned(), progress.clone());
        // Not one of tokio's threads: the replica would wait for it when it stops.
        let thread = std::thread::Builder::new().name("dns-lookup".to_owned());
        if let Err(error) = thread.spawn(move || finish(&shared, resolve(&address))) {
            finish(progress, Err(error));
        }
    }
}

fn finish(progress: &watch::Sender<Progress>, result: io::Result<Vec<SocketAddr>>) {
    progress.send_modify(|progress| {
        progress.is_running = false;
        match result {
            Ok(mut found) => {
                found.truncate(MAX_FOUND);
                progress.lookup = Lookup { found, failure: None };
            }
            Err(error) => progress.lookup.failure = Some(error.to_string()),
        }
    });
}
