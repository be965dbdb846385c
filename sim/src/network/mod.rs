//! A network that delays, loses, duplicates and reorders messages.
//!
//! tonic's clients and services use it with HTTP requests and responses, without sockets and HTTP/2. Like TCP, a
//! stream keeps its order and loses nothing: a delayed message delays all that follow, until it arrives or the
//! connection breaks.
//!
//! - `link`: how long a message takes, and whether it arrives.
//! - `wire`: one request with its response, or with its streams.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tonic::body::Body;
use tower::util::BoxCloneSyncService;

use crate::runtime::{ProcessId, world};

mod link;
#[cfg(test)]
mod tests;
pub(crate) mod wire;

pub use quorate_server::raft::transport::peers::Wire;

/// Time between two checks whether requests have ended.
const CHECK_EVERY: Duration = Duration::from_millis(10);

/// A service at an address.
pub type Service = BoxCloneSyncService<http::Request<Body>, http::Response<Body>, Infallible>;

/// A network. Clones share it.
#[derive(Clone, Default)]
pub struct Net(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    services: BTreeMap<String, (ProcessId, Service)>,
    /// Links that are cut, as sender and receiver. Replicas are named by their address, all others by their name.
    cuts: BTreeSet<(String, String)>,
    /// Number of messages that each cut has stopped.
    stopped: BTreeMap<(String, String), u64>,
    usual: Quality,
    worse: Option<Quality>,
    counters: NetCounters,
    /// Shared with every request that may still take effect, even if its caller has given up.
    under_way: Arc<()>,
    /// The same for the requests from before a drain.
    draining: Vec<Weak<()>>,
}

/// How well links carry messages.
#[derive(Clone, Debug, PartialEq)]
pub struct Quality {
    /// How long a message takes.
    pub delay: RangeInclusive<Duration>,
    /// Probability that a message is lost. It is sent again later, or its connection breaks.
    pub loss: f64,
    /// Probability that a request arrives a second time, perhaps much later.
    pub duplicate: f64,
    /// Probability that a request takes so long that others can overtake it.
    pub reorder: f64,
}

impl Default for Quality {
    fn default() -> Quality {
        Quality::usual(Duration::ZERO..=Duration::ZERO)
    }
}

impl Quality {
    /// Links that only delay messages.
    pub fn usual(delay: RangeInclusive<Duration>) -> Quality {
        Quality { delay, loss: 0.0, duplicate: 0.0, reorder: 0.0 }
    }
}

/// Counts of what the network did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetCounters {
    /// Messages that were lost, including those that were sent again.
    pub lost: u64,
    /// Requests that arrived twice.
    pub duplicated: u64,
    /// Requests that others could overtake.
    pub reordered: u64,
    /// Messages that took longer than usual.
    pub delayed: u64,
    /// Snapshots that a replica began to send to another.
    pub snapshots_begun: u64,
    /// Those whose sender got an answer.
    pub snapshots_answered: u64,
}

impl Net {
    /// A network without services.
    pub fn new() -> Net {
        Net::default()
    }

    /// Makes a service of a process answer at an address. It replaces the previous one.
    pub fn serve(&self, address: &str, process: ProcessId, service: Service) {
        self.0.lock().services.insert(address.to_owned(), (process, service));
    }

    /// Removes the service at an address.
    pub fn unserve(&self, address: &str) {
        self.0.lock().services.remove(address);
    }

    /// Removes all services.
    pub fn dissolve(&self) {
        let services = std::mem::take(&mut self.0.lock().services);
        drop(services);
    }

    /// A connection from a process, with this name in the network, to an address.
    pub fn channel(&self, from: ProcessId, from_name: &str, to: &str) -> Wire {
        wire::channel(self, from, from_name, to)
    }

    /// Cuts the link from one name to another, or restores it. The opposite direction is a link of its own.
    pub fn cut(&self, from: &str, to: &str, cut: bool) {
        let way = (from.to_owned(), to.to_owned());
        let mut inner = self.0.lock();
        if cut {
            inner.cuts.insert(way);
        } else {
            inner.cuts.remove(&way);
        }
    }

    /// Number of messages that were stopped since this link was cut for the first time.
    pub fn stopped(&self, from: &str, to: &str) -> u64 {
        let way = (from.to_owned(), to.to_owned());
        self.0.lock().stopped.get(&way).copied().unwrap_or(0)
    }

    fn under_way(&self) -> Arc<()> {
        self.0.lock().under_way.clone()
    }

    /// Waits until no request that was sent before can take effect any more.
    pub async fn drain(&self) {
        let sent = {
            let mut net = self.0.lock();
            let last = Arc::downgrade(&std::mem::take(&mut net.under_way));
            net.draining.retain(|it| it.strong_count() > 0);
            net.draining.push(last);
            net.draining.clone()
        };
        world::until(CHECK_EVERY, || sent.iter().all(|it| it.strong_count() == 0)).await;
    }

    /// Sets how links carry messages without faults.
    pub fn set_usual(&self, quality: Quality) {
        self.0.lock().usual = quality;
    }

    /// Sets how links carry messages during a fault; `None` ends it.
    pub fn worsen(&self, quality: Option<Quality>) {
        self.0.lock().worse = quality;
    }

    /// Counts since the network was created.
    pub fn counters(&self) -> NetCounters {
        self.0.lock().counters
    }
}
